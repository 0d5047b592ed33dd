// Removes purged values from stored records. The record keeps its other fields, because the history of its key leads
// through it. Its value becomes empty; only the purges of the state tell it from a value that was empty.
import { EMPTY_BYTES } from '../../../lib/bytes.ts'
import type { Purges } from '../../../kv/purges.ts'
import { isRecordKey } from './keys.ts'
import { decodeRecord, encodeRecord } from './record-codec.ts'
import { StoredPairs } from './stored-value.ts'

/** The stored value of any row, without a value that is purged. Throws a DecodeError if a record is damaged. */
export function withoutPurgedValue(purges: Purges, key: Buffer, stored: Buffer): Buffer {
  if (purges.lastIndex === 0 || !isRecordKey(key)) return stored
  const record = decodeRecord(key, stored)
  if (purges.of(record) === undefined) return stored
  const pairs = new StoredPairs(256)
  encodeRecord(pairs, { ...record, value: EMPTY_BYTES })
  return pairs.value
}
