// Applies `purge`. The command records which values of a key are erased. Stored results that contain one of those
// values are replaced with tombstones. The command changes neither the key nor the revision of the store.
import type { CommandResult, KeyEntry, TxnOperationResult } from '../../api/command-results.ts'
import { decodeResult, encodeResult } from '../../api/codec/result-codec.ts'
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import type { CoordinationTables } from '../tables/coordination-tables.ts'
import { unlessTombstone, type KeyWriter } from './key-writer.ts'
import { encodePurge, purgeRow } from '../history/purges.ts'
import { readsOfRows } from './read-plan.ts'
import type { ResultFilter, ResultRow } from '../tables/stored-results.ts'
import { rowOf, type RowWriter } from '../tables/rows.ts'
import { KEYS_PER_SLICE, type Steps } from './slices.ts'
import type { KeyPointer } from '../types.ts'

/** The size of the stored results that one slice searches. */
const SLICE_BYTES = 1_048_576

export interface PurgeContext {
  readonly keys: KeyWriter
  readonly tables: CoordinationTables
  readonly writer: RowWriter
  /** The index of the entry being applied. */
  readonly index: number
}

export function* executePurge(key: KeyString, { keys, tables, writer, index }: PurgeContext): Steps<CommandResult> {
  yield { pointers: [key], records: [], ranges: [] }
  const last = keys.last(key)
  const current = unlessTombstone(last)
  const row = tables.purgeRows.get(key) ?? rowOf(purgeRow(key))
  tables.purgeRows.set(key, row)
  writer.write(row, encodePurge({ before: last?.at ?? { revision: keys.revision + 1, sub: 0 }, index }))
  const filter = tombstoning(key, current)
  for (const slice of slicesOf(tables.sessions.resultRows(), tables.idempotency.resultRows())) {
    const wanted = slice.flatMap(({ wanted }) => (wanted === undefined || writer.isKept(wanted) ? [] : [wanted]))
    yield wanted.length > 0 ? readsOfRows(wanted) : 'pause'
    for (const results of slice) results.replace(filter, writer)
    if (keys.mustFlush) yield 'flush'
  }
  return { kind: 'purged', revision: keys.revision, index, currentRevision: current?.at.revision ?? 0 }
}

function* slicesOf(...tables: readonly Iterable<ResultRow>[]): Generator<readonly ResultRow[]> {
  let slice: ResultRow[] = []
  let sizeBytes = 0
  for (const table of tables) {
    for (const row of table) {
      sizeBytes += row.sizeBytes
      if (slice.push(row) < KEYS_PER_SLICE && sizeBytes < SLICE_BYTES) continue
      yield slice
      slice = []
      sizeBytes = 0
    }
  }
  if (slice.length > 0) yield slice
}

/**
 * Returns a filter that replaces each result containing an earlier value of the key with a tombstone. The tombstone
 * still prevents a retry from being executed.
 */
function tombstoning(key: KeyString, current: KeyPointer | undefined): ResultFilter {
  const keyBytes = keyToBytes(key)
  const isErased = (entry: KeyEntry): boolean =>
    entry.key === key &&
    entry.value.length > 0 &&
    (entry.modRevision !== current?.at.revision || entry.version !== current.version)
  return (encoded) => {
    // Most results do not mention the key, and need not be decoded.
    if (!Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length).includes(keyBytes)) return undefined
    const result = decodeResult(encoded)
    if (!entriesIn(result).some(isErased)) return undefined
    return encodeResult({ kind: 'refused', revision: result.revision, reason: 'result-purged' })
  }
}

function entriesIn(result: CommandResult | TxnOperationResult): readonly KeyEntry[] {
  if (result.kind === 'txn') return result.results.flatMap(entriesIn)
  if (result.kind === 'range') return result.entries
  return 'previous' in result && result.previous !== undefined ? [result.previous] : []
}
