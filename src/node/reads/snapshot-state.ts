// Feeds a read-only transaction from a pinned state, as the state store feeds apply.
import type { KeyRange, LeaseId, TxnCommand, TxnOperation } from '../../api/commands.ts'
import type { Steps } from '../../kv/execution/slices.ts'
import type { CountedRange, KeyPointer, KeyRecord, KvState, RangeRead, ReadSet, SnapshotKey } from '../../kv/types.ts'
import { assert, present } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'

/** The keys at one revision. `StateView` describes the reads. */
export interface KvSnapshot {
  keys(wanted: RangeRead | readonly KeyString[], leaseRanges: readonly KeyRange[]): Promise<readonly SnapshotKey[]>
  records(keys: readonly SnapshotKey[]): Promise<readonly KeyRecord[]>
  count(counted: CountedRange): Promise<number>
  /** Lets the node do other work. */
  pause(): Promise<void>
}

/** Holds only the latest slice of a range and the latest records. `TxnReads` keeps what it needs of earlier ones. */
export class SnapshotState implements KvState {
  readonly isFull = false
  readonly #keys = new Map<KeyString, SnapshotKey>()
  readonly #records = new Map<KeyString, KeyRecord>()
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
    for (const found of await this.#snapshot.keys(wanted, this.#leaseRanges)) this.#keys.set(found.key, found)
    this.#records.clear()
    const existing = records.flatMap((key) => this.#keys.get(key) ?? [])
    if (existing.length === 0) return
    for (const record of await this.#snapshot.records(existing)) this.#records.set(record.key, record)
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
