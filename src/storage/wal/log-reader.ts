// Reads entries from the on-disk log, for followers that lag behind the in-memory log and to load the tail at startup.
// Every frame is verified again, so corruption since the write never reaches a peer.
import { DecodeError } from '../../lib/bytes.ts'
import type { LogEntry, LogIndex, LogSlice } from '../../raft/index.ts'
import { CorruptionError } from '../errors.ts'
import { chainedChecksum, FRAME_HEADER_BYTES } from './frame.ts'
import type { Extent, FrameLocation, LogPositions } from './log-positions.ts'
import { readRecords } from './records.ts'

export interface ReadRange {
  readonly first: LogIndex
  readonly last: LogIndex
  readonly bytesMax: number
}

/** One read covers adjacent frames up to this size, because entries often have small frames of their own. */
const READ_BYTES = 256 * 1024

/**
 * Reads the entries in [first, last] up to `bytesMax`, but at least one. Returns undefined if `first` is compacted or
 * beyond the end. Positions are taken at the time of the call, and `pin` keeps their segments from being recycled.
 */
export async function readEntries(positions: LogPositions, range: ReadRange): Promise<LogSlice | undefined> {
  const prevIndex = range.first - 1
  const prevTerm = positions.termAt(prevIndex)
  if (prevTerm === undefined) return undefined
  const extents = positions.overlapping(range.first, Math.min(range.last, positions.last.index), range.bytesMax)
  const entries: LogEntry[] = []
  let bytes = 0
  const unpin = pin(extents)
  try {
    for (let at = 0; at < extents.length;) {
      const adjacent = adjacentFrom(extents, at)
      for (const entry of entriesIn(adjacent, await readFrames(adjacent))) {
        if (entry.index < range.first || entry.index > range.last) continue
        bytes += entry.data.length
        if (entries.length > 0 && bytes > range.bytesMax) return { prev: { term: prevTerm, index: prevIndex }, entries }
        entries.push(entry)
      }
      at += adjacent.length
    }
  } finally {
    unpin()
  }
  return { prev: { term: prevTerm, index: prevIndex }, entries }
}

function pin(extents: readonly Extent[]): () => void {
  const segments = extents.map((extent) => extent.frame!.segment)
  for (const segment of segments) segment.readers++
  return () => {
    for (const segment of segments) segment.readers--
  }
}

/** Returns the extent at `at` and those following it that fit into the same read. */
function adjacentFrom(extents: readonly Extent[], at: number): readonly Extent[] {
  const { segment, offset } = extents[at]!.frame!
  let end = at + 1
  for (; end < extents.length; end++) {
    const frame = extents[end]!.frame!
    if (frame.segment !== segment || endOf(frame) > offset + READ_BYTES) break
  }
  return extents.slice(at, end)
}

const endOf = ({ offset, bodyBytes }: FrameLocation): number => offset + FRAME_HEADER_BYTES + bodyBytes

interface SegmentPart {
  /** Offset in the segment. */
  readonly offset: number
  readonly bytes: Buffer
}

/** Allocates an unpooled buffer, because entries are views of it and may be long-lived. */
async function readFrames(extents: readonly Extent[]): Promise<SegmentPart> {
  const { segment, offset } = extents[0]!.frame!
  const bytes = Buffer.allocUnsafeSlow(endOf(extents.at(-1)!.frame!) - offset)
  const count = await segment.handle.read(bytes, offset)
  return { offset, bytes: bytes.subarray(0, count) }
}

/** Checks and decodes each frame when its first entry is requested. */
function* entriesIn(extents: readonly Extent[], part: SegmentPart): Generator<LogEntry> {
  for (const extent of extents) yield* entriesOf(extent, part)
}

function entriesOf(extent: Extent, part: SegmentPart): readonly LogEntry[] {
  const frame = extent.frame!
  const at = frame.offset - part.offset + FRAME_HEADER_BYTES
  const body = part.bytes.subarray(at, at + frame.bodyBytes)
  const location = { file: frame.segment.path, offset: frame.offset }
  if (body.length !== frame.bodyBytes || chainedChecksum(body, frame.chain) !== frame.bodyChecksum) {
    throw new CorruptionError(location, 'a frame does not match its original checksum')
  }
  for (const record of readRecordsOf(frame, body)) {
    if (record.kind === 'entries') {
      return record.entries.filter(({ index }) => index >= extent.first && index <= extent.last)
    }
  }
  throw new CorruptionError(location, 'the frame does not contain the expected entries')
}

function readRecordsOf(frame: FrameLocation, body: Buffer): ReturnType<typeof readRecords> {
  try {
    return readRecords(body)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new CorruptionError({ file: frame.segment.path, offset: frame.offset }, error.message)
  }
}

/**
 * Reads the entries to keep in memory at startup: all from `keepFrom` onwards, and as many earlier frames as fit into
 * `bytesMax`.
 */
export async function readTail(
  positions: LogPositions,
  options: { keepFrom: LogIndex; bytesMax: number },
): Promise<LogSlice> {
  let first = positions.last.index + 1
  let bytes = 0
  for (const extent of [...positions.extents].reverse()) {
    bytes += extent.frame!.bodyBytes
    if (bytes > options.bytesMax && extent.last < options.keepFrom) break
    first = bytes > options.bytesMax ? Math.max(extent.first, Math.min(first, options.keepFrom)) : extent.first
  }
  if (first > positions.last.index) return { prev: positions.last, entries: [] }
  const tail = await readEntries(positions, { first, last: positions.last.index, bytesMax: Infinity })
  return tail ?? { prev: positions.last, entries: [] }
}
