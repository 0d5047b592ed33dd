// Feeds a read-only transaction from a pinned state, as the state store feeds apply.
import type { KeyRange, LeaseId, TxnCommand, TxnOperation } from '../../api/commands.ts'
import { changeIdOf } from '../../kv/execution/key-writer.ts'
import type { Steps } from '../../kv/execution/slices.ts'
import { timerId } from '../../kv/tables/timer-rows.ts'
import type { CountedRange, KeyPointer, KeyRecord, KvState, RangeRead, ReadSet, SnapshotKey } from '../../kv/types.ts'
import { assert, present } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { ExpiringEntry } from './expiries.ts'

export interface SnapshotExpiry {
  readonly isExpired: boolean
  readonly remainingMs: number
}

/** The keys at one revision. `StateView` describes the reads. */
export interface KvSnapshot {
  keys(wanted: RangeRead | readonly KeyString[], leaseRanges: readonly KeyRange[]): Promise<readonly SnapshotKey[]>
  records(keys: readonly SnapshotKey[]): Promise<readonly KeyRecord[]>
  count(counted: CountedRange): Promise<number>
  /** False if no key was overdue at the revision. */
  readonly mayHaveOverdueKeys: boolean
  /** The entries must have a lease. The result is empty below cluster version 11. */
  expiries(entries: readonly ExpiringEntry[]): Promise<readonly SnapshotExpiry[]>
  /** Lets the node do other work. */
  pause(): Promise<void>
}

/** Holds only the latest slice of a range and the latest records. `TxnReads` keeps what it needs of earlier ones. */
export class SnapshotState implements KvState {
  readonly isFull = false
  readonly #keys = new Map<KeyString, SnapshotKey>()
  readonly #records = new Map<KeyString, KeyRecord>()
  /** By `changeIdOf`. The first result is kept, because a slice that is read again must have the same keys. */
  readonly #expiries = new Map<string, SnapshotExpiry>()
  #count = 0
  readonly #snapshot: KvSnapshot
  readonly #leaseRanges: readonly KeyRange[]

  constructor(snapshot: KvSnapshot, txn: TxnCommand) {
    this.#snapshot = snapshot
    this.#leaseRanges = leaseRangesOf(txn)
  }

  async run<T>(steps: Steps<T>): Promise<T> {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) return step.value
      await (typeof step.value === 'string' ? this.#snapshot.pause() : this.#prefetch(step.value))
    }
  }

  async #prefetch({ pointers, records, ranges: [range], count }: ReadSet): Promise<void> {
    if (count !== undefined) this.#count = await this.#snapshot.count(count)
    if (range !== undefined) this.release()
    const wanted = range ?? pointers.filter((key) => !this.#keys.has(key))
    const keys = await this.#snapshot.keys(wanted, this.#leaseRanges)
    for (const found of keys) this.#keys.set(found.key, found)
    if (this.#snapshot.mayHaveOverdueKeys)
      await this.#fetchExpiries(keys, ({ pointer: { timer } }) => (timer === undefined ? '' : timerId(timer)))
    this.#records.clear()
    const existing = records.flatMap((key) => this.#keys.get(key) ?? [])
    if (existing.length === 0) return
    for (const record of await this.#snapshot.records(existing)) this.#records.set(record.key, record)
    await this.#fetchExpiries(existing, ({ key }) => this.#records.get(key)!.lease, { mayExpire: false })
  }

  /** Without `mayExpire`, the plan has already treated the keys as existing. */
  async #fetchExpiries(
    keys: readonly SnapshotKey[],
    leaseOf: (key: SnapshotKey) => LeaseId,
    { mayExpire = true } = {},
  ): Promise<void> {
    const leased = keys.filter((one) => leaseOf(one) !== '' && !this.#expiries.has(changeIdOf(one.pointer)))
    if (leased.length === 0) return
    const entries = leased.map((one) => {
      const { createRevision, at } = one.pointer
      return { key: one.key, lease: leaseOf(one), createRevision, modRevision: at.revision }
    })
    for (const [nth, { isExpired, remainingMs }] of (await this.#snapshot.expiries(entries)).entries())
      this.#expiries.set(changeIdOf(leased[nth]!.pointer), { isExpired: isExpired && mayExpire, remainingMs })
  }

  hasExpired(pointer: KeyPointer): boolean {
    return pointer.timer !== undefined && this.#expiries.get(changeIdOf(pointer))?.isExpired === true
  }

  remainingMsOf(pointer: KeyPointer): number | undefined {
    return this.#expiries.get(changeIdOf(pointer))?.remainingMs
  }

  pointer(key: KeyString): KeyPointer | undefined {
    return this.#keys.get(key)?.pointer
  }

  latestRecord(key: KeyString): KeyRecord | undefined {
    return this.#records.get(key)
  }

  leaseOf(key: KeyString): LeaseId {
    return present(this.#keys.get(key)?.lease, 'the lease of a compared key')
  }

  keysOf(): readonly KeyString[] {
    return [...this.#keys.keys()]
  }

  countOf(): number {
    return this.#count
  }

  release(): void {
    this.#keys.clear()
  }

  readonly row = forbidden
  readonly timer = forbidden
  readonly put = forbidden
  readonly putRow = forbidden
}

function forbidden(): never {
  assert(false, 'a read-only transaction may only read keys')
}

function leaseRangesOf(operation: TxnOperation): KeyRange[] {
  if (operation.op !== 'txn') return []
  const own = operation.compares.filter(({ target }) => target === 'lease').map(({ range }) => range)
  return [...own, ...operation.success.flatMap(leaseRangesOf), ...operation.failure.flatMap(leaseRangesOf)]
}
