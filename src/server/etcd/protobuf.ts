// Encodes and decodes protobuf messages. Decoding is bounded: malformed input throws a DecodeError, and memory use
// stays proportional to the input size.
import { present } from '../../lib/assert.ts'
import { asBuffer, ByteWriter, DecodeError, hexWord, varintLength } from '../../lib/bytes.ts'
import { DeferredField, ZERO_ID, type Encodable, type ProtoMessage, type NamedField } from './schema.ts'

/** Wire types. */
const VARINT = 0
const FIXED64 = 1
const DELIMITED = 2
const FIXED32 = 5

/** Each level of a nested transaction takes two levels of messages, and transactions nest up to eight deep. */
const DEPTH_MAX = 32
/** Maximum number of nested messages and repeated elements in one message. It is enough for a page of 10,000 keys. */
const ELEMENTS_MAX = 20_000
const TWO_32 = 2 ** 32

// ------------------------------------------------------------------------------------------------------------ decoding

class Decoder {
  readonly #bytes: Buffer
  #at = 0
  #low = 0
  #high = 0
  #elements = 0
  readonly #elementsMax: number

  constructor(bytes: Uint8Array, elementsMax: number) {
    this.#bytes = asBuffer(bytes)
    this.#elementsMax = elementsMax
  }

  message<T extends object>({ empty, byNumber }: ProtoMessage<T>, end: number, depth: number): T {
    if (depth > DEPTH_MAX) throw new DecodeError('the message is nested too deeply')
    if (++this.#elements > this.#elementsMax) throw new DecodeError('the message has too many elements')
    const found = { ...empty } as Record<string, unknown>
    while (this.#at < end) {
      const tag = this.#number(end)
      const field = byNumber[Math.floor(tag / 8)]
      const wire = tag & 7
      if (field === undefined) this.#skip(wire, end)
      else if (wire === (field.isDelimited ? DELIMITED : VARINT)) this.#field(found, field, end, depth)
      else if (wire === DELIMITED && field.isRepeated) this.#packed(found, field, end)
      else throw new DecodeError(`the field ${field.name} has the wrong wire type`)
    }
    return found as T
  }

  #field(found: Record<string, unknown>, field: NamedField, end: number, depth: number): void {
    const value = field.isDelimited ? this.#delimited(field, end, depth) : this.#scalar(field, end)
    if (field.isRepeated) this.#append(found, field, value)
    else found[field.name] = value
  }

  #append(found: Record<string, unknown>, { name }: NamedField, value: unknown): void {
    if (++this.#elements > this.#elementsMax) throw new DecodeError('the message has too many elements')
    const all = found[name] as unknown[]
    if (all.length === 0) found[name] = [value]
    else all.push(value)
  }

  #packed(found: Record<string, unknown>, field: NamedField, end: number): void {
    const until = this.#length(end)
    while (this.#at < until) this.#append(found, field, this.#scalar(field, until))
  }

  #delimited(field: NamedField, end: number, depth: number): unknown {
    const until = this.#length(end)
    if (field.message !== undefined) return this.message(field.message(), until, depth + 1)
    const from = this.#at
    this.#at = until
    return field.kind === 'text' ? this.#bytes.toString('utf8', from, until) : this.#bytes.subarray(from, until)
  }

  #scalar({ kind }: NamedField, end: number): unknown {
    if (kind === 'id') {
      this.#pair(end)
      return hex(this.#high) + hex(this.#low)
    }
    const value = this.#number(end)
    return kind === 'bool' ? value !== 0 : value
  }

  /** Reads a length prefix, and returns the offset at which the content ends. */
  #length(end: number): number {
    const length = this.#number(end)
    if (length < 0 || length > end - this.#at) throw new DecodeError('the message is truncated')
    return this.#at + length
  }

  #number(end: number): number {
    const first = this.#at < end ? this.#bytes[this.#at]! : 0x80
    if (first < 0x80) {
      this.#at++
      return first
    }
    this.#pair(end)
    return (this.#high | 0) * TWO_32 + this.#low
  }

  /** Reads a 64-bit varint into `#high` and `#low`. */
  #pair(end: number): void {
    let low = 0
    let high = 0
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.#at >= end) throw new DecodeError('the message is truncated')
      const byte = this.#bytes[this.#at++]!
      const bits = byte & 0x7f
      if (shift < 28) low |= bits << shift
      else if (shift === 28) {
        low |= bits << 28
        high = bits >>> 4
      } else high |= bits << (shift - 32)
      if (byte < 0x80) {
        this.#low = low >>> 0
        this.#high = high >>> 0
        return
      }
    }
    throw new DecodeError('a varint is longer than 10 bytes')
  }

  #skip(wire: number, end: number): void {
    if (wire === VARINT) this.#pair(end)
    else if (wire === DELIMITED) this.#at = this.#length(end)
    else if (wire === FIXED64 || wire === FIXED32) this.#at += wire === FIXED64 ? 8 : 4
    else throw new DecodeError(`unknown wire type ${wire}`)
    if (this.#at > end) throw new DecodeError('the message is truncated')
  }
}

