// Migrates a state that was last written by a release without the read fence (read-fence.ts). Such a state may contain
// two versions of a key that a later LevelDB compaction would reorder. The migration writes every row again, and the
// new version hides both old ones. Records are written only once, so at worst a removed record returns, to which no
// pointer refers. They are not migrated.
import { ByteWriter } from '../../../lib/bytes.ts'
import type { LogIndex } from '../../../raft/types.ts'
import type { Logger } from '../../../node/ports.ts'
import type { EngineLimiter } from './engine-limiter.ts'
import { scanRows, type EngineBatch, type StateEngine } from './engine.ts'
import { KEYSPACE, NODE_KEY } from '../format/keys.ts'
import { beginValue, sealValue } from '../format/stored-value.ts'

const ROWS_PER_CALL = 1_000
const BATCH_BYTES = 4 * 1024 * 1024
const ROWS_PER_MESSAGE = 1_000_000

/**
 * Adds the index of the batch's last entry to the batch. If the stored index later differs from the applied index, an
 * older release has written to the state in between.
 */
export function writeFencedIndex(batch: EngineBatch, writer: ByteWriter, index: LogIndex): void {
  beginValue(writer.reset()).varint(index)
  batch.put(NODE_KEY.fenced, sealValue(writer, NODE_KEY.fenced))
}

export interface FenceMigrationOptions {
  readonly engine: StateEngine
  readonly limiter: EngineLimiter
  readonly where: string
  readonly logger: Logger
}

export async function migrateRows(
  { engine, limiter, where, logger }: FenceMigrationOptions,
  index: LogIndex,
): Promise<void> {
  const all = { gte: Buffer.of(0), lt: Buffer.of(KEYSPACE.records) }
  let batch = engine.batch()
  let bytes = 0
  let count = 0
  for await (const rows of scanRows(engine, limiter, all, ROWS_PER_CALL)) {
    for (const [key, value] of rows) {
      batch.put(key, value)
      bytes += key.length + value.length
    }
    count += rows.length
    if (count % ROWS_PER_MESSAGE === 0) logger.info({ where, keys: count }, 'migrating the state to this release')
    if (bytes < BATCH_BYTES) continue
    const full = batch
    await limiter.run(() => full.write())
    batch = engine.batch()
    bytes = 0
  }
  writeFencedIndex(batch, new ByteWriter(), index)
  await limiter.run(() => batch.write())
  logger.info({ where, keys: count }, 'migrated the state to this release: rewrote its keys')
}
