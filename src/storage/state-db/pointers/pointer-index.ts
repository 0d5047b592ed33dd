// The latest pointer of every key, in key order. All scans and counts read this index. README.md explains the design.
//
// Invariant: an entry is always current, and a key that has a pointer but no entry has a row on disk. Every load in
// progress sees that row, and `unwritten` corrects it if it is outdated.
import { ByteReader, type KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import type { PointerBytes } from '../cache/cache.ts'
import { isLastChunk, type Engine, type EngineRow } from '../disk/engine.ts'
import { corruptionAt, decodeStored } from '../format/decode-stored.ts'
import { pointerKey, pointerRange, userKeyOf } from '../format/keys.ts'
import type { KnownKey, ScannedKey } from '../format/known-key.ts'
import { encodedPointer, readPointer, revisionOfPointerAt } from '../format/record-codec.ts'
import { openValue, payloadAt, payloadEnd } from '../format/stored-value.ts'
import type { WriteBehindTable } from '../table/table.ts'
import { ChangeBuffer } from './change-buffer.ts'
import { IndexPage, UNKNOWN, type LoadedPointer } from './index-page.ts'
import { PageDirectory } from './page-directory.ts'
import { ListCursor } from './pointer-list.ts'
import { isEmptySpan, overlapOf, rangeOfSpan, spanThrough, type KeySpan } from './spans.ts'

/** A revision after all changes. A reader of it also sees the flushed changes of the entry being applied. */
export const LATEST: Revision = Number.MAX_SAFE_INTEGER

/** The rows of one load. The maximum takes almost a millisecond. */
const LOADED_ROWS = { min: 32, max: 256 }
/** A page with more missing rows is loaded from the wanted key, although that can make its count unknown. */
const WHOLE_PAGE_ROWS_MAX = 1_024
/** One step of a count returns about this many changed keys. */
const CHANGED_KEYS_MAX = 256
/** The size of the change buffer, which holds about 2,500 changes of short keys. */
const BUFFERED_PAGES = 64
/** The pages that eviction may visit for each change and for each load. */
const EVICTION_STEPS = { change: 4, load: 256 }
/** Each deletion allows `refill` to load some rows, which bounds its cost. Unused rows add up to a limit. */
const REFILL_ROWS = { perDeletion: 2, max: 2_000_000 }

export interface PointerIndexOptions {
  readonly engine: Engine
  readonly where: string
  readonly table: WriteBehindTable
  readonly pageBytes: number
  /** Returns the current budget. */
  readonly bytesMax: () => number
  /** The highest revision in a completed batch. */
  readonly persistedRevision: () => Revision
  /** Finds a change that a disk read with this mark may have missed. */
  readonly unwritten: (key: KeyString, mark: number) => KnownKey | undefined
  readonly onReadEnded: () => void
}

/** One step of a count. */
export interface PartialCount {
  /** The live keys that have not changed after the revision. */
  readonly unchanged: number
  /** The keys that have, whose history the caller must read. */
  readonly changed: readonly ScannedKey[]
  readonly rest: KeySpan
}

export class PointerIndex {
  readonly #options: PointerIndexOptions
  /** It lacks the buffered changes. Reads must use `#pages`. */
  readonly #directory: PageDirectory
  readonly #changes: ChangeBuffer
  /** The persisted revision at the start of each load in progress, oldest first. */
  readonly #loads: Revision[] = []
  /** Whether the last key that was loaded is valid UTF-8. */
  #expectsText = true
  /** The rows that `refill` may still load, and the key at which it continues. */
  #refillRows = 0
  #refillFrom: KeyString = ''
  /** All loads, current and future, see the changes up to this revision on disk. */
  readonly #settled = (): Revision => this.#loads[0] ?? this.#options.persistedRevision()

  constructor(options: PointerIndexOptions) {
    this.#options = options
    const page = new IndexPage('')
    page.missingLive = UNKNOWN
    page.missingNewest = Math.max(1, options.persistedRevision())
    this.#directory = new PageDirectory(page, { ...options, settled: this.#settled })
    this.#changes = new ChangeBuffer(BUFFERED_PAGES * options.pageBytes, (key, version, pointer) =>
      this.#apply(key, version, pointer),
    )
  }

  /** The pages with all changes so far. */
  get #pages(): PageDirectory {
    this.#changes.flush()
    return this.#directory
  }

  get sizeBytes(): number {
    return this.#pages.sizeBytes
  }

  // --------------------------------------------------------------------------------------------------------- changes

  /**
   * Records a change whose record is readable, and which `unwritten` finds. `version` is 1 for a creation, and 0 for
   * the deletion of a live key. This runs on the hot path of every write.
   */
  set(key: KeyString, version: number, pointer: PointerBytes): void {
    if (version === 0) this.#refillRows += REFILL_ROWS.perDeletion
    this.#changes.add(key, version, pointer)
  }

  #apply(key: KeyString, version: number, pointer: PointerBytes): void {
    const pages = this.#directory
    const nth = pages.find(key)
    const page = pages.at(nth)
    const { entries } = page
    const sizeBefore = entries.sizeBytes
    const countBefore = entries.count
    let isAppended = false
    if (version === 1) isAppended = entries.create(key, pointer)
    else if (!entries.replace(key, pointer, this.#settled())) {
      page.missingNewest = revisionOfPointerAt(pointer.bytes, pointer.pointerAt)
      if (version === 0) page.missingLive--
      if (version === 0) page.missingDeleted++
    }
    if (entries.count > countBefore && page.missingDeleted >= 1 && isRecreation(pointer)) page.uncountDeleted()
    pages.resized(entries.sizeBytes - sizeBefore)
    // More keys are likely to follow, and a split after an eviction would make the count unknown.
    if (isAppended) page.isUsed = true
    // Ascending keys leave full pages behind.
    if (page.isOversized(this.#options.pageBytes))
      pages.replace(nth, 1, page.split(entries.end * (isAppended ? 7 / 8 : 1 / 2)))
    pages.trim(EVICTION_STEPS.change)
  }

  /**
   * Records the removal of a tombstone, which `unwritten` must report. An entry above the `committed` revision stays,
   * because the entry being applied has written the key again.
   */
  remove(key: KeyString, committed: Revision): void {
    const nth = this.#pages.find(key)
    const page = this.#pages.at(nth)
    const found = page.entries.find(key)
    if (found === undefined) page.uncountDeleted()
    else if (revisionOfPointerAt(found.bytes, found.pointerAt) <= committed) page.entries.remove(key)
    page.countRemoved()
    this.#pages.join(nth)
  }

  /** Evicts entries if the index exceeds its budget. It visits at most this many pages. */
  trim(steps: number): void {
    this.#directory.trim(steps)
  }

  /** Evicts the entries of all keys that are on disk, except for those that sparse pages keep. */
  release(): void {
    this.#pages.evictAll()
  }

  // ----------------------------------------------------------------------------------------------------------- reads

  /**
   * Visits keys in ascending order until `take` returns false, and returns the span after the last key visited. It
   * omits keys that were deleted at or before `revision`, and stops at a page that must be loaded.
   */
  visit(span: KeySpan, revision: Revision, take: (cursor: ListCursor) => boolean): KeySpan {
    const pages = this.#pages
    let { from } = span
    for (let nth = pages.find(from); from < span.to; from = pages.endOf(nth++)) {
      if (!pages.at(nth).covers(revision)) break
      const cursor = this.#cursorOf(nth, span, revision)
      while (cursor?.nextAt(revision) === true) if (!take(cursor)) return { from: `${cursor.key()}\0`, to: span.to }
    }
    return { from, to: span.to }
  }

  /** Like `visit`, in descending order. The caller receives decoded keys, because a page can be read only forwards. */
  visitReverse(span: KeySpan, revision: Revision, take: (found: ScannedKey) => boolean): KeySpan {
    const pages = this.#pages
    if (isEmptySpan(span)) return span
    let { to } = span
    for (let nth = pages.startOf(span, true); span.from < to; to = pages.at(nth--).first) {
      if (!pages.at(nth).covers(revision)) break
      const keys: ScannedKey[] = []
      const cursor = this.#cursorOf(nth, span, revision)
      while (cursor?.nextAt(revision) === true) keys.push(cursor.decode())
      for (const found of keys.reverse()) if (!take(found)) return { from: span.from, to: found.key }
    }
    return { from: span.from, to }
  }

  /** Counts the first keys of a span. It stops at a page that must be loaded, or after many changed keys. */
  count(span: KeySpan, revision: Revision): PartialCount {
    const pages = this.#pages
    const changed: ScannedKey[] = []
    let unchanged = 0
    let { from } = span
    for (let nth = pages.find(from); from < span.to && changed.length < CHANGED_KEYS_MAX; from = pages.endOf(nth++)) {
      const page = pages.at(nth)
      const { entries, missingLive, missingNewest } = page
      const isInside = from === page.first && pages.endOf(nth) <= span.to
      if (isInside && !Number.isNaN(missingLive) && Math.max(entries.newest, missingNewest) <= revision) {
        unchanged += entries.live + missingLive
        continue
      }
      if (!page.covers(revision)) break
      for (const cursor = this.#cursorOf(nth, span, revision); cursor?.nextAt(revision) === true;) {
        if (cursor.revision > revision) changed.push(cursor.decode())
        else unchanged++
      }
    }
    return { unchanged, changed, rest: { from, to: span.to } }
  }

  /** Returns the key's pointer if it has an entry. The result is valid until the next change. */
  find(key: KeyString): PointerBytes | undefined {
    return this.#pages.at(this.#pages.find(key)).entries.find(key)
  }

  /** Returns a cursor for the part of a page in the span, or undefined if the page has only earlier deletions. */
  #cursorOf(nth: number, { from, to }: KeySpan, revision: Revision): ListCursor | undefined {
    const page = this.#pages.at(nth)
    const { entries } = page
    const isSkipped = entries.live === 0 && entries.newest <= revision
    // Tombstones that readers skip get no second chance.
    if (!isSkipped || entries.count === 0) page.isUsed = true
    if (isSkipped) return undefined
    return new ListCursor(entries, from > page.first ? from : undefined, to < this.#pages.endOf(nth) ? to : undefined)
  }

  // --------------------------------------------------------------------------------------------------------- loading

  /**
   * Loads about `keys` pointers at the start of a span with one engine call, unless a reader of `revision` needs none.
   * The caller must continue its read before it waits for anything else, or the entries may be evicted again.
   */
  async load(wanted: KeySpan, isReverse: boolean, revision: Revision, keys: number): Promise<void> {
    const { engine, table, persistedRevision, onReadEnded } = this.#options
    if (this.#pages.at(this.#pages.startOf(wanted, isReverse)).covers(revision)) return
    const { span, rowsMax } = this.#planLoad(wanted, isReverse, revision, keys)
    const [mark, persisted] = [table.mark(), persistedRevision()]
    this.#loads.push(persisted)
    try {
      const { gte, lt } = pointerRange(rangeOfSpan(span))
      const rows = await engine.rows({ gte, lt, isReverse, expectsText: this.#expectsText }, rowsMax)
      const last = rows.at(-1)?.[0]
      if (last !== undefined) this.#expectsText = !last.toString('utf8').includes('\uFFFD')
      const covered = isLastChunk(rows, rowsMax) ? span : spanThrough(span, userKeyOf(last!), isReverse)
      this.#pages.trim(EVICTION_STEPS.load)
      this.#fill(covered, this.#corrected(isReverse ? rows.toReversed() : rows, mark))
    } finally {
      this.#loads.splice(this.#loads.indexOf(persisted), 1)
      table.release(mark)
      onReadEnded()
    }
  }

  /**
   * Loads a part of a page that has become sparse while live keys were missing, so that no scan has to read its deleted
   * keys later. Returns false if there is nothing to do.
   */
  async refill(): Promise<boolean> {
    const pages = this.#pages
    const span = pages.findIncomplete(this.#refillFrom) ?? pages.findIncomplete('')
    if (span === undefined) return false
    const { entries, missingRows } = pages.at(pages.find(span.from))
    const rows = Math.min(Math.max(entries.count + missingRows, LOADED_ROWS.min), LOADED_ROWS.max)
    this.#refillRows = Math.min(this.#refillRows, REFILL_ROWS.max) - rows
    this.#refillFrom = span.from
    await this.load(span, false, LATEST, LOADED_ROWS.max)
    return true
  }

  get mayRefill(): boolean {
    return this.#refillRows > 0
  }

  /** Small pages are loaded whole, which keeps their counts known. */
  #planLoad(wanted: KeySpan, isReverse: boolean, revision: Revision, keys: number): { span: KeySpan; rowsMax: number } {
    const pages = this.#pages
    const rowsWanted = Math.min(Math.max(keys, LOADED_ROWS.min), LOADED_ROWS.max)
    const isSmall = (nth: number): boolean =>
      pages.at(nth).missingLive > 0 && pages.at(nth).missingRows <= WHOLE_PAGE_ROWS_MAX
    const [start, last, step] = [
      pages.startOf(wanted, isReverse),
      pages.startOf(wanted, !isReverse),
      isReverse ? -1 : 1,
    ]
    if (!isSmall(start))
      return { span: overlapOf(wanted, { from: pages.at(start).first, to: pages.endOf(start) }), rowsMax: rowsWanted }
    let stop = start
    for (let rows = pages.at(start).missingRows; stop !== last; stop += step) {
      const next = pages.at(stop + step)
      rows += next.missingRows + next.entries.count
      if (rows >= rowsWanted || next.covers(revision) || !isSmall(stop + step)) break
    }
    const span = { from: pages.at(Math.min(start, stop)).first, to: pages.endOf(Math.max(start, stop)) }
    return { span, rowsMax: LOADED_ROWS.max }
  }

  /** Verifies the rows, and applies the changes that they lack. */
  #corrected(rows: readonly EngineRow[], mark: number): readonly LoadedPointer[] {
    const { where, unwritten } = this.#options
    const pointers: LoadedPointer[] = []
    for (const [name, stored] of rows) {
      decodeStored(where, name, stored, openValue)
      const key = userKeyOf(name)
      const newer = unwritten(key, mark)
      const bytes = newer === undefined ? stored : newer.pointer && encodedPointer(key, newer.pointer)
      if (bytes !== undefined)
        pointers.push({ key, isNew: false, bytes, pointerAt: payloadAt(0), pointerEnd: payloadEnd(bytes.length) })
    }
    return pointers
  }

  /** Completes the pages of a span. They may have been split, joined or loaded since the load began. */
  #fill(span: KeySpan, rows: readonly LoadedPointer[]): void {
    const { where, pageBytes } = this.#options
    for (let [{ from }, next] = [span, 0]; from < span.to;) {
      const nth = this.#pages.find(from)
      const [page, end, firstRow] = [this.#pages.at(nth), this.#pages.endOf(nth), next]
      const part = overlapOf(span, { from, to: end })
      while (next < rows.length && rows[next]!.key < end) next++
      from = end
      if (page.covers(0)) continue
      const filled = page.filled(end, part, rows.slice(firstRow, next), pageBytes)
      if (filled === undefined)
        throw corruptionAt(where, pointerKey(part.from), 'the number of keys after it differs from an earlier read')
      this.#pages.replace(nth, 1, filled)
    }
  }
}

const isRecreation = ({ bytes, pointerAt, pointerEnd }: PointerBytes): boolean =>
  readPointer(new ByteReader(bytes, pointerAt, pointerEnd)).changes > 1
