// Implements Engine and EngineStore on LevelDB. Keys and values are always byte arrays: with string keys, the binding's
// synchronous read may return another key's value if a multi-byte character crosses the end of its buffer.
import { promises as fs } from 'node:fs'
import type { ClassicLevel } from 'classic-level'
import { Level } from 'level'
import { FileSystemError } from '../../errors.ts'
import { directoryOf, type FileSystem } from '../../file-system.ts'
import { explainLockFailure } from '../../leveldb-lock-error.ts'
import { replaceSmallFile } from '../../small-file.ts'
import type { Distrust } from '../../../node/ports.ts'
import { writeLabel } from './distrust-codec.ts'
import { SET_ASIDE } from './distrust.ts'
import {
  bytesOfRows,
  ROWS_BYTES,
  type CompactedSlice,
  type Engine,
  type EngineBatch,
  type EngineRow,
  type EngineStore,
  type PartitionName,
  type EngineRange,
  type StateEngine,
} from './engine.ts'
import { StateCorruptionError, StateDirectoryError } from '../format/errors.ts'
import { isRecordKey } from '../format/keys.ts'
import { copyDatabase, copyRepaired, prepareDatabaseCopy } from './leveldb-copy.ts'
import { withCorruptFile } from './leveldb-corruption.ts'
import { keepLogs, releaseLogs } from './leveldb-logs.ts'
import { currentManifest } from './leveldb-manifest.ts'
import { findLiveDamage } from './live-damage.ts'
import { BEFORE_RECORDS, SliceCompactor } from './leveldb-slices.ts'
import { FIRST_PARTITION, PartitionedEngine, type PartitionStore } from './partitioned-engine.ts'
import { ReopeningEngine } from './reopening-engine.ts'
import { hasTornManifest } from './torn-manifest.ts'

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

/** An empty directory with this name marks a main database that uses large blocks (reopening-engine.ts). */
const LARGE_BLOCKS_MARKER = 'large-blocks'
const LARGE_BLOCK_BYTES = 128 * KiB

/**
 * The manifest with which LevelDB creates a database. It is never synced, so it may be empty after a power failure.
 * Opening replaces it with a synced one before any write is accepted, and that step completes the creation.
 */
const UNSYNCED_MANIFEST = 'MANIFEST-000001'

type Database = ClassicLevel<Buffer, Buffer>

/** Returns keys as strings. The bounds of a range need not be UTF-8, so they are passed to the binding as bytes. */
const TEXT_KEYS = {
  name: 'text-keys',
  format: 'utf8',
  encode: (bound: Buffer | string) => bound as string,
  decode: (key: string) => key,
} as const

class LevelDbBatch implements EngineBatch {
  readonly #batch: ReturnType<Database['batch']>
  readonly #where: string
  #deletesRecords = false

  constructor(db: Database, where: string) {
    this.#batch = db.batch()
    this.#where = where
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#batch.put(key as Buffer, value as Buffer)
  }

  delete(key: Uint8Array): void {
    this.#batch.del(key as Buffer)
    this.#deletesRecords ||= isRecordKey(key)
  }

