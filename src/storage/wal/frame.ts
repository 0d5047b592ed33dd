// A frame is the unit that one write puts on disk (FORMAT.md). Its 40-byte header has its own checksum. The body
// checksum is chained to the previous frame, so an intact frame from another position is detected.
import { crc32 } from '../../lib/checksum.ts'

/** Frames start at sector boundaries, so a torn write never corrupts the previous frame. */
export const SECTOR_BYTES = 512
export const FRAME_HEADER_BYTES = 40

/** "QLOG" as it appears in a hex dump. */
const MAGIC = 0x474f4c51

/**
 * Both formats have the same layout. Frames that contain configuration entries use format 2, so that a release that
 * would ignore those entries rejects the log. Bit 7 is reserved for sealed (encrypted) bodies, which would start with a
 * key id and a nonce.
 */
export const FRAME_FORMAT = { plain: 1, reconfiguring: 2 } as const
const FORMAT_MAX = 2
const SEALED_BIT = 0x80

/** A `segment` frame starts each segment and repeats the data that recovery needs. Every other frame is a `write`. */
export type FrameKind = 'segment' | 'write'
const KIND_CODES = { segment: 1, write: 2 } as const

/**
 * 64 random bits as 16 hex digits, generated each time a segment file is used. The epoch distinguishes current frames
 * from those left by earlier uses.
 */
export type Epoch = string

export interface FrameHeader {
  readonly kind: FrameKind
  readonly epoch: Epoch
  /**
   * The sequence number of the append, starting at 1. A segment's first frame has the number of the write that follows
   * it.
   */
  readonly writeNumber: number
  readonly bodyBytes: number
  readonly bodyChecksum: number
}

export const paddedFrameBytes = (bodyBytes: number): number =>
  Math.ceil((FRAME_HEADER_BYTES + bodyBytes) / SECTOR_BYTES) * SECTOR_BYTES

/** The checksum of a body, seeded with the body checksum of the previous frame. */
export const chainedChecksum = (body: Uint8Array, previous: number): number => crc32(body, previous)

/**
 * Writes the header in front of a body that is already in `target`, and pads the last sector with zeros. Returns the
 * body checksum.
 */
export function sealFrame(
  target: Buffer,
  at: number,
  frame: {
    kind: FrameKind
    epoch: Epoch
    writeNumber: number
    bodyBytes: number
    chain: number
    segmentOffset: number
    format: number
  },
): number {
  const bodyStart = at + FRAME_HEADER_BYTES
  const bodyEnd = bodyStart + frame.bodyBytes
  const checksum = chainedChecksum(target.subarray(bodyStart, bodyEnd), frame.chain)
  target.writeUInt32LE(MAGIC, at)
  target[at + 4] = frame.format
  target[at + 5] = KIND_CODES[frame.kind]
  target.writeUInt16LE(0, at + 6)
  target.write(frame.epoch, at + 8, 8, 'hex')
  target.writeUInt32LE(frame.writeNumber % 2 ** 32, at + 16)
  target.writeUInt32LE(Math.floor(frame.writeNumber / 2 ** 32), at + 20)
  target.writeUInt32LE(frame.bodyBytes, at + 24)
  target.writeUInt32LE(checksum, at + 28)
  target.writeUInt32LE(frame.segmentOffset / SECTOR_BYTES, at + 32)
  target.writeUInt32LE(crc32(target, 0, at, at + 36), at + 36)
  target.fill(0, bodyEnd, at + paddedFrameBytes(frame.bodyBytes))
  return checksum
}

export type HeaderReading =
  | { readonly kind: 'valid'; readonly header: FrameHeader }
  /** The bytes are not a header. They may be zeros, part of a body, or corrupt. */
  | { readonly kind: 'none' }
  /** The header is intact, but its format is unknown to this release. */
  | { readonly kind: 'unknown-format'; readonly format: number; readonly epoch: Epoch }

/** Reads the header at offset `at`. Its position field must match the offset, which detects misdirected writes. */
export function readFrameHeader(segment: Buffer, at: number): HeaderReading {
  if (at + FRAME_HEADER_BYTES > segment.length || segment.readUInt32LE(at) !== MAGIC) return { kind: 'none' }
  if (segment.readUInt32LE(at + 36) !== crc32(segment, 0, at, at + 36)) return { kind: 'none' }
  if (segment.readUInt32LE(at + 32) * SECTOR_BYTES !== at) return { kind: 'none' }
  const format = segment[at + 4]!
  const kind = segment[at + 5] === KIND_CODES.segment ? 'segment' : 'write'
  if (format < 1 || format > FORMAT_MAX || KIND_CODES[kind] !== segment[at + 5] || segment.readUInt16LE(at + 6) !== 0) {
    return { kind: 'unknown-format', format, epoch: segment.toString('hex', at + 8, at + 16) }
  }
  return {
    kind: 'valid',
    header: {
      kind,
      epoch: segment.toString('hex', at + 8, at + 16),
      writeNumber: segment.readUInt32LE(at + 20) * 2 ** 32 + segment.readUInt32LE(at + 16),
      bodyBytes: segment.readUInt32LE(at + 24),
      bodyChecksum: segment.readUInt32LE(at + 28),
    },
  }
}

/** Describes an unknown format for an error message. */
export const describeFormat = (format: number): string =>
  (format & SEALED_BIT) === 0
    ? `format ${format}, but this release supports formats up to ${FORMAT_MAX}. Use the release that wrote it`
    : 'an encrypted (sealed) format, which this release cannot read. Use the release that wrote it'

/**
 * True if an invalid header looks like a torn header of the expected write, because its epoch or write number matches.
 */
export function resemblesHeader(segment: Buffer, at: number, expected: { epoch: Epoch; writeNumber: number }): boolean {
  if (at + FRAME_HEADER_BYTES > segment.length) return false
  if (segment.toString('hex', at + 8, at + 16) === expected.epoch) return true
  const number = segment.readUInt32LE(at + 20) * 2 ** 32 + segment.readUInt32LE(at + 16)
  return segment.readUInt32LE(at) === MAGIC && number === expected.writeNumber
}

/** Returns the body of a frame, or undefined if it extends past the segment or its chained checksum does not match. */
export function readFrameBody(segment: Buffer, at: number, header: FrameHeader, chain: number): Buffer | undefined {
  const start = at + FRAME_HEADER_BYTES
  if (start + header.bodyBytes > segment.length) return undefined
  const body = segment.subarray(start, start + header.bodyBytes)
  return chainedChecksum(body, chain) === header.bodyChecksum ? body : undefined
}
