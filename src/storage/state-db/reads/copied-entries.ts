// Copies the entries of a listing from the bytes of the index and the cache. For a binary page (api/FORMAT.md), it
// creates no object per key. The checksums of these bytes were verified when they were read from disk.
import { PAGE_ENTRY_FLAG } from '../../../api/codec/page-codec.ts'
import { ByteReader, writeVarint, type KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord, Revision } from '../../../kv/types.ts'
import type { Cache } from '../cache/cache.ts'
import { METADATA_FLAG, POINTER_FLAG, readRecord, RECORD_FLAG } from '../format/record-codec.ts'
import type { ListCursor } from '../pointers/pointer-list.ts'

/** Larger records are not copied, which bounds the size of a step. Their objects cost little beside their bytes. */
const RECORD_BYTES_MAX = 2_048
/** An entry is at most this much larger than its record or its name. */
const ENTRY_BYTES_MAX = 32
/** Up to this length, a loop is faster than the native function. */
const LOOPED_BYTES_MAX = 40

/** Consecutive entries of a page. */
export interface CopiedRun {
  readonly kind: 'encoded'
  /** The first key. */
  readonly key: KeyString
  readonly count: number
  readonly bytes: Buffer
}

export class EntryCopier {
  readonly #cache: Pick<Cache, 'recordBytesOf'>
  /** Holds the current run. One buffer serves all listings, because a run is built without yielding. */
  #target: Buffer = Buffer.alloc(0)
  #end = 0
  #count = 0
  #firstKey: KeyString = ''
  #source: Buffer = this.#target
  #at = 0

  constructor(cache: Pick<Cache, 'recordBytesOf'>) {
    this.#cache = cache
  }

