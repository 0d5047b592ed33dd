// Creates a new cluster from the data directory of a stopped node. The source directory is never modified: its state
// and log are copied first, because opening them writes to them.
import { randomBytes } from 'node:crypto'
import { constants, promises as fs } from 'node:fs'
import type { KvMeta } from '../kv/types.ts'
import type { Distrust, LostCluster, MemberInfo, RaftStorage, StateStorage } from '../node/ports.ts'
import { withTemporaryDirectory } from '../platform/temporary-files.ts'
import type { EntryId, LogEntry } from '../raft/index.ts'
import type { DirectoryIdentity } from '../storage/identity-file.ts'
import { lockReadOnly } from '../storage/directory-lock.ts'
import { CorruptionError, DataDirectoryError } from '../storage/errors.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { readSmallFile } from '../storage/small-file.ts'
import { classifyPointer, PointerFile, type StatePointer } from '../storage/state-db/disk/pointer-file.ts'
import type { VerifyProgress } from '../storage/state-db/snapshots/state-check.ts'
import { hasEntry, openRaftLog } from '../storage/wal/open-raft-log.ts'
import { exists } from './damage.ts'
import { checkAgainstLog, copyDistrusted, findDistrusted, readIntactPointer } from './distrusted-state.ts'
import { Replay } from './replay.ts'
import { type RestoreResult, type RestoreDestination, StagingDirectory } from './staging-directory.ts'
import { copyVerified } from './verified-copy.ts'

export interface SurvivorIdentity {
  readonly name: string
  readonly clusterId: string
  readonly members: readonly MemberInfo[]
  readonly lostClusters: readonly LostCluster[]
}

export async function readSurvivorIdentity(path: string): Promise<SurvivorIdentity> {
  const identity = (await readSmallFile(nodeFileSystem, `${path}/identity`)) as DirectoryIdentity | undefined
  if (identity === undefined) {
    const reason = exists(path) ? 'it has no file named identity' : 'it does not exist, so check the path'
    throw new DataDirectoryError('INCOMPLETE', `${path} is not the data directory of a node: ${reason}`)
  }
  const { name, clusterId, members, lostClusters = [] } = identity
  return { name, clusterId, members, lostClusters }
}

/**
 * Runs `work` while preventing any node from starting on the directory, without modifying it. Rejects if a node is
 * using it.
 */
export async function withDirectoryLock<T>(path: string, work: () => Promise<T>): Promise<T> {
  return await withTemporaryDirectory('lock', async (scratch) => {
    const lock = await lockReadOnly(path, scratch)
    try {
      return await work()
    } finally {
      await lock?.release()
    }
  })
}

export interface DirectoryRestoreOptions {
  readonly acceptsDistrusted?: boolean | undefined
  readonly onProgress?: VerifyProgress | undefined
}

export interface RestoredDirectory {
  readonly result: RestoreResult & { readonly warnings?: readonly string[] }
  readonly source: {
    /** The state before the log was applied. */
    readonly meta: KvMeta
    /** The last entry that was restored. */
    readonly last: EntryId
    readonly isLogDamaged: boolean
    /** Why the member distrusted the state, if it did. */
    readonly distrust: Distrust | undefined
  }
}

/** Restores everything that the node had, including entries that may never have been committed. */
export const restoreDirectory = (
  destination: RestoreDestination,
  path: string,
  options: DirectoryRestoreOptions,
): Promise<RestoredDirectory> => withDirectoryLock(path, () => restoreLocked(destination, path, options))

const distrustWarning = ({ kind, reason }: Distrust): string =>
  `the restored state passed verification, but its member had distrusted it: ${reason}` +
  (kind === 'file-fault' ? '' : '. Verification finds only damaged files, so the data may still be wrong')

