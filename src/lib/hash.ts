// The arithmetic of the state digest: a non-linear 64-bit hash stored as two 32-bit words, and sums of hashes modulo
// 2^64. A CRC would not work here, because it is linear and swapping two values could leave the sum unchanged. The hash
// is not cryptographic.

/**
 * `hi` and `lo` are 32 bits each, as signed integers. V8 stores small integers in the object itself, but allocates a
 * heap object for each unsigned one above 2^31.
 */
export interface Hash64 {
  readonly hi: number
  readonly lo: number
}

export const ZERO_HASH: Hash64 = { hi: 0, lo: 0 }

/** It is mutable, so that adding a hash allocates nothing. */
export class HashSum {
  #hi: number
  #lo: number

  constructor({ hi, lo } = ZERO_HASH) {
    this.#hi = hi
    this.#lo = lo
  }

  get value(): Hash64 {
    return { hi: this.#hi, lo: this.#lo }
  }

  add({ hi, lo }: Hash64): void {
    const carry = (this.#lo >>> 0) + (lo >>> 0) > 0xffffffff ? 1 : 0
    this.#hi = (this.#hi + hi + carry) | 0
    this.#lo = (this.#lo + lo) | 0
  }

  subtract({ hi, lo }: Hash64): void {
    const borrow = this.#lo >>> 0 < lo >>> 0 ? 1 : 0
    this.#hi = (this.#hi - hi - borrow) | 0
    this.#lo = (this.#lo - lo) | 0
  }
}

export const equalHash = (a: Hash64, b: Hash64): boolean => a.hi === b.hi && a.lo === b.lo

/** 16 hex digits. Every put with a TTL calls this, and `toString(16)` is several times slower. */
export const hashToHex = ({ hi, lo }: Hash64): string =>
  String.fromCharCode(
    digit(hi >> 28),
    digit(hi >> 24),
    digit(hi >> 20),
    digit(hi >> 16),
    digit(hi >> 12),
    digit(hi >> 8),
    digit(hi >> 4),
    digit(hi),
    digit(lo >> 28),
    digit(lo >> 24),
    digit(lo >> 20),
    digit(lo >> 16),
    digit(lo >> 12),
    digit(lo >> 8),
    digit(lo >> 4),
    digit(lo),
  )

/** The character code of the hexadecimal digit for the lowest four bits. */
const digit = (bits: number): number => '0123456789abcdef'.charCodeAt(bits & 15)

/** From this length on, creating a DataView to read whole words pays off. */
const VIEWED_MIN = 32

/** Hashes a sequence of bytes, numbers and strings. Lengths are included, so adjacent fields cannot be confused. */
export class Hasher64 {
  #a: number
  #b: number

  constructor(seed = 0) {
    this.#a = (0x9e3779b9 ^ seed) | 0
    this.#b = (0x85ebca6b + seed) | 0
  }

  /** Hashes a safe integer. */
  number(value: number): this {
    return this.#words(value | 0, (value / 2 ** 32) | 0)
  }

  bytes(value: Uint8Array, from = 0, to = value.length): this {
    this.#words(to - from, 0)
    let at = from
    if (to - from >= VIEWED_MIN) at = this.#long(new DataView(value.buffer, value.byteOffset, to), from, to)
    for (; at < to; at += 8) this.#words(wordOf(value, at, to), wordOf(value, at + 4, to))
    return this
  }

  /** Hashes a string with one code unit per byte. The result is the same as for the equivalent bytes. */
  latin1(value: string): this {
    const { length } = value
    this.#words(length, 0)
    for (let at = 0; at < length; at += 8) this.#words(wordOfText(value, at, length), wordOfText(value, at + 4, length))
    return this
  }

  finish(): Hash64 {
    const a = scramble(this.#a ^ Math.imul(this.#b, 0x27d4eb2f))
    const b = scramble(this.#b ^ Math.imul(a, 0x165667b1))
    return { hi: scramble(a + b) | 0, lo: b | 0 }
  }

  /** Hashes all complete pairs of words and returns the position after them. */
  #long(view: DataView, from: number, to: number): number {
    // `| 0` tells V8 that these are 32-bit integers; it would use doubles otherwise.
    let a = this.#a | 0
    let b = this.#b | 0
    let at = from
    for (; at + 8 <= to; at += 8) {
      a = mixedA(a, b, view.getInt32(at, true))
      b = mixedB(b, a, view.getInt32(at + 4, true))
    }
    this.#a = a
    this.#b = b
    return at
  }

  #words(first: number, second: number): this {
    this.#a = mixedA(this.#a, this.#b, first)
    this.#b = mixedB(this.#b, this.#a, second)
    return this
  }
}

// Two lanes process alternate words and are mixed into each other, as in the 128-bit MurmurHash3, which uses four.

function mixedA(a: number, b: number, word: number): number {
  const k = Math.imul(rotate(Math.imul(word, 0x239b961b), 15), 0xab0e9789)
  return (Math.imul(rotate(a ^ k, 19) + b, 5) + 0x561ccd1b) | 0
}

function mixedB(b: number, a: number, word: number): number {
  const k = Math.imul(rotate(Math.imul(word, 0x38b34ae5), 18), 0xa1e38b93)
  return (Math.imul(rotate(b ^ k, 13) + a, 5) + 0x0bcaa747) | 0
}

/** The next four bytes, padded with zeros at the end. */
function wordOf(bytes: Uint8Array, at: number, end: number): number {
  if (at + 4 <= end) return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
  let word = 0
  for (let nth = at; nth < end; nth++) word |= bytes[nth]! << ((nth - at) * 8)
  return word
}

function wordOfText(text: string, at: number, end: number): number {
  let word = 0
  for (let nth = at; nth < end && nth < at + 4; nth++) word |= (text.charCodeAt(nth) & 0xff) << ((nth - at) * 8)
  return word
}

const rotate = (value: number, by: number): number => (value << by) | (value >>> (32 - by))

/** The MurmurHash3 finalizer: each input bit flips each output bit with a probability close to one half. */
export function scramble(value: number): number {
  let h = value
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
  return h ^ (h >>> 16)
}
