// Guards the restart of a node that has stopped itself to reopen or replace its state. The cause may be a deletion that
// is still in progress, so that start must find the same member with the same vote and log.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { asError } from '../lib/errors.ts'
import type { FatalCode } from '../node/errors.ts'
import { DataDirectoryError } from '../storage/errors.ts'
import { lostFile } from '../storage/file-monitor.ts'
import { withoutAdvice } from '../storage/state-db/format/errors.ts'
import type { LogEnd } from '../storage/wal/raft-log.ts'
import { fatalCodeOf } from './restart-policy.ts'

/** The most restarts in a row. A node that has run for STABLE_MS starts a new count. */
const ATTEMPTS_MAX = 3
const STABLE_MS = 30_000

/** The paths that must exist as long as a node runs. */
export const REQUIRED_FILES = ['identity', 'incarnations', 'groups/0/pointer', 'groups/0/vote', 'groups/0/log']

const LOSSES: ReadonlySet<FatalCode | undefined> = new Set<FatalCode>([
  'CORRUPTION',
  'STATE_CORRUPTION',
  'INCOMPLETE',
  'ENOENT',
])

/** Closing and opening an intact directory changes none of this. */
export interface DurableFacts extends LogEnd {
  readonly nodeId: string
  readonly incarnation: string
}

export interface Reopening {
  readonly attempt: number
  /** Returns the facts of the previous run. Call it after that node has closed. */
  readonly facts: () => DurableFacts
}

/** By data directory, because an application may restart its node with nothing but the same configuration. */
const pending = new Map<string, Reopening>()

/** Prepares the next start and returns `cause`, or returns a fatal error if there were too many attempts. */
export function planReopening(dataDir: string, cause: Error, run: Reopening, ranMs: number): Error {
  const attempt = ranMs < STABLE_MS ? run.attempt + 1 : 1
  if (attempt > ATTEMPTS_MAX) {
    const message = `files keep disappearing (${cause.message}). Stop the job that changes ${dataDir}, and start the node again`
    return new DataDirectoryError('INCOMPLETE', message)
  }
  pending.set(dataDir, { ...run, attempt })
  return cause
}

/** Returns undefined for an ordinary start. Throws before anything is written if a required file is gone. */
export function takeReopening(dataDir: string): Reopening | undefined {
  const reopening = pending.get(dataDir)
  const loss = pending.delete(dataDir) ? findLoss(dataDir) : undefined
  if (loss !== undefined) throw loss
  return reopening
}

export function checkUnchanged(dataDir: string, before: DurableFacts, found: DurableFacts): void {
  if (isDeepStrictEqual(found, before)) return
  throw lostFile(dataDir, `the data changed from (${describe(before)}) to (${describe(found)})`)
}

const describe = ({ nodeId, incarnation, last, term, votedFor }: DurableFacts): string =>
  `member ${nodeId}/${incarnation}, entry ${last.index} of term ${last.term}, vote for ${votedFor ?? 'nobody'} in term ${term}`

/** Reports a loss as FILES_LOST, so that no service manager starts the node again once its directory is empty. */
export function reopeningFailure(dataDir: string, error: unknown): unknown {
  if (!LOSSES.has(fatalCodeOf(error))) return findLoss(dataDir) ?? error
  return lostFile(dataDir, `files were lost (${withoutAdvice(asError(error))})`)
}

function findLoss(dataDir: string): Error | undefined {
  const missing = REQUIRED_FILES.map((name) => join(dataDir, name)).find((path) => !existsSync(path))
  return missing === undefined ? undefined : lostFile(dataDir, `${missing} was deleted or moved`)
}
