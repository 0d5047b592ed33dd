// An archive backend that stores backups in a directory, such as a mounted network drive.
import { promises as fs } from 'node:fs'
import { dirname, join } from 'node:path'
import { ArchiveError } from '../format/errors.ts'
import { syncHandle } from '../../platform/sync-handle.ts'
import { makeDirectories } from '../../storage/make-directories.ts'
import { nodeFileSystem } from '../../storage/node-file-system.ts'
import { MountGuard } from './mount-guard.ts'
import type { ArchiveBackend } from './backend.ts'

/** Suffix of a file that is still being written. */
const PARTIAL = '.partial'

export class DirectoryBackend implements ArchiveBackend {
  readonly name: string
  readonly #writer: string
  readonly #mountGuard: MountGuard
  #writing: Promise<unknown> = Promise.resolve()

  /**
   * @param writer The node's name, which keeps the temporary files of different writers apart.
   * @param driveFile Where the node remembers the mount point of the directory.
   */
  constructor(path: string, writer = 'quorate', driveFile?: string) {
    this.name = path
    this.#writer = writer
    this.#mountGuard = new MountGuard(path, driveFile)
  }

  /**
   * Writes are serialized and share one temporary file per writer. A crash therefore leaves at most one such file, and
   * the next write replaces it.
   */
  put(name: string, content: Uint8Array): Promise<void> {
    const written = this.#writing.then(() => this.#write(name, content))
    this.#writing = written.catch(() => {})
    return written
  }

  async get(name: string): Promise<Buffer> {
    try {
      return await fs.readFile(join(this.name, name))
    } catch (error) {
      // The objects on an unmounted drive are not lost.
      await this.#checkMounted()
      const { code = String(error) } = error as NodeJS.ErrnoException
      const reason = code === 'ENOENT' ? 'does not exist' : `cannot be read: ${code}`
      throw new ArchiveError(
        code === 'ENOENT' ? 'MISSING_OBJECT' : 'PLACE_FAILED',
        `${name} in ${this.name} ${reason}`,
        { cause: error },
      )
    }
  }

  /** With `count`, only that many names are certain to follow each other without a gap. */
  async *list(prefix: string, after = '', count = Infinity): AsyncGenerator<string, void> {
    await this.#checkMounted()
    yield* this.#walk(prefix.slice(0, prefix.lastIndexOf('/') + 1), prefix, after, count)
  }

  async folders(): Promise<string[]> {
    await this.#checkMounted()
    const entries = await fs.readdir(this.name, { withFileTypes: true })
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => name)
  }

  async remove(name: string): Promise<boolean> {
    const file = join(this.name, name)
    await fs.rm(file, { force: true })
    await removeIfEmpty(dirname(file))
    return true
  }

  async #write(name: string, content: Uint8Array): Promise<void> {
    await this.#checkMounted()
    const file = join(this.name, name)
    makeDirectories(dirname(file), 0o700)
    const partial = join(this.name, name.slice(0, name.indexOf('/') + 1), this.#writer + PARTIAL)
    try {
      const handle = await fs.open(partial, 'w', 0o600)
      try {
        await handle.writeFile(content)
        await syncHandle(handle)
      } finally {
        await handle.close()
      }
      // The drive may have been unmounted just before the file was opened.
      await this.#checkMounted()
      await fs.rename(partial, file)
    } catch (error) {
      // Remove the partial file, which would otherwise keep a full disk full.
      await fs.rm(partial, { force: true })
      await removeIfEmpty(dirname(file))
      throw error
    }
    for (let directory = dirname(file); directory.length >= this.name.length; directory = dirname(directory)) {
      await nodeFileSystem.syncDirectory(directory)
      if (directory === dirname(directory)) break
    }
  }

  /**
   * A missing directory may indicate an unmounted drive. It must not be treated as an empty archive, and must not be
   * created.
   */
  async #checkMounted(): Promise<void> {
    await fs.access(this.name).catch((error: unknown) => {
      throw new ArchiveError(
        'NO_FOLDER',
        `the backup directory ${this.name} does not exist; create it or mount its drive`,
        { cause: error },
      )
    })
    await this.#mountGuard.check()
  }

  /**
   * A directory has 8,640 log segments for each day, so it is streamed, and only the first `count` matches are kept.
   *
   * @param directory An empty string, or a relative path with a trailing slash.
   */
  async *#walk(directory: string, prefix: string, after: string, count: number): AsyncGenerator<string, void> {
    const entries = await fs.opendir(join(this.name, directory), { bufferSize: 256 }).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
      throw error
    })
    const directories: string[] = []
    const files: string[] = []
    let lastKept: string | undefined
    for await (const entry of entries) {
      const name = directory + entry.name + (entry.isDirectory() ? '/' : '')
      if (entry.isDirectory()) {
        const mayMatch = name.startsWith(prefix) || prefix.startsWith(name)
        if (mayMatch && (name > after || after.startsWith(name))) directories.push(name)
      } else if (name > after && name <= (lastKept ?? name) && name.startsWith(prefix) && !name.endsWith(PARTIAL)) {
        if (files.push(name) < 2 * count) continue
        files.sort().splice(count)
        lastKept = files.at(-1)
      }
    }
    for (const name of [...directories, ...files].sort())
      if (name.endsWith('/')) yield* this.#walk(name, prefix, after, count)
      else yield name
  }
}

/** Does nothing if the directory is not empty. */
const removeIfEmpty = (directory: string): Promise<void> => fs.rmdir(directory).catch(() => {})
