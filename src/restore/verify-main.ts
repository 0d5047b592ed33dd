// The child process of verified-copy.ts. It rebuilds state 1 in a directory of copies.
import { recordHash, rowHash } from '../kv/digest.ts'
import type { KvMeta } from '../kv/types.ts'
import { asError } from '../lib/errors.ts'
import { guardRestore } from '../server/memory-guard.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { LEVELDB_DEFAULTS } from '../storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../storage/state-db/disk/leveldb-store.ts'
import { StateCorruptionError } from '../storage/state-db/format/errors.ts'
import { prepareLevelDb } from '../storage/state-db/index.ts'
import { salvageState } from '../storage/state-db/salvage.ts'
import { verifyStored } from '../storage/state-db/verify.ts'
import { systemClock } from '../system-clock.ts'
import { provesDamage } from './damage.ts'

/** Which part of a state must be intact. */
export type VerifyScope = 'current-data' | 'everything'

export type VerifyOutcome =
  /** `state` is the number of the copy that has passed. */
  | { readonly kind: 'passed'; readonly state: number; readonly meta: KvMeta }
  | { readonly kind: 'damaged'; readonly detail: string }
  | { readonly kind: 'failed'; readonly code: string; readonly message: string }

export type VerifyMessage = VerifyOutcome | { readonly kind: 'progress'; readonly keys: number; readonly meta: KvMeta }

const PROGRESS_EVERY_MS = 100
let reportedAtMs = -Infinity

function onProgress(keys: number, meta: KvMeta): void {
  if (systemClock.now() - reportedAtMs < PROGRESS_EVERY_MS) return
  reportedAtMs = systemClock.now()
  process.send!({ kind: 'progress', keys, meta } satisfies VerifyMessage)
}

async function run(directory: string, scope: VerifyScope): Promise<VerifyOutcome> {
  const leveldb = { ...LEVELDB_DEFAULTS, ...(await prepareLevelDb(directory)) }
  const store = new LevelDbStore(directory, nodeFileSystem, leveldb)
  const options = { recordDigest: recordHash, rowDigest: rowHash, clock: systemClock, onProgress }
  const state = (await store.isTorn(1)) ? 2 : 1
  if (state === 2) await store.copy(1, 2, 'repairing')
  if (scope === 'everything') await verifyStored(store, state, store.describe(state), options)
  return { kind: 'passed', state: state + 1, meta: await salvageState(store, state, options) }
}

function outcomeOf(error: Error & { readonly code?: unknown }): VerifyOutcome {
  if (error instanceof StateCorruptionError) return { kind: 'damaged', detail: error.detail }
  const { code, message } = error
  if (provesDamage(error)) return { kind: 'damaged', detail: message }
  return { kind: 'failed', code: typeof code === 'string' ? code : 'INTERNAL', message }
}

// The parent process takes the rest of 512 MiB.
guardRestore(384)
process.on('disconnect', () => process.exit())
void run(process.argv[2]!, process.argv[3] as VerifyScope)
  .catch((error: unknown) => outcomeOf(asError(error)))
  .then((outcome) => process.send!(outcome, () => process.disconnect!()))
