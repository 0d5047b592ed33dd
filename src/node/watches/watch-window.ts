// Buffers the changes of recent revisions, for watchers that pause briefly or start slightly in the past. The window is
// limited by size and by count. Older revisions are read from the state.
import type { Revision, RevisionId } from '../../kv/types.ts'
import { LIMITS } from '../limits.ts'
import type { WatchLimits } from '../node-options.ts'
import { ChangePage, spanContains } from './change-page.ts'
import type { RevisionEvents } from './watch-events.ts'

/** A full window has about this many pages, and evicts one at a time. */
const PAGES = 16

export class WatchWindow {
  /** Oldest first, without gaps. They consist of whole revisions. */
  #pages: ChangePage[] = []
  /** The revision before the first page. */
  #base: Revision = 0
  #bytes = 0
  readonly #bytesMax: number
  readonly #revisionsMax: number
  readonly #onEvicted: (page: ChangePage) => void

  constructor(limits: Partial<WatchLimits>, onEvicted: (page: ChangePage) => void) {
    this.#onEvicted = onEvicted
    this.#bytesMax = limits.watchWindowBytesMax ?? LIMITS.watchWindowBytesMax
    this.#revisionsMax = limits.watchWindowRevisionsMax ?? LIMITS.watchWindowRevisionsMax
  }

  /** Removes all revisions up to this one. */
  reset(revision: Revision): void {
    this.#pages = []
    this.#base = revision
    this.#bytes = 0
  }

  push({ revision, changes, sizeBytes }: RevisionEvents): void {
    if (revision !== (this.#pages.at(-1)?.end.revision ?? this.#base + 1)) this.reset(revision - 1)
    let page = this.#pages.at(-1)
    if (page === undefined || this.#isFull(page)) this.#pages.push((page = new ChangePage({ revision, sub: 0 })))
    page.append(changes, { revision: revision + 1, sub: 0 })
    this.#bytes += sizeBytes
    while (this.#bytes > this.#bytesMax || revision - this.#base > this.#revisionsMax) {
      const evicted = this.#pages.shift()!
      this.#bytes -= evicted.sizeBytes
      this.#base = evicted.end.revision - 1
      this.#onEvicted(evicted)
    }
  }

  /** Whether all revisions after this one are present. */
  covers(position: Revision): boolean {
    return position >= this.#base
  }

  /** The page with this position. Undefined if it has been evicted or does not exist yet. */
  find(at: RevisionId): ChangePage | undefined {
    return this.covers(at.revision - 1) ? this.#pages.findLast((page) => spanContains(page, at)) : undefined
  }

  #isFull({ sizeBytes, start, end }: ChangePage): boolean {
    return sizeBytes * PAGES >= this.#bytesMax || (end.revision - start.revision) * PAGES >= this.#revisionsMax
  }
}