async function restoreLocked(
  destination: RestoreDestination,
  path: string,
  { acceptsDistrusted = false, onProgress }: DirectoryRestoreOptions,
): Promise<RestoredDirectory> {
  const group = `${path}/groups/0`
  const staging = await StagingDirectory.open(destination)
  try {
    const distrusted = acceptsDistrusted ? await copyDistrusted(group, staging.groupPath, onProgress) : undefined
    if (distrusted === undefined) await copyState(group, staging.groupPath, onProgress)
    const states = await staging.openStates()
    try {
      const replay = new Replay(states.current, destination.clock)
      const { meta } = states.current
      // Until the state closes, this keeps a compaction in the log from sweeping the history, which is gone.
      states.current.openView()
      const scratch = `${staging.groupPath}/source`
      const log = await openCopiedLog(destination, group, scratch, meta.index)
      let entries: readonly LogEntry[] | undefined
      try {
        if (distrusted !== undefined) checkAgainstLog(log, meta, path)
        entries = log && entriesAfter(log, states, path)
      } finally {
        await log?.close()
      }
      if (entries !== undefined) await replay.apply(entries)
      else destination.logger.warn({}, `the log in ${path} is damaged; the entries after ${meta.index} are lost`)
      await fs.rm(scratch, { recursive: true, force: true })
      const { term, index } = states.current.meta
      const source = {
        meta,
        last: { term, index },
        isLogDamaged: entries === undefined,
        distrust: distrusted?.distrust,
      }
      const result = await staging.finish(states, replay)
      return { source, result: { ...result, ...(distrusted && { warnings: [distrustWarning(distrusted.distrust)] }) } }
    } catch (error) {
      await states.current.close()
      throw error
    }
  } catch (error) {
    await staging.abandon()
    throw error
  }
}

async function copyState(from: string, to: string, onProgress: VerifyProgress | undefined): Promise<void> {
  const pointer = await usablePointer(from)
  const { state } = await copyVerified(`${from}/state/${pointer.state}`, `${to}/state`, {
    scope: 'current-data',
    onProgress,
  })
  // The log fills the empty state of a waiting member. The new node has no leader to wait for.
  await new PointerFile(nodeFileSystem, to).write({ ...pointer, state, isWaiting: false, distrusted: undefined })
}

/** Rejects if there is no current state, or if the member has distrusted it. */
async function usablePointer(group: string): Promise<StatePointer> {
  const pointer = await readIntactPointer(group)
  const state = pointer && (await nodeFileSystem.stat(`${group}/state/${pointer.state}`))
  if (pointer === undefined || state?.isDirectory !== true)
    throw new DataDirectoryError('INCOMPLETE', `${group} has no state, or no intact pointer file`)
  const [distrusted] = classifyPointer(pointer).kind === 'waiting' ? [] : await findDistrusted(group)
  if (distrusted !== undefined)
    throw new DataDirectoryError('INCOMPLETE', `the state in ${group} is not trusted: ${distrusted.distrust.reason}`)
  return pointer
}

const copy = (from: string, to: string): Promise<void> =>
  fs.cp(from, to, { recursive: true, dereference: true, mode: constants.COPYFILE_FICLONE })

/** Opens a copy of the log. Returns undefined if the log is missing or corrupt, but the state is not empty. */
export async function openCopiedLog(
  { logger }: Pick<RestoreDestination, 'logger'>,
  from: string,
  scratch: string,
  applied: number,
): Promise<RaftStorage | undefined> {
  if (applied > 0 && !exists(`${from}/log`)) return undefined
  await copy(`${from}/log`, `${scratch}/log`)
  // The log has a second copy of the vote.
  if (exists(`${from}/vote`)) await copy(`${from}/vote`, `${scratch}/vote`)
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
 * Returns the entries that continue the state, or undefined if the log has lost its end. Throws if there is a gap
 * between the state and the log.
 */
function entriesAfter(log: RaftStorage, states: StateStorage, path: string): readonly LogEntry[] | undefined {
  const applied = states.current.meta
  const { tail } = log.recovered
  if (tail.prev.index > applied.index)
    throw new DataDirectoryError(
      'INCOMPLETE',
      `the log in ${path} starts after entry ${tail.prev.index}, but its state ends at entry ${applied.index}: the node was waiting for a snapshot`,
    )
  if (hasEntry(tail, applied)) return tail.entries.slice(applied.index - tail.prev.index)
  // A snapshot that was just installed supersedes the log, which may end earlier or have entries of a former leader.
  return states.pendingMarker?.index === applied.index ? [] : undefined
}
