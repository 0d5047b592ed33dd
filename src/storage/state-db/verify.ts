// Verifies an offline state completely: its batch markers, its digest, and the checksum of every record.
import type { KvMeta } from '../../kv/types.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { EngineLimiter } from './disk/engine-limiter.ts'
import { scanRows, type EngineStore } from './disk/engine.ts'
import { readTrustedMeta, recoverWrites } from './disk/stored-state.ts'
import { StateCorruptionError } from './format/errors.ts'
import { recordsAfter } from './format/keys.ts'
import { decodeRecord } from './format/record-codec.ts'
import { checkState, type StateCheckOptions } from './snapshots/state-check.ts'

const ROWS_PER_CALL = 256

/** The state must be a copy, because opening writes to it. `where` names the original. */
export async function verifyStored(
  store: EngineStore,
  number: number,
  where: string,
  options: StateCheckOptions,
): Promise<KvMeta> {
  const engine = await store.open(number, 'existing')
  const limiter = new EngineLimiter()
  try {
    await recoverWrites(engine, limiter, where)
    const { meta } = await readTrustedMeta(engine, limiter, where)
    options.onProgress?.(0, meta)
    await checkState({ ...options, engine, limiter, where }, meta)
    for await (const rows of scanRows(engine, limiter, recordsAfter(0), ROWS_PER_CALL))
      for (const [key, stored] of rows) decodeRecord(key, stored)
    return meta
  } catch (error) {
    throw error instanceof DecodeError ? new StateCorruptionError(where, error.message, error) : error
  } finally {
    await engine.close()
  }
}
