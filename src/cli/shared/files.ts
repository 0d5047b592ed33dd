// The rules for arguments that name data files: standard output, symbolic links, pipes and devices.
import { randomBytes } from 'node:crypto'
import type { Stats } from 'node:fs'
import { open, readdir, readlink, realpath, rename, rm, stat, type FileHandle } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { syncHandle } from '../../platform/sync-handle.ts'
import { removeOnExit } from '../../platform/temporary-files.ts'
import { syncParent } from '../../storage/make-directories.ts'
import { CommandFailure, EXIT, usageError } from './output.ts'

/** Opening one of these paths would truncate or replace a file to which the shell appends. */
export const isStdout = (path: string): boolean => ['-', '/dev/stdout', '/dev/fd/1'].includes(path)

/** Rejects an input that can be read only once. Other errors are left to the code that opens it. */
export async function rejectStream(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined)
  if (found === undefined ? path !== '-' : !found.isFIFO() && !found.isSocket() && !found.isCharacterDevice()) return
  const message = `${path} must be a regular file, because it is read more than once; save the data to a file first`
  throw usageError(message)
}

interface ReplaceOptions {
  /** Copies the mode and owner of the replaced file. Otherwise only the owner can read the new one. */
  readonly keepsPermissions?: boolean
  /** Checks the complete file before it gets its name. */
  readonly verify?: (temporary: string) => Promise<unknown>
}

/**
 * Writes a temporary file and renames it once it is durable. An existing file is kept until then, and a failure leaves
 * nothing behind. A symbolic link is kept, and its target is replaced.
 */
export async function replaceFile<T>(
  path: string,
  { keepsPermissions = false, verify }: ReplaceOptions,
  fill: (append: (chunk: string | Uint8Array) => Promise<void>) => Promise<T>,
): Promise<T> {
  const existing = await stat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })
  if (existing?.isFile() === false) {
    const reason = 'it is not a regular file; redirect the output with > instead, and pass - as the file'
    throw new CommandFailure('OUTPUT', EXIT.notApplied, `${path} cannot be written: ${reason}`)
  }
  const target = await followLinks(path)
  await removeLeftovers(target)
  const temporary = `${target}.${randomBytes(4).toString('hex')}.partial`
  const handle = await open(temporary, 'wx', 0o600)
  const cancelRemoval = removeOnExit(temporary)
  try {
    // Unlike write, writeFile continues after a short write until the chunk is written or the disk is full.
    const result = await fill((chunk) => handle.writeFile(chunk))
    if (keepsPermissions && existing) await inheritPermissions(handle, existing)
    await syncHandle(handle)
    await handle.close()
    await verify?.(temporary)
    await rename(temporary, target)
    await syncParent(target)
    return result
  } catch (error) {
    // The first error is the cause.
    await handle.close().catch(() => {})
    await rm(temporary, { force: true })
    throw error
  } finally {
    cancelRemoval()
  }
}

const LEFTOVER_AGE_MS = 3_600_000

/**
 * Removes the temporary files of killed commands, as far as permissions allow. It goes by age, because a writer may run
 * on another machine. A writer that was only stalled then fails, without touching the target.
 */
async function removeLeftovers(target: string): Promise<void> {
  const names = await readdir(dirname(target)).catch(() => [])
  const removals = names
    .filter((name) => /^(.+)\.[\da-f]{8}\.partial$/.exec(name)?.[1] === basename(target))
    .map(async (name) => {
      const path = join(dirname(target), name)
      if (Date.now() - (await stat(path)).mtimeMs > LEFTOVER_AGE_MS) await rm(path)
    })
  await Promise.allSettled(removals)
}

/** Unlike `realpath`, this also follows a link whose target does not exist yet. The links must not form a cycle. */
async function followLinks(path: string): Promise<string> {
  const link = await readlink(path).catch(() => undefined)
  if (link === undefined) return path
  return realpath(path).catch(async () => followLinks(resolve(await realpath(dirname(path)), link)))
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
