// Reads the stored history for all watches that have fallen behind the window. One page is read at a time, and serves
// every watch whose position it contains. The next read starts when those watches have taken their changes.
//
// The reads alternate between two positions:
// - That of the watch that is furthest behind. It overtakes the others, which then share its pages, so any number of
//   watches at any revisions cost one pass.
// - That of a sweep which moves towards the head and never turns back. Without it, a steady arrival of watches at old
//   revisions would stop all that are further ahead.
import { compareIds } from '../../kv/history/skip-list.ts'
import { assert } from '../../lib/assert.ts'
import type { RevisionId } from '../../kv/types.ts'
import { LIMITS } from '../limits.ts'
import type { StateStore } from '../ports.ts'
import type { CatchUpPacer } from './catch-up-pacer.ts'
import { ChangePage, spanContains } from './change-page.ts'
import { HistoryOutline } from './history-outline.ts'
import { SharedChange } from './watch-events.ts'

/** Limits the search for a page, because pages at the head can be tiny. */
const RECENT_PAGES_MAX = 32

/** `cancelled` follows a call to `cancel`. */
type PageOutcome = ChangePage | 'compacted' | 'cancelled'

interface PageRequest {
  readonly at: RevisionId
  readonly resolve: (outcome: PageOutcome) => void
  readonly reject: (error: unknown) => void
}

export class SharedHistory {
  /** It stays valid when a snapshot is installed, because every state has the same history. */
  readonly outline = new HistoryOutline()
  readonly #state: { readonly store: StateStore }
  readonly #pacer: CatchUpPacer
  /** At most one for each watch. */
  readonly #requests = new Map<object, PageRequest>()
  /** The latest pages, newest first. They serve readers that pause briefly. */
  #recent: ChangePage[] = []
  #isReading = false
  #wasUsed = false

  constructor(state: { readonly store: StateStore }, pacer: CatchUpPacer) {
    this.#state = state
    this.#pacer = pacer
  }

  /** Returns the page with this position if it is in memory. */
  find(at: RevisionId): ChangePage | undefined {
    this.#wasUsed = true
    return this.#recent.find((page) => spanContains(page, at))
  }

  /** Waits for a page with this position, which must have been applied. Rejects if the state cannot be read. */
  read(watch: object, at: RevisionId): Promise<PageOutcome> {
    return new Promise((resolve, reject) => {
      this.#requests.set(watch, { at, resolve, reject })
      if (!this.#isReading) void this.#readAll()
    })
  }

  cancel(watch: object): void {
    this.#requests.get(watch)?.resolve('cancelled')
    this.#requests.delete(watch)
  }

  /**
   * Takes a page that leaves the window. Watches that are behind can then skip it, so they reach the head even if other
   * keys are written faster than the history can be read.
   */
  onEvicted(page: ChangePage): void {
    if (this.#isReading || this.#wasUsed) this.outline.add(page)
  }

  /** Called when history was removed or replaced, because the pages may hold values that have been erased. */
  dropPages(): void {
    this.#recent = []
  }

  /** Frees the pages if no watch has looked for one since the previous call. */
  sweep(): void {
    if (!this.#wasUsed) this.dropPages()
    this.#wasUsed = false
  }

  async #readAll(): Promise<void> {
    this.#isReading = true
    let sweepAt: RevisionId | undefined
    for (let isSweep = false; ; isSweep = !isSweep) {
      // The watches that were just served take their changes during the first wait, and ask for more during the second.
      await this.#pacer.wait()
      await this.#pacer.wait()
      const at = (isSweep ? this.#firstRequested(sweepAt) : undefined) ?? this.#firstRequested(undefined)
      if (at === undefined) break
      const end = await this.#serve(at)
      if (isSweep) sweepAt = end
    }
    this.#isReading = false
  }

  /** The lowest position that a watch waits for, ignoring those before `from`. */
  #firstRequested(from: RevisionId | undefined): RevisionId | undefined {
    let first: RevisionId | undefined
    for (const { at } of this.#requests.values()) {
      if (from !== undefined && compareIds(at, from) < 0) continue
      if (first === undefined || compareIds(at, first) < 0) first = at
    }
    return first
  }

  /** Returns the end of the page that was read, if any. A read of a state that has been replaced serves no request. */
  async #serve(at: RevisionId): Promise<RevisionId | undefined> {
    const { store } = this.#state
    try {
      const page = await readPage(store, at)
      if (store !== this.#state.store) return undefined
      if (page === undefined) this.#respond('compacted', ({ revision }) => revision < store.meta.compactRevision)
      else {
        this.#keep(page)
        this.#respond(page, (wanted) => spanContains(page, wanted))
      }
      return page?.end
    } catch (error) {
      if (store !== this.#state.store) return undefined
      for (const { reject } of this.#requests.values()) reject(error)
      this.#requests.clear()
      return undefined
    }
  }

  #respond(outcome: PageOutcome, isServed: (at: RevisionId) => boolean): void {
    for (const [watch, { at, resolve }] of this.#requests) {
      if (!isServed(at)) continue
      this.#requests.delete(watch)
      this.#pacer.enqueue(() => resolve(outcome))
    }
  }

  #keep(page: ChangePage): void {
    this.outline.add(page)
    let bytes = page.sizeBytes
    const older = this.#recent.filter(({ sizeBytes }) => (bytes += sizeBytes) <= LIMITS.watchRecentPagesBytesMax)
    this.#recent = [page, ...older].slice(0, RECENT_PAGES_MAX)
  }
}

/** Returns undefined if the position has been compacted. */
async function readPage(store: StateStore, at: RevisionId): Promise<ChangePage | undefined> {
  const bounds = { recordsMax: LIMITS.watchPageRecordsMax, bytesMax: LIMITS.watchPageBytesMax, fromSub: at.sub }
  const read = await store.changesFrom(at.revision, bounds)
  if (read === undefined) return undefined
  const page = new ChangePage(at)
  const changes = read.records.map((record) => new SharedChange(record))
  page.append(changes, { revision: read.through + 1, sub: read.nextSub ?? 0 })
  assert(spanContains(page, at), `history from revision ${at.revision} ends at ${read.through}`)
  return page
}
