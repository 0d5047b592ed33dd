// A KvState built on Maps that enforces its contract strictly: only prefetched data can be read. Tests control when it
// removes compacted history.
import { present } from '../../src/lib/assert.ts'
import { ByteReader, type KeyString } from '../../src/lib/bytes.ts'
import type {
  CountedRange,
  KeyChange,
  KeyPointer,
  KeyRecord,
  KvState,
  RangeRead,
  ReadSet,
  Revision,
  RevisionId,
  RowKey,
  StateRow,
  KeyTimer,
  TimerNumber,
} from '../../src/kv/types.ts'
import { readTimer, timerRow } from '../../src/kv/tables/timer-rows.ts'
import { firstIndex } from '../../src/lib/first-index.ts'

export class MapState implements KvState {
  readonly #pointers = new Map<KeyString, KeyPointer>()
  readonly #records = new Map<string, KeyRecord>()
  readonly #rows = new Map<RowKey, Uint8Array>()
  readonly #fetchedPointers = new Set<KeyString>()
  readonly #fetchedRecords = new Set<KeyString>()
  readonly #fetchedRanges = new Map<RangeRead, KeyString[]>()
  #fetchedCount = new Map<CountedRange, number>()
  #fetchedRows = new Map<RowKey, Uint8Array>()
  #fetchedTimers = new Set<TimerNumber>()
  /** The value before this entry of each row that it has written. */
  readonly #rowsBefore = new Map<RowKey, Uint8Array | undefined>()
  /** The keys written since the last flush. */
  readonly #unflushed = new Set<KeyString>()
  /** The state asks for a flush after this many written keys. */
  unflushedMax = Infinity
  #removedBelow: Revision = 0
  /** The sorted keys, which may include removed ones. Undefined after a key was added. */
  #sorted: KeyString[] | undefined

