// Encodes and decodes frames. FORMAT.md has their layout and an example. The reader checks each length before
// allocating memory, and throws a DecodeError for invalid data.
import { asBuffer, DecodeError, ownCopy } from '../lib/bytes.ts'

/**
 * The first bytes sent in each direction. They let the receiver immediately detect a different protocol, such as HTTP.
 */
export const MAGIC: Uint8Array = Buffer.from('QPL\n', 'latin1')

/** Frame types. A number is never reused for another meaning. */
export const FRAME = {
  hello: 0x01,
  challenge: 0x02,
  proof: 0x03,
  verdict: 0x04,
  ready: 0x05,
  rejection: 0x06,
  alive: 0x07,
  ping: 0x08,
  pong: 0x09,

  appendEntries: 0x10,
  appendEntriesResponse: 0x11,
  heartbeat: 0x12,
  heartbeatResponse: 0x13,
  requestPreVote: 0x14,
  requestPreVoteResponse: 0x15,
  requestVote: 0x16,
  requestVoteResponse: 0x17,
  // 0x18 is reserved for install-snapshot, which is never sent.
  requestSnapshot: 0x19,
  timeoutNow: 0x1a,
  readIndex: 0x1b,
  readIndexResponse: 0x1c,

  forward: 0x30,
  forwardResponse: 0x31,
  control: 0x32,
  controlResponse: 0x33,

  snapshotBegin: 0x40,
  snapshotChunk: 0x41,
  snapshotEnd: 0x42,
  snapshotAbort: 0x43,
  snapshotDone: 0x44,
} as const

export type FrameType = number

/** A received frame. */
export interface Frame {
  readonly type: FrameType
  /** The header is valid only during the callback, because it may be a view of the socket's read buffer. */
  readonly header: Uint8Array
  /** The body does not share memory with other frames, so a reference to any part of it retains at most this frame. */
  readonly body: Uint8Array
}

/** A frame to send. `isStarted` is true once any of its bytes may have reached the socket. */
export interface OutgoingFrame {
  readonly chunks: readonly Uint8Array[]
  readonly bytes: number
  isStarted: boolean
}

const NO_BYTES = Buffer.alloc(0)
const PREFIX_BYTES = 12
const LENGTH_BYTES = 4
const REST_OF_PREFIX = PREFIX_BYTES - LENGTH_BYTES
/**
 * Pieces up to this size are copied into one buffer. Larger ones are sent by reference, so the frames to all followers
 * can share them.
 */
const COPY_BYTES_MAX = 4_096

export function encodeFrame(type: FrameType, header: Uint8Array, body: readonly Uint8Array[] = []): OutgoingFrame {
  let bytes = PREFIX_BYTES + header.length
  for (const piece of body) bytes += piece.length
  const isSmall = bytes <= COPY_BYTES_MAX
  const head = Buffer.allocUnsafe(isSmall ? bytes : PREFIX_BYTES + header.length)
  head.writeUInt32LE(bytes - LENGTH_BYTES, 0)
  // The flags and the group are 0.
  head.writeUInt32LE(type, 4)
  head.writeUInt32LE(header.length, 8)
  head.set(header, PREFIX_BYTES)
  if (!isSmall) return { chunks: coalesce([head, ...body]), bytes, isStarted: false }
  let at = PREFIX_BYTES + header.length
  for (const piece of body) {
    head.set(piece, at)
    at += piece.length
  }
  return { chunks: [head], bytes, isStarted: false }
}

function coalesce(pieces: readonly Uint8Array[]): Uint8Array[] {
  const chunks: Uint8Array[] = []
  let run: Uint8Array[] = []
  const endRun = (): void => {
    if (run.length > 0) chunks.push(Buffer.concat(run))
    run = []
  }
  for (const piece of pieces) {
    if (piece.length <= COPY_BYTES_MAX) {
      run.push(piece)
    } else {
      endRun()
      chunks.push(piece)
    }
  }
  endRun()
  return chunks
}

/** Splits received bytes into frames. After an exception the connection must be closed. */
export class PeerFrameReader {
  #bytesMax: number
  #isMagicRead = false
  /** The bytes of a partially received magic number or frame prefix. */
  #head: Buffer = NO_BYTES
  /** An incomplete frame, of which `#filled` bytes have arrived. */
  #partial: Buffer | undefined
  #filled = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** The type of the frame that has partly arrived, if there is one. */
  get partialType(): FrameType | undefined {
    return this.#partial?.[4]
  }

