// Keeps the pages of the pointer index in key order, and within their memory budget.
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import type { IndexPage } from './index-page.ts'
import { END, type KeySpan } from './spans.ts'

/** Neighbours are joined up to this many missing rows, so that a small read loads little more than it needs. */
const JOINED_ROWS_MIN = 128
/** A read of the latest revision does not load deleted keys, so pages of them may be this many times as large. */
const DELETED_ROWS_FACTOR = 32
/** Pages are joined further while they would exceed this share of the budget even without entries. */
const DIRECTORY_SHARE = 1 / 2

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
    let low = 0
    for (let high = pages.length; high - low > 1;) {
      const middle = (low + high) >>> 1
      if (pages[middle]!.first <= key) low = middle
      else high = middle
    }
    this.#recent = low
    return low
  }

  /** Returns the position of the first page that a scan of the span visits. The span must not be empty. */
  startOf({ from, to }: KeySpan, isReverse: boolean): number {
    const nth = this.find(isReverse ? to : from)
    return isReverse && this.#pages[nth]!.first === to ? nth - 1 : nth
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
    if (missingLive !== 0 && !areCold) return false
    // A known count is given up only if the directory is too large.
    if (Number.isNaN(missingLive))
      return Number.isNaN(lower.missingLive) === Number.isNaN(upper.missingLive) || this.#isCrowded
    const isDeleted = missingLive + lower.entries.live + upper.entries.live === 0
    return lower.missingRows + upper.missingRows <= this.#joinedRowsMax * (isDeleted ? DELETED_ROWS_FACTOR : 1)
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
      if (isCold) this.#evict(page, settled)
      this.join(this.#hand, isCold && this.#wasCold)
      this.#wasCold = isCold
    }
  }

  evictAll(): void {
    const settled = this.#options.settled()
    for (const page of this.#pages) this.#evict(page, settled)
  }

  #beginRound(): void {
    this.#hand = 0
    const rowsMax = this.#isCrowded ? Math.min(2 * this.#joinedRowsMax, 2 ** 30) : this.#joinedRowsMax / 2
    this.#joinedRowsMax = Math.max(JOINED_ROWS_MIN, rowsMax)
  }

  #evict(page: IndexPage, settled: Revision): void {
    this.#sizeBytes -= page.sizeBytes
    page.evict(settled)
    this.#sizeBytes += page.sizeBytes
  }
}
