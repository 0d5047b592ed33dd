// Checks that an open LevelDB database still has its files. LevelDB itself notices a deleted file only when it has to
// open it, which may be at the next start.
import { promises as fs } from 'node:fs'
import { basename } from 'node:path'
import { currentManifest, ManifestReader } from './leveldb-manifest.ts'

export class DatabaseFiles {
  readonly path: string
  /** Inodes. LevelDB holds the lock file open, so neither number is reused. */
  readonly #opened: Promise<readonly (bigint | undefined)[]>
  /** LevelDB starts a new manifest only when it opens a database. */
  #manifest: ManifestReader | undefined

  constructor(path: string) {
    this.path = path
    // If this fails, only a replacement remains undetected.
    this.#opened = Promise.all([inodeOf(path), inodeOf(`${path}/LOCK`)]).catch(() => [])
  }

  /** Whether the directory is gone or is a different one. Opening it again could then yield other data. */
  async isDisplaced(): Promise<boolean> {
    const [now, [directory = now]] = [await inodeOf(this.path), await this.#opened]
    return now === undefined || now !== directory
  }

  /** Describes what the database has lost, if anything. Calls must not overlap. */
  async findLoss(): Promise<string | undefined> {
    try {
      const [now, [, lock = now]] = [await inodeOf(`${this.path}/LOCK`), await this.#opened]
      if (now === undefined) return 'LOCK is missing'
      if (now !== lock) return 'LOCK was replaced'
      const manifest = (this.#manifest ??= new ManifestReader(`${this.path}/${await currentManifest(this.path)}`))
      // A listing that overlaps a switch of log files may contain neither, so only a second one is conclusive.
      const missing = (await this.#findMissing(manifest)) && (await this.#findMissing(manifest))
      return missing && `${missing} is missing`
    } catch (error) {
      const { code, path = this.path } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT') throw error
      return `${basename(path)} is missing`
    }
  }

  async #findMissing(manifest: ManifestReader): Promise<string | undefined> {
    const before = [...(await manifest.readTables()).keys()]
    const names = await fs.readdir(this.path)
    if (!names.includes('CURRENT')) return 'CURRENT'
    if (!names.some((name) => name.endsWith('.log'))) return 'its log file'
    const present = new Set(names)
    const absent = before.filter((name) => !present.has(name))
    if (absent.length === 0) return undefined
    // A compaction deletes an SSTable only after it has recorded that in the manifest.
    const after = await manifest.readTables()
    return absent.find((name) => after.has(name))
  }
}

async function inodeOf(path: string): Promise<bigint | undefined> {
  try {
    return (await fs.stat(path, { bigint: true })).ino
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
