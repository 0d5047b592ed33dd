// What stays in memory of an entry whose changes were flushed to the journal (disk/journal.ts) while it was applied:
// the pointer of each changed key. The records are on disk. Once the entry is committed, this is the oldest layer of
// its generation.
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyChange, KeyRecord } from '../../../kv/types.ts'
import type { BatchRecords } from '../disk/batch-markers.ts'
import type { KnownKey } from '../format/known-key.ts'

/** Memory per key, excluding its name. */
const KEY_BYTES = 400

export class FlushedEntry {
  readonly keys = new Map<KeyString, KnownKey>()
  /** The key and version of every change, in order. */
  readonly changes: Pick<KeyRecord, 'key' | 'version'>[] = []
  /** The number of journal parts so far. */
  parts = 0
  records: BatchRecords | undefined
  sizeBytes = 0

  /** Adds the changes of the next part. */
  add(changes: readonly KeyChange[], records: BatchRecords | undefined): void {
    for (const { pointer, record } of changes) {
      const { key, version } = record
      if (!this.keys.has(key)) this.sizeBytes += KEY_BYTES + key.length
      this.keys.set(key, { pointer, record: undefined })
      this.changes.push({ key, version })
    }
    this.records = joinRecords(this.records, records)
    this.parts += 1
  }
}

export const joinRecords = (earlier?: BatchRecords, later?: BatchRecords): BatchRecords | undefined =>
  later === undefined ? earlier : { last: later.last, bytes: later.bytes + (earlier?.bytes ?? 0) }