const hex = (word: number): string => word.toString(16).padStart(8, '0')

/** Throws a DecodeError if the input is malformed. Decoded byte fields are views of `bytes`, not copies. */
export const decode = <T extends object>(message: ProtoMessage<T>, bytes: Uint8Array, elementsMax = ELEMENTS_MAX): T =>
  new Decoder(bytes, elementsMax).message(message, bytes.length, 0)

// ------------------------------------------------------------------------------------------------------------ encoding

const START_BYTES = 16_384
const KEPT_BYTES_MAX = 1_048_576
/** Negative numbers are sign-extended to 64 bits. */
const NEGATIVE_BYTES = 10
/** Maximum size of a tag followed by a length or a varint. */
const PREFIX_BYTES_MAX = 16

type Fields = Readonly<Record<string, unknown>>

const isDefault = ({ kind }: NamedField, scalar: unknown): boolean =>
  kind === 'id' ? scalar === ZERO_ID : scalar === 0 || scalar === false

/** The length of a 64-bit varint, given as two 32-bit words. */
function pairLength(high: number, low: number): number {
  const bits = high === 0 ? 32 - Math.clz32(low | 1) : 64 - Math.clz32(high)
  return ((bits + 6) / 7) | 0
}

/** Writes the message backwards, so that the length of a nested message is known when its prefix is written. */
class Encoder {
  #bytes = Buffer.allocUnsafeSlow(START_BYTES)
  /** Offset of the first byte written so far. */
  #at = START_BYTES
  #lengthMax = Infinity

