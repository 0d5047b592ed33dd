// Encodes the entries of a listing directly into bytes. The result equals that of `entryText`, which costs several
// times as much, because it creates a dozen strings per entry that must then be joined and encoded.
import { isUtf8 } from 'node:buffer'
import {
  ENTRY_FRAME_BYTES_MAX,
  NOT_ENCODED,
  type ByteSpan,
  type EncodedEntries,
  type EntryFormat,
  type StoredEntry,
} from '../../../api/codec/entry-format.ts'
import type { KeyEntry } from '../../../api/command-results.ts'
import { putLatin1 } from '../../../lib/bytes.ts'
import { putIsoTime } from '../../../lib/iso-time.ts'
import { entryText, type EntryShape } from './entry-json.ts'

/** For longer values, the native functions that `entryText` calls are faster than a loop. */
const LOOPED_BYTES_MAX = 1_024
/** The member names, the punctuation, the numbers and the time of a typical entry. */
const FIXED_BYTES = 128

const QUOTE = 0x22
const BACKSLASH = 0x5c
const CLOSING_BRACE = 0x7d
const ZERO = 0x30
/** Returned instead of an offset for a name that is not printable ASCII, or a value with a rare control character. */
const NOT_PRINTABLE = NOT_ENCODED

/** The letters that follow the backslash for a tab, a line feed and a carriage return. */
const SHORT_ESCAPES: Readonly<Record<number, number>> = { 0x09: 0x74, 0x0a: 0x6e, 0x0d: 0x72 }

const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
/** The two base64url digits for each 12 bits, in little-endian order. */
const DIGIT_PAIRS = Uint16Array.from(
  { length: 4_096 },
  (_, bits) => DIGITS.charCodeAt(bits >> 6) | (DIGITS.charCodeAt(bits & 0x3f) << 8),
)

/** ASCII text as little-endian words, which are faster to copy than bytes. */
interface Constant {
  readonly words: Int32Array
  readonly length: number
}

function constantOf(text: string): Constant {
  const bytes = Buffer.from(`${text}   `)
  const words = Int32Array.from({ length: Math.ceil(text.length / 4) }, (_, nth) => bytes.readInt32LE(4 * nth))
  return { words, length: text.length }
}

const KEY = constantOf('{"key":"')
const VALUE = constantOf('","value":"')
const VALUE64 = constantOf('","value64":"')
const CONTENT_TYPE = constantOf(',"contentType":"')
const CREATE_REVISION = constantOf(',"createRevision":')
const MOD_REVISION = constantOf(',"modRevision":')
const VERSION = constantOf(',"version":')
const LEASE = constantOf(',"lease":"')
const TTL = constantOf(',"ttlMs":')
const MODIFIED_AT = constantOf(',"modifiedAt":"')
const ACCOUNT = constantOf(',"account":"')
const CLIENT = constantOf(',"client":"')
const NOTE = constantOf(',"note":"')

export class ListingJson {
  readonly #shape: EntryShape
  #bytes: Buffer
  #view: DataView
  #length = 0

  /** `entries` determines the initial size of the buffer. */
  constructor(shape: EntryShape, entries: readonly (KeyEntry | EncodedEntries)[]) {
    const { keysOnly = false, valueBytes } = shape
    this.#shape = shape
    const shownMax = keysOnly ? 0 : (valueBytes ?? Infinity)
    let size = 4 * ENTRY_FRAME_BYTES_MAX
    for (const entry of entries) {
      if ('bytes' in entry) size += entry.bytes.length
      else size += FIXED_BYTES + entry.key.length + (((Math.min(entry.value.length, shownMax) * 4) / 3) | 0)
    }
    this.#bytes = Buffer.allocUnsafe(size)
    this.#view = viewOf(this.#bytes)
  }

  /** Appends JSON text. */
  text(text: string): void {
    if (text.length === 1 && text < '\x80') {
      this.#reserve(1)
      this.#bytes[this.#length++] = text.charCodeAt(0)
      return
    }
    this.#reserve(Buffer.byteLength(text))
    this.#length += this.#bytes.write(text, this.#length)
  }

