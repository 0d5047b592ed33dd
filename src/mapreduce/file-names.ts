// Represents file names that are not valid UTF-8, as found on old disks and in archives. Each invalid byte becomes a
// lone surrogate from U+DC80 to U+DCFF, so the name survives a round trip, even through JSON.
import { decoded } from './encoding.ts'

const BYTES = /([\uDC80-\uDCFF])/u
const CHARACTER_BYTES = [1, 2, 3, 4]

/** Under Yarn's Plug'n'Play, `realpath` returns a string even if it is asked for bytes. */
export function nameOf(bytes: Buffer | string): string {
  if (typeof bytes === 'string') return bytes
  const whole = decoded(bytes)
  if (whole !== undefined) return whole
  let name = ''
  for (let at = 0; at < bytes.length;) {
    const from = at
    const character = CHARACTER_BYTES.map((count) => decoded(bytes.subarray(from, from + count))).find(Boolean)
    name += character ?? String.fromCharCode(0xdc00 + bytes[at]!)
    at += character === undefined ? 1 : Buffer.byteLength(character)
  }
  return name
}

/** Converts a name back to a path that `fs` functions accept. */
export function fileOf(name: string): string | Buffer {
  if (!BYTES.test(name)) return name
  // The captured surrogates are at the odd indexes.
  const parts = name.split(BYTES)
  return Buffer.concat(
    parts.map((part, at) => (at % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - 0xdc00))),
  )
}

/** Formats a name for messages and for the user's `map` function, such as gr\xfcn.txt. */
export const shownName = (name: string): string =>
  BYTES.test(name)
    ? name
        .split(BYTES)
        .map((part, at) => (at % 2 === 0 ? part : `\\x${(part.charCodeAt(0) - 0xdc00).toString(16)}`))
        .join('')
    : name
