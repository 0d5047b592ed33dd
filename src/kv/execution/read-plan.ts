// Determines what commands will read, so that the state store can prefetch it. Commands with known keys share one
// prefetch. An exclusive command is one whose keys depend on the state, or which may run for a long time. It is planned
// only after all earlier commands have run.
import type { Command, TxnOperation } from '../../api/commands.ts'
import type { EntryBatch } from '../../api/log-entries.ts'
import { isExclusive, visitKeys } from '../../api/operations/table.ts'
import type { KeyVisitor, KeyAccess } from '../../api/operations/types.ts'
import { AssertionError } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import { UNIT_BYTES } from '../history/retained-versions.ts'
import { timerNumberOf } from '../tables/timer-rows.ts'
import type { CountedRange, KeyPointer, KvState, ReadSet, RowKey, TimerNumber } from '../types.ts'
import type { Steps } from './slices.ts'

/** Limits on the records that one step prefetches. The last command of the step may exceed the size. */
const RECORDS_PER_STEP_MAX = 64
const RECORD_BYTES_PER_STEP_MAX = 4 * 1_048_576
const TIMERS_PER_STEP_MAX = 1_000

/**
 * The assumed size of a record whose pointer has no size (before cluster version 5). With this size, at most 16 such
 * records are fetched together.
 */
const UNKNOWN_RECORD_BYTES = KV_LIMITS.txnReadBytesMax / 16 + 1

/** The approximate size of a pointer's record. It affects only memory use and speed, never a result. */
export function recordBytesOf(pointer: KeyPointer | undefined): number {
  if (pointer === undefined || pointer.isTombstone) return 0
  return pointer.weight === undefined ? UNKNOWN_RECORD_BYTES : pointer.weight * UNIT_BYTES
}

/** Collects the reads of consecutive commands with known keys. */
export class SharedReads implements KeyVisitor {
  readonly #pointers: KeyString[] = []
  readonly #records = new Set<KeyString>()
  #timers: TimerNumber[] | undefined
  readonly #state: KvState | undefined
  #recordBytes = 0

  /** With `state`, the sizes of the records are counted too. Their pointers must have been prefetched. */
  constructor(state?: KvState) {
    this.#state = state
  }

  get isFull(): boolean {
    if (this.#timers?.length === TIMERS_PER_STEP_MAX) return true
    return this.#records.size >= RECORDS_PER_STEP_MAX || this.#recordBytes >= RECORD_BYTES_PER_STEP_MAX
  }

  /** Whether the records may be too large for one step, so that their sizes must be fetched first. */
  get needsSizes(): boolean {
    return this.#state === undefined && (this.#records.size - 1) * KV_LIMITS.valueBytesMax > RECORD_BYTES_PER_STEP_MAX
  }

  add(command: Command): void {
    visitKeys(command, this)
  }

  addTimer(timer: TimerNumber): void {
    this.#timers ??= []
    this.#timers.push(timer)
  }

  key(key: KeyString, { needsValues }: KeyAccess): void {
    this.#pointers.push(key)
    if (needsValues) this.addRecord(key)
  }

  hasRecord(key: KeyString): boolean {
    return this.#records.has(key)
  }

  addRecord(key: KeyString): void {
    if (this.#records.has(key)) return
    this.#records.add(key)
    this.#recordBytes += recordBytesOf(this.#state?.pointer(key))
  }

  range(): never {
    throw new AssertionError('a command that accesses a range must be marked as exclusive in the operation table')
  }

  /** `pointers` lists a key once for every command that accesses it. */
  readSet(): ReadSet {
    return { pointers: this.#pointers, records: [...this.#records], ranges: [], timers: this.#timers }
  }
}

export const readsOfRows = (rows: readonly RowKey[]): ReadSet => ({ pointers: [], records: [], ranges: [], rows })

export const readsOfTimers = (timers: readonly TimerNumber[]): ReadSet => ({
  pointers: [],
  records: [],
  ranges: [],
  timers,
})

/** The timer that the lease id in the command would belong to, if any. */
export function timerNamedBy(command: Command | TxnOperation): TimerNumber | undefined {
  const id = command.op === 'revise' ? command.newLease : 'lease' in command ? command.lease : undefined
  return id === undefined ? undefined : timerNumberOf(id)
}

/** The same for an exclusive command. For a transaction, it covers both branches at every depth. */
export function timersNamedBy(command: Command | TxnOperation, timers: TimerNumber[] = []): readonly TimerNumber[] {
  const timer = timerNamedBy(command)
  if (timer !== undefined) timers.push(timer)
  if (command.op === 'txn')
    for (const branch of [command.success, command.failure]) for (const inner of branch) timersNamedBy(inner, timers)
  return timers
}

/** Counts the keys of a range without reading their names. */
export function* countKeys(state: KvState, count: CountedRange): Steps<number> {
  yield { pointers: [], records: [], ranges: [], count }
  return state.countOf(count)
}

/** The keys that an entry's commands access regardless of the state. The node can prefetch them ahead of time. */
export function keysWrittenBy({ groups }: EntryBatch): readonly KeyString[] {
  const keys: KeyString[] = []
  const touches: KeyVisitor = { key: (key) => void keys.push(key), range: () => undefined }
  for (const { commands } of groups)
    for (const command of commands) if (!isExclusive(command)) visitKeys(command, touches)
  return keys
}
