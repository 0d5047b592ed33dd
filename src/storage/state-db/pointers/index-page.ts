// One page of the pointer index, and the operations that rebuild pages: eviction, splitting, joining and filling. A
// page has entries for some of the keys in its span, and a summary of the others, which are _missing_ from memory.
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import { ListBuilder, ListCursor, PointerList, type ListEntry } from './pointer-list.ts'
import type { KeySpan } from './spans.ts'

/** A number of live keys that is not known. It stays unknown under addition and subtraction. */
export const UNKNOWN = NaN
/** Pages of long names exceed their size instead of having fewer entries, because each bound may be as long. */
const ENTRIES_MIN = 4
/** Heap memory of a page, excluding its entries and the characters of its bound. */
const PAGE_OVERHEAD_BYTES = 240
/** A new page is filled to this share, which leaves room for its pointers to grow. */
const FILL_SHARE = 7 / 8
/** LevelDB steps over a removed row until it has compacted it. That costs about this much of reading a row. */
const REMOVED_ROW_COST = 1 / 16
/** Nothing tells when LevelDB has compacted them, so removed rows count for at most this many rows of a page. */
const REMOVED_ROWS_COST_MAX = 512
/** A sparse page keeps its newest tombstones, one for this many rows, so reads of recent revisions need no load. */
const ROWS_PER_KEPT_TOMBSTONE = 128

const builder = new ListBuilder()

/** The committed pointer of a key that has a row on disk. */
export interface LoadedPointer extends ListEntry {
  readonly key: KeyString
}

export class IndexPage {
  /** The lower bound. The page ends where the next one starts. */
  readonly first: KeyString
  entries: PointerList
  /** The exact number of live keys without an entry, or UNKNOWN. */
  missingLive = 0
  /** No key without an entry has changed after this revision. It is 0 if all keys have entries. */
  missingNewest: Revision = 0
  /** An estimate of the keys without an entry, including deleted ones. It affects only costs. */
  missingRows = 0
  /** An estimate of the deleted ones among them, plus the cost of the rows that were removed since the last load. */
  missingDeleted = 0
  /** Set by reads and by ascending creations, and cleared by the hand of the eviction clock. */
  isUsed = false

  constructor(first: KeyString, entries = new PointerList()) {
    // The bound is copied, because it may be a slice of a request or a long name, which it would keep in memory.
    this.first = Buffer.from(first, 'latin1').toString('latin1')
    this.entries = entries
  }

  /** The memory that remains after an eviction. */
  get directoryBytes(): number {
    return PAGE_OVERHEAD_BYTES + this.first.length
  }

  get sizeBytes(): number {
    return this.directoryBytes + this.entries.sizeBytes
  }

  /** Whether every key has an entry, except for keys that were deleted at or before `revision`. */
  covers(revision: Revision): boolean {
    return this.missingLive === 0 && this.missingNewest <= revision
  }

  isOversized(pageBytes: number): boolean {
    return this.entries.end > pageBytes && this.entries.count > 2 * ENTRIES_MIN
  }

  /** The number of missing live keys, or an estimate if it is unknown. */
  get likelyMissingLive(): number {
    return Number.isNaN(this.missingLive) ? Math.max(0, this.missingRows - this.missingDeleted) : this.missingLive
  }

  /**
   * The deleted rows that a load would read for each live key. At most `liveMax` live keys are counted. A load also
   * steps over the removed rows at the start of the `next` page.
   */
  sparseness(liveMax: number, next: IndexPage | undefined): number {
    const { entries, missingRows, missingDeleted } = this
    const following = next === undefined ? 0 : Math.max(0, next.missingDeleted - next.missingRows)
    const deleted = entries.deleted + Math.min(missingDeleted + following, missingRows + REMOVED_ROWS_COST_MAX)
    return deleted / (1 + Math.min(entries.live + this.likelyMissingLive, liveMax))
  }

  /** Call when a missing tombstone was removed, or when its key was created again. */
  uncountDeleted(): void {
    this.missingRows = Math.max(0, this.missingRows - 1)
    this.missingDeleted = Math.max(0, this.missingDeleted - 1)
  }

  countRemoved(): void {
    this.missingDeleted += REMOVED_ROW_COST
  }

  /**
   * Drops all entries except the new ones above revision `settled`. A sparse page drops only its older tombstones.
   */
  evict(settled: Revision, isSparse: boolean): void {
    const { entries } = this
    if (entries.oldest > settled) return
    const droppedThrough = isSparse ? this.#newestOldTombstone() : Infinity
    if (droppedThrough === undefined) return
    for (const cursor = new ListCursor(entries); cursor.next();) {
      const { revision, isNew, isTombstone } = cursor
      const isKept = (isNew && revision > settled) || (isSparse && !isTombstone) || revision > droppedThrough
      if (isKept) builder.add(cursor.key(), cursor)
      else if (revision > this.missingNewest) this.missingNewest = revision
    }
    this.entries = builder.finish()
    this.missingLive += entries.live - this.entries.live
    this.missingRows += entries.count - this.entries.count
    this.missingDeleted += entries.deleted - this.entries.deleted
  }

