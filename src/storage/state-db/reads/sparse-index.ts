// Lets scans skip deleted keys. A deleted key keeps its pointer until history is removed, and LevelDB keeps a tombstone
// after that, so a queue or a lock leaves long runs of rows that a scan would have to step over.
//
// The index divides such ranges into _segments_, and lists the names of the few live keys in each. A scan looks up
// those names instead of iterating. Scans discover the segments (pointer-chunks.ts), and commits keep them current.
//
// For example, after a million holders of the lock `a/`, one segment covers `a/` and lists nothing. The next holder
// adds `a/7f`, wherever it sorts. When that key is deleted, its name stays for a while with the revision of the
// deletion, because readers of slightly older revisions still need it.
//
// The index is only a cache: a scan finds the same live keys with or without it.
import { assert } from '../../../lib/assert.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import { lowerBound } from '../table/overlay.ts'
import { ROWS_BYTES } from '../disk/engine.ts'
import { copyOf, isEmptySpan, overlapOf, spanAfter, spanBefore, spanThrough, type KeySpan } from './spans.ts'

/** A segment with more names is split. Adjacent segments are merged if they have at most half as many together. */
const SEGMENT_NAMES_MAX = 256
/** Memory of a segment and of a name, excluding the characters. */
const SEGMENT_BYTES = 512
const NAME_BYTES = 56
/** Deleted names are pruned once per round of this many deletions. */
const ROUND_DELETIONS = 1_024
/** The names deleted in this many rounds are kept even if no open view needs them. */
const ROUNDS_KEPT = 4
/** One in this many unindexed deletions is sampled. It is prime, so that ranges that take turns are all sampled. */
const SAMPLE_DELETIONS = 1_021

/** The `deletedAt` of a key that exists. */
export const LIVE = Infinity

export interface SparseName {
  readonly key: KeyString
  readonly deletedAt: Revision
}

/**
 * Invariant: if a key of the span exists at a revision `r >= since`, it is in `names` with `deletedAt > r`.
 */
interface Segment {
  from: KeyString
  to: KeyString
  since: Revision
  /** In ascending order. */
  names: KeyString[]
  deletedAt: Revision[]
  /** The lowest of `deletedAt`, or a lower bound. */
  firstDeletedAt: Revision
  /** The memory of the names. */
  nameBytes: number
  /**
   * Estimates of the deleted rows in the span, which decide what is evicted. A split passes one to each half, because
   * a run of new keys has the old rows at one of its ends, and none in between.
   */
  lowRows: number
  highRows: number
}

/** The next part of a scan. */
export interface ScanPart {
  readonly span: KeySpan
  /** The keys that may exist in the span, in scan order. Undefined if the span is not indexed. */
  readonly names: readonly KeyString[] | undefined
}

export interface SparseIndexOptions {
  readonly bytesMax: number
  /** The revision of the state when it was opened. */
  readonly revision: Revision
  /** Returns the revision of the oldest open view, or Infinity. */
  readonly oldestView: () => Revision
  /** Called with a sample of the deletions outside all segments. */
  readonly onUnindexed: (key: KeyString, revision: Revision) => void
}

export class SparseIndex {
  readonly #options: SparseIndexOptions
  /** Disjoint, in ascending order. */
  #segments: Segment[] = []
  #bytes = 0
  /** Names deleted up to this revision are not kept. No segment's `since` is higher. */
  #horizon: Revision
  #lastDeletion: Revision
  #deletions = 0
  #unindexedDeletions = 0
  /** The revisions at which the latest rounds ended, oldest first. */
  readonly #rounds: Revision[]

  constructor(options: SparseIndexOptions) {
    this.#options = options
    this.#horizon = this.#lastDeletion = options.revision
    this.#rounds = Array.from({ length: ROUNDS_KEPT + 1 }, () => options.revision)
  }

  get sizeBytes(): number {
    return this.#bytes
  }

  /** Records a committed change. This runs on the hot path of every write. */
  note(key: KeyString, version: number, revision: Revision): void {
    if (version === 1) this.#created(key)
    else if (version === 0) this.#deleted(key, revision)
  }

  /** Records committed deletions whose names are not known. */
  noteDeletions(isDeleted: (key: KeyString) => boolean, revision: Revision): void {
    const live = this.#segments.flatMap(({ names, deletedAt }) => names.filter((_key, at) => deletedAt[at] === LIVE))
    this.#lastDeletion = revision
    for (const key of live) if (isDeleted(key)) this.#deleted(key, revision)
  }

