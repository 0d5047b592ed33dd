// The differences between operating systems in syncing, linking and locking files.
import { constants, promises as fs } from 'node:fs'
import { IS_LINUX, IS_WINDOWS } from './os.ts'
import { syncHandle } from './sync-handle.ts'

/** The flag with which every write reaches the device. On macOS, O_DSYNC does not, but libuv's fdatasync does. */
export const DURABLE_FLAG = IS_LINUX ? constants.O_DSYNC : undefined

/** Windows cannot sync directories. Its file systems journal directory changes before the call returns. */
export const CAN_SYNC_DIRECTORIES = !IS_WINDOWS

export const LEVELDB_MAPS_FILES = !IS_WINDOWS

/** Whether LevelDB locks a database by opening its lock file exclusively, which any other open handle prevents. */
export const LEVELDB_LOCKS_BY_OPENING = IS_WINDOWS

/** On Windows, LevelDB opens its text file LOG in a legacy code page, and runs without the file if that fails. */
export const levelDbWritesReport = (directory: string): boolean => !IS_WINDOWS || /^[ -~]*$/.test(directory)

export async function syncFile(path: string): Promise<void> {
  // The file may be read-only. Only Windows needs write access for a sync.
  if (IS_WINDOWS) await fs.chmod(path, 0o600)
  const file = await fs.open(path, IS_WINDOWS ? 'r+' : 'r')
  try {
    await syncHandle(file, 'data')
  } finally {
    await file.close()
  }
}

/** Duplicates an immutable file, with a hard link if possible. */
export async function linkOrCopy(from: string, to: string): Promise<void> {
  // Windows may be unable to remove any link to a file that LevelDB has open.
  if (IS_WINDOWS) return await fs.copyFile(from, to)
  try {
    await fs.link(from, to)
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EMLINK', 'EXDEV'].includes(code)) throw error
    await fs.copyFile(from, to, constants.COPYFILE_FICLONE)
  }
}
