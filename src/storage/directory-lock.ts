// Ensures that only one process uses a data directory. Node.js has no flock, but LevelDB locks its databases, so an
// empty database in the directory is kept open. The operating system releases the lock when the process exits or
// crashes.
import { existsSync, statSync, type BigIntStats } from 'node:fs'
import { open, symlink } from 'node:fs/promises'
import { resolve } from 'node:path'
import { Level } from 'level'

import { ConcurrencyLimiter } from '../lib/concurrency-limiter.ts'
import { LEVELDB_LOCKS_BY_OPENING } from '../platform/files.ts'
import { lockedDescriptorOf } from '../platform/own-locks.ts'
import { DataDirectoryError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { explainLockFailure } from './leveldb-lock-error.ts'

/** File names of an empty LevelDB database. */
const LOCK_FILES = /^(?:CURRENT|LOCK|LOG|LOG\.old|MANIFEST-\d+|\d+\.(?:log|dbtmp))$/

/** What file systems, file managers and version control put into a directory that is otherwise empty. */
const HARMLESS_FILES = new Set([
  'lost+found',
  '.snapshot',
  '.snapshots',
  '.zfs',
  '.DS_Store',
  '.gitkeep',
  '.keep',
  '.gitignore',
])

/** The lock files that this thread holds, for systems that do not report them. */
const ownLocks = new Set<string>()
/** An attempt must see the lock that an overlapping one takes. */
const attempts = new ConcurrencyLimiter(1)

/**
 * Searches a directory without an `identity` file, and returns the name of the first file that Quorate did not create.
 * The lock files, HARMLESS_FILES and the names that `isKnown` accepts are ignored. Quorate never writes to the lock
 * database, so a non-empty database belongs to another application.
 */
export async function findForeignFile(
  fileSystem: FileSystem,
  path: string,
  isKnown: (name: string) => boolean,
): Promise<string | undefined> {
  for (const name of await fileSystem.readDirectory(path)) {
    if (HARMLESS_FILES.has(name) || isKnown(name)) continue
    const isEmpty = async (): Promise<boolean> => (await fileSystem.stat(`${path}/${name}`))?.sizeBytes === 0
    if (!LOCK_FILES.test(name) || (name.endsWith('.log') && !(await isEmpty()))) return name
  }
  return undefined
}

export interface DirectoryLock {
  release(): Promise<void>
}

/**
 * Takes the lock. If the lock is free but the database cannot be opened, for example on a full disk, this calls
 * `freeSpace` and retries if it returns true.
 */
export async function lockDirectory(
  fileSystem: FileSystem,
  path: string,
  freeSpace: () => Promise<boolean>,
): Promise<DirectoryLock> {
  let failure = await tryLock(path)
  if (failure instanceof Error && (await freeSpace())) failure = await tryLock(path)
  if (failure instanceof Error) {
    // The database holds no data, so a corrupt one can be recreated.
    await removeDatabase(fileSystem, path)
    failure = await tryLock(path)
  }
  if (!(failure instanceof Error)) return failure
  throw new DataDirectoryError('NOT_WRITABLE', `${path} cannot be locked: ${failure.message}`, failure)
}

/**
 * Returns the lock or the reason for the failure. Throws if the lock is held, or if the file system has no locks. Those
 * errors name `dataDir`.
 */
const tryLock = (path: string, dataDir = path): Promise<DirectoryLock | Error> =>
  attempts.run(() => openLockDatabase(path, dataDir))

async function openLockDatabase(path: string, dataDir: string): Promise<DirectoryLock | Error> {
  rejectOwnLock(dataDir)
  const database = new Level(path, { keyEncoding: 'view', valueEncoding: 'view' })
  try {
    await database.open()
    const file = fileId(statSync(`${path}/LOCK`, { bigint: true }))
    ownLocks.add(file)
    return {
      async release() {
        await database.close()
        ownLocks.delete(file)
      },
    }
  } catch (error) {
    const cause = (error as Error).cause as (Error & { code?: string }) | undefined
    if (cause?.code !== 'LEVEL_LOCKED') return cause ?? (error as Error)
    const failure = explainLockFailure(dataDir, cause.message)
    throw failure === undefined ? lockedError(dataDir, error) : new DataDirectoryError('NOT_WRITABLE', failure, error)
  }
}

const lockedError = (path: string, error: unknown): DataDirectoryError =>
  new DataDirectoryError(
    'LOCKED',
    `${path} is in use by another process. Stop that process, or use a separate data directory for each node`,
    error,
  )

const fileId = ({ dev, ino }: BigIntStats): string => `${dev}:${ino}`

/** A POSIX lock does not exclude the process that holds it, and closing any descriptor of the file would release it. */
function rejectOwnLock(dataDir: string): void {
  if (LEVELDB_LOCKS_BY_OPENING || !existsSync(`${dataDir}/LOCK`)) return
  const file = statSync(`${dataDir}/LOCK`, { bigint: true })
  if (!ownLocks.has(fileId(file)) && lockedDescriptorOf(file) === undefined) return
  const remedy = 'Close the node that runs there, or use a separate data directory for each node'
  throw new DataDirectoryError('LOCKED', `${dataDir} is in use by this process, perhaps in another thread. ${remedy}`)
}

/**
 * Locks a directory for inspection without writing to it. The lock database is created in the empty directory
 * `scratch`, with a symlink to the real lock file. Returns undefined if no node can run in `path`, because it has no
 * lock file or is read-only.
 */
export async function lockReadOnly(path: string, scratch: string): Promise<DirectoryLock | undefined> {
  const file = resolve(path, 'LOCK')
  if (statSync(file, { throwIfNoEntry: false }) === undefined) return undefined
  if (LEVELDB_LOCKS_BY_OPENING) return await holdOpen(file, path)
  await symlink(file, `${scratch}/LOCK`)
  const lock = await tryLock(scratch, path)
  return lock instanceof Error ? undefined : lock
}

async function holdOpen(file: string, dataDir: string): Promise<DirectoryLock> {
  try {
    const handle = await open(file)
    return { release: () => handle.close() }
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'EBUSY' ? lockedError(dataDir, error) : error
  }
}

async function removeDatabase(fileSystem: FileSystem, path: string): Promise<void> {
  for (const name of await fileSystem.readDirectory(path)) {
    if (LOCK_FILES.test(name) && name !== 'LOCK') await fileSystem.remove(`${path}/${name}`)
  }
}
