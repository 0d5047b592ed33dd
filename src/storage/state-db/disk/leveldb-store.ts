// Implements EngineStore with a directory of LevelDB databases for each state.
import { directoryOf, type FileSystem } from '../../file-system.ts'
import type { Distrust } from '../../../node/ports.ts'
import { writeLabel } from './distrust-codec.ts'
import { SET_ASIDE } from './distrust.ts'
import type { Engine, EngineStore, StateEngine } from './engine.ts'
import { StateDirectoryError } from '../format/errors.ts'
import { copyDatabase, copyRepaired, prepareDatabaseCopy } from './leveldb-copy.ts'
import { currentManifest } from './leveldb-manifest.ts'
import { checkLogs } from './log-damage.ts'
import { FIRST_PARTITION, PartitionedEngine } from './partitioned-engine.ts'
import { ReopeningEngine } from './reopening-engine.ts'
import { hasTornManifest } from './torn-manifest.ts'
import type { LevelDbOptions } from './leveldb-options.ts'
import { openDatabase } from './leveldb-engine.ts'
import { LevelDbPartitions, folderOf, removeFolder } from './leveldb-partitions.ts'

/** An empty directory with this name marks a main database that uses large blocks (reopening-engine.ts). */
const LARGE_BLOCKS_MARKER = 'large-blocks'
const LARGE_BLOCK_BYTES = 128 * 1024

/**
 * The manifest with which LevelDB creates a database. It is never synced, so it may be empty after a power failure.
 * Opening replaces it with a synced one before any write is accepted, and that step completes the creation.
 */
const UNSYNCED_MANIFEST = 'MANIFEST-000001'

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

  checkCopy(number: number): Promise<void> {
    return checkLogs(this.describe(number))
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
