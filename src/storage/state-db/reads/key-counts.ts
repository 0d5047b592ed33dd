// Caches the number of keys per range, so that a count need not scan them all. The keyspace is divided into groups. A
// scan determines the size of a group, and each commit keeps it up to date. A count scans only groups of unknown size.
import type { KeyRange } from '../../../api/commands.ts'
import { isEmptyRange } from '../../../api/ranges.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord } from '../../../kv/types.ts'
import { lowerBound } from '../table/overlay.ts'

/** Target size of a new group. A count partially scans at most two known groups, one at each end of its range. */
const GROUP_KEYS = 256
/** Memory limit for the groups, enough for ten million short keys. All groups are discarded when it is exceeded. */
const BYTES_MAX = 4 * 1024 * 1024
/** Memory overhead of a group, excluding its first key. */
const GROUP_BYTES = 48
/**
 * A scan stops recording group sizes once this many keys have been created or deleted ahead of its current position.
 */
const AHEAD_MAX = 4_096

/** The part of a range count that is known without a scan. */
export interface PartialCount {
  /** The number of keys in groups of known size. */
  readonly known: number
  /** The subranges that must be scanned, in order. */
  readonly gaps: readonly KeyRange[]
}

export class KeyCounts {
  /** The first key of each group. A group ends where the next begins. */
  #firsts: KeyString[] = ['']
  /** The number of keys in each group, or NaN if unknown. */
  #sizes: number[] = [NaN]
  #bytes = 0
  #version = 0
  readonly #scans = new Set<CountScan>()

  /** Changes whenever a key is created or deleted. */
  get version(): number {
    return this.#version
  }

  /** Updates the counts for a committed change. This runs on the hot path of every write. */
  note({ key, version }: Pick<KeyRecord, 'key' | 'version'>): void {
    if (version > 1) return
    const by = version === 1 ? 1 : -1
    this.#version++
    this.#sizes[this.#groupOf(key)]! += by
    for (const countScan of this.#scans) countScan.note(key, by)
  }

  /** Discards all counts, after changes that `note` has not seen. */
  invalidate(): void {
    this.#version++
    this.#forget()
    for (const countScan of this.#scans) countScan.end()
  }

  of(range: KeyRange): PartialCount {
    const { from, to } = range
    let known = 0
    const gaps: KeyRange[] = []
    for (let at = isEmptyRange(range) ? Infinity : this.#groupOf(from); at < this.#firsts.length; at++) {
      const [first, end] = [this.#firsts[at]!, this.#firsts[at + 1]]
      if (to !== undefined && first >= to) break
      const gap = {
        from: first < from ? from : first,
        to: to !== undefined && (end === undefined || end > to) ? to : end,
      }
      const isKnown = gap.from === first && gap.to === end && !Number.isNaN(this.#sizes[at])
      const before = gaps.at(-1)
      if (isKnown) known += this.#sizes[at]!
      else if (before?.to === gap.from) gaps[gaps.length - 1] = { from: before.from, to: gap.to }
      else gaps.push(gap)
    }
    return { known, gaps }
  }

  /** Starts recording group sizes from a scan of the current state. Call `end` on the result afterwards. */
  countScan(): CountScan {
    const countScan = new CountScan(this, () => this.#scans.delete(countScan))
    this.#scans.add(countScan)
    return countScan
  }

  /** Records the range as one group with `size` keys. */
  learn({ from, to }: KeyRange, size: number): void {
    if (this.#bytes > BYTES_MAX) this.#forget()
    const low = this.#cut(from)
    const high = to === undefined ? this.#firsts.length : this.#cut(to)
    for (const first of this.#firsts.splice(low + 1, high - low - 1)) this.#bytes -= GROUP_BYTES + first.length
    this.#sizes.splice(low, high - low, size)
  }

  /** Whether a group begins at `key`. */
  beginsAt(key: KeyString): boolean {
    return this.#firsts[this.#groupOf(key)] === key
  }

  isKnownAt(key: KeyString): boolean {
    return !Number.isNaN(this.#sizes[this.#groupOf(key)])
  }

  #groupOf(key: KeyString): number {
    const at = lowerBound(this.#firsts, key)
    return this.#firsts[at] === key ? at : at - 1
  }

  /** Splits a group so that a new one begins at `first`. The sizes of both halves become unknown. */
  #cut(first: KeyString): number {
    const at = lowerBound(this.#firsts, first)
    if (this.#firsts[at] === first) return at
    this.#firsts.splice(at, 0, first)
    this.#sizes.splice(at - 1, 1, NaN, NaN)
    this.#bytes += GROUP_BYTES + first.length
    return at
  }

  #forget(): void {
    this.#firsts = ['']
    this.#sizes = [NaN]
    this.#bytes = 0
  }
}

/** The creation (`by` is 1) or deletion (`by` is -1) of a key. */
interface Change {
  readonly key: KeyString
  readonly by: number
}

/** Derives group sizes from a scan in key order. The scan sees the state as of this object's creation. */
export class CountScan {
  readonly #counts: KeyCounts
  readonly #onEnd: () => void
  /** The first key of the next group. */
  #from: KeyString = ''
  #size = 0
  /** Keys at or after `#from` that have been created or deleted since the scan started. */
  #ahead: Change[] = []
  #isFinished = false

  constructor(counts: KeyCounts, onEnd: () => void) {
    this.#counts = counts
    this.#onEnd = onEnd
  }

  note(key: KeyString, by: number): void {
    if (key < this.#from) return
    if (this.#ahead.push({ key, by }) > AHEAD_MAX) this.end()
  }

  /** Called when the scan starts or resumes at `from`. */
  begin(from: KeyString): void {
    this.#from = from
    this.#size = 0
  }

  /** Called when the scan has advanced to `last` and found `found` more live keys. */
  pass(last: KeyString, found: number): void {
    this.#size += found
    if (this.#size >= GROUP_KEYS) this.#learn(`${last}\0`)
  }

  /**
   * Called at the end of the scanned range. The remaining keys form a group only if that does not invalidate a known
   * group.
   */
  finish(to: KeyString | undefined): void {
    const counts = this.#counts
    if (!counts.beginsAt(this.#from)) return
    if (to === undefined || counts.beginsAt(to) || !counts.isKnownAt(to)) this.#learn(to)
  }

  end(): void {
    this.#isFinished = true
    this.#ahead = []
    this.#onEnd()
  }

  #learn(to: KeyString | undefined): void {
    if (this.#isFinished || this.#from === to) return
    let size = this.#size
    const ahead: Change[] = []
    for (const change of this.#ahead) {
      if (to !== undefined && change.key >= to) ahead.push(change)
      else if (change.key >= this.#from) size += change.by
    }
    this.#counts.learn({ from: this.#from, to }, size)
    this.#ahead = ahead
    this.begin(to ?? '')
  }
}
