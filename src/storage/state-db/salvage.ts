// Rebuilds a state that may be damaged. It transfers a snapshot that has only the latest record of each key, so the
// result has passed the checks of any snapshot and shares no file with the original. Historical reads would fail on it,
// so it is only for a restore, which discards the history.
import { ByteWriter } from '../../lib/bytes.ts'
import type { KvMeta } from '../../kv/types.ts'
import type { Clock } from '../../node/ports.ts'
import { EngineLimiter } from './disk/engine-limiter.ts'
import { scanRows, type Engine, type EngineRange, type EngineRow, type EngineStore } from './disk/engine.ts'
import { readStoredMeta, recoverWrites } from './disk/stored-state.ts'
import { corruptionAt } from './format/decode-stored.ts'
import { SnapshotStreamError, StateCorruptionError } from './format/errors.ts'
import { isRecordKey, KEYSPACE, keyspaceRange, META_KEY, recordKey } from './format/keys.ts'
import { decodePointer } from './format/record-codec.ts'
import { beginValue, sealValue } from './format/stored-value.ts'
import { StateReceiver } from './snapshots/snapshot-receiver.ts'
import { OpenSnapshots } from './snapshots/snapshot-sender.ts'
import type { StateCheckOptions } from './snapshots/state-check.ts'

const POINTERS_PER_CALL = 4_096
const NO_VALUE = Buffer.alloc(0)
/** Few, because each may hold a value of the maximum size. */
const RECORDS_PER_CALL = 32

/** Creates the state `from + 1`, and returns its metadata. Throws if anything but the history is damaged. */
export async function salvageState(
  store: EngineStore,
  from: number,
  options: StateCheckOptions & { readonly clock: Clock },
): Promise<KvMeta> {
  const [where, number, limiter] = [store.describe(from), from + 1, new EngineLimiter()]
  const damaged = await store.open(from, 'existing')
  let latest: Engine | undefined
  try {
    await recoverWrites(damaged, limiter, where)
    const { meta } = await readStoredMeta(damaged, where)
    options.onProgress?.(0, meta)
    await skipSweep(damaged, meta)
    latest = await store.open(number + 1, 'new')
    const engine = await withoutHistory(damaged, latest, limiter, where, (keys) => options.onProgress?.(keys, meta))
    const copy = async () => ({ engine, where, dispose: async () => {} })
    const run = <T>(call: () => Promise<T>): Promise<T> => limiter.run(call)
    const snapshot = await new OpenSnapshots({ ...options, where, copy, run, operationCount: () => 0 }).open()
    const receiver = new StateReceiver({ ...options, store, number, limiter }, await store.open(number, 'new'))
    try {
      for await (const chunk of snapshot.chunks()) await receiver.write(chunk)
      await receiver.finish()
      return meta
    } catch (error) {
      // The stream has crossed no network, so the fault is in its source.
      throw error instanceof SnapshotStreamError ? new StateCorruptionError(where, error.message, error) : error
    } finally {
      await snapshot.close()
      await receiver.abort()
    }
  } finally {
    await damaged.close()
    await latest?.close()
    await store.remove(number + 1)
  }
}

/** An unfinished sweep would read the history, and has nothing left to remove. */
async function skipSweep(engine: Engine, { retained }: KvMeta): Promise<void> {
  if (retained.forgottenBelow === 0) return
  const batch = engine.batch()
  batch.put(META_KEY.swept, sealValue(beginValue(new ByteWriter()).varint(retained.forgottenBelow), META_KEY.swept))
  await batch.write()
}

/**
 * Returns an engine whose scans skip replaced records. They are not even read, which could crash LevelDB. The empty
 * engine `latest` sorts the keys of the other records, which need not fit in memory.
 */
async function withoutHistory(
  engine: Engine,
  latest: Engine,
  limiter: EngineLimiter,
  where: string,
  onProgress: (keys: number) => void,
): Promise<Engine> {
  for await (const rows of scanRows(engine, limiter, keyspaceRange(KEYSPACE.pointers), POINTERS_PER_CALL)) {
    const batch = latest.batch()
    for (const [key, stored] of rows) batch.put(recordKey(decodePointer(key, stored).at), NO_VALUE)
    await batch.write()
  }
  let done = 0
  const recordsIn = async (range: EngineRange): Promise<EngineRow[]> => {
    onProgress(done)
    const keys = (await latest.rows(range, RECORDS_PER_CALL)).map(([key]) => key)
    done += keys.length
    return (await engine.getMany(keys)).map((stored, nth) => {
      if (stored === undefined) throw corruptionAt(where, keys[nth]!, 'the latest record of a key is missing')
      return [keys[nth]!, stored]
    })
  }
  const rows: Engine['rows'] = (range, rowsMax) =>
    isRecordKey(range.gte) ? recordsIn(range) : engine.rows(range, rowsMax)
  // A snapshot only reads.
  return { rows, getMany: (keys) => engine.getMany(keys) } as Engine
}
