// Maps keys to the offsets of their cache entries. It is a hash table with open addressing and linear probing, stored
// outside the JavaScript heap. A Map of strings would take three times the memory, and the garbage collector would
// visit every string.
import type { KeyString } from '../../../lib/bytes.ts'
import { scramble } from '../../../lib/hash.ts'

/** The cache entries, addressed by offset. An offset is a multiple of {@link ENTRY_ALIGNMENT} below 2^31 - 8. */
export interface HashedEntries {
  hashAt(offset: number): number
  isKeyAt(offset: number, key: KeyString | NameBytes): boolean
}

/** The name of a key at the start of a buffer. */
export interface NameBytes {
  readonly name: Buffer
  readonly nameView: DataView
  readonly nameLength: number
}

export const ENTRY_ALIGNMENT = 8
/**
 * The largest probe distance that a slot can store. A slot holds the entry's offset plus the alignment, so that 0 means
 * free. Its low bits hold the distance from the home slot, capped at this value.
 */
const FAR = ENTRY_ALIGNMENT - 1

/** Maximum load factor. Probing becomes slow above it. */
const LOAD_MAX = 3 / 4

/**
 * Initial number of slots. A small table keeps the slots of a few keys in the CPU cache; spreading them over the final
 * size costs about 5% more CPU time per put. The table grows once, which takes milliseconds.
 */
const INITIAL_SLOTS = 64 * 1024

/**
 * 32-bit MurmurHash3 (Appleby 2011), optimised because every read and write of a key calls it. The hash is never
 * stored.
 */
export function hashOf(key: KeyString): number {
  const { length } = key
  let hash = length
  let word = 0
  for (let at = 0; at < length; at++) {
    word |= key.charCodeAt(at) << ((at & 3) * 8)
    if ((at & 3) < 3) continue
    hash = mixed(hash, word)
    word = 0
  }
  return scramble(mixed(hash, word))
}

/** Computes the same hash as {@link hashOf} for a key in a buffer. */
export function hashOfBytes(bytes: DataView, from: number, to: number): number {
  let hash = to - from
  let at = from
  for (; at + 4 <= to; at += 4) hash = mixed(hash, bytes.getInt32(at, true))
  let word = 0
  for (let shift = 0; at < to; at++, shift += 8) word |= bytes.getUint8(at) << shift
  return scramble(mixed(hash, word))
}

function mixed(hash: number, word: number): number {
  const k = Math.imul(word, 0xcc9e2d51)
  const h = hash ^ Math.imul((k << 15) | (k >>> 17), 0x1b873593)
  return (Math.imul((h << 13) | (h >>> 19), 5) + 0xe6546b64) | 0
}

export class OffsetTable {
  readonly #entries: HashedEntries
  readonly #slotsMax: number
  #slots: Int32Array
  #count = 0

  constructor(slotsMax: number, entries: HashedEntries) {
    this.#slotsMax = slotsMax
    this.#slots = new Int32Array(Math.min(slotsMax, INITIAL_SLOTS))
    this.#entries = entries
  }

  /** Returns the final size of the table, even before it has grown. */
  get sizeBytes(): number {
    return this.#slotsMax * Int32Array.BYTES_PER_ELEMENT
  }

  get isFull(): boolean {
    return this.#count >= this.#slotsMax * LOAD_MAX
  }

  find(key: KeyString | NameBytes, hash: number): number | undefined {
    let slot = this.#home(hash)
    for (let distance = 0; ; distance++) {
      const word = this.#slots[slot]!
      if (word === 0) return undefined
      // An entry with another probe distance cannot be this key.
      if ((word & FAR) === Math.min(distance, FAR) && this.#entries.isKeyAt(offsetIn(word), key)) return offsetIn(word)
      slot = this.#next(slot)
    }
  }

  /** The key must not be in the table, and the table must not be full. */
  add(offset: number, hash: number): void {
    if (this.#count >= this.#slots.length * LOAD_MAX && this.#slots.length < this.#slotsMax) this.#grow()
    let slot = this.#home(hash)
    let distance = 0
    for (; this.#slots[slot] !== 0; distance++) slot = this.#next(slot)
    this.#slots[slot] = wordOf(offset, distance)
    this.#count++
  }

  /**
   * Returns the slot of the entry at `offset`, or undefined if the table does not refer to it. The table may refer to a
   * newer entry with the same key.
   */
  slotOf(offset: number, hash = this.#entries.hashAt(offset)): number | undefined {
    let slot = this.#home(hash)
    for (;;) {
      const word = this.#slots[slot]!
      if (word === 0) return undefined
      if (offsetIn(word) === offset) return slot
      slot = this.#next(slot)
    }
  }

  /** Updates a slot after its entry has moved. */
  move(slot: number, to: number): void {
    this.#slots[slot] = wordOf(to, this.#slots[slot]! & FAR)
  }

  /**
   * Deletes by shifting back later entries that probed past the slot, so no tombstones are needed (Knuth, volume 3,
   * algorithm 6.4R).
   */
  delete(slot: number): void {
    let hole = slot
    let next = this.#next(hole)
    for (let gap = 1; this.#slots[next] !== 0; gap++) {
      const offset = offsetIn(this.#slots[next]!)
      const distance = this.#distance(next)
      if (distance >= gap) {
        this.#slots[hole] = wordOf(offset, distance - gap)
        hole = next
        gap = 0
      }
      next = this.#next(next)
    }
    this.#slots[hole] = 0
    this.#count--
  }

  clear(): void {
    this.#slots = new Int32Array(this.#slots.length)
    this.#count = 0
  }

  /** Grows to the final size in one step. Untouched slots use no physical memory. */
  #grow(): void {
    const words = this.#slots
    this.#slots = new Int32Array(this.#slotsMax)
    this.#count = 0
    for (const word of words) if (word !== 0) this.add(offsetIn(word), this.#entries.hashAt(offsetIn(word)))
  }

  /** The distance of the entry from its home slot. */
  #distance(slot: number): number {
    const word = this.#slots[slot]!
    if ((word & FAR) < FAR) return word & FAR
    const home = this.#home(this.#entries.hashAt(offsetIn(word)))
    return slot >= home ? slot - home : slot - home + this.#slots.length
  }

  /** Scales the 32 bits of the hash to the number of slots. */
  #home(hash: number): number {
    return Math.floor(((hash >>> 0) / 2 ** 32) * this.#slots.length)
  }

  #next(slot: number): number {
    return slot + 1 === this.#slots.length ? 0 : slot + 1
  }
}

const offsetIn = (word: number): number => (word & ~FAR) - ENTRY_ALIGNMENT

const wordOf = (offset: number, distance: number): number => (offset + ENTRY_ALIGNMENT) | Math.min(distance, FAR)
