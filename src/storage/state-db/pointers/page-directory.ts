// Keeps the pages of the pointer index in key order, and within their memory budget.
import { firstBetween } from '../../../lib/first-index.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import type { IndexPage } from './index-page.ts'
import { END, type KeySpan } from './spans.ts'

/** Neighbours are joined up to this many missing rows, so that a small read loads little more than it needs. */
const JOINED_ROWS_MIN = 128
/** A read of the latest revision does not load a page that lacks only deleted keys, so it may be this much larger. */
const DELETED_ROWS_FACTOR = 32
/** Pages are joined further while they would exceed this share of the budget even without entries. */
const DIRECTORY_SHARE = 1 / 2
/**
 * A page is sparse if it has more than `min` deleted keys for each live one. It then keeps its live entries, so that no
 * scan has to read the deleted keys. While those entries need too much memory, each round of the clock raises the
 * threshold by `factor`, so the sparsest pages are the last to be evicted.
 */
const SPARSENESS = { min: 3, max: 2 ** 30, factor: 5 / 4 }
/** The share of the budget, after the overhead of all pages, that sparse pages may keep. */
const KEPT_SHARE = 3 / 4

export interface PageDirectoryOptions {
  readonly pageBytes: number
  /** Returns the current budget. */
  readonly bytesMax: () => number
  /** Returns the revision up to which new entries may be evicted. */
  readonly settled: () => Revision
}

export class PageDirectory {
  readonly #options: PageDirectoryOptions
  readonly #pages: IndexPage[]
  #sizeBytes: number
  #directoryBytes: number
  /** The result of the last search. Consecutive keys are often in the same page. */
  #recent = 0
  /** The page that the eviction clock visited last, and whether it was unused. */
  #hand = 0
  #wasCold = false
  #joinedRowsMax = JOINED_ROWS_MIN
  #sparsenessMin = SPARSENESS.min
  /** The size of the entries that sparse pages have kept in this round of the clock. */
  #keptBytes = 0

