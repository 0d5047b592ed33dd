// Writes the metadata of a new state, and reads and verifies it when a state is opened.
import { ByteWriter, type ByteReader } from '../../../lib/bytes.ts'
import { HashSum, type Hash64 } from '../../../lib/hash.ts'
import { PurgeIndex } from '../../../kv/history/purges.ts'
import { PackedRows } from '../../../kv/tables/packed-rows.ts'
import type { KvMeta, Revision } from '../../../kv/types.ts'
import type { LogIndex } from '../../../raft/types.ts'
import { readConfiguration, writeConfiguration } from '../../../node/configuration-codec.ts'
import type { ClusterConfiguration, DigestCheckpoint } from '../../../node/ports.ts'
import type { EngineCallRunner, EngineLimiter } from './engine-limiter.ts'
import { scanRows, type Engine, type StateEngine } from './engine.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { StateCorruptionError, StateDirectoryError } from '../format/errors.ts'
import { META_KEY, NODE_KEY, describeKey, recordsAfter, TABLE_KEYSPACES } from '../format/keys.ts'
import {
  JOURNAL_FORMAT_OFFSET,
  STATE_FORMAT_MAX,
  STATE_FORMAT_MIN,
  readCheckpoints,
  readMeta,
  stateFormatOf,
  writeMeta,
} from '../format/meta-codec.ts'
import { writeFencedIndex, migrateRows, type FenceMigrationOptions } from './fence-migration.ts'
import { readGarbageHint, type GarbageHint } from './garbage-hint.ts'
import { finishJournal } from './journal.ts'
import { decodeTimerTotals, TIMER_TOTALS_ROW } from '../../../kv/tables/timer-rows.ts'
import { readRows, type RowDigest } from './rows.ts'
import { VALUE_FORMAT, beginValue, openValue, sealValue } from '../format/stored-value.ts'
import { NO_BATCH_MARKERS, addBatchMarker, readBatchMarkers, type BatchMarkers } from './batch-markers.ts'

const ROWS_PER_CALL = 256

export interface StoredMeta {
  readonly meta: KvMeta
  readonly configuration: ClusterConfiguration
  readonly checkpoints: readonly DigestCheckpoint[]
}

export interface TrustedMeta extends StoredMeta {
  /** History below this revision has been removed. */
  readonly historyProgress: Revision
  /** The revision of the last explicit compaction whose sweep has completed (version-sweep.ts). */
  readonly sweptBelow: Revision
  readonly garbageHint: GarbageHint | undefined
  /** The index of the last entry written with the read fence (fence-migration.ts). */
  readonly fencedIndex: LogIndex | undefined
  readonly batchMarkers: BatchMarkers
}

export interface StoredState extends TrustedMeta {
  readonly rows: PackedRows
  readonly purges: PurgeIndex
  /** The rows' contribution to the digest. */
  readonly rowsDigest: Hash64
}

/** Initialises the empty databases of a new state. Resolves when they are durable. */
export async function initialiseState(
  engine: StateEngine,
  initial: { readonly configuration: ClusterConfiguration; readonly meta: KvMeta },
): Promise<void> {
  const batch = engine.batch()
  const writer = new ByteWriter()
  const put = (key: Buffer, write: () => void): void => {
    beginValue(writer.reset())
    write()
    batch.put(key, sealValue(writer, key))
  }
  put(META_KEY.format, () => writer.varint(stateFormatOf(initial.meta.clusterVersion)))
  put(META_KEY.configuration, () => writeConfiguration(writer, initial.configuration))
  put(META_KEY.applied, () => writeMeta(writer, initial.meta))
  writeFencedIndex(batch, writer, initial.meta.index)
  addBatchMarker(batch, writer, NO_BATCH_MARKERS, undefined)
  await batch.write()
}

export interface StoredStateOptions extends FenceMigrationOptions {
  readonly rowDigest: RowDigest
}

/** Loads a state, and throws if it is corrupt. */
export async function openStoredState(options: StoredStateOptions): Promise<StoredState> {
  const { engine, limiter, where, rowDigest } = options
  await recoverWrites(engine, limiter, where)
  const trusted = await readTrustedMeta(engine, limiter, where)
  await engine.dropPartitionsBelow(trusted.historyProgress)
  if (trusted.fencedIndex !== trusted.meta.index) await migrateRows(options, trusted.meta.index)
  const rows = new PackedRows()
  const purges = new PurgeIndex()
  const digest = new HashSum()
  for await (const piece of readRows(engine, limiter, where, TABLE_KEYSPACES)) {
    for (const [key, value] of piece) {
      const share = rowDigest(key, value)
      rows.add(key, value, share)
      purges.addRow(key, value)
      digest.add(share)
      if (key === TIMER_TOTALS_ROW) digest.add(decodeTimerTotals(value).digest)
    }
  }
  return { ...trusted, rows, purges, rowsDigest: digest.value }
}