  entry(entry: KeyEntry, ttlMs: number | undefined): void {
    const { keysOnly = false, valueBytes } = this.#shape
    if (valueBytes === undefined && entry.value.length <= LOOPED_BYTES_MAX) {
      this.#reserve(sizeMaxOf(entry))
      const end = putEntry(this.#bytes, this.#view, this.#length, entry, keysOnly, ttlMs)
      if (end !== NOT_PRINTABLE) return void (this.#length = end)
    }
    this.text(entryText(entry, this.#shape, ttlMs))
  }

  /** Appends entries from `jsonFormat`, without the separator after the last one. */
  encoded({ bytes }: EncodedEntries): void {
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.#length)
    this.#length += bytes.length - 1
  }

  finish(): Buffer {
    return this.#bytes.subarray(0, this.#length)
  }

  #reserve(bytes: number): void {
    const needed = this.#length + bytes
    if (needed <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(Math.max(needed, Math.ceil(this.#bytes.length * 1.5)))
    this.#bytes.copy(larger, 0, 0, this.#length)
    this.#bytes = larger
    this.#view = viewOf(larger)
  }
}

/** Returns a format that writes the same as `ListingJson.entry` and a separator, unless values are truncated. */
export function jsonFormat({ valueBytes }: EntryShape, separator: ',' | '\n'): EntryFormat | undefined {
  if (valueBytes !== undefined) return undefined
  const code = separator.charCodeAt(0)
  return (entry, bytes, view, start) => {
    const end = putStoredEntry(bytes, view, start, entry)
    if (end === NOT_PRINTABLE) return end
    bytes[end] = code
    return end + 1
  }
}

const viewOf = ({ buffer, byteOffset, length }: Buffer): DataView => new DataView(buffer, byteOffset, length)

/** Every character may need a backslash. */
function sizeMaxOf({ key, value, contentType, lease, origin }: KeyEntry): number {
  const metadata = origin === undefined ? 0 : origin.account.length + origin.client.length + origin.note.length
  return ENTRY_FRAME_BYTES_MAX + 2 * (key.length + value.length + contentType.length + lease.length + metadata)
}

// These functions write at an offset, and return the offset of the end.

/** Returns NOT_PRINTABLE if the entry has such text. */
function putEntry(
  bytes: Buffer,
  view: DataView,
  start: number,
  entry: KeyEntry,
  keysOnly: boolean,
  ttlMs: number | undefined,
): number {
  const { contentType, lease, origin } = entry
  let at = putText(bytes, put(view, start, KEY), entry.key)
  if (at === NOT_PRINTABLE) return at
  if (!keysOnly) at = putValue(bytes, view, at, entry.value)
  if (at === NOT_PRINTABLE) return at
  bytes[at++] = QUOTE
  at = putMember(bytes, view, at, CONTENT_TYPE, contentType)
  if (at === NOT_PRINTABLE) return at
  at = putCount(bytes, put(view, at, CREATE_REVISION), entry.createRevision)
  at = putCount(bytes, put(view, at, MOD_REVISION), entry.modRevision)
  at = putCount(bytes, put(view, at, VERSION), entry.version)
  at = putMember(bytes, view, at, LEASE, lease)
  if (at === NOT_PRINTABLE) return at
  if (ttlMs !== undefined) at = putLatin1(bytes, put(view, at, TTL), String(ttlMs))
  if (origin !== undefined && !keysOnly) {
    at = putIsoTime(bytes, put(view, at, MODIFIED_AT), origin.atMs)
    bytes[at++] = QUOTE
    at = putMember(bytes, view, at, ACCOUNT, origin.account)
    at = putMember(bytes, view, at, CLIENT, origin.client)
    at = putMember(bytes, view, at, NOTE, origin.note)
    if (at === NOT_PRINTABLE) return at
  }
  bytes[at] = CLOSING_BRACE
  return at + 1
}

function putStoredEntry(bytes: Buffer, view: DataView, start: number, entry: StoredEntry): number {
  const { bytes: source, value, origin } = entry
  if (value !== undefined && value.end - value.at > LOOPED_BYTES_MAX) return NOT_PRINTABLE
  let at = putSpan(bytes, put(view, start, KEY), source, entry.key)
  if (at !== NOT_PRINTABLE && value !== undefined) at = putValue(bytes, view, at, source.subarray(value.at, value.end))
  if (at === NOT_PRINTABLE) return at
  bytes[at++] = QUOTE
  at = putStoredMember(bytes, view, at, CONTENT_TYPE, source, entry.contentType)
  if (at === NOT_PRINTABLE) return at
  at = putCount(bytes, put(view, at, CREATE_REVISION), entry.createRevision)
  at = putCount(bytes, put(view, at, MOD_REVISION), entry.modRevision)
  at = putCount(bytes, put(view, at, VERSION), entry.version)
  if (origin !== undefined) {
    at = putIsoTime(bytes, put(view, at, MODIFIED_AT), origin.atMs)
    bytes[at++] = QUOTE
    at = putStoredMember(bytes, view, at, ACCOUNT, source, origin.account)
    at = putStoredMember(bytes, view, at, CLIENT, source, origin.client)
    at = putStoredMember(bytes, view, at, NOTE, source, origin.note)
    if (at === NOT_PRINTABLE) return at
  }
  bytes[at] = CLOSING_BRACE
  return at + 1
}

/** Like `putMember`. */
function putStoredMember(
  bytes: Buffer,
  view: DataView,
  at: number,
  name: Constant,
  source: Buffer,
  text: ByteSpan,
): number {
  if (text.at === text.end || at === NOT_PRINTABLE) return at
  const end = putSpan(bytes, put(view, at, name), source, text)
  if (end === NOT_PRINTABLE) return end
  bytes[end] = QUOTE
  return end + 1
}

/** Like `putText`. */
function putSpan(bytes: Buffer, start: number, source: Buffer, text: ByteSpan): number {
  let at = start
  for (let from = text.at; from < text.end; from++) {
    const code = source[from]!
    if (code < 0x20 || code > 0x7e) return NOT_PRINTABLE
    if (code === QUOTE || code === BACKSLASH) bytes[at++] = BACKSLASH
    bytes[at++] = code
  }
  return at
}

/** Omits an empty member, and passes NOT_PRINTABLE on. */
function putMember(bytes: Buffer, view: DataView, at: number, name: Constant, text: string): number {
  if (text === '' || at === NOT_PRINTABLE) return at
  const end = putText(bytes, put(view, at, name), text)
  if (end === NOT_PRINTABLE) return end
  bytes[end] = QUOTE
  return end + 1
}

/** May overwrite three bytes after the end. */
function put(view: DataView, at: number, { words, length }: Constant): number {
  for (let nth = 0; nth < words.length; nth++) view.setInt32(at + 4 * nth, words[nth]!, true)
  return at + length
}

function putText(bytes: Buffer, start: number, text: string): number {
  let at = start
  for (let nth = 0; nth < text.length; nth++) {
    const code = text.charCodeAt(nth)
    if (code < 0x20 || code > 0x7e) return NOT_PRINTABLE
    if (code === QUOTE || code === BACKSLASH) bytes[at++] = BACKSLASH
    bytes[at++] = code
  }
  return at
}

/** Copies the value natively, and then copies it again from the first word that may need an escape. */
function putValue(bytes: Buffer, view: DataView, memberAt: number, value: Uint8Array): number {
  const { length } = value
  const start = put(view, memberAt, VALUE)
  bytes.set(value, start)
  let nth = 0
  while (nth + 4 <= length && isPlainWord(view.getInt32(start + nth, true))) nth += 4
  let at = start + nth
  for (let isText = false; nth < length; nth++) {
    const code = value[nth]!
    if (!isText && (code < 0x20 || code > 0x7f)) {
      isText = isUtf8(value)
      if (!isText) return putBase64url(view, put(view, memberAt, VALUE64), value)
    }
    if (code < 0x20 && SHORT_ESCAPES[code] === undefined) return NOT_PRINTABLE
    if (code < 0x20 || code === QUOTE || code === BACKSLASH) bytes[at++] = BACKSLASH
    bytes[at++] = code < 0x20 ? SHORT_ESCAPES[code]! : code
  }
  return at
}

/** May overwrite two bytes after the end. */
function putBase64url(view: DataView, start: number, value: Uint8Array): number {
  const { length } = value
  for (let nth = 0, at = start; nth < length; nth += 3, at += 4) {
    const bits =
      (value[nth]! << 16) | (nth + 1 < length ? value[nth + 1]! << 8 : 0) | (nth + 2 < length ? value[nth + 2]! : 0)
    view.setInt32(at, DIGIT_PAIRS[bits >> 12]! | (DIGIT_PAIRS[bits & 0xfff]! << 16), true)
  }
  return start + Math.ceil((length * 4) / 3)
}

/**
 * Whether four bytes are ASCII and need no escape. Each term sets the high bit of a byte that is, in turn, not ASCII, a
 * control character, a quote or a backslash.
 */
const isPlainWord = (word: number): boolean =>
  ((word | (word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101)) &
    0x80808080) ===
  0

function putCount(bytes: Buffer, at: number, count: number): number {
  if (count > 0x7fffffff) return putLatin1(bytes, at, String(count))
  let end = at + 1
  for (let rest = count | 0; rest >= 10; rest = (rest / 10) | 0) end++
  for (let digit = end, rest = count | 0; digit > at; rest = (rest / 10) | 0) bytes[--digit] = ZERO + (rest % 10)
  return end
}
