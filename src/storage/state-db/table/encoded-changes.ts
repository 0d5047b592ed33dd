// An ordered list of changes in their stored encoding. The record and pointer of every change share one buffer outside
// the JavaScript heap. Each change is therefore encoded only once for the table, the batch and the cache, and pending
// changes add no garbage collection work (src/storage/state-db/README.md#encoded-bytes).
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyChange, KeyPointer, KeyRecord, RevisionId } from '../../../kv/types.ts'
import type { KeyBytes } from '../cache/cache.ts'
import { ChangeOrder } from './change-order.ts'
import { userKeyOf } from '../format/keys.ts'
import { encodePointer, encodeRecord, readPointer, readRecord } from '../format/record-codec.ts'
import type { KnownKey } from '../format/known-key.ts'
import { payloadAt, payloadEnd, payloadOf, StoredPairs } from '../format/stored-value.ts'
import type { BatchRecords } from '../disk/batch-markers.ts'

/** Each change has four offsets: record key, stored record, pointer key and stored pointer. */
const OFFSETS = 4
const OFFSETS_BYTES = OFFSETS * Uint32Array.BYTES_PER_ELEMENT
/** A new list gets this multiple of the space that a similar list used, so that it rarely has to grow. */
const EXPECTED_GROWTH = 1.25
const EXPECTED_BYTES_MIN = 4_096
const EXPECTED_BYTES_MAX = 8 * 1024 * 1024

/** Typical upper bound of an encoded change without its key and value. */
const CHANGE_BYTES = 512

const bytesOf = ({ record }: KeyChange): number => 2 * record.key.length + (record.value?.length ?? 0) + CHANGE_BYTES

export class EncodedChanges {
  #pairs: StoredPairs
  /** Four offsets per change. The first offset of the next change is the end of the stored pointer. */
  #offsets: Uint32Array
  #order: ChangeOrder
  #recordBytes = 0

  /** Preallocates about as much space as `similar` uses. */
  constructor(similar?: EncodedChanges) {
    const bytes = Math.ceil((similar?.encodedBytes ?? 0) * EXPECTED_GROWTH)
    this.#pairs = new StoredPairs(Math.min(Math.max(bytes, EXPECTED_BYTES_MIN), EXPECTED_BYTES_MAX))
    const count = Math.ceil((similar?.count ?? 0) * EXPECTED_GROWTH)
    this.#offsets = new Uint32Array(offsetCountOf(count))
    this.#order = new ChangeOrder(count)
  }

  get count(): number {
    return this.#order.count
  }

  get encodedBytes(): number {
    return this.#pairs.length
  }