/**
 * Completes or undoes a write that was in progress during a crash, or while the state was copied. The Raft log contains
 * the entries whose records are removed, or their replacements.
 */
export async function recoverWrites(engine: Engine, limiter: EngineCallRunner, where: string): Promise<void> {
  const applied = async (): Promise<KvMeta> => (await limiter.run(() => readStoredMeta(engine, where))).meta
  await applied() // Rejects the state of a newer release before anything is written.
  await finishJournal(engine, limiter, where)
  const surplus = recordsAfter((await applied()).revision)
  const batch = engine.batch()
  for await (const rows of scanRows(engine, limiter, surplus, ROWS_PER_CALL))
    for (const [key] of rows) batch.delete(key)
  await limiter.run(() => batch.write())
}

/** Reads and verifies the metadata like {@link openStoredState}, but does not load the rows. */
export async function readTrustedMeta(engine: Engine, limiter: EngineLimiter, where: string): Promise<TrustedMeta> {
  const stored = await readStoredMeta(engine, where)
  const batchMarkers = await readBatchMarkers(engine, limiter, where, stored.meta.compactRevision)
  const names = [NODE_KEY.history, NODE_KEY.fenced, META_KEY.swept]
  const [hint, ...notes] = await engine.getMany([NODE_KEY.garbage, ...names])
  const [historyProgress = 0, fencedIndex, sweptBelow = 0] = names.map((key, nth) =>
    notes[nth] === undefined ? undefined : decode(where, key, notes[nth], (reader) => reader.varint()),
  )
  const garbageHint = hint && readGarbageHint(hint, historyProgress, sweptBelow)
  return { ...stored, historyProgress, fencedIndex, sweptBelow, garbageHint, batchMarkers }
}

/** Reads the replicated metadata. */
export async function readStoredMeta(engine: Engine, where: string): Promise<StoredMeta> {
  const keys = [META_KEY.format, META_KEY.applied, META_KEY.configuration, META_KEY.digests]
  const [format, applied, configuration, digests] = await engine.getMany(keys)
  checkFormat(where, format)
  return {
    meta: decode(where, META_KEY.applied, required(where, META_KEY.applied, applied), readMeta),
    configuration: decode(
      where,
      META_KEY.configuration,
      required(where, META_KEY.configuration, configuration),
      readConfiguration,
    ),
    checkpoints: digests === undefined ? [] : decode(where, META_KEY.digests, digests, readCheckpoints),
  }
}

function checkFormat(where: string, stored: Buffer | undefined): void {
  const bytes = required(where, META_KEY.format, stored)
  const envelope = bytes[0] ?? 0
  // A newer envelope cannot be decoded, but its first byte shows that it is newer.
  const number =
    envelope > VALUE_FORMAT ? STATE_FORMAT_MAX + 1 : decode(where, META_KEY.format, bytes, (r) => r.varint())
  const format = number >= JOURNAL_FORMAT_OFFSET + STATE_FORMAT_MIN ? number - JOURNAL_FORMAT_OFFSET : number
  if (format >= STATE_FORMAT_MIN && format <= STATE_FORMAT_MAX) return
  const isNewer = format > STATE_FORMAT_MAX
  throw new StateDirectoryError(
    isNewer ? 'NEWER_FORMAT' : 'OLDER_FORMAT',
    `the state in ${where} was written by ${isNewer ? 'a newer' : 'an older'} release (format ${format}); ` +
      'use the release that wrote it',
  )
}

function required(where: string, key: Buffer, stored: Buffer | undefined): Buffer {
  if (stored === undefined) throw new StateCorruptionError(where, `${describeKey(key)} is missing`)
  return stored
}

export function decode<T>(where: string, key: Buffer, stored: Buffer, read: (reader: ByteReader) => T): T {
  return decodeStored(where, key, stored, () => {
    const reader = openValue(key, stored)
    const value = read(reader)
    reader.end()
    return value
  })
}
