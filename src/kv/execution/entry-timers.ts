// The timers (../tables/timer-rows.ts) as one entry sees and changes them.
//
// Commands work only with the lease table. A command that names a timer's id first loads that timer into the table, as
// a private lease, and a put creates its timer there. After each command, `settle` takes those leases out of the table
// again. A lease stays only while several keys share it, because a timer has room for one key.
//
// From cluster version 11, a key whose timer is overdue counts as missing. Commands therefore fetch the expiry of each
// key that they access (overdue-keys.ts).
//
// The rows are written when the entry ends, so a rejected transaction has nothing to undo here.
import { SINCE } from '../../api/replay-rules.ts'
import { assert } from '../../lib/assert.ts'
import { EMPTY_BYTES, type KeyString } from '../../lib/bytes.ts'
import { HashSum } from '../../lib/hash.ts'
import { rowHash } from '../digest.ts'
import type { CoordinationTables } from '../tables/coordination-tables.ts'
import type { LeaseRecord } from '../tables/lease-table.ts'
import { rowOf, RowWriter, type LeaseFields } from '../tables/rows.ts'
import {
  encodeTimer,
  encodeTimerTotals,
  expiryOf,
  expiryRow,
  timerId,
  timerNumberOf,
  timerRow,
} from '../tables/timer-rows.ts'
import type { ApplyContext, KeyPointer, KvState, KeyTimer, TimerNumber, TimerTotals } from '../types.ts'
import { readsOfTimers } from './read-plan.ts'
import { KEYS_PER_SLICE, type Steps } from './slices.ts'

/** The number of the timer that this lease stands for, if any. */
export const timerOfLease = (lease: LeaseRecord | undefined): TimerNumber | undefined =>
  lease?.isPrivate === true ? timerNumberOf(lease.id) : undefined

/** The TTL of a timer never changes. */
const isSame = (a: KeyTimer | undefined, b: KeyTimer | undefined): boolean =>
  a?.expiresAtMs === b?.expiresAtMs && a?.account === b?.account && a?.key === b?.key

export class EntryTimers {
  readonly #tables: CoordinationTables
  readonly #state: KvState
  /** The totals before this entry, except for the time of a restore. */
  #totals: TimerTotals
  #lastNumber: TimerNumber
  /** The timers that this entry has created, changed or removed. */
  readonly #changed = new Map<TimerNumber, KeyTimer | undefined>()
  /** The timers whose leases the current command may have left in the table. */
  readonly #unsettled: TimerNumber[] = []
  /** The expiries of fetched timers as they were before the entry. Undefined for a timer that did not exist. */
  #storedExpiries = new Map<TimerNumber, number | undefined>()
  readonly #context: ApplyContext

  constructor(tables: CoordinationTables, state: KvState, context: ApplyContext) {
    this.#context = context
    this.#tables = tables
    this.#state = state
    this.#totals = tables.timerTotals
    this.#lastNumber = tables.timerTotals.lastNumber
  }

  /** Whether a timer with this number may have existed before the entry, so that it must be prefetched. */
  mayBeStored(number: TimerNumber): boolean {
    return number <= this.#totals.lastNumber
  }

  /** False if no key can be overdue. A timer that this entry creates cannot expire within it. */
  get mayBeOverdue(): boolean {
    return this.#context.currentVersion >= SINCE.overdueKeys && this.#totals.lastNumber > 0
  }

  /** Whether the key's expiry must be fetched before `isOverdue` or `expiryOf` can be called. */
  lacksExpiry(pointer: KeyPointer | undefined): pointer is KeyPointer & { readonly timer: TimerNumber } {
    const number = pointer?.timer
    return number !== undefined && this.mayBeStored(number) && !this.#storedExpiries.has(number) && this.mayBeOverdue
  }

  *fetchExpiries(pointers: readonly (KeyPointer | undefined)[]): Steps<void> {
    const numbers = pointers.filter((pointer) => this.lacksExpiry(pointer)).map(({ timer }) => timer)
    if (numbers.length === 0) return
    yield readsOfTimers(numbers)
    this.keepExpiries(numbers)
  }

  /** Keeps the expiries of prefetched timers until `releaseExpiries`, because the next prefetch replaces the timers. */
  keepExpiries(numbers: readonly TimerNumber[]): void {
    for (const number of numbers) this.#storedExpiries.set(number, this.#expiryOf(this.#stored(number)))
  }