  /**
   * Returns the encoded message, preceded by `headBytes` zero bytes. Returns undefined, without encoding the rest, if
   * the message is longer than `lengthMax` or has a deferred field.
   */
  whole(message: ProtoMessage<object>, value: Fields, headBytes: number, lengthMax: number): Buffer | undefined {
    this.#at = this.#bytes.length
    this.#lengthMax = lengthMax
    if (!this.#message(message, value)) return undefined
    const result = Buffer.allocUnsafe(headBytes + this.#length)
    for (let at = 0; at < headBytes; at++) result[at] = 0
    this.#bytes.copy(result, headBytes, this.#at)
    if (this.#bytes.length > KEPT_BYTES_MAX) this.#bytes = Buffer.allocUnsafeSlow(START_BYTES)
    return result
  }

  /** The number of bytes written so far. Unlike an offset, it stays the same when the buffer grows. */
  get #length(): number {
    return this.#bytes.length - this.#at
  }

  // The methods that return a boolean return false if encoding must stop.

  #message({ fields }: ProtoMessage<object>, value: Fields): boolean {
    for (let nth = fields.length - 1; nth >= 0; nth--) {
      const field = fields[nth]!
      const given = value[field.name]
      if (given === undefined) continue
      if (!(field.isRepeated ? this.#repeated(field, given) : this.#field(field, given, field.isOptional))) return false
    }
    return true
  }

  #repeated(field: NamedField, all: unknown): boolean {
    if (!Array.isArray(all)) return false
    for (let at = all.length - 1; at >= 0; at--) if (!this.#field(field, all[at], true)) return false
    return true
  }

  #field(field: NamedField, value: unknown, isNeeded: boolean): boolean {
    if (field.isDelimited) {
      if (!isNeeded && (value as string | Uint8Array).length === 0) return true
      const before = this.#length
      if (!this.#content(field, value)) return false
      this.#room(PREFIX_BYTES_MAX)
      this.#number(this.#length - before)
      this.#number(field.number * 8 + DELIMITED)
    } else {
      if (!isNeeded && isDefault(field, value)) return true
      this.#room(PREFIX_BYTES_MAX)
      if (field.kind === 'id') this.#pair(hexWord(value as string, 0), hexWord(value as string, 8))
      else this.#number(Number(value))
      this.#number(field.number * 8 + VARINT)
    }
    return this.#length <= this.#lengthMax
  }

  #content({ kind, message }: NamedField, value: unknown): boolean {
    if (message !== undefined) return this.#message(message(), value as Fields)
    const bytes = kind === 'text' ? Buffer.from(value as string) : (value as Uint8Array)
    if (this.#length + bytes.length > this.#lengthMax) return false
    this.#room(bytes.length + PREFIX_BYTES_MAX)
    this.#at -= bytes.length
    this.#bytes.set(bytes, this.#at)
    return true
  }

  #number(value: number): void {
    if (value >= 0 && value < 0x80) this.#bytes[--this.#at] = value
    else this.#pair(Math.floor(value / TWO_32) | 0, value | 0)
  }

  /** Writes a 64-bit varint, given as two 32-bit words. */
  #pair(high: number, low: number): void {
    const bytes = this.#bytes
    const last = this.#at - 1
    this.#at -= pairLength(high, low)
    let h = high
    let l = low
    for (let at = this.#at; at < last; at++) {
      bytes[at] = l | 0x80
      l = (l >>> 7) | (h << 25)
      h >>>= 7
    }
    bytes[last] = l
  }

  #room(length: number): void {
    if (this.#at >= length) return
    const old = this.#bytes
    this.#bytes = Buffer.allocUnsafeSlow(Math.max(2 * old.length, old.length + length))
    const grown = this.#bytes.length - old.length
    old.copy(this.#bytes, this.#at + grown, this.#at)
    this.#at += grown
  }
}

/** One instance is enough, because encoding is synchronous. */
const encoder = new Encoder()

/** Encodes a message, preceded by `headBytes` zero bytes for a frame header. */
export const encode = <T extends object>(message: ProtoMessage<T>, value: Encodable<T>, headBytes = 0): Buffer =>
  present(encoder.whole(message, value, headBytes, Infinity), 'a message without deferred fields')

/** Like `encode`, but returns undefined if the message is longer than `lengthMax` or has a deferred field. */
export const encodeWithin = <T extends object>(
  message: ProtoMessage<T>,
  value: Encodable<T>,
  headBytes: number,
  lengthMax: number,
): Buffer | undefined => encoder.whole(message, value, headBytes, lengthMax)

// ----------------------------------------------------------------------------------------------------------- measuring

/** The length of `encode(message, value)`, without encoding it. */
export function encodedLength({ fields }: ProtoMessage<object>, value: object): number {
  let length = 0
  for (const field of fields) {
    const given = (value as Fields)[field.name]
    if (given === undefined) continue
    if (!field.isRepeated) length += fieldLength(field, given, field.isOptional)
    else if (given instanceof DeferredField) length += given.encodedLength
    else for (const element of given as readonly unknown[]) length += fieldLength(field, element, true)
  }
  return length
}

/** The encoded length of one value, including its tag. A default value takes no bytes unless `isNeeded` is set. */
export function fieldLength(field: NamedField, value: unknown, isNeeded: boolean): number {
  const tagLength = varintLength(field.number * 8)
  if (field.isDelimited) {
    const length = contentLength(field, value)
    return length === 0 && !isNeeded ? 0 : tagLength + varintLength(length) + length
  }
  if (!isNeeded && isDefault(field, value)) return 0
  if (field.kind !== 'id') return tagLength + (Number(value) < 0 ? NEGATIVE_BYTES : varintLength(Number(value)))
  return tagLength + pairLength(hexWord(value as string, 0), hexWord(value as string, 8))
}

function contentLength({ kind, message }: NamedField, value: unknown): number {
  if (message !== undefined) return encodedLength(message(), value as object)
  return kind === 'text' ? Buffer.byteLength(value as string) : (value as Uint8Array).length
}

/** Encodes the tag and length that precede the content of a length-delimited field. */
export const delimitedPrefix = ({ number }: NamedField, length: number): Buffer =>
  new ByteWriter(PREFIX_BYTES_MAX)
    .varint(number * 8 + DELIMITED)
    .varint(length)
    .finish()
