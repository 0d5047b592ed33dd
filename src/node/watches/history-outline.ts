// Remembers roughly which keys each page of the history changed. A watch that arrives after the pages have been read
// then skips those that cannot concern it, such as a bulk write under another prefix.
import { compareIds } from '../../kv/history/skip-list.ts'
import type { KeyRange } from '../../api/commands.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { firstIndex } from '../../lib/first-index.ts'
import type { RevisionId } from '../../kv/types.ts'
import { LIMITS } from '../limits.ts'
import { type ChangePage, type HistorySpan, spanContains } from './change-page.ts'

/** The keys of a page are summarized as at most this many intervals. */
const INTERVALS_MAX = 16
/** The number of summaries that one call checks. */
const SKIPPED_MAX = 32
/** Approximate memory of a summary, and of one of its intervals without the keys. */
const SUMMARY_BYTES = 256
const INTERVAL_BYTES = 96

type Interval = readonly [first: KeyString, last: KeyString]

interface Summary extends HistorySpan {
  /** Ascending. Every key that was changed in the span lies in one of them. */
  readonly intervals: readonly Interval[]
  readonly sizeBytes: number
}

export class HistoryOutline {
  /** Ascending and disjoint. */
  readonly #summaries: Summary[] = []
  #bytes = 0

  /** Summarizes the first part of the page that is not known yet. Beyond the limit, the oldest history is dropped. */
  add(page: ChangePage): void {
    const summaries = this.#summaries
    let { start, end } = page
    let index = this.#indexAt(start)
    while (index < summaries.length && spanContains(summaries[index]!, start)) start = summaries[index++]!.end
    const next = summaries[index]
    if (next !== undefined && compareIds(next.start, end) < 0) end = next.start
    if (compareIds(start, end) >= 0) return
    const intervals = intervalsOf(page.sortedKeys())
    let sizeBytes = SUMMARY_BYTES
    for (const [first, last] of intervals) sizeBytes += INTERVAL_BYTES + first.length + last.length
    summaries.splice(index, 0, { start, end, intervals, sizeBytes })
    this.#bytes += sizeBytes
    while (this.#bytes > LIMITS.watchOutlineBytesMax) this.#bytes -= summaries.shift()!.sizeBytes
  }

  /** Returns a later position before which the range has certainly not changed, or undefined if none is known. */
  skip(range: KeyRange, from: RevisionId): RevisionId | undefined {
    const first = this.#indexAt(from)
    let at = from
    for (const summary of this.#summaries.slice(first, first + SKIPPED_MAX)) {
      if (!spanContains(summary, at) || overlaps(summary.intervals, range)) break
      at = summary.end
    }
    return at === from ? undefined : at
  }

  /** The index of the first summary that ends after this position. */
  #indexAt(at: RevisionId): number {
    return firstIndex(this.#summaries, ({ end }) => compareIds(end, at) > 0)
  }
}

function overlaps(intervals: readonly Interval[], { from, to }: KeyRange): boolean {
  const nearest = intervals.find(([, last]) => last >= from)
  return nearest !== undefined && (to === undefined || nearest[0] < to)
}

/** Splits sorted keys between the neighbours that share the shortest prefixes. */
function intervalsOf(keys: readonly KeyString[]): Interval[] {
  const shared = keys.map((key, at) => (at === 0 ? -1 : sharedLength(keys[at - 1]!, key)))
  const starts = [...keys.keys()]
    .sort((a, b) => shared[a]! - shared[b]!)
    .slice(0, INTERVALS_MAX)
    .sort((a, b) => a - b)
  return starts.map((start, nth) => [keys[start]!, keys[(starts[nth + 1] ?? keys.length) - 1]!])
}

function sharedLength(a: KeyString, b: KeyString): number {
  if (a === b) return Number.MAX_SAFE_INTEGER
  let length = 0
  while (a.charCodeAt(length) === b.charCodeAt(length)) length++
  return length
}