  /** Sets the maximum frame size, starting with the next frame. */
  setBytesMax(bytesMax: number): void {
    this.#bytesMax = bytesMax
  }

  /** Calls `onFrame` for each frame that `chunk` completes, in order, until it returns false. */
  push(chunk: Uint8Array, onFrame: (frame: Frame) => boolean): void {
    let rest = asBuffer(chunk)
    if (this.#partial !== undefined) {
      rest = this.#fill(this.#partial, rest)
      if (this.#filled < this.#partial.length) return
      const whole = this.#partial
      this.#partial = undefined
      if (!onFrame(parseOwned(whole))) return
    }
    if (this.#head.length > 0) {
      rest = Buffer.concat([this.#head, rest])
      this.#head = NO_BYTES
    }
    if (!this.#isMagicRead) {
      checkMagic(rest)
      if (rest.length < MAGIC.length) return this.#keepHead(rest)
      this.#isMagicRead = true
      rest = rest.subarray(MAGIC.length)
    }
    this.#frames(rest, onFrame)
  }

  #frames(bytes: Buffer, onFrame: (frame: Frame) => boolean): void {
    let rest = bytes
    while (rest.length >= PREFIX_BYTES) {
      const length = checkPrefix(rest, this.#bytesMax)
      const end = LENGTH_BYTES + length
      if (rest.length < end) {
        // Not allocated from the shared pool, because log entries reference this memory for a long time.
        this.#partial = Buffer.allocUnsafeSlow(end)
        this.#filled = 0
        this.#fill(this.#partial, rest)
        return
      }
      if (!onFrame(parseBorrowed(rest, end)) || end === rest.length) return
      rest = rest.subarray(end)
    }
    this.#keepHead(rest)
  }

  #fill(partial: Buffer, bytes: Buffer): Buffer {
    const taken = Math.min(bytes.length, partial.length - this.#filled)
    partial.set(bytes.subarray(0, taken), this.#filled)
    this.#filled += taken
    return bytes.subarray(taken)
  }

  /** Copies the bytes, so that they do not retain the socket's read buffer. */
  #keepHead(bytes: Buffer): void {
    this.#head = Buffer.from(bytes)
  }
}

function checkMagic(bytes: Buffer): void {
  const length = Math.min(bytes.length, MAGIC.length)
  if (!bytes.subarray(0, length).equals(MAGIC.subarray(0, length)))
    throw new DecodeError('this is not the peer protocol of Quorate (the first four bytes differ)')
}

/** Validates a frame's prefix and returns the number of bytes after the length field. */
function checkPrefix(bytes: Buffer, bytesMax: number): number {
  const length = bytes.readUInt32LE(0)
  if (length < REST_OF_PREFIX) throw new DecodeError(`a frame of ${length} bytes is too short`)
  if (length > bytesMax) throw new DecodeError(`a frame of ${length} bytes is above the limit of ${bytesMax}`)
  const flags = bytes[5]!
  if (flags !== 0) throw new DecodeError(`a frame has unknown flags 0x${flags.toString(16)}`)
  const group = bytes.readUInt16LE(6)
  if (group !== 0) throw new DecodeError(`a frame is for group ${group}; there is only group 0`)
  const headerLength = bytes.readUInt32LE(8)
  if (headerLength > length - REST_OF_PREFIX)
    throw new DecodeError(`a header of ${headerLength} bytes does not fit into a frame of ${length}`)
  return length
}

const headerEnd = (frame: Buffer): number => PREFIX_BYTES + frame.readUInt32LE(8)

/** Parses a frame that has its own buffer, without copying. */
function parseOwned(frame: Buffer): Frame {
  const end = headerEnd(frame)
  return { type: frame[4]!, header: frame.subarray(PREFIX_BYTES, end), body: frame.subarray(end) }
}

/** Parses the frame at the start of a read buffer, and copies its body. */
function parseBorrowed(frame: Buffer, frameEnd: number): Frame {
  const end = headerEnd(frame)
  const body = end === frameEnd ? NO_BYTES : ownCopy(frame.subarray(end, frameEnd))
  return { type: frame[4]!, header: frame.subarray(PREFIX_BYTES, end), body }
}