  async write(): Promise<void> {
    if (this.#batch.length === 0) return await this.#batch.close()
    if (this.#deletesRecords) this.#batch.del(BEFORE_RECORDS)
    try {
      await this.#batch.write({ sync: true })
    } catch (error) {
      throw await withCorruptFile(this.#where, error)
    }
  }
}

async function logBytesIn(directory: string): Promise<number> {
  const logs = (await fs.readdir(directory)).filter((name) => name.endsWith('.log'))
  const files = await Promise.all(logs.map((name) => fs.stat(`${directory}/${name}`)))
  return files.reduce((sum, { size }) => sum + size, 0)
}

class LevelDbEngine implements Engine {
  readonly #db: Database
  readonly #where: string
  readonly #onClose: (() => void) | undefined
  readonly #slices: SliceCompactor
  #logBytes = 0

  constructor(db: Database, where: string, maxFileSize: number, onClose: (() => void) | undefined) {
    this.#db = db
    this.#slices = new SliceCompactor(db, maxFileSize)
    this.#onClose = onClose
    this.#where = where
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    try {
      return await this.#db.getMany([...keys])
    } catch (error) {
      throw await withCorruptFile(this.#where, error)
    }
  }

  batch(): EngineBatch {
    return new LevelDbBatch(this.#db, this.#where)
  }

  async rows(range: EngineRange, rowsMax: number): Promise<readonly EngineRow[]> {
    if (range.expectsText === true) {
      // Each buffer that the binding returns has its own allocation, which costs several times as much as a string.
      // Decoding is lossless unless it has inserted a replacement character.
      const rows = await this.#read<string>(range, rowsMax, TEXT_KEYS)
      if (!rows.some(([key]) => key.includes('\uFFFD'))) return rows.map(([key, value]) => [Buffer.from(key), value])
    }
    return await this.#read<Buffer>(range, rowsMax, 'buffer')
  }

  async #read<Key extends Buffer | string>(
    { gte, lt, isReverse = false }: EngineRange,
    rowsMax: number,
    keyEncoding: 'buffer' | typeof TEXT_KEYS,
  ): Promise<readonly (readonly [Key, Buffer])[]> {
    const iterator = this.#db.iterator<Buffer | string, Buffer>({
      keyEncoding,
      gte,
      lt,
      reverse: isReverse,
      highWaterMarkBytes: ROWS_BYTES,
      fillCache: false,
    })
    try {
      const rows = (await iterator.nextv(rowsMax)) as [Key, Buffer][]
      // A closed iterator keeps a native copy of its last rows until it is collected, and V8 does not count that
      // memory. An empty read frees the copy.
      if (bytesOfRows(rows) >= ROWS_BYTES / 4) {
        iterator.seek(lt)
        await iterator.nextv(1)
      }
      return rows
    } catch (error) {
      throw await withCorruptFile(this.#where, error)
    } finally {
      await iterator.close()
    }
  }

  async approximateSize(range?: EngineRange): Promise<number> {
    if (range !== undefined) return await this.#db.approximateSize(range.gte, range.lt)
    // LevelDB counts only its tables, but recent writes are in its log.
    return (await this.#measureLogs()) + (await this.#db.approximateSize(Buffer.of(0), Buffer.of(255)))
  }

  /** Keeps the previous size if a log has just been deleted, or if no file descriptor is free. */
  async #measureLogs(): Promise<number> {
    this.#logBytes = await logBytesIn(this.#db.location).catch(() => this.#logBytes)
    return this.#logBytes
  }

  async compactSlice(range: EngineRange, onProgress: () => void): Promise<CompactedSlice> {
    return await this.#slices.compact(range, await this.#measureLogs(), onProgress)
  }

  /** Compacting an empty key range only flushes the memtable. */
  async flushMemtable(): Promise<void> {
    await this.#db.compactRange(Buffer.of(255), Buffer.of(255))
  }

  async close(): Promise<void> {
    this.#onClose?.()
    this.#slices.close()
    // If the log file was deleted, only the memtable has the latest batches. The next opening reports any other loss.
    const names = await fs.readdir(this.#db.location).catch(() => undefined)
    if (names?.some((name) => name.endsWith('.log')) === false) await this.flushMemtable()
    await this.#db.close()
  }
}

interface DatabaseOptions extends LevelDbOptions {
  readonly writeBufferSize: number
  readonly compression: boolean
}

/**
 * The partitions of a state, in its `records` directory. Each subdirectory is named after the partition's number and
 * first revision: `0-0`, `1-260000`, and so on. A partition stored in the first partition's database has a
 * directory without a database, with the suffix `.first`.
 */
class LevelDbPartitions implements PartitionStore {
  readonly where: string
  readonly #fileSystem: FileSystem
  readonly #options: DatabaseOptions

  constructor(where: string, fileSystem: FileSystem, options: LevelDbOptions) {
    this.where = where
    this.#fileSystem = fileSystem
    // Compressing values rarely pays off (src/storage/state-db/disk/README.md#settings).
    this.#options = { ...options, writeBufferSize: options.recordsBufferSize, compression: false }
  }

  /** Lists the partitions, and removes any temporary directories left by a crash. */
  async list(): Promise<readonly PartitionName[]> {
    const partitions: PartitionName[] = []
    for (const folder of await this.#fileSystem.readDirectory(this.#folder)) {
      const [, number, from, kind] = /^([0-9]+)-([0-9]+)(?:\.(first|new|old))?$/.exec(folder) ?? []
      if (number === undefined) continue
      if (kind === 'new' || kind === 'old') await removeFolder(`${this.#folder}/${folder}`)
      else
        partitions.push({
          number: Number(number),
          from: Number(from),
          hasOwnDatabase: number !== '0' && kind !== 'first',
        })
    }
    return partitions
  }

  /** Creates the directory under a temporary name first, so that `list` removes it after a crash. */
  async make(name: PartitionName): Promise<void> {
    const unfinished = `${this.#folder}/${name.number}-${name.from}.new`
    await this.#fileSystem.makeDirectory(this.#folder)
    await removeFolder(unfinished)
    if (hasDatabase(name)) await (await openDatabase(unfinished, 'new', this.#options)).close()
    else await this.#fileSystem.makeDirectory(unfinished)
    // LevelDB does not sync the directory after it has switched to a synced manifest.
    if (hasDatabase(name)) await this.#fileSystem.syncDirectory(unfinished)
    // Cleanup jobs delete empty directories.
    else await replaceSmallFile(this.#fileSystem, `${unfinished}/keep`, name)
    await this.#fileSystem.rename(unfinished, this.#pathOf(name))
    await this.#fileSystem.syncDirectory(this.#folder)
  }

  async open(name: PartitionName): Promise<Engine> {
    return await openDatabase(this.#pathOf(name), 'existing', this.#options)
  }

  async remove(name: PartitionName): Promise<void> {
    const unwanted = `${this.#folder}/${name.number}-${name.from}.old`
    await this.#fileSystem.rename(this.#pathOf(name), unwanted)
    await this.#fileSystem.syncDirectory(this.#folder)
    await removeFolder(unwanted)
  }

  /** Copies all partitions into the `records` directory of another state. */
  async copy(where: string, copy: typeof copyRepaired): Promise<void> {
    const folder = `${where}/records`
    await this.#fileSystem.makeDirectory(folder)
    for (const name of await this.list()) {
      const copied = `${folder}/${folderOf(name)}`
      await this.#fileSystem.makeDirectory(copied)
      if (hasDatabase(name)) await copy(this.#pathOf(name), copied)
    }
  }

  async sync(): Promise<void> {
    for (const name of await this.list()) await this.#fileSystem.syncDirectory(this.#pathOf(name))
    await this.#fileSystem.syncDirectory(this.#folder)
  }

  get #folder(): string {
    return `${this.where}/records`
  }

  #pathOf(name: PartitionName): string {
    return `${this.#folder}/${folderOf(name)}`
  }
}

const folderOf = (name: PartitionName): string => `${name.number}-${name.from}${hasDatabase(name) ? '' : '.first'}`

const hasDatabase = ({ number, hasOwnDatabase }: PartitionName): boolean =>
  hasOwnDatabase || number === FIRST_PARTITION.number

/**
 * Stores states in the subdirectories `1`, `2`, and so on. Each contains a main database and, under `records`, the
 * record databases.
 */
export class LevelDbStore implements EngineStore {
  readonly #directory: string
  readonly #fileSystem: FileSystem
  readonly #options: LevelDbOptions

  constructor(directory: string, fileSystem: FileSystem, options: LevelDbOptions) {
    this.#directory = directory
    this.#fileSystem = fileSystem
    this.#options = options
  }

  describe(number: number): string {
    return `${this.#directory}/${number}`
  }

  async list(): Promise<readonly number[]> {
    if ((await this.#fileSystem.stat(this.#directory)) === undefined) return []
    const names = await this.#fileSystem.readDirectory(this.#directory)
    return names
      .filter((name) => /^[1-9][0-9]{0,14}$/.test(name))
      .map(Number)
      .sort((a, b) => a - b)
  }

  /** The main database is created last, so a state without it is incomplete. */
  async isBlank(number: number): Promise<boolean> {
    const where = this.describe(number)
    if ((await this.#fileSystem.stat(`${where}/CURRENT`)) === undefined) return true
    return (await currentManifest(where)) === UNSYNCED_MANIFEST
  }

  async open(number: number, mode: 'existing' | 'new'): Promise<StateEngine> {
    const where = this.describe(number)
    const exists = !(await this.isBlank(number))
    if (exists !== (mode === 'existing')) {
      throw new StateDirectoryError('INCOMPLETE', `the state in ${where} ${exists ? 'already exists' : 'is missing'}`)
    }
    if (mode === 'new') {
      await this.#fileSystem.makeDirectory(this.#directory)
      await this.#fileSystem.makeDirectory(where)
    }
    const openMain = (): Promise<Engine> => openMainDatabase(where, mode, this.#options, this.#fileSystem)
    return await PartitionedEngine.open(this.#partitionsOf(number), mode, openMain)
  }

  isTorn(number: number): Promise<boolean> {
    return hasTornManifest(this.describe(number))
  }

  findDamage(number: number): Promise<StateCorruptionError | undefined> {
    return findLiveDamage(this.describe(number))
  }

  /** It skips the later partitions, which are small and may be dropped meanwhile. */
  async prepareCopy(from: number, to: number): Promise<void> {
    const [source, target, first] = [this.describe(from), this.describe(to), `/records/${folderOf(FIRST_PARTITION)}`]
    for (const path of ['', '/records', first]) await this.#fileSystem.makeDirectory(target + path)
    for (const path of [first, '']) await prepareDatabaseCopy(source + path, target + path)
  }

  async copy(from: number, to: number, mode?: 'repairing'): Promise<void> {
    const copy = mode === 'repairing' ? copyRepaired : copyDatabase
    const where = this.describe(to)
    await this.#fileSystem.makeDirectory(where)
    await this.#partitionsOf(from).copy(where, copy)
    await copy(this.describe(from), where)
    if ((await this.#fileSystem.stat(`${this.describe(from)}/${LARGE_BLOCKS_MARKER}`)) !== undefined)
      await this.#fileSystem.makeDirectory(`${where}/${LARGE_BLOCKS_MARKER}`)
  }

  async sync(number: number): Promise<void> {
    await this.#partitionsOf(number).sync()
    for (const directory of [this.describe(number), this.#directory, directoryOf(this.#directory)])
      await this.#fileSystem.syncDirectory(directory)
  }

  label(number: number, distrust: Distrust): Promise<void> {
    return writeLabel(this.#fileSystem, this.describe(number), distrust)
  }

  async setAside(number: number): Promise<void> {
    if ((await this.#fileSystem.stat(this.#setAsidePath)) !== undefined) return
    await this.#fileSystem.rename(this.describe(number), this.#setAsidePath)
    await this.#fileSystem.syncDirectory(directoryOf(this.#directory))
    await this.#fileSystem.syncDirectory(this.#directory)
  }

  async removeSetAside(): Promise<void> {
    await removeFolder(this.#setAsidePath)
    await this.#fileSystem.syncDirectory(directoryOf(this.#directory))
  }

  async remove(number: number): Promise<void> {
    await removeFolder(this.describe(number))
    await this.#fileSystem.syncDirectory(this.#directory)
  }

  get #setAsidePath(): string {
    return `${directoryOf(this.#directory)}/${SET_ASIDE.directory}`
  }

  #partitionsOf(number: number): LevelDbPartitions {
    return new LevelDbPartitions(this.describe(number), this.#fileSystem, this.#options)
  }
}

async function openMainDatabase(
  where: string,
  mode: 'existing' | 'new',
  given: LevelDbOptions,
  fileSystem: FileSystem,
): Promise<Engine> {
  // The main database consists mostly of keys with common prefixes and suffixes, which compress well.
  const options = { ...given, writeBufferSize: given.mainBufferSize, compression: true }
  const large = { ...options, blockSize: LARGE_BLOCK_BYTES }
  const marker = `${where}/${LARGE_BLOCKS_MARKER}`
  if ((await fileSystem.stat(marker)) !== undefined) return await openDatabase(where, mode, large)
  return new ReopeningEngine(await openDatabase(where, mode, options), async () => {
    await fileSystem.makeDirectory(marker)
    return await openDatabase(where, 'existing', large)
  })
}

export async function openDatabase(
  where: string,
  mode: 'existing' | 'new',
  { onOpen, ...options }: DatabaseOptions,
): Promise<Engine> {
  if (mode === 'existing') await keepLogs(where)
  // The object is a ClassicLevel, but the types of `level` omit some of its methods.
  const db = new Level<Buffer, Buffer>(where, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  }) as unknown as Database
  try {
    await db.open({ ...options, createIfMissing: mode === 'new', errorIfExists: mode === 'new' })
    const ignored = await releaseLogs(where)
    if (ignored !== undefined) throw new Error(`${ignored}. Nothing was lost; check the disk and start again`)
  } catch (error) {
    await db.close()
    if (mode === 'existing') await releaseLogs(where)
    throw await openError(where, error)
  }
  return new LevelDbEngine(db, where, options.maxFileSize, onOpen?.(where))
}

export async function removeFolder(path: string): Promise<void> {
  try {
    await fs.rm(path, { recursive: true, force: true })
  } catch (error) {
    throw new FileSystemError((error as NodeJS.ErrnoException).code ?? 'EIO', 'remove', path, error)
  }
}

async function openError(where: string, error: unknown): Promise<unknown> {
  const cause = error instanceof Error ? (error.cause ?? error) : error
  const { code, message } = cause as { code?: string; message?: string }
  if (code === 'LEVEL_LOCKED') {
    const failure = explainLockFailure(where, message ?? '')
    if (failure !== undefined) return new StateDirectoryError('UNREADABLE', failure, error)
    return new StateDirectoryError('LOCKED', `the state in ${where} is in use by another process`, error)
  }
  if (code === 'LEVEL_CORRUPTION') return await withCorruptFile(where, cause)
  if (code === 'LEVEL_IO_ERROR' && message?.includes('No such file') === true)
    return new StateCorruptionError(where, `a file is missing (${message})`, error)
  return new StateDirectoryError('UNREADABLE', `the state in ${where} cannot be opened: ${message ?? code}`, error)
}
