// Erases purged values from stored records. A record keeps its other fields, because they link it into the key's
// history. Its value becomes empty, so only the state's purge index can distinguish an erased value from one that was
// written empty.
import { EMPTY_BYTES } from '../../../lib/bytes.ts'
import type { Purges } from '../../../kv/history/purges.ts'
import { isRecordKey } from './keys.ts'
import { decodeRecord, encodeRecord } from './record-codec.ts'
import { StoredPairs } from './stored-value.ts'

/**
 * Returns the stored bytes of a row. If the row is a record with a purged value, the value is erased. Throws a
 * DecodeError if the record is corrupt.
 */
export function withoutPurgedValue(purges: Purges, key: Buffer, stored: Buffer): Buffer {
  if (purges.lastIndex === 0 || !isRecordKey(key)) return stored
  const record = decodeRecord(key, stored)
  if (purges.of(record) === undefined) return stored
  const pairs = new StoredPairs(256)
  encodeRecord(pairs, { ...record, value: EMPTY_BYTES })
  return pairs.value
}
