// Maps log entries to their frames on disk, using extents (runs of entries in one frame) and runs of equal terms.
// Memory use grows with the number of frames, not of entries. Recovery builds the map, and appends keep it current.
import { firstBetween, firstIndex } from '../../lib/first-index.ts'
import { assert } from '../../lib/assert.ts'
import type { LogEntry, EntryId, LogIndex, SnapshotMeta, Term } from '../../raft/index.ts'
import type { Segment } from './segment-files.ts'

export interface FrameLocation {
  readonly segment: Segment
  readonly offset: number
  readonly bodyBytes: number
  readonly bodyChecksum: number
  /** The body checksum of the previous frame, which seeds this one's. */
  readonly chain: number
}

export interface Extent {
  readonly first: LogIndex
  readonly last: LogIndex
  /**
   * Undefined if a segment's start frame refers to these entries but recovery did not find them. They are lost unless a
   * later compaction covers them.
   */
  readonly frame: FrameLocation | undefined
}

/**
 * The position before the first entry of a new cluster's log. The constant is duplicated here because storage may
 * import only types from the Raft core.
 */
export const ORIGIN: EntryId = { term: 0, index: 0 }

const UNKNOWN_TERM = -1

export class LogPositions {
  #marker: SnapshotMeta | undefined
  #extents: Extent[] = []
  /**
   * The runs of entries with equal terms, in ascending order. Each run extends to the start of the next. The first run
   * covers the first entry after the marker.
   */
  #terms: { readonly index: LogIndex; readonly term: Term }[] = []
  #last: EntryId = ORIGIN

  get marker(): SnapshotMeta | undefined {
    return this.#marker
  }

  /** The position before the first entry. */
  get base(): EntryId {
    return this.#marker ?? ORIGIN
  }

  get last(): EntryId {
    return this.#last
  }

  /** The extents of the entries above the marker. */
  get extents(): readonly Extent[] {
    return this.#extents
  }

  /** The term of the marker or of an entry after it; undefined for other indexes. */
  termAt(index: LogIndex): Term | undefined {
    if (index === this.base.index) return this.base.term
    if (index < this.base.index || index > this.#last.index) return undefined
    const terms = this.#terms
    return terms[firstBetween(1, terms.length, (nth) => terms[nth]!.index > index) - 1]!.term
  }

  holds(id: EntryId): boolean {
    return this.termAt(id.index) === id.term
  }

  /** Initialises from the first frame of the oldest segment, which describes the log before it. */
  begin(marker: SnapshotMeta | undefined, last: EntryId): void {
    assert(this.#extents.length === 0 && this.#last === ORIGIN, 'log positions were initialised twice')
    this.#marker = marker
    this.#last = last
    if (last.index === this.base.index) return
    this.#extents.push({ first: this.base.index + 1, last: last.index, frame: undefined })
    this.#terms.push({ index: this.base.index + 1, term: UNKNOWN_TERM }, { index: last.index, term: last.term })
  }

  /** Appends entries, replacing any existing entries from the first new index onwards (Raft thesis, §3.5). */
  append(entries: readonly LogEntry[], frame: FrameLocation): void {
    const first = entries[0]!.index
    this.#supersedeFrom(first)
    for (const { index, term } of entries) {
      if (this.#terms.at(-1)?.term !== term) this.#terms.push({ index, term })
    }
    const { index, term } = entries.at(-1)!
    this.#extents.push({ first, last: index, frame })
    this.#last = { index, term }
  }

  /** Drops the entries up to the marker, which must be in the log. */
  compactTo(marker: SnapshotMeta): void {
    const isAtEnd = marker.index === this.#last.index
    // Binary search: there may be a hundred thousand extents.
    const extents = this.#extents
    extents.splice(0, this.#at(marker.index + 1))
    const [cut] = extents
    if (cut !== undefined && cut.first <= marker.index) extents[0] = { ...cut, first: marker.index + 1 }
    // Keeps the run that covers the first entry after the marker.
    while (this.#terms.length > 1 && this.#terms[1]!.index <= marker.index + 1) this.#terms.shift()
    if (isAtEnd) this.#terms = []
    this.#marker = marker
  }

  /** Restarts the log from a snapshot's marker, with or without the entries after it. */
  restart(marker: SnapshotMeta, keepsSuffix: boolean): void {
    if (keepsSuffix) return this.compactTo(marker)
    this.#extents = []
    this.#terms = []
    this.#marker = marker
    this.#last = { term: marker.term, index: marker.index }
  }

  /** Returns the first extent whose entries are needed but were not found, or undefined if the log is complete. */
  missing(): Extent | undefined {
    return this.#extents.find((extent) => extent.frame === undefined)
  }

  /**
   * Returns the extents that overlap [first, last], in order. It stops once their frames exceed `bytesMax`, but returns
   * at least one.
   */
  overlapping(first: LogIndex, last: LogIndex, bytesMax: number): Extent[] {
    const start = this.#at(first)
    let end = start
    for (let bytes = 0; end < this.#extents.length && this.#extents[end]!.first <= last && bytes <= bytesMax; end++) {
      bytes += this.#extents[end]!.frame!.bodyBytes
    }
    return this.#extents.slice(start, end)
  }

  /** Returns the position of the extent that contains an entry, or the number of extents if none does. */
  #at(index: LogIndex): number {
    return firstIndex(this.#extents, ({ last }) => last >= index)
  }

  #supersedeFrom(first: LogIndex): void {
    if (first <= this.base.index || first > this.#last.index + 1)
      assert(false, `entries from ${first} do not continue a log of (${this.base.index}, ${this.#last.index}]`)
    if (first > this.#last.index) return
    for (
      let extent = this.#extents.at(-1);
      extent !== undefined && extent.last >= first;
      extent = this.#extents.at(-1)
    ) {
      this.#extents.pop()
      if (extent.first < first) this.#extents.push({ ...extent, last: first - 1 })
    }
    while (this.#terms.length > 0 && this.#terms.at(-1)!.index >= first) this.#terms.pop()
    this.#last = { index: first - 1, term: this.#terms.at(-1)?.term ?? this.base.term }
  }
}
