// Buffers the events of recent revisions, for watchers that pause briefly or start slightly in the past. The window is
// limited by size and by count. Older revisions are read from the state.
import type { Revision } from '../../kv/types.ts'
import { LIMITS } from '../limits.ts'
import type { WatchLimits } from '../node-options.ts'
import type { RevisionEvents } from './watch-events.ts'

export class WatchWindow {
  /** One slot for each revision after `#base`, without gaps. The slots before `#head` have been evicted. */
  #revisions: (RevisionEvents | undefined)[] = []
  #head = 0
  #base: Revision = 0
  #bytes = 0
  readonly #bytesMax: number
  readonly #revisionsMax: number

  constructor(limits: Partial<WatchLimits> = {}) {
    this.#bytesMax = limits.watchWindowBytesMax ?? LIMITS.watchWindowBytesMax
    this.#revisionsMax = limits.watchWindowRevisionsMax ?? LIMITS.watchWindowRevisionsMax
  }

  /** Removes all revisions up to this one. */
  reset(revision: Revision): void {
    this.#revisions = []
    this.#head = 0
    this.#base = revision
    this.#bytes = 0
  }

  push(events: RevisionEvents): void {
    if (events.revision !== this.#base + this.#revisions.length + 1) this.reset(events.revision - 1)
    this.#revisions.push(events)
    this.#bytes += events.sizeBytes
    while (this.#isTooLarge()) {
      this.#bytes -= this.#revisions[this.#head]!.sizeBytes
      this.#revisions[this.#head++] = undefined
    }
    if (this.#head >= this.#revisionsMax) {
      this.#revisions = this.#revisions.slice(this.#head)
      this.#base += this.#head
      this.#head = 0
    }
  }

  /** Whether all revisions after this one are present. */
  covers(position: Revision): boolean {
    return position >= this.#base + this.#head
  }

  /** The revision after this one. Undefined if it has been evicted or does not exist yet. */
  after(position: Revision): RevisionEvents | undefined {
    return this.covers(position) ? this.#revisions[position - this.#base] : undefined
  }

  #isTooLarge(): boolean {
    const count = this.#revisions.length - this.#head
    return count > 0 && (this.#bytes > this.#bytesMax || count > this.#revisionsMax)
  }
}
