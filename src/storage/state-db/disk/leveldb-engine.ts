// The engine on LevelDB, and the folder of numbered states. Keys and values are always byte arrays: with text keys, the
// synchronous read of this binding may return another key's value if a multi-byte character crosses the end of its buffer.
import { promises as fs } from 'node:fs'
import type { ClassicLevel } from 'classic-level'
import { Level } from 'level'
import { FileSystemError } from '../../errors.ts'
import { directoryOf } from '../../file-system.ts'
import type { FileSystem } from '../../file-system.ts'
import type { Engine, EngineBatch, EngineRow, EngineStore, PartitionName, RangeOptions, StateEngine } from './engine.ts'
import { StateCorruptionError, StateDirectoryError } from '../format/errors.ts'
import { copyDatabase } from './leveldb-copy.ts'
import { explained } from './leveldb-damage.ts'
import { FIRST_PARTITION, PartitionedEngine } from './partitioned-engine.ts'
import type { PartitionStore } from './partitioned-engine.ts'

const KiB = 1024
const MiB = 1024 * KiB

export interface LevelDbOptions {
  /**
   * Sizes of LevelDB's write buffers, for the databases of records and for the main one. Two of each may exist at a time, and the
   * logs grow to the same size.
   */
  readonly recordsBufferSize: number
  readonly mainBufferSize: number
  /**
   * Cache for blocks of LevelDB's tables. It serves listings of adjacent records; single keys are in the cache of the state
   * (cache.ts).
   */
  readonly cacheSize: number
  /** LevelDB keeps the index and the filter of each open file in memory; for a mapped file, all pages that were read. */
  readonly maxOpenFiles: number
  readonly maxFileSize: number
  readonly blockSize: number
}

export const LEVELDB_DEFAULTS: LevelDbOptions = {
  recordsBufferSize: 8 * MiB,
  mainBufferSize: 16 * MiB,
  cacheSize: 1 * MiB,
  maxOpenFiles: 1000,
  maxFileSize: 2 * MiB,
  blockSize: 4 * KiB,
}

/** Maximum difference between the replicas' write buffers, as a share of the largest. */
const TABLE_SPREAD = 0.35
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2

/**
 * Replicas get the same changes at the same time. With equal write buffers they would also merge files at the same time, which
 * would slow down the majority. Sizes in simple ratios such as 5:4:3 would coincide regularly
 * (docs/decisions/staggered-merges.md). Multiples of the golden ratio are as far from each other and from small fractions as
 * possible. `place` is the node's position among the members, from 0.
 */
export const staggered = (place: number): Pick<LevelDbOptions, 'mainBufferSize'> => ({
  mainBufferSize: Math.round(LEVELDB_DEFAULTS.mainBufferSize * (1 - TABLE_SPREAD * ((place * GOLDEN_RATIO) % 1))),
})

/**
 * Databases that are usually open at a time: two of the current state, one partition, two of a copy, and two of a received state.
 */
const DATABASES = 8

/** `filesMax` is the limit of open files for all databases of the process. */
export const sharing = (filesMax: number): Pick<LevelDbOptions, 'maxOpenFiles'> => ({
  maxOpenFiles: Math.min(LEVELDB_DEFAULTS.maxOpenFiles, Math.max(MAPPED_FILES_MAX, Math.floor(filesMax / DATABASES))),
})

/** The minimum that LevelDB accepts; used if LevelDB maps its files. */
export const MAPPED_FILES_MAX = 64

/** Memory limit for one call for rows. */
const RANGE_BYTES = 256 * KiB

/** Stays free beside a state that is kept for analysis. */
const FREE_BYTES_MIN = 1024 * MiB

type Database = ClassicLevel<Buffer, Buffer>

class LevelDbBatch implements EngineBatch {
  readonly #batch: ReturnType<Database['batch']>
  readonly #where: string

  constructor(db: Database, where: string) {
    this.#batch = db.batch()
    this.#where = where
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#batch.put(key as Buffer, value as Buffer)
  }

  delete(key: Uint8Array): void {
    this.#batch.del(key as Buffer)
  }

