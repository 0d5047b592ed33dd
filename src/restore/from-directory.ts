// Creates a new cluster from the data directory of a stopped node. The source directory is never modified: its state
// and log are copied first, because opening them writes to them.
import { randomBytes } from 'node:crypto'
import { constants, existsSync, promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import type { LostCluster, MemberInfo, RaftStorage } from '../node/ports.ts'
import type { DirectoryIdentity } from '../storage/identity-file.ts'
import { lockReadOnly } from '../storage/directory-lock.ts'
import { CorruptionError, DataDirectoryError } from '../storage/errors.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { readSmallFile } from '../storage/small-file.ts'
import { isFileFault } from '../storage/state-db/disk/distrust.ts'
import { PointerFile } from '../storage/state-db/disk/pointer-file.ts'
import { openRaftLog } from '../storage/wal/open-raft-log.ts'
import { checkAgainstLog, copyDistrusted, findDistrusted, readIntactPointer } from './distrusted-state.ts'
import { Replay } from './replay.ts'
import { type RestoreResult, type RestoreDestination, StagingDirectory } from './staging-directory.ts'

export interface SurvivorIdentity {
  readonly name: string
  readonly clusterId: string
  readonly members: readonly MemberInfo[]
  readonly lostClusters: readonly LostCluster[]
}

export async function readSurvivorIdentity(path: string): Promise<SurvivorIdentity> {
  const identity = (await readSmallFile(nodeFileSystem, `${path}/identity`)) as DirectoryIdentity | undefined
  if (identity === undefined)
    throw new DataDirectoryError(
      'INCOMPLETE',
      `${path} is not the data directory of a node: it has no file named identity`,
    )
  const { name, clusterId, members, lostClusters = [] } = identity
  return { name, clusterId, members, lostClusters }
}

/**
 * Runs `work` while preventing any node from starting on the directory, without modifying it. Rejects if a node is
 * using it.
 */
export async function withDirectoryLock<T>(path: string, work: () => Promise<T>): Promise<T> {
  const scratch = await fs.mkdtemp(`${tmpdir()}/quorate-lock-`)
  try {
    const lock = await lockReadOnly(path, scratch)
    try {
      return await work()
    } finally {
      await lock?.release()
    }
  } finally {
    await fs.rm(scratch, { recursive: true, force: true })
  }
}

/** Restores everything that the node had, including entries that may never have been committed. */
export const restoreDirectory = (
  destination: RestoreDestination,
  path: string,
  acceptsDistrusted = false,
): Promise<DirectoryRestoreResult> => withDirectoryLock(path, () => restoreLocked(destination, path, acceptsDistrusted))

type DirectoryRestoreResult = RestoreResult & { readonly warnings?: readonly string[] }

const distrustWarning = (reason: string): string =>
  `the restored state passed verification, but its member had distrusted it: ${reason}` +
  (isFileFault(reason) ? '' : '. Verification finds only damaged files, so the data may still be wrong')

async function restoreLocked(
  destination: RestoreDestination,
  path: string,
  acceptsDistrusted: boolean,
): Promise<DirectoryRestoreResult> {
  const staging = await StagingDirectory.open(destination)
  try {
    const distrusted = acceptsDistrusted ? await copyDistrusted(`${path}/groups/0`, staging.groupPath) : undefined
    if (distrusted === undefined) await copyState(`${path}/groups/0`, staging.groupPath)
    const states = await staging.openStates()
    try {
      const replay = new Replay(states.current, destination.clock)
      const { index } = states.current.meta
      const scratch = `${staging.groupPath}/source`
      const log = await openCopiedLog(destination, `${path}/groups/0`, scratch, index)
      try {
        if (distrusted !== undefined) checkAgainstLog(log, distrusted.meta, path)
        if (log !== undefined) await replay.apply(entriesAfter(log, index, path))
        else destination.logger.warn({}, `the log in ${path} is damaged; the entries after ${index} are lost`)
      } finally {
        await log?.close()
      }
      await fs.rm(scratch, { recursive: true, force: true })
      const result = await staging.finish(states, replay)
      return distrusted === undefined ? result : { ...result, warnings: [distrustWarning(distrusted.reason)] }
    } catch (error) {
      await states.current.close()
      throw error
    }
  } catch (error) {
    await staging.abandon()
    if (
      !acceptsDistrusted &&
      error instanceof DataDirectoryError &&
      (await findDistrusted(`${path}/groups/0`)).length > 0
    )
      error.message += '. As a last resort, --accept-distrusted verifies and restores its distrusted state'
    throw error
  }
}

/** Copies the current state, using reflinks if the file system supports them. */
async function copyState(from: string, to: string): Promise<void> {
  const state = await usableState(from)
  await copy(`${from}/state/${state}`, `${to}/state/${state}`)
  const pointer = await new PointerFile(nodeFileSystem, from).read()
  // The log fills the empty state of a waiting member. The new node has no leader to wait for.
  await new PointerFile(nodeFileSystem, to).write({ ...pointer!, isWaiting: false, distrusted: undefined })
}

/**
 * Returns the number of the current state directory. Rejects if there is none, or if the member has marked it as
 * untrusted.
 */
export async function usableState(group: string): Promise<number> {
  const pointer = await readIntactPointer(group)
  const exists = pointer !== undefined && (await isDirectory(`${group}/state/${pointer.state}`))
  if (!exists) throw new DataDirectoryError('INCOMPLETE', `${group} has no state, or no intact pointer file`)
  const { state, isWaiting } = pointer
  const isEmpty = isWaiting === true && pointer.distrusted?.state !== state
  const [distrusted] = isEmpty ? [] : await findDistrusted(group)
  if (distrusted !== undefined)
    throw new DataDirectoryError(
      'INCOMPLETE',
      `the state in ${group} is not trusted: ${distrusted.reason}. Use the directory of another member`,
    )
  return state
}

const isDirectory = (path: string): Promise<boolean> =>
  fs.stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  )

const copy = (from: string, to: string): Promise<void> =>
  fs.cp(from, to, { recursive: true, mode: constants.COPYFILE_FICLONE })

/** Opens a copy of the log. Returns undefined if the log is missing or corrupt, but the state is not empty. */
export async function openCopiedLog(
  { logger }: Pick<RestoreDestination, 'logger'>,
  from: string,
  scratch: string,
  applied: number,
): Promise<RaftStorage | undefined> {
  if (applied > 0 && !existsSync(`${from}/log`)) return undefined
  await copy(`${from}/log`, `${scratch}/log`)
  // The log has a second copy of the vote.
  if (existsSync(`${from}/vote`)) await copy(`${from}/vote`, `${scratch}/vote`)
  return await openRaftLog({
    fileSystem: nodeFileSystem,
    directory: `${scratch}/log`,
    votePath: `${scratch}/vote`,
    keepFrom: applied + 1,
    memoryBytesMax: 0,
    random: randomBytes,
    logger,
  }).catch((error: unknown) => {
    if (error instanceof CorruptionError && applied > 0) return undefined
    throw error
  })
}

/**
 * Returns the entries after `applied`, or none if the state is ahead of the log. Throws if there is a gap between the
 * state and the log.
 */
export function entriesAfter(
  log: RaftStorage,
  applied: number,
  path: string,
): RaftStorage['recovered']['tail']['entries'] {
  const { prev, entries } = log.recovered.tail
  if (prev.index > applied)
    throw new DataDirectoryError(
      'INCOMPLETE',
      `the log in ${path} starts after entry ${prev.index}, but its state ends at entry ${applied}: the node was waiting for a snapshot. Use the directory of another member`,
    )
  return entries.slice(applied - prev.index)
}
