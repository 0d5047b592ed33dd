// The keyspaces of the state. Each has a one-byte prefix, and keys are encoded to sort in the order in which they are
// read.
//
//   k        user key                           pointer to the key's latest change
//   m        name                               replicated metadata, included in snapshots
//   n        name                               node-local metadata, never replicated or included in snapshots
//   l, q, s  defined by the state machine       rows: leases; locks and elections; sessions and idempotency keys
//   t        defined by the state machine       rows of timers, which are not read when the state is opened
//   z        revision (8, big endian), sub (4)  the record of one change
//
// Records are partitioned by revision into separate databases (partitioned-engine.ts). Everything else is in the main
// database. The prefix `a` is reserved for users and roles.
import type { KeyRange } from '../../../api/commands.ts'
import { DecodeError, type ByteWriter, type KeyString } from '../../../lib/bytes.ts'
import type { Revision, RevisionId, RowKey } from '../../../kv/types.ts'

export const KEYSPACE = {
  pointers: 0x6b,
  leases: 0x6c,
  meta: 0x6d,
  node: 0x6e,
  locks: 0x71,
  sessions: 0x73,
  timers: 0x74,
  records: 0x7a,
} as const

/** The keyspaces of the rows that the state machine keeps in memory. */
export const TABLE_KEYSPACES: readonly number[] = [KEYSPACE.leases, KEYSPACE.locks, KEYSPACE.sessions]
/** The keyspaces of all rows. The state machine defines their keys and values. */
export const ROW_KEYSPACES: readonly number[] = [...TABLE_KEYSPACES, KEYSPACE.timers]

export const isTimerRow = (key: RowKey): boolean => key.charCodeAt(0) === KEYSPACE.timers

export const isRowKey = (key: RowKey): boolean => ROW_KEYSPACES.includes(key.charCodeAt(0))

export const rowKeyBytes = (key: RowKey): Buffer => Buffer.from(key, 'latin1')

export const rowKeyOf = (bytes: Buffer): RowKey => bytes.toString('latin1')

/** The bounds of a whole keyspace. */
export const keyspaceRange = (prefix: number): { gte: Buffer; lt: Buffer } => ({
  gte: Buffer.of(prefix),
  lt: Buffer.of(prefix + 1),
})

/** The bounds of a range of user keys in the keyspace of pointers. */
export const pointerRange = (range: KeyRange): { gte: Buffer; lt: Buffer } => ({
  gte: pointerKey(range.from),
  lt: range.to === undefined ? Buffer.of(KEYSPACE.pointers + 1) : pointerKey(range.to),
})

export const pointerKey = (key: KeyString): Buffer => Buffer.from(`k${key}`, 'latin1')

export const writePointerKey = (writer: ByteWriter, key: KeyString): ByteWriter =>
  writer.uint8(KEYSPACE.pointers).latin1(key)

export const userKeyOf = (pointerKey: Buffer): KeyString => pointerKey.toString('latin1', 1)

const REVISION_ID_BYTES = 12
const RECORD_KEY_BYTES = 1 + REVISION_ID_BYTES

export function recordKey(at: RevisionId): Buffer {
  const key = Buffer.allocUnsafe(RECORD_KEY_BYTES)
  key[0] = KEYSPACE.records
  putRevisionId(key, 1, at)
  return key
}

export const isRecordKey = (key: Uint8Array): boolean => key[0] === KEYSPACE.records

/** The records of the changes after `revision`. */
export const recordsAfter = (revision: Revision): { gte: Buffer; lt: Buffer } => ({
  gte: recordKey({ revision: revision + 1, sub: 0 }),
  lt: Buffer.of(KEYSPACE.records + 1),
})

function putRevisionId(key: Buffer, offset: number, { revision, sub }: RevisionId): void {
  key.writeUInt32BE(Math.floor(revision / 2 ** 32), offset)
  key.writeUInt32BE(revision % 2 ** 32, offset + 4)
  key.writeUInt32BE(sub, offset + 8)
}

export const writeRecordKey = (writer: ByteWriter, { revision, sub }: RevisionId): ByteWriter =>
  writer
    .uint8(KEYSPACE.records)
    .uint32BE(Math.floor(revision / 2 ** 32))
    .uint32BE(revision % 2 ** 32)
    .uint32BE(sub)

