// Encodes ids, numbers, strings, ranges and entries (../FORMAT.md). Each value has exactly one encoding, and any other
// input throws a DecodeError.
import { assert } from '../../lib/assert.ts'
import {
  DecodeError,
  hexWord,
  varintLength,
  type ByteReader,
  type ByteWriter,
  type KeyString,
} from '../../lib/bytes.ts'
import { HEX_ID } from '../../lib/identifiers.ts'
import { NO_CONDITION, type Condition, type Fence, type KeyRange, type LeaseId, type DedupId } from '../commands.ts'
import type { ChangeMetadata } from '../change-metadata.ts'
import type { KeyEntry } from '../command-results.ts'

// ---------------------------------------------------------------------------------------------------------- conditions

const CONDITION_NUMBER = { none: 0, revision: 1, exists: 2, never: 3 } as const
const CONDITION_BITS = 0b11

const EXISTS: Condition = { kind: 'exists' }
const NEVER: Condition = { kind: 'never' }

export const conditionFlags = (condition: Condition): number => CONDITION_NUMBER[condition.kind]

export function encodeCondition(writer: ByteWriter, condition: Condition): void {
  if (condition.kind === 'revision') writer.varint(natural(condition.revision, 'a revision'))
}

export const conditionLength = (condition: Condition): number =>
  condition.kind === 'revision' ? varintLength(condition.revision) : 0

export function decodeCondition(reader: ByteReader, flags: number): Condition {
  switch (flags & CONDITION_BITS) {
    case CONDITION_NUMBER.revision:
      return { kind: 'revision', revision: reader.varint() }
    case CONDITION_NUMBER.exists:
      return EXISTS
    case CONDITION_NUMBER.never:
      return NEVER
    default:
      return NO_CONDITION
  }
}

// ----------------------------------------------------------------------------------------------------- numbers and ids

/** Asserts that a varint can represent the number. Any other number would be corrupted silently. */
export function natural(value: number, what: string): number {
  // This function runs for every number of every write, so it builds the message only on failure.
  if (!Number.isSafeInteger(value) || value < 0) assert(false, `not ${what}: ${value}`)
  return value
}

const ID_BYTES = 8
const NO_ID = '0000000000000000'

// The writes in a batch usually belong to the same session, so the last id is cached as both text and bytes.
let lastText = NO_ID
let [lastLow, lastHigh] = [0, 0]

/** Reverses the bytes of a word. */
const swapped = (word: number): number =>
  ((word << 24) | ((word & 0xff00) << 8) | ((word >>> 8) & 0xff00) | (word >>> 24)) >>> 0

/** The character code of the hex digit at this bit position. */
const digit = (word: number, shift: number): number => '0123456789abcdef'.charCodeAt((word >>> shift) & 15)

/** Encodes 16 hex digits as 8 bytes, most significant first. */
export function encodeId(writer: ByteWriter, id: string): void {
  if (id !== lastText) {
    if (!HEX_ID.test(id)) assert(false, `not 16 hexadecimal digits: ${id}`)
    lastText = id
    lastLow = swapped(hexWord(id, 0))
    lastHigh = swapped(hexWord(id, 8))
  }
  writer.uint32(lastLow).uint32(lastHigh)
}

const digits = Array.from({ length: 2 * ID_BYTES }, () => 0)

/** Lock commands alternate between two ids, so this avoids the native calls of Buffer's conversions. */
export function decodeId(reader: ByteReader): string {
  const low = reader.uint32()
  const high = reader.uint32()
  if (low !== lastLow || high !== lastHigh) {
    for (let at = 0; at < ID_BYTES; at++) {
      digits[at] = digit(low, 4 * (at ^ 1))
      digits[at + ID_BYTES] = digit(high, 4 * (at ^ 1))
    }
    lastText = String.fromCharCode(...digits)
    lastLow = low
    lastHigh = high
  }
  return lastText
}

/** Zero means no lease. */
export const encodeMaybeLease = (writer: ByteWriter, lease: LeaseId): void =>
  encodeId(writer, lease === '' ? NO_ID : lease)

export function decodeMaybeLease(reader: ByteReader): LeaseId {
  const id = decodeId(reader)
  return id === NO_ID ? '' : id
}

export function decodeLease(reader: ByteReader): LeaseId {
  const lease = decodeMaybeLease(reader)
  if (lease === '') throw new DecodeError(`a lease id of zero at offset ${reader.offset - ID_BYTES}`)
  return lease
}

const INT64_MIN = -(2n ** 63n)
const INT64_MAX = 2n ** 63n - 1n

export const isInt64 = (value: bigint): boolean => value >= INT64_MIN && value <= INT64_MAX

export function encodeInt64(writer: ByteWriter, value: bigint): void {
  assert(isInt64(value), `not an int64: ${value}`)
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeBigInt64LE(value)
  writer.bytes(bytes)
}

export const decodeInt64 = (reader: ByteReader): bigint => reader.bytes(8).readBigInt64LE()

// --------------------------------------------------------------------------------------------------- bytes and strings

export function encodeKey(writer: ByteWriter, key: KeyString): void {
  assert(key.length > 0, 'a command without a key')
  writer.varint(key.length).latin1(key)
}

export function decodeKey(reader: ByteReader): KeyString {
  const length = reader.varint()
  if (length === 0) throw new DecodeError(`an empty key at offset ${reader.offset}`)
  return reader.latin1(length)
}

export const encodeBytes = (writer: ByteWriter, bytes: Uint8Array): ByteWriter =>
  writer.varint(bytes.length).bytes(bytes)

export const decodeBytes = (reader: ByteReader): Buffer => reader.bytes(reader.varint())