  /** The revision of the newest tombstone that a sparse page does not keep, if there is one. */
  #newestOldTombstone(): Revision | undefined {
    const { entries } = this
    const kept = Math.ceil((entries.count + this.missingRows) / ROWS_PER_KEPT_TOMBSTONE)
    if (entries.deleted <= kept) return undefined
    const revisions: Revision[] = []
    for (const cursor = new ListCursor(entries); cursor.next();) if (cursor.isTombstone) revisions.push(cursor.revision)
    return revisions.sort((a, b) => b - a)[kept]
  }

  /** Returns the pages that replace this one. All but the last have about `bytes` of entries. */
  split(bytes: number): readonly IndexPage[] {
    const pages = new PageSequence(this.first, bytes)
    for (const cursor = new ListCursor(this.entries); cursor.next();) pages.add(cursor.key(), cursor)
    const parts = pages.finish()
    this.#shareMissing(parts, this.missingLive, this.missingRows, this.missingDeleted)
    return parts
  }

  /** Returns the page that replaces this one and the next. */
  joinedWith(upper: IndexPage): IndexPage {
    for (const { entries } of [this, upper])
      for (const cursor = new ListCursor(entries); cursor.next();) builder.add(cursor.key(), cursor)
    const page = new IndexPage(this.first, builder.finish())
    page.missingLive = this.missingLive + upper.missingLive
    page.missingNewest = Math.max(this.missingNewest, upper.missingNewest)
    page.missingRows = this.missingRows + upper.missingRows
    page.missingDeleted = this.missingDeleted + upper.missingDeleted
    page.isUsed = this.isUsed || upper.isUsed
    return page
  }

  /**
   * Returns the pages that replace this one, which ends at `end`, after all rows of `span` have been loaded. The result
   * is undefined if the rows contradict the number of missing keys.
   */
  filled(end: KeyString, span: KeySpan, rows: readonly LoadedPointer[], pageBytes: number): IndexPage[] | undefined {
    const sequence = new PageSequence(span.from, pageBytes * FILL_SHARE)
    let [next, live, count] = [0, 0, 0]
    for (const cursor = new ListCursor(this.entries, span.from, span.to); cursor.next(); count++) {
      const key = cursor.key()
      for (; next < rows.length && rows[next]!.key <= key; next++)
        if (rows[next]!.key !== key) sequence.add(rows[next]!.key, rows[next]!)
      sequence.add(key, cursor)
      if (!cursor.isTombstone) live++
    }
    for (; next < rows.length; next++) sequence.add(rows[next]!.key, rows[next]!)
    const loaded = sequence.finish()
    let [missingLive, missingRows] = [this.missingLive + live, this.missingRows + count]
    let missingDeleted = this.missingDeleted + count - live
    for (const page of loaded) {
      page.isUsed = true
      missingDeleted -= page.entries.deleted
      missingLive -= page.entries.live
      missingRows -= page.entries.count
    }
    const lower = span.from > this.first ? [this.#part(this.first, span.from)] : []
    const upper = span.to < end ? [this.#part(span.to, end)] : []
    if (missingLive < 0 || (missingLive > 0 && lower.length + upper.length === 0)) return undefined
    this.#shareMissing([...lower, ...upper], missingLive, Math.max(0, missingRows), Math.max(0, missingDeleted))
    return [...lower, ...loaded, ...upper]
  }

  #part(from: KeyString, to: KeyString): IndexPage {
    for (const cursor = new ListCursor(this.entries, from, to); cursor.next();) builder.add(cursor.key(), cursor)
    return new IndexPage(from, builder.finish())
  }

  /** Assigns the missing keys of this page to its parts. Nothing tells which of several parts has a live one. */
  #shareMissing(parts: readonly IndexPage[], live: number, rows: number, deleted: number): void {
    for (const part of parts) {
      part.missingLive = live === 0 || parts.length === 1 ? live : UNKNOWN
      part.missingNewest = this.missingNewest
      part.missingRows = Math.ceil(rows / parts.length)
      part.missingDeleted = deleted / parts.length
      part.isUsed = this.isUsed
    }
  }
}

/** Distributes ascending keys over consecutive pages of about the same size. */
class PageSequence {
  readonly #pages: IndexPage[] = []
  readonly #bytes: number
  #first: KeyString

  constructor(first: KeyString, bytes: number) {
    this.#first = first
    this.#bytes = bytes
  }

  add(key: KeyString, entry: ListEntry): void {
    if (builder.end >= this.#bytes && builder.count >= ENTRIES_MIN) {
      const bound = builder.boundBefore(key)
      this.finish()
      this.#first = bound
    }
    builder.add(key, entry)
  }

  finish(): readonly IndexPage[] {
    this.#pages.push(new IndexPage(this.#first, builder.finish()))
    return this.#pages
  }
}
