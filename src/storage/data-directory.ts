// Opens the data directory: takes its lock, checks its owner, completeness and format, and initialises it if it is new.
import fs from 'node:fs'

import type { DiskSpace, IncarnationRegistry, Logger, MemberInfo, StartRegistry } from '../node/ports.ts'
import { CLUSTER_VERSION_MAX } from '../api/cluster-version.ts'
import { BallastFile, type Ballast } from './ballast.ts'
import { findForeignFile, lockDirectory, type DirectoryLock } from './directory-lock.ts'
import { DAMAGE_ADVICE, DataDirectoryError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { readIdentity, writeIdentity, type ExpectedIdentity, type DirectoryIdentity } from './identity-file.ts'
import { createIncarnations, openIncarnations } from './incarnation-registry.ts'
import { makeDurableDirectories } from './make-directories.ts'
import { nodeFileSystem } from './node-file-system.ts'
import { ConcurrencyLimiter } from '../lib/concurrency-limiter.ts'
import { asError, isOutOfSpace, messageOf } from '../lib/errors.ts'
import { finishRetirement, RETIRED } from './retirement.ts'
import { openStarts } from './start-registry.ts'

export type { DirectoryIdentity } from './identity-file.ts'
export type { Ballast } from './ballast.ts'

export interface DataDirectoryOptions {
  readonly path: string
  /** Defaults to the local file system. The lock is always taken on the local file system. */
  readonly fileSystem?: FileSystem
  /**
   * The identity of this process. `members` is stored at the first start and ignored afterwards; see `updateMembers`.
   */
  readonly identity: Omit<DirectoryIdentity, 'formatVersion' | 'founders'> & { readonly formatVersion?: number }
  /**
   * Returns true if a stored identity with a different cluster id still belongs to this cluster, because only member
   * addresses have changed. Defaults to false.
   */
  readonly isSameCluster?: (stored: DirectoryIdentity) => boolean
  /** Fails instead of creating or initialising the directory. */
  readonly mustExist?: boolean
  /** Size of the ballast file; 0 disables it. Defaults to 64 MiB. */
  readonly ballastBytes?: number
  readonly logger: Logger
  /** Source of random bytes for this node's incarnation and start token. */
  readonly random?: (bytes: number) => Uint8Array
}

export interface DataDirectory {
  readonly path: string
  /** Directory of the Raft group: log, vote, state and pointer. */
  readonly groupPath: string
  /** The stored identity, including the latest member addresses. */
  readonly identity: DirectoryIdentity
  readonly isNew: boolean
  readonly incarnations: IncarnationRegistry
  readonly starts: StartRegistry
  readonly diskSpace: DiskSpace
  readonly ballast: Ballast
  /** Stores new addresses. Resolves when they are durable. */
  readonly updateMembers: (members: readonly MemberInfo[]) => Promise<void>
  /**
   * Durably records that this node must not run again. Omit `reason` if an operator removed the node from the cluster.
   */
  readonly markRemoved: (reason?: string) => Promise<void>
  /** Takes the lock again after its file was lost. Rejects if another process has taken it. */
  readonly lockAgain: () => Promise<void>
  close(): Promise<void>
}

/** The latest layout version. Directories of initial members use version 1. */
const DATA_FORMAT_VERSION = 2

/** The subdirectory for the additional stores of this machine. They outlive the data of `main`. */
export const STORES_DIRECTORY = 'stores'

/** The subdirectory in which a restore builds the data directory. */
export const STAGING_DIRECTORY = 'restoring'

const BALLAST_BYTES = 64 * 1024 * 1024

/** Files that an interrupted initialisation may leave, in addition to the lock files. */
const INITIALISATION_FILES = new Set([
  'incarnations',
  'incarnations.tmp',
  'starts',
  'starts.tmp',
  'identity.tmp',
  'ballast',
  'ballast.tmp',
  'ballast.released',
  'groups',
])

const cryptoRandom = (bytes: number): Uint8Array => globalThis.crypto.getRandomValues(new Uint8Array(bytes))

export async function openDataDirectory(options: DataDirectoryOptions): Promise<DataDirectory> {
  const { path, logger, mustExist = false } = options
  const fileSystem = options.fileSystem ?? nodeFileSystem
  const self: ExpectedIdentity = {
    formatVersion: options.identity.joined === undefined ? 1 : DATA_FORMAT_VERSION,
    founders: options.identity.members,
    foundedVersion: CLUSTER_VERSION_MAX,
    ...options.identity,
    isSameCluster: options.isSameCluster ?? (() => false),
  }
  if (!mustExist) await ensureDirectory(path)
  await checkNoForeignFiles(fileSystem, path)
  const sizeBytes = options.ballastBytes ?? BALLAST_BYTES
  const ballast = new BallastFile({ fileSystem, directory: path, sizeBytes, logger })
  let lock: DirectoryLock | undefined
  try {
    lock = await lockDirectory(fileSystem, path, () => ballast.releaseIfFull())
    if (lock.flockUnavailable !== undefined)
      logger.info({ reason: lock.flockUnavailable }, `flock is unavailable, so this process must not read ${path}/LOCK`)
    await ballast.releaseIfFull()
    await ballast.checkQuota()
    await finishRetirement(fileSystem, path)
    const paths = { fileSystem, path, groupPath: `${path}/groups/0` }
    return await openLocked(paths, self, options.random ?? cryptoRandom, { lock, ballast, mustExist })
  } catch (error) {
    await ballast.releaseAfter(error)
    await lock?.release()
    throw translateError(path, error)
  }
}

interface DirectoryPaths {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly groupPath: string
}

async function openLocked(
  paths: DirectoryPaths,
  self: ExpectedIdentity,
  random: (bytes: number) => Uint8Array,
  held: { lock: DirectoryLock; ballast: BallastFile; mustExist: boolean },
): Promise<DataDirectory> {
  const { fileSystem, path, groupPath } = paths
  const { lock, ballast, mustExist } = held
  const identityPath = `${path}/identity`
  const stored = await readIdentity(fileSystem, identityPath, { ...self, formatVersion: DATA_FORMAT_VERSION })
  if (stored === undefined && mustExist) throw new DataDirectoryError('INCOMPLETE', `${identityPath} is missing`)
  if (stored === undefined) await initialise(paths, self, random)
  const incarnations = await openIncarnations(fileSystem, `${path}/incarnations`)
  await checkComplete(paths, incarnations.isRegistered, stored?.members.length ?? 1)
  const starts = await openStarts(fileSystem, `${path}/starts`, random)
  void ballast.ensure()
  const updates = new ConcurrencyLimiter(1)
  let current: DirectoryIdentity = stored ?? self
  const change = (changes: Partial<DirectoryIdentity>): Promise<void> =>
    updates.run(async () => {
      const next = { ...current, ...changes }
      await writeIdentity(fileSystem, identityPath, next)
      current = next
    })
  return {
    path,
    groupPath,
    get identity() {
      return current
    },
    isNew: stored === undefined,
    incarnations,
    starts,
    diskSpace: ballast,
    ballast,
    updateMembers: (members) => change({ members }),
    markRemoved: (reason) =>
      change({ removedAtMs: Date.now(), ...(reason === undefined ? {} : { removedBecause: reason }) }),
    lockAgain: () => updates.run(() => lock.lockAgain()),
    async close() {
      await updates.run(() => Promise.resolve()) // Waits for queued updates.
      await ballast.close()
      await lock.release()
    },
  }
}

/** Writes the identity last: a directory without one has never been in use. */
async function initialise(
  paths: DirectoryPaths,
  self: DirectoryIdentity,
  random: (bytes: number) => Uint8Array,
): Promise<void> {
  const { fileSystem, path, groupPath } = paths
  const groups = `${path}/groups`
  const found = (await fileSystem.stat(groupPath)) === undefined ? [] : await fileSystem.readDirectory(groupPath)
  if (found.length > 0) {
    throw new DataDirectoryError(
      'INCOMPLETE',
      `${path} contains data (${found.join(', ')} in ${groupPath}) but no file named identity. ` +
        `If it never belonged to a running cluster, remove it. ${DAMAGE_ADVICE}`,
    )
  }
  for (const directory of [groups, groupPath]) await fileSystem.makeDirectory(directory)
  await fileSystem.syncDirectory(groups)
  await fileSystem.syncDirectory(path)
  await createIncarnations(fileSystem, `${path}/incarnations`, random)
  await writeIdentity(fileSystem, `${path}/identity`, self)
}

/**
 * Checks that no required file is missing. A registered member has been in operation, so it must have its log and vote
 * file. The only member of a cluster must also have its state, because no peer can send one.
 */
async function checkComplete(
  { fileSystem, path, groupPath }: DirectoryPaths,
  isRegistered: boolean,
  members: number,
): Promise<void> {
  const expected = isRegistered ? ['', '/log', '/vote', ...(members > 1 ? [] : ['/pointer'])] : ['']
  for (const name of expected) {
    if ((await fileSystem.stat(groupPath + name)) !== undefined) continue
    throw new DataDirectoryError(
      'INCOMPLETE',
      `${groupPath}${name} is missing although ${path} was in use: this member has lost data. ${DAMAGE_ADVICE}`,
    )
  }
}

/** Rejects a directory with unrelated content, for example after a typo in `--data-dir`. */
async function checkNoForeignFiles(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await fileSystem.stat(`${path}/identity`)) !== undefined) return
  const foreign = await findForeignFile(
    fileSystem,
    path,
    (name) => INITIALISATION_FILES.has(name) || RETIRED.test(name) || name === STORES_DIRECTORY,
  )
  if (foreign === undefined) return
  if (foreign === STAGING_DIRECTORY)
    throw new DataDirectoryError(
      'NOT_EMPTY',
      `${path} contains an unfinished restore. Wait for quorate restore to finish, or run it again if it was interrupted`,
    )
  throw new DataDirectoryError(
    'NOT_EMPTY',
    `${path} is not empty (it contains ${foreign}) and is not a data directory: it has no file named identity. ` +
      'Set --data-dir to a new or empty directory',
  )
}

async function ensureDirectory(path: string): Promise<void> {
  try {
    await makeDurableDirectories(path, 0o700)
    await fs.promises.access(path, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK)
  } catch (error) {
    throw translateError(path, error)
  }
}

/** Translates common operating system errors into a DataDirectoryError. */
function translateError(path: string, error: unknown): Error {
  const { code } = error as { code?: string }
  const message = messageOf(error)
  if (
    code === 'EACCES' ||
    code === 'EPERM' ||
    code === 'EROFS' ||
    code === 'EEXIST' ||
    code === 'ENOTDIR' ||
    code === 'ENOENT'
  ) {
    return new DataDirectoryError(
      'NOT_WRITABLE',
      `this process cannot write to the directory ${path}: ${message}`,
      error,
    )
  }
  if (isOutOfSpace(error)) {
    return new DataDirectoryError('DISK_FULL', `no disk space left for ${path}: ${message}`, error)
  }
  return asError(error)
}
