// CRC-32 as in zlib, for detecting corruption of stored or transmitted bytes. It is linear and unkeyed, so do not use
// it where an attacker chooses the input, or for the state digest (see hash.ts).
import { crc32 as zlibCrc32 } from 'node:zlib'

/** Up to this length, a loop is faster than creating a subarray and calling the native function. */
const LOOPED_MAX = 224

/**
 * The lookup table for processing eight bytes at a time (slicing-by-8). It is indexed by byte position, then by byte
 * value.
 */
const TABLE = new Int32Array(8 * 256)
for (let byte = 0; byte < 256; byte++) {
  let word = byte
  for (let bit = 0; bit < 8; bit++) word = (word & 1) === 0 ? word >>> 1 : (word >>> 1) ^ 0xedb88320
  TABLE[byte] = word
}
for (let at = 256; at < TABLE.length; at++) TABLE[at] = TABLE[TABLE[at - 256]! & 0xff]! ^ (TABLE[at - 256]! >>> 8)

/**
 * The checksum of `bytes` from `from` up to `to`, as an unsigned 32-bit integer. Pass the checksum of the preceding
 * bytes as `seed` to chain calls.
 */
export function crc32(bytes: Uint8Array, seed = 0, from = 0, to = bytes.length): number {
  if (to - from > LOOPED_MAX) return zlibCrc32(bytes.subarray(from, to), seed)
  let word = ~seed
  let at = from
  for (; at + 8 <= to; at += 8) {
    word ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
    word =
      TABLE[1792 + (word & 0xff)]! ^
      TABLE[1536 + ((word >>> 8) & 0xff)]! ^
      TABLE[1280 + ((word >>> 16) & 0xff)]! ^
      TABLE[1024 + (word >>> 24)]! ^
      TABLE[768 + bytes[at + 4]!]! ^
      TABLE[512 + bytes[at + 5]!]! ^
      TABLE[256 + bytes[at + 6]!]! ^
      TABLE[bytes[at + 7]!]!
  }
  for (; at < to; at++) word = TABLE[(word ^ bytes[at]!) & 0xff]! ^ (word >>> 8)
  return ~word >>> 0
}
