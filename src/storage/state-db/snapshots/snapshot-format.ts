// The snapshot stream format. The stream is a sequence of frames:
//
//   length (4, of the rest)  format (1)  kind (1)  number (4, from 0)  payload  CRC-32 (4, of all preceding bytes)
//
// - header: magic, stream version, applied metadata, configuration
// - rows: repeated key length, value length, key and stored value, for keyspaces k, z, l, q, s and m, each in key order
// - trailer: the row counts of k, of z, of l, q and s together, and of m, followed by the live digest
//
// The format byte is 1; its high bit is reserved for sealed frames. The frame number detects lost, duplicated and
// reordered frames. The reader accepts chunks of any size.
import { ByteReader, ByteWriter, DecodeError } from '../../../lib/bytes.ts'
import { crc32 } from '../../../lib/checksum.ts'
import { equalHash, type Hash64 } from '../../../lib/hash.ts'
import type { KvMeta } from '../../../kv/types.ts'
import { readConfiguration, writeConfiguration } from '../../../node/configuration-codec.ts'
import type { ClusterConfiguration } from '../../../node/ports.ts'
import { SnapshotStreamError } from '../format/errors.ts'
import { KEYSPACE } from '../format/keys.ts'
import { readMeta, writeMeta } from '../format/meta-codec.ts'

export const FRAME_KIND = { header: 0, rows: 1, trailer: 2 } as const
export type SnapshotFrameKind = (typeof FRAME_KIND)[keyof typeof FRAME_KIND]

/** Frames are filled up to about this size. */
export const FRAME_BYTES = 256 * 1024
/** The maximum frame size, which is enough for a nearly full frame plus a row with the largest possible record. */
export const FRAME_BYTES_MAX = 4 * 1024 * 1024

const MAGIC = 'QRTSTATE'
const STREAM_VERSION = 4
const FRAME_FORMAT = 1
const LENGTH_BYTES = 4
const OVERHEAD_BYTES = 10

/** The keyspaces in stream order, each with its counter in the trailer. */
export const STREAMED_KEYSPACES = [
  [KEYSPACE.pointers, 'pointers'],
  [KEYSPACE.records, 'records'],
  [KEYSPACE.leases, 'rows'],
  [KEYSPACE.locks, 'rows'],
  [KEYSPACE.sessions, 'rows'],
  [KEYSPACE.timers, 'rows'],
  [KEYSPACE.meta, 'metas'],
] as const

export interface SnapshotHeader {
  readonly meta: KvMeta
  readonly configuration: ClusterConfiguration
}

export interface SnapshotTrailer {
  readonly pointers: number
  readonly records: number
  readonly rows: number
  readonly metas: number
  readonly live: Hash64
}

export interface SnapshotFrame {
  readonly kind: SnapshotFrameKind
  readonly payload: ByteReader
}

export function encodeFrame(kind: SnapshotFrameKind, number: number, payload: Uint8Array): Buffer {
  const writer = new ByteWriter(payload.length + LENGTH_BYTES + OVERHEAD_BYTES)
  writer
    .uint32(payload.length + OVERHEAD_BYTES)
    .uint8(FRAME_FORMAT)
    .uint8(kind)
    .uint32(number)
    .bytes(payload)
  return writer.uint32(crc32(writer.finish())).finish()
}

/** Splits a stream into frames and verifies each. */
export class SnapshotFrameReader {
  #pending: Buffer = Buffer.alloc(0)
  #number = 0

  /** Call at the end of the stream. Throws if a frame is incomplete. */
  end(): void {
    if (this.#pending.length > 0) throw new SnapshotStreamError(`the stream ends within frame ${this.#number}`)
  }

  /** Yields the frames that `chunk` completes. Their payloads do not reference `chunk`. */
  *push(chunk: Uint8Array): Generator<SnapshotFrame> {
    const pending = this.#pending.length === 0 ? Buffer.from(chunk) : Buffer.concat([this.#pending, chunk])
    let at = 0
    while (pending.length - at >= LENGTH_BYTES) {
      const length = pending.readUInt32LE(at)
      if (length > FRAME_BYTES_MAX || length < OVERHEAD_BYTES) {
        throw new SnapshotStreamError(`frame ${this.#number} claims ${length} bytes`)
      }
      const end = at + LENGTH_BYTES + length
      if (end > pending.length) break
      yield this.#frame(pending.subarray(at, end))
      at = end
    }
    this.#pending = pending.subarray(at)
  }

  #frame(bytes: Buffer): SnapshotFrame {
    const end = bytes.length - 4
    const number = this.#number++
    if (crc32(bytes.subarray(0, end)) !== bytes.readUInt32LE(end)) {
      throw new SnapshotStreamError(`frame ${number} fails its checksum`)
    }
    const reader = new ByteReader(bytes, LENGTH_BYTES, end)
    const format = reader.uint8()
    if (format !== FRAME_FORMAT) throw new SnapshotStreamError(`frame ${number} has the unknown format ${format}`)
    const kind = reader.uint8()
    if (kind > FRAME_KIND.trailer) throw new SnapshotStreamError(`frame ${number} is of the unknown kind ${kind}`)
    const claimed = reader.uint32()
    if (claimed !== number) throw new SnapshotStreamError(`frame ${claimed} arrived instead of frame ${number}`)
    return { kind: kind as SnapshotFrameKind, payload: reader }
  }
}

export function encodeHeader(header: SnapshotHeader): Buffer {
  const writer = new ByteWriter().latin1(MAGIC).varint(STREAM_VERSION)
  writeMeta(writer, header.meta)
  writeConfiguration(writer, header.configuration)
  return writer.finish()
}

export function decodeHeader(payload: ByteReader): SnapshotHeader {
  if (payload.latin1(MAGIC.length) !== MAGIC) throw new DecodeError('this is not a Quorate snapshot stream')
  const version = payload.varint()
  if (version !== STREAM_VERSION) {
    throw new DecodeError(`the stream has version ${version}; this release reads version ${STREAM_VERSION}`)
  }
  const header = { meta: readMeta(payload), configuration: readConfiguration(payload) }
  payload.end()
  return header
}

export function encodeTrailer(trailer: SnapshotTrailer): Buffer {
  const { pointers, records, rows, metas, live } = trailer
  const writer = new ByteWriter().varint(pointers).varint(records).varint(rows).varint(metas)
  return writer.int32(live.hi).int32(live.lo).finish()
}

export function decodeTrailer(payload: ByteReader): SnapshotTrailer {
  const trailer = {
    pointers: payload.varint(),
    records: payload.varint(),
    rows: payload.varint(),
    metas: payload.varint(),
    live: { hi: payload.int32(), lo: payload.int32() },
  }
  payload.end()
  return trailer
}

/** Describes the first difference; undefined if there is none. */
export function compareTrailers(sent: SnapshotTrailer, received: SnapshotTrailer): string | undefined {
  for (const count of ['pointers', 'records', 'rows', 'metas'] as const) {
    if (sent[count] !== received[count]) return `${received[count]} ${count} arrived, but ${sent[count]} were sent`
  }
  return equalHash(sent.live, received.live) ? undefined : 'the trailer and the header have different digests'
}
