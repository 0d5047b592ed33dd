// Batch markers detect lost batches. After a bit flip in its log, LevelDB opens without an error and skips the batches
// that it cannot read, which leaves a gap rather than a shorter prefix. Each batch therefore writes a small key with
// its sequence number, and opening checks that the numbers are contiguous. Losing the last batches is harmless: they
// appear never to have been written, and the Raft log replays them.
//
// Later batches delete the oldest markers. LevelDB's log holds at most two memtables' worth of batches. A busy node
// fills them with far fewer batches than the markers cover; a nearly idle node could in theory exceed that.
//
// Records are in separate databases, whose logs may also have gaps or be truncated. An extra key per batch there would
// make SSTables overlap and be compacted repeatedly (docs/internals/decisions/record-layout.md), so each marker names
// the last record of its batch instead. Opening looks up that record for every batch that may still be in the log,
// except below the compact revision, where it may have been removed.
import { messageOf } from '../../../lib/errors.ts'
import { ByteReader, ByteWriter, DecodeError } from '../../../lib/bytes.ts'
import type { Revision, RevisionId } from '../../../kv/types.ts'
import type { EngineLimiter } from './engine-limiter.ts'
import { scanRows, type Engine, type EngineBatch, type EngineRow } from './engine.ts'
import { StateCorruptionError } from '../format/errors.ts'
import { recordKey, batchMarkerKey, batchMarkerRange } from '../format/keys.ts'
import { readRevisionId, writeRevisionId } from '../format/meta-codec.ts'
import { isSameChange } from '../format/known-key.ts'
import { beginValue, openValue, sealValue } from '../format/stored-value.ts'

const BATCH_MARKERS_KEPT = 4_096
const ROWS_PER_CALL = 2_048
const RECORDS_PER_CALL = 64
/**
 * Opening a state checks the batches that wrote the most recent records, up to this many bytes. This is twice the
 * maximum size of a record database's LevelDB logs.
 */
const RECORD_BYTES_CHECKED = 32 * 1024 * 1024

export interface BatchMarkers {
  /** The number of the next batch. */
  readonly next: number
  /** The number of the oldest marker on disk. */
  readonly oldest: number
  /** Total bytes of all records so far. */
  readonly recordBytes: number
}

export const NO_BATCH_MARKERS: BatchMarkers = { next: 1, oldest: 1, recordBytes: 0 }

/** Summarises the records of a batch. */
export interface BatchRecords {
  readonly last: RevisionId
  readonly bytes: number
}

interface BatchMarker {
  readonly number: number
  readonly oldest: number
  /** Undefined if the batch has no records. */
  readonly lastRecord: RevisionId | undefined
  /** Total bytes of all records up to and including this batch. */
  readonly recordBytes: number
}

/** Adds a marker to the batch and deletes up to two old ones. Returns the updated counters. */
export function addBatchMarker(
  batch: EngineBatch,
  writer: ByteWriter,
  batchMarkers: BatchMarkers,
  records: BatchRecords | undefined,
): BatchMarkers {
  const { next } = batchMarkers
  let { oldest } = batchMarkers
  for (let removed = 0; removed < 2 && oldest + BATCH_MARKERS_KEPT <= next; removed++)
    batch.delete(batchMarkerKey(oldest++))
  const key = batchMarkerKey(next)
  const recordBytes = batchMarkers.recordBytes + (records?.bytes ?? 0)
  beginValue(writer.reset()).varint(next).varint(oldest).varint(recordBytes)
  writeRevisionId(writer, records?.last ?? NO_RECORD)
  batch.put(key, sealValue(writer, key))
  return { next: next + 1, oldest, recordBytes }
}

/** Reads all markers. Throws if one is missing. */
export async function readBatchMarkers(
  engine: Engine,
  limiter: EngineLimiter,
  where: string,
  compactRevision: Revision,
): Promise<BatchMarkers> {
  const batchMarkers: BatchMarker[] = []
  for await (const rows of scanRows(engine, limiter, batchMarkerRange(), ROWS_PER_CALL))
    for (const row of rows) batchMarkers.push(decodeBatchMarker(row, where))
  const first = batchMarkers[0]
  const last = batchMarkers.at(-1)
  if (first === undefined || last === undefined) {
    throw new StateCorruptionError(where, 'it has no batch markers')
  }
  for (const [nth, { number }] of batchMarkers.entries()) {
    if (number !== first.number + nth) throw gapError(where, batchMarkers[nth - 1]!.number + 1, number)
  }
  if (first.number > last.oldest) throw gapError(where, last.oldest, first.number)
  const mayBeInLog = batchMarkers.filter(({ recordBytes }) => last.recordBytes - recordBytes < RECORD_BYTES_CHECKED)
  await checkRecords(engine, limiter, where, mayBeInLog, compactRevision)
  return { next: last.number + 1, oldest: first.number, recordBytes: last.recordBytes }
}

async function checkRecords(
  engine: Engine,
  limiter: EngineLimiter,
  where: string,
  batchMarkers: readonly BatchMarker[],
  compactRevision: Revision,
): Promise<void> {
  const expected = batchMarkers.flatMap(({ number, lastRecord }) =>
    lastRecord !== undefined && lastRecord.revision >= compactRevision ? [{ number, key: recordKey(lastRecord) }] : [],
  )
  for (let from = 0; from < expected.length; from += RECORDS_PER_CALL) {
    const some = expected.slice(from, from + RECORDS_PER_CALL)
    const found = await limiter.run(() => engine.getMany(some.map(({ key }) => key)))
    const lost = some.find((_batch, nth) => found[nth] === undefined)
    if (lost === undefined) continue
    throw new StateCorruptionError(
      where,
      `the records of batch ${lost.number} are missing, but the other part of the batch exists`,
    )
  }
}

function decodeBatchMarker([key, stored]: EngineRow, where: string): BatchMarker {
  try {
    const reader: ByteReader = openValue(key, stored)
    const [number, oldest, recordBytes] = [reader.varint(), reader.varint(), reader.varint()]
    const lastRecord = readRevisionId(reader)
    reader.end()
    if (!batchMarkerKey(number).equals(key)) throw new DecodeError('a batch marker is stored under the wrong key')
    return { number, oldest, recordBytes, lastRecord: isSameChange(lastRecord, NO_RECORD) ? undefined : lastRecord }
  } catch (error) {
    throw new StateCorruptionError(where, messageOf(error), error)
  }
}

const NO_RECORD: RevisionId = { revision: 0, sub: 0 }

const gapError = (where: string, from: number, to: number): StateCorruptionError =>
  new StateCorruptionError(where, `batches ${from} to ${to - 1} are missing, but later ones exist`)
