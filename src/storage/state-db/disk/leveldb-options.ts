// The settings of LevelDB's databases (src/storage/state-db/disk/README.md#settings).

const KiB = 1024
const MiB = 1024 * KiB

export interface LevelDbOptions {
  /**
   * Memtable sizes for the record databases and the main database. Each database may hold two memtables at a time, and
   * its log files grow to the same size.
   */
  readonly recordsBufferSize: number
  readonly mainBufferSize: number
  /**
   * Size of LevelDB's block cache, which serves listings of adjacent records. Point reads use the state's own cache
   * (cache.ts).
   */
  readonly cacheSize: number
  /**
   * LevelDB keeps the index and filter of each open file in memory, and for a mapped file also every page it has read.
   */
  readonly maxOpenFiles: number
  readonly maxFileSize: number
  readonly blockSize: number
  /** Called when a database has been opened. The function that it returns is called before the database is closed. */
  readonly onOpen?: (directory: string) => () => void
}

export const LEVELDB_DEFAULTS: LevelDbOptions = {
  recordsBufferSize: 8 * MiB,
  mainBufferSize: 16 * MiB,
  cacheSize: 1 * MiB,
  maxOpenFiles: 1000,
  maxFileSize: 2 * MiB,
  blockSize: 4 * KiB,
}

/** Maximum difference between the memtable sizes of replicas, as a fraction of the largest. */
const BUFFER_SPREAD = 0.35
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2

/**
 * Gives each replica a different memtable size. Replicas receive the same changes at the same time, so with equal sizes
 * their LevelDB compactions would coincide and slow down the majority. With simple size ratios such as 5:4:3,
 * compactions would still coincide regularly, so the sizes are derived from the golden ratio
 * (src/storage/state-db/disk/README.md#staggering). `memberIndex` is the node's zero-based position among the members.
 */
export const staggeredBufferSize = (memberIndex: number): Pick<LevelDbOptions, 'mainBufferSize'> => ({
  mainBufferSize: Math.round(
    LEVELDB_DEFAULTS.mainBufferSize * (1 - BUFFER_SPREAD * ((memberIndex * GOLDEN_RATIO) % 1)),
  ),
})

/**
 * The number of databases usually open at once: two each for the current state, a copy and a received state, plus
 * partitions.
 */
const DATABASES = 8

/** Divides `filesMax`, the process-wide limit of open database files, among the databases. */
export const openFileShare = (filesMax: number): Pick<LevelDbOptions, 'maxOpenFiles'> => ({
  maxOpenFiles: Math.min(LEVELDB_DEFAULTS.maxOpenFiles, Math.max(MAPPED_FILES_MAX, Math.floor(filesMax / DATABASES))),
})

/** The open file limit used when LevelDB maps its files. It is the minimum that LevelDB accepts. */
export const MAPPED_FILES_MAX = 64

export interface DatabaseOptions extends LevelDbOptions {
  readonly writeBufferSize: number
  readonly compression: boolean
}
