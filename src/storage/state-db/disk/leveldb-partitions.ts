// Implements PartitionStore with a directory for each partition.
import { promises as fs } from 'node:fs'
import { FileSystemError } from '../../errors.ts'
import type { FileSystem } from '../../file-system.ts'
import { replaceSmallFile } from '../../small-file.ts'
import type { Engine, PartitionName } from './engine.ts'
import type { copyRepaired } from './leveldb-copy.ts'
import { FIRST_PARTITION, type PartitionStore } from './partitioned-engine.ts'
import type { LevelDbOptions, DatabaseOptions } from './leveldb-options.ts'
import { openDatabase } from './leveldb-engine.ts'

/**
 * The partitions of a state, in its `records` directory. Each subdirectory is named after the partition's number and
 * first revision: `0-0`, `1-260000`, and so on. A partition stored in the first partition's database has a
 * directory without a database, with the suffix `.first`.
 */
export class LevelDbPartitions implements PartitionStore {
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

export const folderOf = (name: PartitionName): string =>
  `${name.number}-${name.from}${hasDatabase(name) ? '' : '.first'}`

const hasDatabase = ({ number, hasOwnDatabase }: PartitionName): boolean =>
  hasOwnDatabase || number === FIRST_PARTITION.number

export async function removeFolder(path: string): Promise<void> {
  try {
    await fs.rm(path, { recursive: true, force: true })
  } catch (error) {
    throw new FileSystemError((error as NodeJS.ErrnoException).code ?? 'EIO', 'remove', path, error)
  }
}