  /** Summarises the records for the batch marker. */
  get records(): BatchRecords | undefined {
    return this.count === 0 ? undefined : { last: this.at(this.count - 1), bytes: this.#recordBytes }
  }

  get sizeBytes(): number {
    return this.#pairs.length + this.count * OFFSETS_BYTES + this.#order.sizeBytes
  }

  /** Encodes and appends a change. Changes are numbered from 0. */
  add({ pointer, record }: KeyChange): void {
    const pairs = this.#pairs
    const start = pairs.length
    let at = this.#reserve(1)
    this.#order.add(record.at)
    encodeRecord(pairs, record)
    this.#offsets[at++] = pairs.valueAt
    this.#offsets[at++] = pairs.length
    this.#recordBytes += pairs.length - start
    encodePointer(pairs, record.key, pointer)
    this.#offsets[at++] = pairs.valueAt
    this.#offsets[at] = pairs.length
  }

  /** Adds changes with large values. Allocates once, because repeated doubling would double the garbage. */
  addAll(changes: readonly KeyChange[]): void {
    this.#pairs.reserve(changes.reduce((sum, change) => sum + bytesOf(change), 0))
    for (const change of changes) this.add(change)
  }

  /** Appends copies of all changes in `others`. */
  append(others: EncodedChanges): void {
    const start = this.#pairs.append(others.#pairs)
    const at = this.#reserve(others.count)
    this.#order.append(others.#order)
    const offsets = others.count * OFFSETS
    for (let nth = 0; nth < offsets; nth++) this.#offsets[at + nth] = start + others.#offsets[nth + 1]!
    this.#recordBytes += others.#recordBytes
  }

  /**
   * Removes all changes, which invalidates all views of their bytes. Keeps the buffers unless they exceed
   * `keptBytesMax`.
   */
  clear(keptBytesMax: number): void {
    if (this.#pairs.bytes.length <= keptBytesMax) this.#pairs.clear()
    else {
      this.#pairs = new StoredPairs()
      this.#offsets = new Uint32Array(offsetCountOf(0))
      this.#order = new ChangeOrder()
    }
    this.#order.clear()
    this.#recordBytes = 0
  }

  key(change: number): KeyString {
    return userKeyOf(this.pointerKey(change))
  }

  // The following views are valid until `clear`.

  recordKey(change: number): Buffer {
    return this.#part(change, 0)
  }

  storedRecord(change: number): Buffer {
    return this.#part(change, 1)
  }

  pointerKey(change: number): Buffer {
    return this.#part(change, 2)
  }

  storedPointer(change: number): Buffer {
    return this.#part(change, 3)
  }

  /** Returns the bytes that the cache stores for a change. */
  keyBytes(change: number): KeyBytes {
    const at = change * OFFSETS
    const offsets = this.#offsets
    return {
      bytes: this.#pairs.bytes,
      pointerAt: payloadAt(offsets[at + 3]!),
      pointerEnd: payloadEnd(offsets[at + 4]!),
      recordAt: offsets[at + 1]!,
      recordEnd: offsets[at + 2]!,
    }
  }

  /** Returns the key's state after the change, decoded lazily. */
  knownKey(change: number): KnownKey {
    return new EncodedKey(this, change)
  }

  pointer(change: number): KeyPointer {
    const at = change * OFFSETS + 3
    return readPointer(payloadOf(this.#pairs.bytes, this.#offsets[at]!, this.#offsets[at + 1]!))
  }

  /** Copies the value, because a view would keep the whole buffer alive. */
  record(change: number): KeyRecord {
    const stored = Buffer.from(this.storedRecord(change))
    return readRecord(payloadOf(stored, 0, stored.length), this.at(change))
  }

  at(change: number): RevisionId {
    return this.#order.at(change)
  }

  find(at: RevisionId): KeyRecord | undefined {
    const change = this.#order.find(at)
    return change === undefined ? undefined : this.record(change)
  }

  /** Returns the position of the first change at or after `at`, or `count` if there is none. */
  lowerBound(at: RevisionId): number {
    return this.#order.lowerBound(at)
  }

  /** Marks the change `at` as replaced. Does nothing if it precedes all changes in this list. */
  replace(at: RevisionId): void {
    this.#order.replace(at)
  }

  /**
   * True if a later change names this one as its predecessor. A key that is rewritten after its tombstone was compacted
   * has no predecessor. Neither change then counts as replaced, so the later one must be written last.
   */
  isReplaced(change: number): boolean {
    return this.#order.isReplaced(change)
  }

  /** Reserves space for the offsets of more changes. Returns the position of the first. */
  #reserve(changes: number): number {
    const needed = offsetCountOf(this.count + changes)
    if (needed > this.#offsets.length) {
      const larger = new Uint32Array(Math.max(needed, this.#offsets.length * 2))
      larger.set(this.#offsets)
      this.#offsets = larger
    }
    return offsetCountOf(this.count)
  }

  #part(change: number, part: number): Buffer {
    const at = change * OFFSETS + part
    return this.#pairs.bytes.subarray(this.#offsets[at], this.#offsets[at + 1])
  }
}

const offsetCountOf = (changes: number): number => changes * OFFSETS + 1

class EncodedKey implements KnownKey {
  readonly #changes: EncodedChanges
  readonly #change: number
  #record: KeyRecord | undefined

  constructor(changes: EncodedChanges, change: number) {
    this.#changes = changes
    this.#change = change
  }

  get pointer(): KeyPointer {
    return this.#changes.pointer(this.#change)
  }

  get record(): KeyRecord {
    this.#record ??= this.#changes.record(this.#change)
    return this.#record
  }
}

/** The changes at positions [from, to). */
export interface ChangesPart {
  readonly changes: EncodedChanges
  readonly from: number
  readonly to: number
}

/** Decodes the records lazily. */
export function* recordsOf(parts: readonly ChangesPart[]): Generator<KeyRecord> {
  for (const { changes, from, to } of parts) {
    for (let change = from; change < to; change++) yield changes.record(change)
  }
}
