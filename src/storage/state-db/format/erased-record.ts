// Erases purged values from stored records. A record keeps its other fields, because the key's history is linked
// through it. Its value becomes empty, and only the state's purge index distinguishes it from a value that was empty
// before.
import { EMPTY_BYTES } from '../../../lib/bytes.ts'
import type { Purges } from '../../../kv/history/purges.ts'
import { isRecordKey } from './keys.ts'
import { decodeRecord, encodeRecord } from './record-codec.ts'
import { StoredPairs } from './stored-value.ts'

/** Returns the stored bytes of any row, with a purged value erased. Throws a DecodeError if a record is corrupt. */
export function withoutPurgedValue(purges: Purges, key: Buffer, stored: Buffer): Buffer {
  if (purges.lastIndex === 0 || !isRecordKey(key)) return stored
  const record = decodeRecord(key, stored)
  if (purges.of(record) === undefined) return stored
  const pairs = new StoredPairs(256)
  encodeRecord(pairs, { ...record, value: EMPTY_BYTES })
  return pairs.value
}
