// Cross-checks pointers against records as a snapshot streams in: each pointer must refer to a record with the same key
// and digest. It compares two sums of hashes, like the state digest does. Replaced records must be excluded, so the ids
// of referenced records are kept, at eight bytes each.
import { Hasher64, HashSum, ZERO_HASH, equalHash, scramble, type Hash64 } from '../../../lib/hash.ts'
import type { KeyPointer, KeyRecord, RevisionId } from '../../../kv/types.ts'

const SLOTS_MIN = 1 << 12
/** The maximum number of slots. They take 64 MiB and are enough for six million keys. */
const SLOTS_MAX = 1 << 23
const FILL_MAX = 0.75

export class StreamCheck {
  readonly #pointers = new HashSum()
  readonly #records = new HashSum()
  readonly #referenced: RevisionIdSet

  constructor(slotsMax = SLOTS_MAX) {
    this.#referenced = new RevisionIdSet(slotsMax)
  }

  /** `key` includes the keyspace prefix. All pointers must be added before the first record. */
  addPointer(key: Buffer, { at, isTombstone, digest }: KeyPointer): void {
    this.#referenced.add(at)
    this.#pointers.add(
      hasherOf(at, isTombstone ? ZERO_HASH : digest)
        .bytes(key, 1)
        .finish(),
    )
  }

  /** `share` computes the record's contribution to the digest. */
  addRecord(record: KeyRecord, share: (record: KeyRecord) => Hash64): void {
    if (this.#referenced.isFull || !this.#referenced.has(record.at)) return
    const digest = record.value === undefined ? ZERO_HASH : share(record)
    this.#records.add(hasherOf(record.at, digest).latin1(record.key).finish())
  }

  /**
   * True if all pointers match their records. False does not prove corruption: there may have been too many keys, or a
   * replaced record's fingerprint may have collided with a referenced one.
   */
  get hasMatched(): boolean {
    return !this.#referenced.isFull && equalHash(this.#pointers.value, this.#records.value)
  }
}

const hasherOf = ({ revision, sub }: RevisionId, { hi, lo }: Hash64): Hasher64 =>
  new Hasher64().number(revision).number(sub).number(hi).number(lo)

/**
 * A set of 53-bit fingerprints of revision ids, with open addressing. With 32 bits, a store with millions of records
 * and some transactions would usually have a collision.
 */
class RevisionIdSet {
  readonly #slotsMax: number
  #slots = new Float64Array(SLOTS_MIN)
  #count = 0
  /** True once an id has been dropped for lack of space. */
  isFull = false

  constructor(slotsMax: number) {
    this.#slotsMax = slotsMax
  }

  add(at: RevisionId): void {
    if (this.isFull) return
    if (this.#count >= FILL_MAX * this.#slots.length && !this.#grow()) return
    this.#slots[this.#slotOf(fingerprintOf(at))] = fingerprintOf(at)
    this.#count++
  }

  has(at: RevisionId): boolean {
    return this.#slots[this.#slotOf(fingerprintOf(at))] !== 0
  }

  /** Returns the slot that holds a fingerprint, or the free slot where it belongs. */
  #slotOf(fingerprint: number): number {
    const slots = this.#slots
    const last = slots.length - 1
    let slot = fingerprint & last
    while (slots[slot] !== 0 && slots[slot] !== fingerprint) slot = (slot + 1) & last
    return slot
  }

  #grow(): boolean {
    const before = this.#slots
    this.isFull = before.length >= this.#slotsMax
    if (this.isFull) return false
    this.#slots = new Float64Array(2 * before.length)
    for (const fingerprint of before) if (fingerprint !== 0) this.#slots[this.#slotOf(fingerprint)] = fingerprint
    return true
  }
}

/** Never returns 0, which marks a free slot. */
function fingerprintOf({ revision, sub }: RevisionId): number {
  const rest = scramble(Math.floor(revision / 2 ** 32) ^ Math.imul(sub, 0x9e3779b9))
  return (rest >>> 11) * 2 ** 32 + (scramble((revision | 0) ^ rest) >>> 0) || 1
}
