// The entry point of the state database, used by the server and the simulator. README.md explains the design.
import type { KvMeta } from '../../kv/types.ts'
import type { Clock, ClusterConfiguration, Logger, StateStorage } from '../../node/ports.ts'
import type { FileSystem } from '../file-system.ts'
import { nodeFileSystem } from '../node-file-system.ts'
import { LEVELDB_MAPS_FILES } from '../../platform/files.ts'
import type { EngineStore } from './disk/engine.ts'
import { LEVELDB_DEFAULTS, MAPPED_FILES_MAX, type LevelDbOptions } from './disk/leveldb-options.ts'
import { LevelDbStore } from './disk/leveldb-store.ts'
import { PARTITION_LIMITS } from './history/partition-rule.ts'
import type { RowDigest } from './disk/rows.ts'
import type { RecordDigest } from './snapshots/state-check.ts'
import type { StateDbLimits } from './limits.ts'
import { openStateDirectory } from './state-storage.ts'
import type { TornStateOptions } from './torn-state.ts'
import { keepFilesUnmapped } from './disk/unmapped-files.ts'

export { openFileShare, staggeredBufferSize } from './disk/leveldb-options.ts'
export { SnapshotStreamError, StateCorruptionError, StateDirectoryError } from './format/errors.ts'

const MiB = 1024 * 1024

const STATE_DEFAULTS: StateDbLimits = {
  cacheBytesMax: 32 * MiB,
  indexSpareBytes: 4 * MiB,
  indexPageBytes: 4_000,
  tableBytesMax: 32 * MiB,
  batchBytes: 4 * MiB,
  batchDelayMs: 300,
  smallBatchDelayMs: 3_000,
  partitions: PARTITION_LIMITS,
}

export interface OpenStateOptions extends Partial<StateDbLimits>, Pick<TornStateOptions, 'isInLog'> {
  /** `groups/0` of a data directory, which must exist. It contains the `pointer` file and the `state` directory. */
  readonly directory: string
  /** The initial state of a new store; ignored if a state exists. */
  readonly initial: { readonly configuration: ClusterConfiguration; readonly meta: KvMeta }
  /** Computes a live record's contribution to the digest, as the state machine defines it. Used to verify states. */
  readonly recordDigest: RecordDigest
  /** Computes a row's contribution to the digest. */
  readonly rowDigest: RowDigest
  readonly clock: Clock
  readonly logger: Logger
  readonly leveldb?: Partial<LevelDbOptions>
  /**
   * Replace a corrupt state with an empty one and wait for a snapshot from the leader. By default, opening fails
   * instead.
   */
  readonly mayRepair?: boolean
  /** Called with the index of a purge when it finishes, to remove retired contents of the data directory. */
  readonly eraseRetired?: (index: number) => Promise<void>
  /** The file system for the pointer file. Defaults to the local one. */
  readonly fileSystem?: FileSystem
  /** Defaults to LevelDB in `directory`. The simulator passes an in-memory store. */
  readonly store?: EngineStore
}

/**
 * Makes LevelDB read the files of all states opened later instead of mapping them into memory. If that fails, the
 * returned options limit the number of open files. Temporarily creates `maps` in `directory`.
 */
export async function prepareLevelDb(directory: string, logger?: Logger): Promise<Partial<LevelDbOptions>> {
  if (!LEVELDB_MAPS_FILES) return {}
  try {
    await keepFilesUnmapped(`${directory}/maps`)
    return {}
  } catch (error) {
    logger?.warn(
      { error: String(error) },
      'LevelDB maps its files into memory (higher memory use, slower disk reads); the data directory should support hard links',
    )
    return { maxOpenFiles: MAPPED_FILES_MAX }
  }
}

/** Opens the current state or creates the first one. Removes leftovers of earlier crashes. */
export async function openStateStorage(options: OpenStateOptions): Promise<StateStorage> {
  const { directory, initial, recordDigest, rowDigest, clock, logger, fileSystem = nodeFileSystem } = options
  const leveldb = { ...LEVELDB_DEFAULTS, ...options.leveldb }
  const store = options.store ?? new LevelDbStore(`${directory}/state`, fileSystem, leveldb)
  const limits: StateDbLimits = {
    cacheBytesMax: options.cacheBytesMax ?? STATE_DEFAULTS.cacheBytesMax,
    indexSpareBytes: options.indexSpareBytes ?? STATE_DEFAULTS.indexSpareBytes,
    indexPageBytes: options.indexPageBytes ?? STATE_DEFAULTS.indexPageBytes,
    tableBytesMax: options.tableBytesMax ?? STATE_DEFAULTS.tableBytesMax,
    batchBytes: options.batchBytes ?? STATE_DEFAULTS.batchBytes,
    batchDelayMs: options.batchDelayMs ?? STATE_DEFAULTS.batchDelayMs,
    smallBatchDelayMs: options.smallBatchDelayMs ?? STATE_DEFAULTS.smallBatchDelayMs,
    partitions: options.partitions ?? STATE_DEFAULTS.partitions,
  }
  return await openStateDirectory({
    directory,
    fileSystem,
    store,
    initial,
    recordDigest,
    rowDigest,
    clock,
    logger,
    limits,
    mayRepair: options.mayRepair ?? false,
    isInLog: options.isInLog,
    eraseRetired: options.eraseRetired,
  })
}
