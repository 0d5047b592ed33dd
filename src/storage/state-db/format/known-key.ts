// The in-memory state of one key.
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyPointer, KeyRecord, RevisionId } from '../../../kv/types.ts'

export interface KnownKey {
  /** Undefined if the key does not exist. */
  readonly pointer: KeyPointer | undefined
  /** The record of the latest change. Undefined if it is not in memory or the key does not exist. */
  readonly record: KeyRecord | undefined
}

/** A key with its latest change. The change may be a tombstone, and may be newer than the reader's revision. */
export interface ScannedKey {
  readonly key: KeyString
  readonly known: KnownKey
}

export const ABSENT: KnownKey = { pointer: undefined, record: undefined }

/** True if no disk read is needed: the record is in memory, or the key does not exist. */
export const isFullyLoaded = ({ pointer, record }: KnownKey): boolean => pointer === undefined || record !== undefined

export const isSameChange = (a: RevisionId, b: RevisionId): boolean => a.revision === b.revision && a.sub === b.sub
