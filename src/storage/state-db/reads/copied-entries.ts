// Copies the entries of a listing from the bytes of the index and the cache, in the format that the front end gives. It
// creates no object per key. The checksums of these bytes were verified when they were read from disk.
import {
  ENTRY_FRAME_BYTES_MAX,
  NOT_ENCODED,
  type EncodedEntries,
  type EntryFormat,
} from '../../../api/codec/entry-format.ts'
import { ByteReader, type KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord, Revision } from '../../../kv/types.ts'
import type { Cache } from '../cache/cache.ts'
import { EntryParser } from '../format/entry-parser.ts'
import { readPointerTarget, readRecord, revisionOfPointerAt } from '../format/record-codec.ts'
import type { ListCursor } from '../pointers/pointer-list.ts'

/** Larger records are not copied, which bounds the size of a step. Their objects cost little beside their bytes. */
const RECORD_BYTES_MAX = 2_048

/** Consecutive entries of a page. */
export interface CopiedRun extends EncodedEntries {
  /** The first key. */
  readonly key: KeyString
  /** The size of the keys and values, which limits a page whatever its format. */
  readonly dataBytes: number
}

export class EntryCopier {
  readonly #cache: Pick<Cache, 'recordBytesOf'>
  readonly #parser = new EntryParser()
  /** Holds the current run. One buffer serves all listings, because a run is built without yielding. */
  #target: Buffer = Buffer.alloc(0)
  #view = new DataView(this.#target.buffer)
  #end = 0
  #count = 0
  #dataBytes = 0
  #firstKey: KeyString = ''

  constructor(cache: Pick<Cache, 'recordBytesOf'>) {
    this.#cache = cache
  }

  /**
   * Adds the cursor's key to the current run if there is a format, and it accepts the entry. Otherwise returns its
   * record, unless only keys are listed. Returns undefined if the key has changed after `revision`, or if its record is
   * large or not cached.
   */
  copy(
    cursor: ListCursor,
    revision: Revision,
    keysOnly: boolean,
    format?: EntryFormat,
  ): 'added' | KeyRecord | undefined {
    const modRevision = revisionOfPointerAt(cursor.bytes, cursor.pointerAt)
    if (modRevision > revision || (keysOnly && format === undefined)) return undefined
    if (keysOnly && this.#parser.parsePointer(cursor, cursor)) return this.#add(cursor, cursor.nameLength, format!)
    const record = this.#cache.recordBytesOf(cursor)
    if (record === undefined || record.end - record.at > RECORD_BYTES_MAX) return undefined
    const isParsed = format !== undefined && this.#parser.parseRecord(record, modRevision, keysOnly)
    if (isParsed && this.#add(cursor, record.end - record.at, format) === 'added') return 'added'
    if (keysOnly) return undefined
    const payload = Buffer.allocUnsafe(record.end - record.at)
    record.bytes.copy(payload, 0, record.at, record.end)
    const at = readPointerTarget(new ByteReader(cursor.bytes, cursor.pointerAt, cursor.pointerEnd))
    return readRecord(new ByteReader(payload), at)
  }

  /** Adds the entry that has been parsed from this many bytes, unless the format declines it. */
  #add(cursor: ListCursor, sourceBytes: number, format: EntryFormat): 'added' | undefined {
    const entry = this.#parser
    this.#reserve(sourceBytes)
    const end = format(entry, this.#target, this.#view, this.#end)
    if (end === NOT_ENCODED) return undefined
    this.#end = end
    this.#dataBytes += cursor.nameLength + (entry.value === undefined ? 0 : entry.value.end - entry.value.at)
    if (this.#count++ === 0) this.#firstKey = cursor.key()
    return 'added'
  }

  /** Ends the current run. Returns undefined if it is empty. */
  take(): CopiedRun | undefined {
    if (this.#count === 0) return undefined
    const bytes = Buffer.from(this.#target.subarray(0, this.#end))
    const run = { kind: 'encoded', key: this.#firstKey, count: this.#count, bytes, dataBytes: this.#dataBytes } as const
    this.#end = this.#count = this.#dataBytes = 0
    return run
  }

  #reserve(sourceBytes: number): void {
    const needed = this.#end + 2 * sourceBytes + ENTRY_FRAME_BYTES_MAX
    if (needed <= this.#target.length) return
    this.#target = Buffer.concat([this.#target], 2 * needed)
    this.#view = new DataView(this.#target.buffer, this.#target.byteOffset, this.#target.length)
  }
}
