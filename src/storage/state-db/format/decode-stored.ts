// Decodes stored values, and reports invalid bytes as corruption with their location.
import { DecodeError, type KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord, RevisionId } from '../../../kv/types.ts'
import { StateCorruptionError } from './errors.ts'
import { describeKey, recordKey } from './keys.ts'

export function decodeStored<T>(
  where: string,
  key: Buffer,
  stored: Buffer,
  decode: (key: Buffer, stored: Buffer) => T,
): T {
  try {
    return decode(key, stored)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw corruptionAt(where, key, error.message, error)
  }
}

export const corruptionAt = (where: string, key: Buffer, what: string, cause?: unknown): StateCorruptionError =>
  new StateCorruptionError(where, `${describeKey(key)}: ${what}`, cause)

/** Checks that a record referenced by a key's history exists and belongs to that key, if its name is given. */
export function checkRecord(where: string, key: KeyString, at: RevisionId, record: KeyRecord | undefined): KeyRecord {
  if (record === undefined) throw corruptionAt(where, recordKey(at), 'a record in the history of a key is missing')
  if (key !== '' && record.key !== key) throw corruptionAt(where, recordKey(at), 'the record belongs to another key')
  return record
}
