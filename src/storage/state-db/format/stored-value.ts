// The envelope of every stored value: a format byte, the payload, and a CRC-32 over key, format byte and payload.
// LevelDB returns a value with a flipped bit without an error, so every read verifies the checksum. Because it covers
// the key, it also detects a value stored under the wrong key.
//
// The low seven bits of the format byte are the version, 1. The high bit is reserved for sealed (encrypted) values,
// whose key id and nonce would follow. All other formats are rejected.
import { ByteReader, ByteWriter, DecodeError } from '../../../lib/bytes.ts'
import { crc32 } from '../../../lib/checksum.ts'

export const VALUE_FORMAT = 1
const CHECKSUM_BYTES = 4
const ENVELOPE_BYTES = 1 + CHECKSUM_BYTES

/** Pairs of keys and stored values, in one growing buffer. */
export class StoredPairs {
  readonly #writer: ByteWriter
  #keyAt = 0
  #valueAt = 0

  constructor(capacity = 4_096) {
    this.#writer = new ByteWriter(capacity)
  }

  /** Starts a pair. Write its key next. */
  begin(): ByteWriter {
    this.#keyAt = this.#writer.length
    return this.#writer
  }

  /** Ends the key and starts the value. Write its payload next. */
  beginValue(): ByteWriter {
    this.#valueAt = this.#writer.length
    return this.#writer.uint8(VALUE_FORMAT)
  }

  /** Ends the pair. */
  seal(): void {
    this.#writer.uint32(crc32(this.#writer.memory, 0, this.#keyAt, this.#writer.length))
  }

  /** Appends copies of all pairs in `others`. Returns their offset. */
  append(others: StoredPairs): number {
    const start = this.#writer.length
    this.#writer.bytes(others.#writer.finish())
    return start
  }

  /** Reserves space for `length` more bytes. */
  reserve(length: number): void {
    this.#writer.reserve(length)
  }

  /** Removes all pairs. Keeps the buffer. */
  clear(): void {
    this.#writer.reset()
  }

  /** Length of all pairs in bytes. */
  get length(): number {
    return this.#writer.length
  }

  /** Offset of the latest pair's value. */
  get valueAt(): number {
    return this.#valueAt
  }

  /**
   * The underlying buffer, which may be longer than the pairs. Growth replaces it and leaves the old buffer unchanged.
   */
  get bytes(): Buffer {
    return this.#writer.memory
  }

  /** A view of the latest pair's key. */
  get key(): Buffer {
    return this.#writer.slice(this.#keyAt, this.#valueAt)
  }

  /** A view of the latest pair's value. */
  get value(): Buffer {
    return this.#writer.slice(this.#valueAt)
  }
}

/** Starts a value in a writer that was reset. Write the payload next, then call {@link sealValue}. */
export const beginValue = (writer: ByteWriter): ByteWriter => writer.uint8(VALUE_FORMAT)

/** Ends the value. Returns the stored bytes as a view. */
export function sealValue(writer: ByteWriter, key: Uint8Array): Buffer {
  writer.uint32(crc32(writer.finish(), crc32(key)))
  return writer.finish()
}

/** The length of the stored value with this payload. */
export const storedLength = (payload: Uint8Array): number => payload.length + ENVELOPE_BYTES

/** Writes a whole stored value into a buffer of exactly its length, and returns that buffer. */
export function sealInto(stored: Buffer, key: Uint8Array, payload: Uint8Array): Buffer {
  const end = payloadEnd(stored.length)
  stored[0] = VALUE_FORMAT
  stored.set(payload, payloadAt(0))
  stored.writeUInt32LE(crc32(stored, crc32(key), 0, end), end)
  return stored
}

/**
 * Verifies the checksum and format, and returns a reader for the payload. Throws {@link DecodeError} if either is
 * wrong.
 */
export function openValue(key: Uint8Array, stored: Buffer): ByteReader {
  if (stored.length < ENVELOPE_BYTES) throw new DecodeError(`a stored value of ${stored.length} bytes is truncated`)
  const end = stored.length - CHECKSUM_BYTES
  const expected = stored.readUInt32LE(end)
  const found = crc32(stored, crc32(key), 0, end)
  if (found !== expected) {
    throw new DecodeError(`a stored value fails its checksum (${found.toString(16)}, not ${expected.toString(16)})`)
  }
  if (stored[0] !== VALUE_FORMAT) throw new DecodeError(`a stored value has the unknown format ${stored[0]}`)
  return payloadOf(stored, 0, stored.length)
}

/** Returns a reader for the payload of a value that has already been verified. */
export const payloadOf = (bytes: Buffer, start: number, end: number): ByteReader =>
  new ByteReader(bytes, payloadAt(start), payloadEnd(end))

/** Returns the payload offset of a value that starts at `start`. */
export const payloadAt = (start: number): number => start + 1

export const payloadEnd = (end: number): number => end - CHECKSUM_BYTES