  /** Returns the first part of `rest` for a scan of a committed revision, with at most `namesMax` names. */
  nextPart(rest: KeySpan, isReverse: boolean, revision: Revision, namesMax: number): ScanPart {
    const segments = this.#segments
    const step = isReverse ? -1 : 1
    let at = isReverse ? this.#countStartingBelow(rest.to) - 1 : this.#firstEndingAbove(rest.from)
    if (at < 0 || at === segments.length) return { span: rest, names: undefined }
    const first = segments[at]!
    const before = spanBefore(rest, first, isReverse)
    if (!isEmptySpan(before)) return { span: before, names: undefined }
    if (first.since > revision) return { span: overlapOf(rest, first), names: undefined }
    const names: KeyString[] = []
    let bytes = 0
    for (; ; at += step) {
      const segment = segments[at]!
      const [low, high] = [lowerBound(segment.names, rest.from), lowerBound(segment.names, rest.to)]
      for (let nth = isReverse ? high - 1 : low; nth >= low && nth < high; nth += step) {
        if (segment.deletedAt[nth]! <= revision) continue
        const key = segment.names[nth]!
        bytes += key.length
        if (names.push(key) >= namesMax || bytes > ROWS_BYTES) return { span: spanThrough(rest, key, isReverse), names }
      }
      const left = spanAfter(rest, segment, isReverse)
      const next = segments[at + step]
      if (isEmptySpan(left)) return { span: rest, names }
      if (next === undefined || next.since > revision || !isEmptySpan(spanBefore(left, next, isReverse)))
        return { span: spanBefore(rest, left, isReverse), names }
    }
  }

  /** Returns the parts of `span` outside all segments, in ascending order. */
  unindexed(span: KeySpan): KeySpan[] {
    const parts: KeySpan[] = []
    let rest = span
    for (let at = this.#firstEndingAbove(span.from); !isEmptySpan(rest); at++) {
      const segment = this.#segments[at]
      if (segment === undefined) return [...parts, rest]
      if (rest.from < segment.from) parts.push(spanBefore(rest, segment, false))
      rest = spanAfter(rest, segment, false)
    }
    return parts
  }

  /** Whether a segment ends where the unindexed `span` begins, or begins where it ends. */
  adjoins({ from, to }: KeySpan): boolean {
    const at = this.#firstEndingAbove(from)
    return this.#segments[at - 1]?.to === from || this.#segments[at]?.from === to
  }

