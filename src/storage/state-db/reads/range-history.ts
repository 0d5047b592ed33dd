// Reads the history of a key range, newest change first. It starts from the pointers of all keys in the range,
// including deleted keys, and follows each record to its predecessor. Below the compact revision, it uses the retained
// versions listed in the pointer. The cost therefore depends on the keys in the range, not on unrelated writes. Only
// the first page scans the range; later pages continue from a saved cursor (history-cursors.ts).
import { firstIndex } from '../../../lib/first-index.ts'
import { compareIds } from '../../../kv/history/skip-list.ts'
import type { KeyRecord, RetainedVersions, RevisionId } from '../../../kv/types.ts'
import type { ChangesPage, ChangesQuery } from '../../../node/ports.ts'
import { CURSOR_BYTES_MAX, type HistoryCursors, type KeyPosition } from './history-cursors.ts'
import { isRetainedTombstone, valueBefore, type RetentionBounds } from './retained-versions.ts'
import type { ScannedKey } from '../format/known-key.ts'
import type { ThrottledScan } from './scan-throttle.ts'
import type { LatestChange, StateReader } from './state-reader.ts'

/** Scanning this many keys takes 0.3 s of CPU time. */
const KEYS_MAX = 100_000
const KEYS_PER_TURN = 256
const RECORDS_PER_TURN = 32

/** The newest unread change of a key. */
interface Head extends KeyPosition {
  readonly retained: RetainedVersions | undefined
}

export interface RangeHistorySource {
  readonly state: StateReader
  readonly reach: RetentionBounds
  readonly throttledScan: ThrottledScan
  readonly cursors: HistoryCursors
}

/** Returns undefined if the range has too many keys. */
export function rangeHistory(source: RangeHistorySource, query: ChangesQuery): Promise<ChangesPage | undefined> {
  const read = (): Promise<ChangesPage | undefined> => nextPage(source, query)
  return query.keysMax === undefined ? source.cursors.largeScans.run(read) : read()
}

async function nextPage(source: RangeHistorySource, query: ChangesQuery): Promise<ChangesPage | undefined> {
  const { cursors } = source
  const saved = cursors.take(query)
  const heads = saved === undefined ? await scanHeads(source, query) : []
  if (heads === undefined) return undefined
  const queue = new HeadQueue(source, query, heads, saved ?? [])
  const page = await readPage(source, query, queue)
  if (page.isMore) cursors.save({ ...query, below: page.records.at(-1)!.at }, queue.remaining())
  return page
}

async function readPage(
  { state, reach, throttledScan }: RangeHistorySource,
  { below, since, recordsMax, bytesMax }: ChangesQuery,
  queue: HeadQueue,
): Promise<ChangesPage> {
  const records: KeyRecord[] = []
  const known = new Map<Head, KeyRecord>()
  const { heads } = queue
  let bytes = 0
  for (;;) {
    while (queue.isNextUnresolved) await queue.resolve()
    const head = heads.at(-1)
    if (head === undefined) return { records, isMore: false }
    if (!known.has(head)) {
      const next = heads.slice(-RECORDS_PER_TURN).reverse()
      const locations = next
        .filter((other) => !known.has(other))
        .map((other) => ({ key: other.key, at: other.at, record: undefined, head: other }))
      const found = await throttledScan.turn(() => state.nextRecords(locations, 0))
      for (const [nth, record] of found.entries()) known.set(locations[nth]!.head, record)
    }
    const record = known.get(head)!
    if (compareIds(record.at, below) < 0) {
      bytes += record.key.length + (record.value?.length ?? 0)
      if (records.length === recordsMax || (records.length > 0 && bytes > bytesMax)) return { records, isMore: true }
      records.push(record)
    }
    heads.pop()
    known.delete(head)
    const at = before(record, head.retained, reach)
    if (at !== undefined && at.revision >= since) insert(heads, { key: head.key, at, retained: head.retained })
  }
}

/**
 * Holds the newest unread change of each key. Positions saved by an earlier page come from another view, and their
 * records may have been removed since. They are only upper bounds, and are resolved in this view when they reach the
 * front.
 */
class HeadQueue {
  /** The resolved heads, newest last. */
  readonly heads: Head[]
  readonly #source: RangeHistorySource
  readonly #query: ChangesQuery
  /** The saved positions that have not been resolved yet, newest last. */
  readonly #unresolved: KeyPosition[]

