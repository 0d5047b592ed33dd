// A contiguous part of the history, shared by all watches that need it. A watch finds its changes by binary search in
// the page's keys, so its cost does not grow with the changes to other keys.
import { compareIds } from '../../kv/history/skip-list.ts'
import type { KeyRange } from '../../api/commands.ts'
import { firstIndex } from '../../lib/first-index.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { RevisionId } from '../../kv/types.ts'
import { entrySize, type SharedChange } from './watch-events.ts'
import type { WatchGroup } from './watch-index.ts'

/** Up to this many changes are checked one by one, which is cheaper than sorting the keys. */
const SCANNED_MAX = 32
/** A selection ends with the revision that exceeds this size, because no reservation covers it. */
const SELECTION_BYTES = 65_536

/** The part of the history from `start` up to `end`, exclusive. Either may lie within a large revision. */
export interface HistorySpan {
  readonly start: RevisionId
  readonly end: RevisionId
}

export const spanContains = ({ start, end }: HistorySpan, at: RevisionId): boolean =>
  compareIds(start, at) <= 0 && compareIds(at, end) < 0

/** All changes that match a watch, from its position up to `end`, in order. */
export interface ChangeSelection {
  readonly changes: readonly SharedChange[]
  readonly end: RevisionId
}

export class ChangePage implements HistorySpan {
  readonly start: RevisionId
  end: RevisionId
  sizeBytes = 0
  readonly #changes: SharedChange[] = []
  /** The indexes of the changes, in key order. Built on first use. */
  #byKey: Uint32Array | undefined

  constructor(start: RevisionId) {
    this.start = start
    this.end = start
  }

  /** Extends the page up to `end`. */
  append(changes: readonly SharedChange[], end: RevisionId): void {
    for (const change of changes) {
      this.#changes.push(change)
      this.sizeBytes += entrySize(change.record)
    }
    this.end = end
    this.#byKey = undefined
  }

  sortedKeys(): KeyString[] {
    return Array.from(this.#sorted(), (index) => this.#keyAt(index))
  }

  select(group: WatchGroup, from: RevisionId): ChangeSelection {
    const changes: SharedChange[] = []
    let bytes = 0
    for (const index of this.#candidates(group.range, from)) {
      const change = this.#changes[index]!
      const { record } = change
      if (!group.wants(record)) continue
      const { revision } = record.at
      if (bytes > SELECTION_BYTES && revision !== changes.at(-1)!.record.at.revision)
        return { changes, end: { revision, sub: 0 } }
      changes.push(change)
      bytes += entrySize(record)
    }
    return { changes, end: this.end }
  }

  /** Returns ascending indexes, which include those of all changes to the range from this position on. */
  #candidates({ from: low, to: high }: KeyRange, from: RevisionId): Iterable<number> {
    const changes = this.#changes
    const first = firstIndex(changes, ({ record }) => compareIds(record.at, from) >= 0)
    const count = changes.length - first
    if (count <= SCANNED_MAX) return Array.from({ length: count }, (_, nth) => first + nth)
    const sorted = this.#sorted()
    const start = firstIndex(sorted, (index) => this.#keyAt(index) >= low)
    const end = high === undefined ? sorted.length : firstIndex(sorted, (index) => this.#keyAt(index) >= high)
    return sorted
      .subarray(start, end)
      .filter((index) => index >= first)
      .sort()
  }

  #sorted(): Uint32Array {
    if (this.#byKey !== undefined) return this.#byKey
    const keys = this.#changes.map(({ record }) => record.key)
    // An array sorts faster than a typed array if the keys are mostly in order already.
    const indexes = [...keys.keys()].sort((a, b) => (keys[a]! < keys[b]! ? -1 : keys[a] === keys[b] ? 0 : 1))
    return (this.#byKey = Uint32Array.from(indexes))
  }

  #keyAt(index: number): KeyString {
    return this.#changes[index]!.record.key
  }
}
