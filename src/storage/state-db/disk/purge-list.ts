// A purge list holds what history removal needs to know about each change, and is written in the same batch as the
// changes. Without it, removal would have to read every record with its value
// (src/storage/state-db/history/README.md#purge-lists). A list covers consecutive changes and is keyed by the last one,
// so a seek to any revision finds the list that contains it.
import { type ByteReader, ByteWriter, DecodeError, type KeyString } from '../../../lib/bytes.ts'
import { isRetainedDeletion } from '../../../kv/history/retained-versions.ts'
import type { KeyRecord, RevisionId } from '../../../kv/types.ts'
import type { EngineRow } from './engine.ts'
import { isRevisionBefore, purgeListKey } from '../format/keys.ts'
import { beginValue, sealValue } from '../format/stored-value.ts'

/** A full list takes about one kilobyte. */
export const CHANGES_PER_LIST = 128

/** Describes what to remove for one change once history is compacted past it. */
export interface PurgeItem {
  readonly at: RevisionId
  /**
   * The record that the change replaced. It is undefined if there was no such record or if the record became a retained
   * version. It is also undefined for a replaced tombstone, which is removed through its own item.
   */
  readonly replaced: RevisionId | undefined
  /** The retained versions that this change evicted, if any. */
  readonly left?: readonly RevisionId[] | undefined
  /** The key, if the change is a tombstone that is not retained. */
  readonly tombstoneOf: KeyString | undefined
}

export function purgeItemOf(record: KeyRecord): PurgeItem {
  const { at, key, value, predecessor, retentionStep } = record
  const replaced = predecessor?.isTombstone === false && retentionStep?.keepsReplaced !== true ? predecessor : undefined
  const left = retentionStep === undefined || retentionStep.left.length === 0 ? undefined : retentionStep.left
  return { at, replaced, left, tombstoneOf: value === undefined && !isRetainedDeletion(record) ? key : undefined }
}

const FLAG = { replaced: 1, tombstone: 2, left: 4 } as const
const FLAGS_KNOWN = 7

/** Collects items into lists. Items must be added in revision order. */
export class PurgeListWriter {
  readonly #writer = new ByteWriter(2_048)
  #count = 0
  #last: RevisionId = { revision: 0, sub: 0 }
  #lists: EngineRow[] = []

  add({ at, replaced, left, tombstoneOf }: PurgeItem): void {
    if (this.#count === 0) beginValue(this.#writer.reset())
    const flags =
      (replaced === undefined ? 0 : FLAG.replaced) |
      (tombstoneOf === undefined ? 0 : FLAG.tombstone) |
      (left === undefined ? 0 : FLAG.left)
    const before = this.#count === 0 ? 0 : this.#last.revision
    this.#writer
      .uint8(flags)
      .varint(at.revision - before)
      .varint(at.sub)
    if (replaced !== undefined) this.#writeId(at, replaced)
    if (left !== undefined) {
      this.#writer.varint(left.length)
      for (const id of left) this.#writeId(at, id)
    }
    if (tombstoneOf !== undefined) this.#writer.varint(tombstoneOf.length).latin1(tombstoneOf)
    this.#last = at
    if (++this.#count === CHANGES_PER_LIST) this.#finish()
  }

  /** Returns the lists of all items since the last call, with their keys. */
  take(): readonly EngineRow[] {
    if (this.#count > 0) this.#finish()
    const lists = this.#lists
    this.#lists = []
    return lists
  }

  #writeId(at: RevisionId, { revision, sub }: RevisionId): void {
    this.#writer.varint(at.revision - revision).varint(sub)
  }

  #finish(): void {
    const key = purgeListKey(this.#last)
    this.#lists.push([key, Buffer.from(sealValue(this.#writer, key))])
    this.#count = 0
  }
}

/** Reads the items of one list. A list is never empty. */
export function readPurgeList(reader: ByteReader): readonly PurgeItem[] {
  const items: PurgeItem[] = []
  let last: RevisionId | undefined
  do {
    const flags = reader.uint8()
    if ((flags & ~FLAGS_KNOWN) !== 0) throw new DecodeError(`unknown flags ${flags} in a purge list`)
    const at: RevisionId = { revision: (last?.revision ?? 0) + reader.varint(), sub: reader.varint() }
    if (last !== undefined && !isRevisionBefore(last, at)) throw new DecodeError('a purge list is out of order')
    const replaced = (flags & FLAG.replaced) === 0 ? undefined : readIdBefore(at, reader)
    const left = (flags & FLAG.left) === 0 ? undefined : readIdsBefore(at, reader)
    const tombstoneOf = (flags & FLAG.tombstone) === 0 ? undefined : reader.latin1(reader.varint())
    items.push({ at, replaced, left, tombstoneOf })
    last = at
  } while (reader.remaining > 0)
  return items
}

function readIdsBefore(at: RevisionId, reader: ByteReader): readonly RevisionId[] {
  const count = reader.varint()
  if (count === 0 || count > reader.remaining) throw new DecodeError(`${count} records in ${reader.remaining} bytes`)
  return Array.from({ length: count }, () => readIdBefore(at, reader))
}

function readIdBefore(at: RevisionId, reader: ByteReader): RevisionId {
  const id = { revision: at.revision - reader.varint(), sub: reader.varint() }
  if (id.revision > 0 && isRevisionBefore(id, at)) return id
  throw new DecodeError('a purge list refers to a record that does not precede its change')
}