  async write(): Promise<void> {
    if (this.#batch.length === 0) return await this.#batch.close()
    try {
      await this.#batch.write({ sync: true })
    } catch (error) {
      throw await explained(this.#where, error)
    }
  }
}

class LevelDbEngine implements Engine {
  readonly #db: Database
  readonly #where: string

  constructor(db: Database, where: string) {
    this.#db = db
    this.#where = where
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    try {
      return await this.#db.getMany([...keys])
    } catch (error) {
      throw await explained(this.#where, error)
    }
  }

  batch(): EngineBatch {
    return new LevelDbBatch(this.#db, this.#where)
  }

  async rows({ gte, lt, isReverse = false }: RangeOptions, rowsMax: number): Promise<readonly EngineRow[]> {
    const iterator = this.#db.iterator({
      gte,
      lt,
      reverse: isReverse,
      highWaterMarkBytes: RANGE_BYTES,
      fillCache: false,
    })
    try {
      return await iterator.nextv(rowsMax)
    } catch (error) {
      throw await explained(this.#where, error)
    } finally {
      await iterator.close()
    }
  }

  async approximateSize(): Promise<number> {
    return await this.#db.approximateSize(Buffer.of(0), Buffer.of(255))
  }

  /** Compacting a range without keys only writes the write buffer to a file. */
  async flushMemtable(): Promise<void> {
    await this.#db.compactRange(Buffer.of(255), Buffer.of(255))
  }

  async close(): Promise<void> {
    await this.#db.close()
  }
}

interface DatabaseOptions extends LevelDbOptions {
  readonly writeBufferSize: number
  readonly compression: boolean
}

/**
 * The partitions of a state, in the folder `records`. Folder names are number and first revision: `0-0`, `1-260000`, ... A
 * partition whose records are in the first one's database is an empty folder with the suffix `.first`.
 */
class LevelDbPartitions implements PartitionStore {
  readonly where: string
  readonly #fileSystem: FileSystem
  readonly #options: DatabaseOptions

  constructor(where: string, fileSystem: FileSystem, options: LevelDbOptions) {
    this.where = where
    this.#fileSystem = fileSystem
    // Compression of values rarely pays off (docs/decisions/leveldb-settings.md).
    this.#options = { ...options, writeBufferSize: options.recordsBufferSize, compression: false }
  }

  /** Also removes folders left by a crash. */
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

  /** Creates the folder under a temporary name, which `list` ignores and removes. */
  async make(name: PartitionName): Promise<void> {
    const unfinished = `${this.#folder}/${name.number}-${name.from}.new`
    await this.#fileSystem.makeDirectory(this.#folder)
    await removeFolder(unfinished)
    if (hasDatabase(name)) await (await openDatabase(unfinished, 'new', this.#options)).close()
    else await this.#fileSystem.makeDirectory(unfinished)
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

  /** Copies all partitions into the folder `records` of another state. */
  async copy(where: string): Promise<void> {
    const folder = `${where}/records`
    await this.#fileSystem.makeDirectory(folder)
    for (const name of await this.list()) {
      const copied = `${folder}/${folderOf(name)}`
      await this.#fileSystem.makeDirectory(copied)
      if (hasDatabase(name)) await copyDatabase(this.#pathOf(name), copied)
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
 * States in the folders `1`, `2`, ... of a directory. Each has its main database, and in `records` the databases of its records.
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

  /** The main database is created last. */
  async isBlank(number: number): Promise<boolean> {
    return (await this.#fileSystem.stat(`${this.describe(number)}/CURRENT`)) === undefined
  }

  async open(number: number, mode: 'existing' | 'new'): Promise<StateEngine> {
    const where = this.describe(number)
    const isThere = !(await this.isBlank(number))
    if (isThere !== (mode === 'existing')) {
      throw new StateDirectoryError('INCOMPLETE', `the state in ${where} ${isThere ? 'exists already' : 'is missing'}`)
    }
    if (mode === 'new') {
      await this.#fileSystem.makeDirectory(this.#directory)
      await this.#fileSystem.makeDirectory(where)
    }
    // The main database consists mostly of keys with common prefixes and suffixes, which compress well.
    const options = { ...this.#options, writeBufferSize: this.#options.mainBufferSize, compression: true }
    return await PartitionedEngine.open(this.#partitionsOf(number), mode, () => openDatabase(where, mode, options))
  }

  async copy(from: number, to: number): Promise<void> {
    const where = this.describe(to)
    await this.#fileSystem.makeDirectory(where)
    await this.#partitionsOf(from).copy(where)
    await copyDatabase(this.describe(from), where)
  }

  async sync(number: number): Promise<void> {
    await this.#partitionsOf(number).sync()
    for (const directory of [this.describe(number), this.#directory]) await this.#fileSystem.syncDirectory(directory)
  }

  async setAside(number: number): Promise<string | undefined> {
    const kept = this.#setAsidePath
    await removeFolder(kept)
    const size = await sizeOf(this.describe(number))
    // The state that replaces it needs about the same space.
    if ((await this.#fileSystem.freeBytes(this.#directory)) < 2 * size + FREE_BYTES_MIN) {
      await this.remove(number)
      return undefined
    }
    await this.#fileSystem.rename(this.describe(number), kept)
    await this.#fileSystem.syncDirectory(this.#directory)
    return kept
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
    return `${this.#directory}-distrusted`
  }

  #partitionsOf(number: number): LevelDbPartitions {
    return new LevelDbPartitions(this.describe(number), this.#fileSystem, this.#options)
  }
}

export async function openDatabase(where: string, mode: 'existing' | 'new', options: DatabaseOptions): Promise<Engine> {
  // The type of `level` hides methods of its object, which is a ClassicLevel.
  const db = new Level<Buffer, Buffer>(where, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  }) as unknown as Database
  try {
    await db.open({ ...options, createIfMissing: mode === 'new', errorIfExists: mode === 'new' })
  } catch (error) {
    throw await openError(where, error)
  }
  return new LevelDbEngine(db, where)
}

async function sizeOf(folder: string): Promise<number> {
  const entries = await fs.readdir(folder, { recursive: true, withFileTypes: true })
  const files = entries.filter((entry) => entry.isFile())
  const sizes = await Promise.all(
    files.map(async ({ parentPath, name }) => (await fs.stat(`${parentPath}/${name}`)).size),
  )
  return sizes.reduce((sum, size) => sum + size, 0)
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
    return new StateDirectoryError('LOCKED', `the state in ${where} is in use by another process`, error)
  }
  if (code === 'LEVEL_CORRUPTION') return await explained(where, cause)
  if (code === 'LEVEL_IO_ERROR' && message?.includes('No such file') === true)
    return new StateCorruptionError(where, `a file is missing (${message})`, error)
  return new StateDirectoryError('UNREADABLE', `the state in ${where} cannot be opened: ${message ?? code}`, error)
}