  /**
   * Indexes an unindexed span. `keys` must be all of its keys that have a pointer in the committed state, in ascending
   * order. `deletedRows` estimates the rows that a scan no longer has to step over.
   */
  add(span: KeySpan, keys: readonly SparseName[], deletedRows: number): void {
    const at = this.#firstEndingAbove(span.from)
    assert(span.to <= (this.#segments[at]?.from ?? span.to), 'a span was indexed twice')
    const segment = segmentOf(
      { from: copyOf(span.from), to: copyOf(span.to), since: 0, lowRows: deletedRows, highRows: deletedRows },
      keys.map(({ key }) => key),
      keys.map(({ deletedAt }) => deletedAt),
    )
    prune(segment, this.#horizon)
    const first = Math.max(0, at - 1)
    const neighbours = this.#segments.slice(first, at + 1)
    this.#bytes -= bytesOfAll(neighbours)
    const replacement = merged(neighbours.toSpliced(at - first, 0, ...split(segment)))
    this.#bytes += bytesOfAll(replacement)
    this.#segments.splice(first, neighbours.length, ...replacement)
    this.#enforceLimit()
  }

  #created(key: KeyString): void {
    const at = this.#firstEndingAbove(key)
    const segment = this.#segments[at]
    if (segment === undefined || key < segment.from) return
    const nth = lowerBound(segment.names, key)
    if (segment.names[nth] === key) return void (segment.deletedAt[nth] = LIVE)
    segment.names.splice(nth, 0, key)
    segment.deletedAt.splice(nth, 0, LIVE)
    segment.nameBytes += NAME_BYTES + key.length
    this.#bytes += NAME_BYTES + key.length
    if (segment.names.length > SEGMENT_NAMES_MAX) {
      const halves = split(segment)
      this.#bytes += bytesOfAll(halves) - bytesOf(segment)
      this.#segments.splice(at, 1, ...halves)
    }
    this.#enforceLimit()
  }

  #deleted(key: KeyString, revision: Revision): void {
    this.#lastDeletion = revision
    const segment = this.#segments[this.#firstEndingAbove(key)]
    if (segment !== undefined && key >= segment.from) {
      const nth = lowerBound(segment.names, key)
      assert(segment.names[nth] === key, 'a deleted key was missing from its segment')
      segment.deletedAt[nth] = revision
      segment.firstDeletedAt = Math.min(segment.firstDeletedAt, revision)
      segment.lowRows++
      segment.highRows++
    } else if (++this.#unindexedDeletions % SAMPLE_DELETIONS === 0) this.#options.onUnindexed(key, revision)
    if (++this.#deletions % ROUND_DELETIONS !== 0) return
    this.#rounds.shift()
    this.#rounds.push(revision)
    this.#pruneTo(Math.min(this.#rounds[0]!, this.#options.oldestView()))
  }

  #pruneTo(horizon: Revision): void {
    this.#horizon = Math.max(this.#horizon, horizon)
    const due = this.#segments.filter(({ firstDeletedAt }) => firstDeletedAt <= this.#horizon)
    if (due.length === 0) return
    for (const segment of due) prune(segment, this.#horizon)
    this.#segments = merged(this.#segments)
    this.#bytes = bytesOfAll(this.#segments)
  }

  /** Frees a quarter of the memory: first deleted names, and then the segments that save the fewest rows per byte. */
  #enforceLimit(): void {
    const { bytesMax } = this.#options
    if (this.#bytes <= bytesMax) return
    this.#pruneTo(this.#rounds[0]!)
    if (deletedBytesOf(this.#segments) > bytesMax / 4) this.#pruneTo(this.#lastDeletion)
    const evicted = new Set<Segment>()
    for (const segment of this.#segments.toSorted((a, b) => valueOf(a) - valueOf(b))) {
      if (this.#bytes <= (bytesMax * 3) / 4) break
      evicted.add(segment)
      this.#bytes -= bytesOf(segment)
    }
    this.#segments = this.#segments.filter((segment) => !evicted.has(segment))
  }

  #firstEndingAbove(key: KeyString): number {
    const segments = this.#segments
    let low = 0
    let high = segments.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (segments[middle]!.to <= key) low = middle + 1
      else high = middle
    }
    return low
  }

  #countStartingBelow(key: KeyString): number {
    const at = this.#firstEndingAbove(key)
    return (this.#segments[at]?.from ?? key) < key ? at + 1 : at
  }
}

type SegmentHead = Pick<Segment, 'from' | 'to' | 'since' | 'lowRows' | 'highRows'>

function segmentOf(head: SegmentHead, names: KeyString[], deletedAt: Revision[]): Segment {
  const { from, to, since, lowRows, highRows } = head
  const firstDeletedAt = deletedAt.reduce((first, revision) => Math.min(first, revision), LIVE)
  const nameBytes = names.reduce((bytes, key) => bytes + NAME_BYTES + key.length, 0)
  return { from, to, since, names, deletedAt, firstDeletedAt, nameBytes, lowRows, highRows }
}

/** Drops the names that were deleted up to `horizon`. */
function prune(segment: Segment, horizon: Revision): void {
  const { names, deletedAt } = segment
  for (const revision of deletedAt) if (revision <= horizon) segment.since = Math.max(segment.since, revision)
  const isKept = (_item: unknown, nth: number): boolean => deletedAt[nth]! > horizon
  Object.assign(segment, segmentOf(segment, names.filter(isKept), deletedAt.filter(isKept)))
}

/** Halves a segment until no part has too many names. */
function split(segment: Segment): Segment[] {
  const { names, deletedAt } = segment
  if (names.length <= SEGMENT_NAMES_MAX) return [segment]
  const half = names.length >>> 1
  const low = segmentOf({ ...segment, to: names[half]!, highRows: 0 }, names.slice(0, half), deletedAt.slice(0, half))
  const high = segmentOf({ ...segment, from: names[half]!, lowRows: 0 }, names.slice(half), deletedAt.slice(half))
  return [...split(low), ...split(high)]
}

/** Merges adjacent segments that have few names. */
function merged(segments: readonly Segment[]): Segment[] {
  const result: Segment[] = []
  for (const high of segments) {
    const low = result.at(-1)
    if (low?.to !== high.from || low.names.length + high.names.length > SEGMENT_NAMES_MAX / 2) {
      result.push(high)
      continue
    }
    const head = {
      from: low.from,
      to: high.to,
      since: Math.max(low.since, high.since),
      lowRows: low.lowRows + high.lowRows,
      highRows: low.highRows + high.highRows,
    }
    result[result.length - 1] = segmentOf(head, low.names.concat(high.names), low.deletedAt.concat(high.deletedAt))
  }
  return result
}

const bytesOf = ({ from, to, nameBytes }: Segment): number => SEGMENT_BYTES + from.length + to.length + nameBytes

const bytesOfAll = (segments: readonly Segment[]): number => segments.reduce((sum, one) => sum + bytesOf(one), 0)

function deletedBytesOf(segments: readonly Segment[]): number {
  let bytes = 0
  for (const { names, deletedAt } of segments)
    for (const [nth, key] of names.entries()) if (deletedAt[nth] !== LIVE) bytes += NAME_BYTES + key.length
  return bytes
}

const valueOf = (segment: Segment): number => (segment.lowRows + segment.highRows) / bytesOf(segment)