  /**
   * Adds the cursor's key to the current run. Returns false, without effect, if the key has changed after `revision`,
   * has a lease, or needs a record that is large or not cached.
   */
  add(cursor: ListCursor, revision: Revision, keysOnly: boolean): boolean {
    this.#read(cursor.bytes, cursor.pointerAt)
    const flags = this.#byte()
    const modRevision = this.#varint()
    if (modRevision > revision) return false
    if (keysOnly && (flags & POINTER_FLAG.plain) !== 0) this.#copyPointer(cursor, modRevision)
    else if (!this.#copyRecord(cursor, modRevision, keysOnly)) return false
    if (this.#count++ === 0) this.#firstKey = cursor.key()
    return true
  }

  /**
   * Returns the record of the cursor's key without decoding its pointer. Returns undefined if the key has changed after
   * `revision`, or if the record is large or not cached.
   */
  recordOf(cursor: ListCursor, revision: Revision): KeyRecord | undefined {
    this.#read(cursor.bytes, cursor.pointerAt + 1)
    const at = { revision: this.#varint(), sub: this.#varint() }
    const record = at.revision > revision ? undefined : this.#smallRecordOf(cursor)
    if (record === undefined) return undefined
    const payload = Buffer.allocUnsafe(record.end - record.at)
    record.bytes.copy(payload, 0, record.at, record.end)
    return readRecord(new ByteReader(payload), at)
  }

  #smallRecordOf(cursor: ListCursor): ReturnType<Cache['recordBytesOf']> {
    const record = this.#cache.recordBytesOf(cursor)
    return record !== undefined && record.end - record.at <= RECORD_BYTES_MAX ? record : undefined
  }

  /** Ends the current run. Returns undefined if it is empty. */
  take(): CopiedRun | undefined {
    if (this.#count === 0) return undefined
    const bytes = Buffer.from(this.#target.subarray(0, this.#end))
    const run: CopiedRun = { kind: 'encoded', key: this.#firstKey, count: this.#count, bytes }
    this.#end = this.#count = 0
    return run
  }

  /** Continues after the pointer's revision. */
  #copyPointer(cursor: ListCursor, modRevision: Revision): void {
    this.#skip(1)
    const createRevision = this.#varint()
    this.#begin(cursor.nameLength, 0)
    this.#put(cursor.name, 0, cursor.nameLength)
    this.#putRevisions(createRevision, modRevision, this.#varint())
  }

  #copyRecord(cursor: ListCursor, modRevision: Revision, keysOnly: boolean): boolean {
    const record = this.#smallRecordOf(cursor)
    if (record === undefined) return false
    const { bytes, end } = record
    this.#read(bytes, record.at)
    const flags = this.#byte()
    if ((flags & RECORD_FLAG.lease) !== 0) return false
    const createRevision = this.#varint()
    const version = this.#varint()
    const keyAt = this.#skipText()
    if ((flags & RECORD_FLAG.predecessor) !== 0) this.#skip(2)
    if ((flags & RECORD_FLAG.skip) !== 0) this.#skip(2)
    const hasOrigin = (flags & RECORD_FLAG.origin) !== 0
    const atMs = hasOrigin ? this.#varint() : 0
    const texts = hasOrigin ? this.#byte() : 0
    const accountAt = (texts & METADATA_FLAG.account) === 0 ? undefined : this.#skipText()
    const clientAt = (texts & METADATA_FLAG.client) === 0 ? undefined : this.#skipText()
    const noteAt = (texts & METADATA_FLAG.note) === 0 ? undefined : this.#skipText()
    if ((flags & RECORD_FLAG.retentionStep) !== 0) this.#skip(2 * Math.floor(this.#varint() / 2))
    const typeAt = (flags & RECORD_FLAG.contentType) === 0 ? undefined : this.#skipText()
    const valueAt = this.#at
    // A record has the content type in UTF-8 after a varint, and a page has it in Latin-1 after a byte.
    if (typeAt !== undefined) for (let at = typeAt; at < valueAt; at++) if (bytes[at]! >= 0x80) return false

    const showsOrigin = hasOrigin && !keysOnly
    const typeFlag = typeAt === undefined ? 0 : PAGE_ENTRY_FLAG.contentType
    this.#begin(end - record.at, typeFlag | (showsOrigin ? PAGE_ENTRY_FLAG.metadata : 0))
    this.#putText(keyAt)
    this.#putRevisions(createRevision, modRevision, version)
    if (!keysOnly) this.#put(bytes, valueAt, end - valueAt)
    if (typeAt !== undefined) this.#putText(typeAt)
    if (!showsOrigin) return true
    this.#end = writeVarint(this.#target, this.#end, atMs)
    this.#putText(accountAt ?? clientAt)
    this.#putText(noteAt)
    return true
  }

  // The stored bytes have been decoded or verified before, so these methods check no bounds.

  #read(source: Buffer, at: number): void {
    this.#source = source
    this.#at = at
  }

  #byte(): number {
    return this.#source[this.#at++]!
  }

  #varint(): number {
    let byte = this.#byte()
    let value = byte & 0x7f
    for (let scale = 128; byte >= 0x80; scale *= 128) {
      byte = this.#byte()
      value += (byte & 0x7f) * scale
    }
    return value
  }

  #skip(varints: number): void {
    for (let left = varints; left > 0;) if (this.#byte() < 0x80) left--
  }

  /** Returns the offset of the text's length. */
  #skipText(): number {
    const start = this.#at
    const length = this.#varint()
    this.#at += length
    return start
  }

  /** Starts an entry that is copied from this many bytes. */
  #begin(sourceBytes: number, flags: number): void {
    const needed = this.#end + sourceBytes + ENTRY_BYTES_MAX
    if (needed > this.#target.length) this.#target = Buffer.concat([this.#target], 2 * needed)
    this.#target[this.#end++] = flags
  }

  #putRevisions(createRevision: Revision, modRevision: Revision, version: number): void {
    const target = this.#target
    this.#end = writeVarint(target, writeVarint(target, this.#end, createRevision), modRevision)
    this.#end = writeVarint(target, this.#end, version)
  }

  /** Copies the text at an offset of the source, or writes an empty one. */
  #putText(at: number | undefined): void {
    if (at === undefined) return this.#put(this.#source, 0, 0)
    this.#at = at
    const length = this.#varint()
    this.#put(this.#source, this.#at, length)
  }

  /** Writes a length and that many bytes. */
  #put(source: Buffer, from: number, length: number): void {
    const target = this.#target
    const at = writeVarint(target, this.#end, length)
    if (length > LOOPED_BYTES_MAX) source.copy(target, at, from, from + length)
    else for (let nth = 0; nth < length; nth++) target[at + nth] = source[from + nth]!
    this.#end = at + length
  }
}