  constructor(source: RangeHistorySource, query: ChangesQuery, heads: Head[], unresolved: KeyPosition[]) {
    this.#source = source
    this.#query = query
    this.heads = heads
    this.#unresolved = unresolved
  }

  /** True if an unresolved key may have a newer change than all heads. */
  get isNextUnresolved(): boolean {
    const [saved, head] = [this.#unresolved.at(-1), this.heads.at(-1)]
    return saved !== undefined && (head === undefined || compareIds(saved.at, head.at) > 0)
  }

  async resolve(): Promise<void> {
    const { state, throttledScan } = this.#source
    const names = this.#unresolved.splice(-RECORDS_PER_TURN).map(({ key }) => key)
    const found = await throttledScan.turn(() => state.findAll(names))
    const keys = found.flatMap((known, nth) => (known?.pointer === undefined ? [] : [{ key: names[nth]!, known }]))
    for (const head of await headsOf(this.#source, this.#query, keys)) insert(this.heads, head)
  }

  /** Returns the positions from which the next page continues, newest last. */
  remaining(): KeyPosition[] {
    const positions = this.heads.map(({ key, at }) => ({ key, at }))
    if (this.#unresolved.length === 0) return positions
    for (const position of positions) insert(this.#unresolved, position)
    return this.#unresolved
  }
}

/** Returns the heads of all keys in the range, newest last, or undefined if there are too many keys. */
async function scanHeads(source: RangeHistorySource, query: ChangesQuery): Promise<Head[] | undefined> {
  const { state, throttledScan, cursors } = source
  const { range, keysMax = KEYS_MAX } = query
  if (cursors.isTooLarge(query)) return undefined
  const heads: Head[] = []
  const scan = state.scan(range, false)
  for (let count = 0, nameBytes = 0; ;) {
    const keys = await throttledScan.turn(() => scan.next(KEYS_PER_TURN))
    if (keys.length === 0) return heads.sort((a, b) => compareIds(a.at, b.at))
    count += keys.length
    if (count > KEYS_MAX) cursors.markTooLarge(query)
    if (count > keysMax) return undefined
    for (const head of await headsOf(source, query, keys)) {
      nameBytes += head.key.length
      heads.push(nameBytes > CURSOR_BYTES_MAX ? { ...head, key: '' } : head)
    }
  }
}

async function headsOf(
  { state, reach }: RangeHistorySource,
  { below, since }: ChangesQuery,
  keys: readonly ScannedKey[],
): Promise<Head[]> {
  // Predecessor links reach back only to the version that was current at the compact revision.
  const changes = await state.changesAt(keys, Math.max(below.revision, reach.compactRevision))
  const heads: Head[] = []
  for (const [nth, { key, known }] of keys.entries()) {
    const retained = known.pointer?.retained
    const at = startOf(changes[nth], retained, below, reach)
    if (at !== undefined && at.revision >= since) heads.push({ key, at, retained })
  }
  return heads
}

/**
 * Returns the change of a key at which this page starts. `change` is the key's latest change up to `below` or the
 * compact revision, whichever is higher.
 */
function startOf(
  change: LatestChange | undefined,
  retained: RetainedVersions | undefined,
  below: RevisionId,
  reach: RetentionBounds,
): RevisionId | undefined {
  const { compactRevision } = reach
  if (change === undefined) return undefined
  // The record of a deletion below the compact revision may have been removed, unless the deletion is retained.
  const isCompacted = change.isTombstone && change.at.revision < compactRevision
  if (isCompacted && !isRetainedTombstone(retained, change.at, reach)) return valueBefore(retained, below, reach)
  const isRetained = below.revision < compactRevision && compareIds(change.at, below) >= 0
  return isRetained ? valueBefore(retained, below, reach) : change.at
}

/**
 * Returns the most recent readable change before a record. A change is readable if it is in the history, was current at
 * the compact revision, or is a retained version.
 */
function before(
  { at, predecessor }: KeyRecord,
  retained: RetainedVersions | undefined,
  reach: RetentionBounds,
): RevisionId | undefined {
  const { compactRevision } = reach
  if (predecessor === undefined) return undefined
  const { revision, isTombstone } = predecessor
  const isInHistory = revision >= compactRevision || (at.revision > compactRevision && !isTombstone)
  return isInHistory ? predecessor : valueBefore(retained, at, reach)
}

function insert<T extends KeyPosition>(sorted: T[], item: T): void {
  const position = firstIndex(sorted, ({ at }) => compareIds(at, item.at) >= 0)
  sorted.splice(position, 0, item)
}
