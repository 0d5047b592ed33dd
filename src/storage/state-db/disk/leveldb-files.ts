// Checks that an open LevelDB database still has its files. LevelDB itself notices a deleted file only when it has to
// open it, which may be at the next start.
import { promises as fs } from 'node:fs'
import { basename } from 'node:path'
import { currentManifest, ManifestReader } from './leveldb-manifest.ts'

export class DatabaseFiles {
  readonly path: string
  /** The inode of the lock file, which LevelDB holds open. It identifies this database among its copies. */
  readonly #lock: Promise<bigint | undefined>
  /** LevelDB starts a new manifest only when it opens a database. */
  #manifest: ManifestReader | undefined

  constructor(path: string) {
    this.path = path
    // If this fails, only a replacement remains undetected.
    this.#lock = this.#readLock().catch(() => undefined)
  }

  /** Describes what the database has lost, if anything. Calls must not overlap. */
  async findLoss(): Promise<string | undefined> {
    try {
      const lock = await this.#readLock()
      if (lock !== ((await this.#lock) ?? lock)) return 'its directory was replaced'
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

  async #readLock(): Promise<bigint> {
    return (await fs.stat(`${this.path}/LOCK`, { bigint: true })).ino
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
