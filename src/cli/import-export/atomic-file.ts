// A file that is written under a temporary name and renamed when it is complete. The temporary file is removed on
// failure.
import type { Stats } from 'node:fs'
import { open, realpath, rename, rm, stat, type FileHandle } from 'node:fs/promises'
import { dirname } from 'node:path'
import { messageOf } from '../../lib/errors.ts'
import { CommandFailure, EXIT } from '../shared/output.ts'

export class AtomicFile {
  readonly #path: string
  readonly #temporary: string
  readonly #handle: FileHandle
  /** The file whose permissions this one inherits. A new file is readable only by its owner. */
  #replaced: Stats | undefined

  private constructor(path: string, temporary: string, handle: FileHandle) {
    this.#path = path
    this.#temporary = temporary
    this.#handle = handle
  }

  static open(path: string): Promise<AtomicFile> {
    return orFailure(path, async () => {
      const known = await stat(path).catch(() => undefined)
      // Renaming a file over a device or a pipe would replace it.
      if (known?.isFile() === false) throw new Error('it is not a regular file; redirect the output with > instead')
      // For a symbolic link, replace the target and keep the link.
      const target = known === undefined ? path : await realpath(path)
      const temporary = `${target}.${process.pid}.tmp`
      const file = new AtomicFile(target, temporary, await open(temporary, 'w', 0o600))
      file.#replaced = known
      return file
    })
  }

  write(text: string): Promise<unknown> {
    return orFailure(this.#path, () => this.#handle.writeFile(text))
  }

  /** Resolves when the content is durable under the final name. */
  finish(): Promise<void> {
    return orFailure(this.#path, async () => {
      if (this.#replaced !== undefined) await inheritPermissions(this.#handle, this.#replaced)
      await this.#handle.sync()
      await this.#handle.close()
      await rename(this.#temporary, this.#path)
      const directory = await open(dirname(this.#path))
      try {
        await directory.sync()
      } finally {
        await directory.close()
      }
    })
  }

  /** Removes the temporary file, if it still exists. */
  async discard(): Promise<void> {
    await this.#handle.close().catch(() => {})
    await rm(this.#temporary, { force: true })
  }
}

async function orFailure<T>(path: string, step: () => Promise<T>): Promise<T> {
  try {
    return await step()
  } catch (error) {
    throw new CommandFailure('OUTPUT', EXIT.notApplied, `${path} cannot be written: ${messageOf(error)}`)
  }
}

/** The errors of a user, user namespace or file system that cannot assign the owner. The file then keeps its own. */
const CANNOT_CHOWN: ReadonlySet<unknown> = new Set(['EPERM', 'EACCES', 'EINVAL', 'ENOTSUP', 'ENOSYS'])

async function inheritPermissions(handle: FileHandle, { uid, gid, mode }: Stats): Promise<void> {
  // Unlike the mode given to `open`, this is not reduced by the umask.
  await handle.chmod(mode & 0o777)
  await handle.chown(uid, gid).catch((error: NodeJS.ErrnoException) => {
    if (!CANNOT_CHOWN.has(error.code)) throw error
  })
}