export function revisionOf(recordKey: Buffer): RevisionId {
  if (recordKey.length !== RECORD_KEY_BYTES)
    throw new DecodeError(`a record key has an invalid length of ${recordKey.length} bytes`)
  return revisionAt(recordKey, 0)
}

/** Returns the revision in a record key, or 0 for the lower bound of the keyspace. */
export const revisionOfKey = (key: Uint8Array): Revision => (key.length < RECORD_KEY_BYTES ? 0 : revisionIn(key, 0))

const revisionIn = (bytes: Uint8Array, keyAt: number): Revision =>
  wordAt(bytes, keyAt + 1) * 2 ** 32 + wordAt(bytes, keyAt + 5)

const wordAt = (key: Uint8Array, at: number): number =>
  ((key[at]! << 24) | (key[at + 1]! << 16) | (key[at + 2]! << 8) | key[at + 3]!) >>> 0

/** Decodes the revision and sub-revision of the record key at offset `keyAt`. */
export function revisionAt(bytes: Buffer, keyAt: number): RevisionId {
  const revision = revisionIn(bytes, keyAt)
  if (!Number.isSafeInteger(revision)) throw new DecodeError('a revision is above 2^53 - 1')
  return { revision, sub: bytes.readUInt32BE(keyAt + 9) }
}

/** Compares in the order of record keys. */
export const isRevisionBefore = (a: RevisionId, b: RevisionId): boolean =>
  a.revision < b.revision || (a.revision === b.revision && a.sub < b.sub)

export const META_KEY = {
  format: Buffer.from('mformat'),
  applied: Buffer.from('mapplied'),
  configuration: Buffer.from('mconfiguration'),
  digests: Buffer.from('mdigests'),
  /** The revision of the last explicit compaction whose sweep has completed (version-sweep.ts). */
  swept: Buffer.from('mswept'),
} as const

export const NODE_KEY = {
  /** Progress of history removal. */
  history: Buffer.from('nhistory'),
  /** An optional estimate (garbage-hint.ts). */
  garbage: Buffer.from('ngarbage'),
  /** The index of the last entry written with the read fence (fence-migration.ts). */
  fenced: Buffer.from('nfenced'),
  /** The progress row of the journal (journal.ts). */
  journal: Buffer.from('njournal'),
} as const

/** Returns the key of a part of the journal. Parts sort by number. */
export const journalKey = (part: number): Buffer => Buffer.from(`njournal/${part.toString(16).padStart(8, '0')}`)

export const journalRange = (): { gte: Buffer; lt: Buffer } => ({
  gte: Buffer.from('njournal/'),
  lt: Buffer.from('njournal0'),
})

const PURGE_PREFIX = 'npurge/'

/** Returns the key of the purge list that ends with the change `last` (purge-list.ts). */
export function purgeListKey(last: RevisionId): Buffer {
  const key = Buffer.allocUnsafe(PURGE_PREFIX.length + REVISION_ID_BYTES)
  key.write(PURGE_PREFIX, 'latin1')
  putRevisionId(key, PURGE_PREFIX.length, last)
  return key
}

/** Returns the bounds of the purge lists that cover the changes from `from` onwards. */
export const purgeListsFrom = (from: RevisionId): { gte: Buffer; lt: Buffer } => ({
  gte: purgeListKey(from),
  lt: Buffer.from('npurge0', 'latin1'),
})

const BATCH_MARKER_PREFIX = 'nbatch/'

/** Returns the key of a batch marker (batch-markers.ts). The batch number is big-endian, so markers sort by number. */
export function batchMarkerKey(batch: number): Buffer {
  const key = Buffer.allocUnsafe(BATCH_MARKER_PREFIX.length + 8)
  key.write(BATCH_MARKER_PREFIX, 'latin1')
  key.writeUInt32BE(Math.floor(batch / 2 ** 32), BATCH_MARKER_PREFIX.length)
  key.writeUInt32BE(batch % 2 ** 32, BATCH_MARKER_PREFIX.length + 4)
  return key
}

export const batchMarkerRange = (): { gte: Buffer; lt: Buffer } => ({
  gte: Buffer.from(BATCH_MARKER_PREFIX, 'latin1'),
  lt: Buffer.from('nbatch0', 'latin1'),
})

export const describeKey = (key: Uint8Array): string =>
  `key ${Buffer.from(key).toString('hex').slice(0, 64)}${key.length > 32 ? '...' : ''} (hex)`
