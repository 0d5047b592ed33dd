// Encodes a generation of the write-behind table into a batch.
import { ByteWriter } from '../../../lib/bytes.ts'
import { writeConfiguration } from '../../../node/configuration-codec.ts'
import type { EngineBatch, StateBatch } from '../disk/engine.ts'
import { META_KEY, NODE_KEY, pointerKey, purgeListKey, recordKey } from '../format/keys.ts'
import { stateFormatOf, writeCheckpoints, writeMeta } from '../format/meta-codec.ts'
import { writeFencedIndex } from '../disk/fence-migration.ts'
import { writeGarbageHint } from '../disk/garbage-hint.ts'
import { RowEncoder } from '../disk/rows.ts'
import { beginValue, sealValue } from '../format/stored-value.ts'
import type { Generation } from './table.ts'

/** Encoding yields to the event loop after this many operations, which take about a millisecond. */
const OPERATIONS_PER_TURN = 512

/**
 * Adds the generation to the batch, which copies the bytes. The caller should let the event loop run at each `yield`.
 */
export function* encodeGeneration(generation: Generation, batch: StateBatch): Generator<void> {
  let operations = 0
  const { changes } = generation
  for (let change = 0; change < changes.count; change++) {
    batch.put(changes.recordKey(change), changes.storedRecord(change))
    if (++operations % OPERATIONS_PER_TURN === 0) yield
  }
  for (const [key, list] of generation.purgeLists.take()) batch.put(key, list)
  for (let change = 0; change < changes.count; change++) {
    if (changes.isReplaced(change)) continue
    batch.put(changes.pointerKey(change), changes.storedPointer(change))
    if (++operations % OPERATIONS_PER_TURN === 0) yield
  }
  for (const key of generation.removedKeys()) {
    batch.delete(pointerKey(key))
    if (++operations % OPERATIONS_PER_TURN === 0) yield
  }
  const { kept, records, purgedLists } = generation.removal
  for (const [key, value] of kept) {
    batch.keep(key, value)
    if (++operations % OPERATIONS_PER_TURN === 0) yield
  }
  for (const at of records) {
    batch.delete(recordKey(at))
    if (++operations % OPERATIONS_PER_TURN === 0) yield
  }
  for (const last of purgedLists) batch.delete(purgeListKey(last))
  const rows = new RowEncoder()
  for (const { row, value } of generation.rows.all()) {
    const key = rows.key(row.key)
    if (value === undefined) batch.delete(key)
    else batch.put(key, rows.value(key, value))
    if (++operations % OPERATIONS_PER_TURN === 0) yield
  }
  encodeNotes(generation, batch, new ByteWriter())
}

function encodeNotes(generation: Generation, batch: EngineBatch, writer: ByteWriter): void {
  const { meta, checkpoints, configuration, removal } = generation
  const put = (key: Buffer, write: (into: ByteWriter) => void): void => {
    beginValue(writer.reset())
    write(writer)
    batch.put(key, sealValue(writer, key))
  }
  if (checkpoints !== undefined) put(META_KEY.digests, (into) => writeCheckpoints(into, checkpoints))
  if (configuration !== undefined) put(META_KEY.configuration, (into) => writeConfiguration(into, configuration))
  const { progress, sweptBelow, hint } = removal
  if (progress !== undefined) put(NODE_KEY.history, (into) => into.varint(progress))
  if (sweptBelow !== undefined) put(META_KEY.swept, (into) => into.varint(sweptBelow))
  if (hint !== undefined) put(NODE_KEY.garbage, (into) => writeGarbageHint(into, hint))
  if (meta === undefined) return
  writeFencedIndex(batch, writer, meta.index)
  put(META_KEY.applied, (into) => writeMeta(into, meta))
  // The format of cluster version 1 was written when the state was created, but a journal replaces it.
  if (meta.clusterVersion > 1 || generation.flushed !== undefined)
    put(META_KEY.format, (into) => into.varint(stateFormatOf(meta.clusterVersion)))
}