  /** Makes these reads available until they are released. */
  fetch(wanted: ReadSet): void {
    for (const read of wanted.ranges) {
      const keys = this.#keysOf(read)
      this.#fetchedRanges.set(read, keys)
      for (const key of keys) this.#fetchedPointers.add(key)
    }
    for (const key of wanted.pointers) this.#fetchedPointers.add(key)
    for (const key of wanted.records) this.#fetchedRecords.add(key)
    if (wanted.count !== undefined)
      this.#fetchedCount = new Map([[wanted.count, this.#keysOf({ ...wanted.count, reverse: false }).length]])
    if (wanted.timers !== undefined) this.#fetchedTimers = new Set(wanted.timers)
    if (wanted.rows === undefined) return
    this.#fetchedRows = new Map(
      wanted.rows.map((key) => [key, present(this.#before(key), 'a row of an earlier entry')]),
    )
  }

  #before(key: RowKey): Uint8Array | undefined {
    return (this.#rowsBefore.has(key) ? this.#rowsBefore : this.#rows).get(key)
  }

  timer(number: TimerNumber): KeyTimer | undefined {
    if (!this.#fetchedTimers.has(number)) throw new Error(`timer ${number} was not fetched`)
    const row = this.#before(timerRow(number))
    return row && readTimer(new ByteReader(row))
  }

  row(key: RowKey): Uint8Array | undefined {
    return this.#fetchedRows.get(key)
  }

  get isFull(): boolean {
    return this.#unflushed.size > this.unflushedMax
  }

  flush(): void {
    for (const key of this.#unflushed) this.#fetchedRecords.delete(key)
    this.#unflushed.clear()
  }

  endEntry(): void {
    this.release()
    this.#unflushed.clear()
    this.#fetchedRows.clear()
    this.#fetchedTimers.clear()
    this.#rowsBefore.clear()
  }

  release(): void {
    this.#fetchedPointers.clear()
    this.#fetchedRecords.clear()
    this.#fetchedRanges.clear()
  }

  pointer(key: KeyString): KeyPointer | undefined {
    if (!this.#fetchedPointers.has(key)) throw new Error(`the pointer of ${JSON.stringify(key)} was not fetched`)
    return this.#pointers.get(key)
  }

  latestRecord(key: KeyString): KeyRecord | undefined {
    if (!this.#fetchedRecords.has(key)) throw new Error(`the record of ${JSON.stringify(key)} was not fetched`)
    const pointer = this.#pointers.get(key)
    return pointer && this.record(pointer.at)
  }

  keysOf(read: RangeRead): readonly KeyString[] {
    const keys = this.#fetchedRanges.get(read)
    if (keys === undefined) throw new Error('the range was not fetched')
    return keys
  }

  countOf(counted: CountedRange): number {
    return present(this.#fetchedCount.get(counted), 'a fetched count')
  }

  put({ pointer, record }: KeyChange): void {
    if (!this.#pointers.has(record.key)) this.#sorted = undefined
    this.#pointers.set(record.key, pointer)
    this.#unflushed.add(record.key)
    this.#records.set(at(record.at), record)
  }

  putRow({ key }: StateRow, value: Uint8Array | undefined): void {
    if (!this.#rowsBefore.has(key)) this.#rowsBefore.set(key, this.#rows.get(key))
    if (value === undefined) {
      if (!this.#rows.delete(key)) throw new Error(`the row ${JSON.stringify(key)} is not there to be removed`)
    } else this.#rows.set(key, Buffer.from(value))
  }

  /** Reads without a prefetch, for assertions. */
  peek(key: KeyString): KeyPointer | undefined {
    return this.#pointers.get(key)
  }

  record(id: RevisionId): KeyRecord | undefined {
    return this.#records.get(at(id))
  }

  keys(): KeyString[] {
    return [...this.#pointers.keys()].sort()
  }

  /** In key order. */
  rows(): Map<RowKey, Uint8Array> {
    return new Map([...this.#rows].sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  /** The second phase of compaction: removes what no read at or above `compactRevision` can need. */
  removeHistory(compactRevision: Revision): void {
    for (const record of [...this.#records.values()].sort((a, b) => compareIds(a.at, b.at))) {
      const { revision } = record.at
      if (revision < this.#removedBelow || revision > compactRevision) continue
      const { predecessor, retentionStep } = record
      if (predecessor !== undefined && retentionStep?.keepsReplaced !== true) this.#records.delete(at(predecessor))
      for (const left of retentionStep?.left ?? []) this.#records.delete(at(left))
      if (record.value !== undefined || revision === compactRevision) continue
      this.#records.delete(at(record.at))
      const pointer = this.#pointers.get(record.key)
      if (pointer !== undefined && compareIds(pointer.at, record.at) === 0) this.#pointers.delete(record.key)
    }
    this.#removedBelow = compactRevision
  }

  /** A copy with the same content but a different insertion order. */
  reversed(): MapState {
    const copy = new MapState()
    for (const [key, pointer] of [...this.#pointers].reverse()) copy.#pointers.set(key, pointer)
    for (const [id, record] of [...this.#records].reverse()) copy.#records.set(id, record)
    for (const [key, value] of [...this.#rows].reverse()) copy.#rows.set(key, value)
    copy.#removedBelow = this.#removedBelow
    return copy
  }

  /** Returns the rows that a restart loads. They are in reverse write order, because any order must work. */
  rowsReversed(): Map<RowKey, Uint8Array> {
    return new Map([...this.#rows].filter(([key]) => !key.startsWith('t')).reverse())
  }

  #keysOf({ range, reverse, keysMax }: RangeRead): KeyString[] {
    const sorted = (this.#sorted ??= this.keys())
    const keys = sorted.slice(
      firstIndex(sorted, (key) => key >= range.from),
      range.to === undefined ? undefined : firstIndex(sorted, (key) => key >= range.to!),
    )
    const living: KeyString[] = []
    for (const key of reverse ? keys.reverse() : keys) {
      if (living.length === keysMax) break
      if (this.#pointers.get(key)?.isTombstone === false) living.push(key)
    }
    return living
  }
}

const at = ({ revision, sub }: RevisionId): string => `${revision}/${sub}`

const compareIds = (a: RevisionId, b: RevisionId): number => a.revision - b.revision || a.sub - b.sub