  releaseExpiries(): void {
    if (this.#storedExpiries.size > 0) this.#storedExpiries = new Map()
  }

  /** Undefined unless the key has a timer on disk. A timer that the current command has loaded may expire later. */
  expiryOf({ timer: number }: KeyPointer): number | undefined {
    if (number === undefined) return undefined
    if (this.#changed.has(number)) return this.#expiryOf(this.#changed.get(number))
    assert(
      this.#storedExpiries.has(number) || !this.mayBeStored(number) || !this.mayBeOverdue,
      'an expiry was not fetched',
    )
    return this.#storedExpiries.get(number)
  }

  isOverdue(pointer: KeyPointer): boolean {
    return this.mayBeOverdue && this.#hasPassed(this.expiryOf(pointer))
  }

  /** The same for a prefetched timer. */
  isTimerOverdue(number: TimerNumber): boolean {
    return this.mayBeOverdue && this.#hasPassed(this.#expiryOf(this.#find(number)))
  }

  #hasPassed(expiresAtMs = Infinity): boolean {
    return expiresAtMs <= this.#context.clusterTimeMs
  }

  #expiryOf(timer: KeyTimer | undefined): number | undefined {
    return timer && expiryOf(timer, this.#totals)
  }

  /** Puts the lease of a prefetched timer into the table, if it exists. Call it before the command changes a key. */
  load(number: TimerNumber): void {
    const { leaseTable } = this.#tables
    const id = timerId(number)
    const timer = leaseTable.get(id) === undefined ? this.#find(number) : undefined
    if (timer === undefined) return
    const { key, ttlMs, account } = timer
    const expiresAtMs = expiryOf(timer, this.#totals)
    leaseTable.attach(key, leaseTable.create(id, { ttlMs, expiresAtMs, isPrivate: true, account }))
    this.#unsettled.push(number)
  }

  /** Creates the lease of a new timer. The caller attaches its key. */
  create(fields: LeaseFields): LeaseRecord {
    const { leaseTable } = this.#tables
    let id = timerId(++this.#lastNumber)
    while (leaseTable.get(id) !== undefined) id = timerId(++this.#lastNumber)
    this.#unsettled.push(this.#lastNumber)
    return leaseTable.create(id, fields)
  }

  /** Called when a written change has deleted a key of this timer, or has given it another lease. */
  onKeyDetached(number: TimerNumber): void {
    this.#changed.set(number, undefined)
    this.#unsettled.push(number)
  }

  /** Called after each command. */
  settle(): void {
    if (this.#unsettled.length === 0) return
    const { leaseTable } = this.#tables
    for (const number of this.#unsettled.splice(0)) {
      const lease = leaseTable.get(timerId(number))
      if (lease === undefined) continue
      const { ttlMs, expiresAtMs, account, keys } = lease
      if (keys.size > 1) this.#changed.set(number, undefined)
      else {
        const key = keys.only ?? [...keys][0]!
        this.#changed.set(number, { key, ttlMs, expiresAtMs, account })
        leaseTable.attach(key, undefined)
      }
    }
  }

  /** Returns the key of a prefetched timer that has expired. One that a restore has restarted moves in the index. */
  keyIfDue(number: TimerNumber, nowMs: number): KeyString | undefined {
    const timer = this.#find(number)
    if (timer === undefined) return undefined
    const expiresAtMs = expiryOf(timer, this.#totals)
    if (expiresAtMs <= nowMs) return timer.key
    if (expiresAtMs !== timer.expiresAtMs) this.#changed.set(number, { ...timer, expiresAtMs })
    return undefined
  }

  /**
   * Skips the numbers that the lost cluster may have given to other keys. At cluster version 10, restarts every TTL.
   */
  restore(firstNumber: TimerNumber): void {
    const { clusterVersion, clusterTimeMs } = this.#context
    this.#lastNumber = Math.max(this.#lastNumber, firstNumber)
    if (clusterVersion < SINCE.overdueKeys) this.#totals = { ...this.#totals, restoredAtMs: clusterTimeMs }
  }

  get isChanged(): boolean {
    const before = this.#tables.timerTotals
    return this.#changed.size > 0 || this.#lastNumber !== before.lastNumber || this.#totals !== before
  }

  /** Writes the rows in slices, because a range deletion may have removed tens of thousands of timers. */
  *writeRows(entryWriter: RowWriter): Steps<void> {
    const { restoredAtMs } = this.#totals
    const writer = new RowWriter(this.#state)
    const numbers = [...this.#changed.keys()]
    let { count } = this.#totals
    for (let from = 0; from < numbers.length; from += KEYS_PER_SLICE) {
      if (from > 0) yield 'pause'
      const slice = numbers.slice(from, from + KEYS_PER_SLICE)
      const timers = slice.filter((number) => this.mayBeStored(number))
      if (timers.length > 0) yield readsOfTimers(timers)
      for (const number of slice) count += this.#writeTimer(writer, number)
    }
    const digest = new HashSum(this.#totals.digest)
    digest.add(writer.delta)
    entryWriter.include(writer)
    this.#tables.timerTotals = { lastNumber: this.#lastNumber, count, digest: digest.value, restoredAtMs }
    entryWriter.write(this.#tables.timerTotalsRow, encodeTimerTotals(this.#tables.timerTotals))
  }

  /** Returns the change in the number of timers. */
  #writeTimer(writer: RowWriter, number: TimerNumber): number {
    const before = this.#stored(number)
    const after = this.#changed.get(number)
    if (isSame(before, after)) return 0
    const row = timerRow(number)
    writer.write(rowOf(row, before && rowHash(row, encodeTimer(before))), after && encodeTimer(after))
    if (before?.expiresAtMs === after?.expiresAtMs) return 0
    if (before !== undefined) {
      const indexRow = expiryRow(before.expiresAtMs, number)
      writer.write(rowOf(indexRow, rowHash(indexRow, EMPTY_BYTES)), undefined)
    }
    if (after !== undefined) writer.write(rowOf(expiryRow(after.expiresAtMs, number)), EMPTY_BYTES)
    return Number(after !== undefined) - Number(before !== undefined)
  }

  #find(number: TimerNumber): KeyTimer | undefined {
    return this.#changed.has(number) ? this.#changed.get(number) : this.#stored(number)
  }

  #stored(number: TimerNumber): KeyTimer | undefined {
    return this.mayBeStored(number) ? this.#state.timer(number) : undefined
  }
}
