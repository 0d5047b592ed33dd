// Changes in order, encoded as they will be stored: the record and the pointer of each, in one buffer outside of JavaScript's
// heap. So each change is encoded once for the table, the batch and the cache, and waiting changes cost the garbage collector
// nothing (docs/decisions/encoded-bytes.md).
import type { KeyString } from '../../../lib/bytes.ts'
import type { Change, KeyPointer, KeyRecord, RevisionId } from '../../../kv/types.ts'
import type { KeyBytes } from '../cache/cache.ts'
import { ChangeOrder } from './change-order.ts'
import { userKeyOf } from '../format/keys.ts'
import { encodePointer, encodeRecord, readPointer, readRecord } from '../format/record-codec.ts'
import type { KnownKey } from '../format/known-key.ts'
import { payloadAt, payloadEnd, payloadOf, StoredPairs } from '../format/stored-value.ts'
import type { BatchRecords } from '../disk/witness.ts'

/** Offsets stored per change: of its record's key, its stored record, its pointer's key and its stored pointer. */
const MARKS = 4
const MARKS_BYTES = MARKS * Uint32Array.BYTES_PER_ELEMENT
/** Extra capacity relative to a similar list, so that a slightly larger one need not grow. */
const EXPECTED_GROWTH = 1.25
const EXPECTED_BYTES_MIN = 4_096
const EXPECTED_BYTES_MAX = 8 * 1024 * 1024

/** Typical upper bound of an encoded change without its key and value. */
const CHANGE_BYTES = 512

const bytesOf = ({ record }: Change): number => 2 * record.key.length + (record.value?.length ?? 0) + CHANGE_BYTES

export class EncodedChanges {
  #pairs: StoredPairs
  /** Four offsets per change. The first offset of the next change is the end of the stored pointer. */
  #marks: Uint32Array
  #order: ChangeOrder
  #recordBytes = 0

  /** Allocates for about as many bytes as `similar` has. */
  constructor(similar?: EncodedChanges) {
    const bytes = Math.ceil((similar?.encodedBytes ?? 0) * EXPECTED_GROWTH)
    this.#pairs = new StoredPairs(Math.min(Math.max(bytes, EXPECTED_BYTES_MIN), EXPECTED_BYTES_MAX))
    const count = Math.ceil((similar?.count ?? 0) * EXPECTED_GROWTH)
    this.#marks = new Uint32Array(marksOf(count))
    this.#order = new ChangeOrder(count)
  }

  get count(): number {
    return this.#order.count
  }

  get encodedBytes(): number {
    return this.#pairs.length
  }

  /** The records of these changes, for the batch's witness. */
  get records(): BatchRecords | undefined {
    return this.count === 0 ? undefined : { last: this.at(this.count - 1), bytes: this.#recordBytes }
  }

  get sizeBytes(): number {
    return this.#pairs.length + this.count * MARKS_BYTES + this.#order.sizeBytes
  }

  /** Changes are numbered from 0. */
  add({ pointer, record }: Change): void {
    const pairs = this.#pairs
    const start = pairs.length
    let at = this.#room(1)
    this.#order.add(record.at)
    encodeRecord(pairs, record)
    this.#marks[at++] = pairs.valueAt
    this.#marks[at++] = pairs.length
    this.#recordBytes += pairs.length - start
    encodePointer(pairs, record.key, pointer)
    this.#marks[at++] = pairs.valueAt
    this.#marks[at] = pairs.length
  }

  /** Adds changes with large values. Allocates once, because repeated doubling would leave as much garbage again. */
  addAll(changes: readonly Change[]): void {
    this.#pairs.reserve(changes.reduce((sum, change) => sum + bytesOf(change), 0))
    for (const change of changes) this.add(change)
  }

  /** Adds copies of all the others. */
  append(others: EncodedChanges): void {
    const start = this.#pairs.append(others.#pairs)
    const at = this.#room(others.count)
    this.#order.append(others.#order)
    const marks = others.count * MARKS
    for (let nth = 0; nth < marks; nth++) this.#marks[at + nth] = start + others.#marks[nth + 1]!
    this.#recordBytes += others.#recordBytes
  }

  /** Removes all changes, which invalidates the views of them. Keeps the buffers unless they exceed `keptBytesMax`. */
  clear(keptBytesMax: number): void {
    if (this.#pairs.bytes.length <= keptBytesMax) this.#pairs.clear()
    else {
      this.#pairs = new StoredPairs()
      this.#marks = new Uint32Array(marksOf(0))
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

  /** The bytes for the cache. */
  keyBytes(change: number): KeyBytes {
    const at = change * MARKS
    const marks = this.#marks
    return {
      bytes: this.#pairs.bytes,
      pointerAt: payloadAt(marks[at + 3]!),
      pointerEnd: payloadEnd(marks[at + 4]!),
      recordAt: marks[at + 1]!,
      recordEnd: marks[at + 2]!,
    }
  }

  /** The key's state after the change. Decoded on access. */
  knownKey(change: number): KnownKey {
    return new EncodedKey(this, change)
  }

  pointer(change: number): KeyPointer {
    const at = change * MARKS + 3
    return readPointer(payloadOf(this.#pairs.bytes, this.#marks[at]!, this.#marks[at + 1]!))
  }

  /** The value is a copy: a view would keep the whole buffer in memory. */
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

  /** The first change at or after `at`; `count` if there is none. */
  lowerBound(at: RevisionId): number {
    return this.#order.lowerBound(at)
  }

  /** Marks the change at `at` as replaced. It may precede all changes here; then this does nothing. */
  replace(at: RevisionId): void {
    this.#order.replace(at)
  }

  /**
   * Whether a later change of the same key names this one as its predecessor. A key written again after the removal of its tombstone has no
   * predecessor: then neither change is replaced, and the later one must be written last.
   */
  isReplaced(change: number): boolean {
    return this.#order.isReplaced(change)
  }

  /** Makes room for the offsets of more changes. Returns their position. */
  #room(changes: number): number {
    const needed = marksOf(this.count + changes)
    if (needed > this.#marks.length) {
      const larger = new Uint32Array(Math.max(needed, this.#marks.length * 2))
      larger.set(this.#marks)
      this.#marks = larger
    }
    return marksOf(this.count)
  }

  #part(change: number, part: number): Buffer {
    const at = change * MARKS + part
    return this.#pairs.bytes.subarray(this.#marks[at], this.#marks[at + 1])
  }
}

const marksOf = (changes: number): number => changes * MARKS + 1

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

/** A part of the changes; `to` is exclusive. */
export interface ChangesPart {
  readonly changes: EncodedChanges
  readonly from: number
  readonly to: number
}

/** Decodes the records one by one, on demand. */
export function* recordsOf(parts: readonly ChangesPart[]): Generator<KeyRecord> {
  for (const { changes, from, to } of parts) {
    for (let change = from; change < to; change++) yield changes.record(change)
  }
}