  /** `page` covers all keys. */
  constructor(page: IndexPage, options: PageDirectoryOptions) {
    this.#options = options
    this.#pages = [page]
    this.#sizeBytes = page.sizeBytes
    this.#directoryBytes = page.directoryBytes
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  at(nth: number): IndexPage {
    return this.#pages[nth]!
  }

  endOf(nth: number): KeyString {
    return nth + 1 < this.#pages.length ? this.#pages[nth + 1]!.first : END
  }

  /** Returns the position of the page that contains a key. */
  find(key: KeyString): number {
    const pages = this.#pages
    if (pages[this.#recent]!.first <= key && key < this.endOf(this.#recent)) return this.#recent
    this.#recent = firstBetween(1, pages.length, (nth) => pages[nth]!.first > key) - 1
    return this.#recent
  }

  /** Returns the position of the first page that a scan of the span visits. The span must not be empty. */
  startOf({ from, to }: KeySpan, isReverse: boolean): number {
    const nth = this.find(isReverse ? to : from)
    return isReverse && this.#pages[nth]!.first === to ? nth - 1 : nth
  }

  /**
   * Returns the first page from this key on that should be loaded before a scan needs it: it is sparse and may lack
   * live keys, or it seems to lack none and only a load can confirm that.
   */
  findIncomplete(from: KeyString): KeySpan | undefined {
    for (let nth = this.find(from); nth < this.#pages.length; nth++) {
      const page = this.#pages[nth]!
      if (page.missingLive === 0) continue
      if (this.#isSparse(nth) || (Number.isNaN(page.missingLive) && page.likelyMissingLive <= 1))
        return { from: page.first, to: this.endOf(nth) }
    }
    return undefined
  }

  /** A page can grow without being split. Its many live keys must not hide a sparse part, which a load separates. */
  #isSparse(nth: number): boolean {
    return this.#pages[nth]!.sparseness(this.#joinedRowsMax, this.#pages[nth + 1]) > this.#sparsenessMin
  }

  /** Call after the entries of a page have grown or shrunk by this much. */
  resized(bytes: number): void {
    this.#sizeBytes += bytes
  }

  /** Replaces `count` pages by others that cover the same keys. */
  replace(nth: number, count: number, pages: readonly IndexPage[]): void {
    for (const page of this.#pages.splice(nth, count, ...pages)) {
      this.#sizeBytes -= page.sizeBytes
      this.#directoryBytes -= page.directoryBytes
    }
    for (const page of pages) {
      this.#sizeBytes += page.sizeBytes
      this.#directoryBytes += page.directoryBytes
    }
    if (this.#hand >= nth) this.#hand = Math.max(nth, this.#hand + pages.length - count)
    this.#recent = nth
  }

  /** Joins a page with its predecessor if both are small. Unless `areCold`, both must have all their live keys. */
  join(nth: number, areCold = false): void {
    if (nth === 0) return
    const [lower, upper] = [this.#pages[nth - 1]!, this.#pages[nth]!]
    if (lower.entries.end + upper.entries.end > this.#options.pageBytes / 2) return
    if (this.#mayJoin(lower, upper, areCold)) this.replace(nth - 1, 2, [lower.joinedWith(upper)])
  }

  #mayJoin(lower: IndexPage, upper: IndexPage, areCold: boolean): boolean {
    const missingLive = lower.missingLive + upper.missingLive
    const missingRows = lower.missingRows + upper.missingRows
    if (missingLive === 0) return missingRows <= this.#joinedRowsMax * DELETED_ROWS_FACTOR
    if (!areCold) return false
    // A known count is given up only if the directory is too large.
    if (Number.isNaN(lower.missingLive) !== Number.isNaN(upper.missingLive) && !this.#isCrowded) return false
    return Math.max(missingRows, lower.missingDeleted + upper.missingDeleted) <= this.#joinedRowsMax
  }

  get #isCrowded(): boolean {
    return this.#directoryBytes > this.#options.bytesMax() * DIRECTORY_SHARE
  }

  /**
   * Evicts entries until the pages fit the budget, and visits at most `steps` pages. A page that was read since the
   * last visit gets a second chance (CLOCK).
   */
  trim(steps: number): void {
    const bytesMax = this.#options.bytesMax()
    if (this.#sizeBytes <= bytesMax) return
    const settled = this.#options.settled()
    for (let left = Math.min(steps, 2 * this.#pages.length); left > 0 && this.#sizeBytes > bytesMax; left--) {
      if (++this.#hand >= this.#pages.length) this.#beginRound()
      const page = this.#pages[this.#hand]!
      const isCold = !page.isUsed
      page.isUsed = false
      if (isCold) this.#evict(this.#hand, settled)
      this.join(this.#hand, isCold && this.#wasCold)
      this.#wasCold = isCold
    }
  }

  evictAll(): void {
    const settled = this.#options.settled()
    for (const nth of this.#pages.keys()) this.#evict(nth, settled)
  }

  #beginRound(): void {
    this.#hand = 0
    const rowsMax = this.#isCrowded ? Math.min(2 * this.#joinedRowsMax, 2 ** 30) : this.#joinedRowsMax / 2
    this.#joinedRowsMax = Math.max(JOINED_ROWS_MIN, rowsMax)
    const keptBytesMax = Math.max(0, this.#options.bytesMax() - this.#directoryBytes) * KEPT_SHARE
    const { min, max, factor } = SPARSENESS
    // The threshold stays between these two bounds, because the pages that it evicts would be loaded again.
    if (this.#keptBytes > keptBytesMax) this.#sparsenessMin = Math.min(this.#sparsenessMin * factor, max)
    else if (this.#keptBytes < keptBytesMax / 2) this.#sparsenessMin = Math.max(this.#sparsenessMin / factor, min)
    this.#keptBytes = 0
  }

  #evict(nth: number, settled: Revision): void {
    const [page, isSparse] = [this.#pages[nth]!, this.#isSparse(nth)]
    this.#sizeBytes -= page.sizeBytes
    page.evict(settled, isSparse)
    this.#sizeBytes += page.sizeBytes
    if (isSparse) this.#keptBytes += page.entries.sizeBytes
  }
}
