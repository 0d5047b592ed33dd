// Compares the surviving data directories of a cluster that has lost its quorum. The one with the most up-to-date log
// is the best source for a restore.
import { promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import type { Logger as PinoLogger } from 'pino'
import { hashToHex } from '../lib/hash.ts'
import type { EntryId } from '../raft/index.ts'
import { DataDirectoryError } from '../storage/errors.ts'
import { isFileFault } from '../storage/state-db/disk/distrust.ts'
import { peekState } from '../storage/state-db/index.ts'
import { checkAgainstLog, copyDistrusted } from './distrusted-state.ts'
import {
  entriesAfter,
  openCopiedLog,
  readSurvivorIdentity,
  usableState,
  withDirectoryLock,
  type SurvivorIdentity,
} from './from-directory.ts'

export interface SurvivorState extends SurvivorIdentity {
  readonly path: string
  /** The last log entry, or the last applied entry if the state is ahead of the log. */
  readonly last: EntryId
  /** If true, the entries after `applied` are lost. */
  readonly isLogDamaged: boolean
  readonly applied: EntryId
  readonly revision: number
  readonly keys: number
  readonly digest: string
  /** Why the member distrusted this state, if it did. */
  readonly distrusted: string | undefined
}

/** As a last resort, it reads a state that was distrusted because of a fault in its files, but passes verification. */
export async function readSurvivorState(
  path: string,
  logger: PinoLogger,
  isLastResort = false,
): Promise<SurvivorState> {
  const survivor = await readSurvivorIdentity(path)
  return await withDirectoryLock(path, () => readLocked(path, survivor, logger, isLastResort))
}

async function readLocked(
  path: string,
  survivor: SurvivorIdentity,
  logger: PinoLogger,
  isLastResort: boolean,
): Promise<SurvivorState> {
  const scratch = await fs.mkdtemp(`${tmpdir()}/quorate-recover-`)
  try {
    const group = `${path}/groups/0`
    const distrusted = isLastResort ? await copyDistrusted(group, scratch) : undefined
    if (distrusted === undefined) await usableState(group)
    else if (!isFileFault(distrusted.reason))
      throw new DataDirectoryError('INCOMPLETE', `its state was distrusted, and may be wrong: ${distrusted.reason}`)
    const { term, index, revision, liveKeys, digest } = distrusted?.meta ?? (await peekState(group, `${scratch}/state`))
    const applied = { term, index }
    const log = await openCopiedLog({ logger }, group, scratch, index)
    try {
      if (distrusted !== undefined) checkAgainstLog(log, applied, path)
      const last = log && entriesAfter(log, index, path).at(-1)
      return {
        ...survivor,
        path,
        last: last === undefined ? applied : { term: last.term, index: last.index },
        isLogDamaged: log === undefined,
        applied,
        revision,
        keys: liveKeys,
        digest: hashToHex(digest.live),
        distrusted: distrusted?.reason,
      }
    } finally {
      await log?.close()
    }
  } finally {
    await fs.rm(scratch, { recursive: true, force: true })
  }
}

/** Compares logs as Raft does: the one with the higher last term is more up to date, or else the longer one. */
const isLater = (a: EntryId, b: EntryId): boolean => a.term > b.term || (a.term === b.term && a.index > b.index)

export const mostUpToDate = (all: readonly SurvivorState[]): SurvivorState | undefined =>
  all.reduce<SurvivorState | undefined>(
    (best, next) => (best === undefined || isLater(next.last, best.last) ? next : best),
    undefined,
  )
