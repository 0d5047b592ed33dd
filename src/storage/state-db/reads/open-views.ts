// Tracks the open views of one state. Views hold no LevelDB snapshot, so the data they may read must be preserved:
// history is removed only up to the oldest view, and histories that compaction would hide are kept
// (shadowed-histories.ts). Views also share range counts (key-counts.ts) and history cursors.
import type { KeyRange } from '../../../api/commands.ts'
import type { ListQuery } from '../../../node/ports.ts'
import { ConcurrencyLimiter } from '../../../lib/concurrency-limiter.ts'
import type { KeyPointer, Revision, RevisionId } from '../../../kv/types.ts'
import { ShadowedHistories } from './shadowed-histories.ts'
import { HistoryCursors } from './history-cursors.ts'
import { KeyCounts } from './key-counts.ts'
import type { KeyScan } from './key-scan.ts'

/**
 * A scan buffers up to a megabyte of key names, and thousands of views can be open. Only this many scans are kept
 * between pages, and only this many counts have one at a time.
 */
const SCANS_MAX = 8

/** The scan of a view's previous page, which the next page can resume. */
interface PausedScan {
  readonly rest: KeyRange
  readonly query: ListQuery
  readonly scan: KeyScan
}

export interface OpenView {
  /** The latest revision of a view that lists keys. */
  readonly revision?: Revision
  readonly compactRevision: Revision
  /** The view may read versions that were replaced after this revision. */
  readonly forgottenBelow: Revision
  close(): Promise<void>
}

export class OpenViews {
  readonly shadowed = new ShadowedHistories()
  readonly counts = new KeyCounts()
  readonly unsizedReads = new ConcurrencyLimiter(1)
  readonly countSteps = new ConcurrencyLimiter(SCANS_MAX)
  readonly cursors = new HistoryCursors()
  /** Oldest first. */
  readonly #pausedScans = new Map<OpenView, PausedScan>()
  readonly #views = new Set<OpenView>()
  readonly #onClosed: () => void

  /** `onClosed` is called when a closed view may allow more history to be removed. */
  constructor(onClosed: () => void) {
    this.#onClosed = onClosed
  }

  /** The lowest revision that an open view may read, or Infinity if none is open. */
  get oldestRevision(): Revision {
    let oldest = Infinity
    for (const { compactRevision } of this.#views) oldest = Math.min(oldest, compactRevision)
    return oldest
  }

  /** The latest revision of the oldest view that lists keys, or Infinity if none is open. */
  get oldestListed(): Revision {
    let oldest = Infinity
    for (const { revision = Infinity } of this.#views) oldest = Math.min(oldest, revision)
    return oldest
  }

  /** No open view reads versions replaced at or before this revision. Infinity if none is open. */
  get oldestRetained(): Revision {
    let oldest = Infinity
    for (const { forgottenBelow } of this.#views) oldest = Math.min(oldest, forgottenBelow)
    return oldest
  }

  add(view: OpenView): void {
    this.#views.add(view)
  }

  remove(view: OpenView): void {
    if (!this.#views.delete(view)) return
    this.#pausedScans.delete(view)
    this.shadowed.forget(this.oldestRevision)
    this.#onClosed()
  }

  keepScan(view: OpenView, paused: PausedScan): void {
    const [oldest] = this.#pausedScans.set(view, paused).keys()
    if (this.#pausedScans.size > SCANS_MAX) this.#pausedScans.delete(oldest!)
  }

  takeScan(view: OpenView): PausedScan | undefined {
    const paused = this.#pausedScans.get(view)
    this.#pausedScans.delete(view)
    return paused
  }

  /** Records that the change `at` starts a new history for a key. `before` is the key's previous pointer, if any. */
  noteNewHistory(at: RevisionId, before: KeyPointer | undefined): void {
    if (this.#views.size > 0 && before !== undefined) this.shadowed.add(at, before)
  }

  async close(): Promise<void> {
    for (const view of this.#views) await view.close()
  }
}