export function encodeText(writer: ByteWriter, text: string): void {
  if (text === '') writer.varint(0)
  else encodeBytes(writer, Buffer.from(text, 'utf8'))
}

export function decodeText(reader: ByteReader): string {
  const length = reader.varint()
  if (length === 0) return ''
  const bytes = reader.bytes(length)
  const text = bytes.toString('utf8')
  // Invalid bytes are decoded as the replacement character.
  if (text.includes('\uFFFD') && !Buffer.from(text, 'utf8').equals(bytes))
    throw new DecodeError(`a string that is not UTF-8 before offset ${reader.offset}`)
  return text
}

const CONTENT_TYPE_BYTES_MAX = 255

export function encodeContentType(writer: ByteWriter, contentType: string): void {
  if (contentType === '') return
  assert(contentType.length <= CONTENT_TYPE_BYTES_MAX, `a content type of ${contentType.length} bytes`)
  writer.uint8(contentType.length).latin1(contentType)
}

export function decodeContentType(reader: ByteReader): string {
  const length = reader.uint8()
  if (length === 0) throw new DecodeError(`an empty content type at offset ${reader.offset - 1}`)
  return reader.latin1(length)
}

/** Encodes the number of items, followed by the items. */
export function encodeList<T>(
  writer: ByteWriter,
  all: readonly T[],
  encode: (writer: ByteWriter, one: T) => void,
): void {
  writer.varint(all.length)
  for (const one of all) encode(writer, one)
}

export function decodeList<T>(reader: ByteReader, decode: (reader: ByteReader) => T): T[] {
  const all: T[] = []
  for (let left = reader.varint(); left > 0; left--) all.push(decode(reader))
  return all
}

/** Encodes an entry without its key. The content type has no flag bit here, so its length may be zero. */
export function encodeEntryFields(writer: ByteWriter, entry: Omit<KeyEntry, 'key'>): void {
  encodeBytes(writer, entry.value)
  writer.uint8(entry.contentType.length).latin1(entry.contentType)
  writer
    .varint(natural(entry.createRevision, 'a revision'))
    .varint(natural(entry.modRevision, 'a revision'))
    .varint(natural(entry.version, 'a version'))
  encodeMaybeLease(writer, entry.lease)
}

export function decodeEntryFields(reader: ByteReader): Omit<KeyEntry, 'key'> {
  const value = decodeBytes(reader)
  const contentType = reader.latin1(reader.uint8())
  const [createRevision, modRevision] = [reader.varint(), reader.varint()]
  return { value, contentType, createRevision, modRevision, version: reader.varint(), lease: decodeMaybeLease(reader) }
}

/** Change metadata as clients receive it. */
export function encodeMetadata(writer: ByteWriter, { atMs, account, client, note }: ChangeMetadata): void {
  writer.varint(natural(atMs, 'a time'))
  encodeText(writer, account === '' ? client : account)
  encodeText(writer, note)
}

/** The wire format has a single author field, so an account name is also returned as `client`. */
export const decodeMetadata = (reader: ByteReader): ChangeMetadata => ({
  atMs: reader.varint(),
  account: '',
  client: decodeText(reader),
  note: decodeText(reader),
})

/** The length of `to` is stored plus one, so that 0 can mean an unbounded range. */
export function encodeRange(writer: ByteWriter, { from, to }: KeyRange): void {
  writer.varint(from.length).latin1(from)
  if (to === undefined) writer.varint(0)
  else writer.varint(to.length + 1).latin1(to)
}

export function decodeRange(reader: ByteReader): KeyRange {
  const from = reader.latin1(reader.varint())
  const end = reader.varint()
  return { from, to: end === 0 ? undefined : reader.latin1(end - 1) }
}

// ---------------------------------------------------------------------------------------- deduplication ids and fences

const DEDUP_SESSION = 1
const DEDUP_KEY = 2

export function encodeDedupId(writer: ByteWriter, dedup: DedupId): void {
  if (dedup.kind === 'session') {
    writer.uint8(DEDUP_SESSION)
    encodeId(writer, dedup.session)
    writer.varint(natural(dedup.sequence, 'a sequence')).varint(natural(dedup.acknowledgedBelow, 'a sequence'))
    return
  }
  writer.uint8(DEDUP_KEY)
  encodeKey(writer, dedup.key)
  encodeId(writer, dedup.fingerprint)
}

export function dedupIdLength(dedup: DedupId): number {
  if (dedup.kind === 'session')
    return 1 + ID_BYTES + varintLength(dedup.sequence) + varintLength(dedup.acknowledgedBelow)
  return 1 + varintLength(dedup.key.length) + dedup.key.length + ID_BYTES
}

export function decodeDedupId(reader: ByteReader): DedupId {
  const kind = reader.uint8()
  if (kind === DEDUP_SESSION) {
    const session = decodeId(reader)
    return { kind: 'session', session, sequence: reader.varint(), acknowledgedBelow: reader.varint() }
  }
  if (kind !== DEDUP_KEY)
    throw new DecodeError(`unknown kind of deduplication id ${kind} at offset ${reader.offset - 1}`)
  return { kind: 'key', key: decodeKey(reader), fingerprint: decodeId(reader) }
}

export function encodeFence(writer: ByteWriter, { lock, token }: Fence): void {
  encodeKey(writer, lock)
  writer.varint(natural(token, 'a token'))
}

export const fenceLength = ({ lock, token }: Fence): number =>
  varintLength(lock.length) + lock.length + varintLength(token)

export const decodeFence = (reader: ByteReader): Fence => ({ lock: decodeKey(reader), token: reader.varint() })
