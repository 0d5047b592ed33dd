// Compares the surviving data directories of a cluster that has lost its quorum. Each is restored into a temporary
// directory, so that exactly those count as usable that `quorate restore` accepts.
import { promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import type { Logger as PinoLogger } from 'pino'
import { asError } from '../lib/errors.ts'
import { hashToHex } from '../lib/hash.ts'
import type { EntryId } from '../raft/index.ts'
import { DataDirectoryError } from '../storage/errors.ts'
import { withoutAdvice } from '../storage/state-db/format/errors.ts'
import type { VerifyProgress } from '../storage/state-db/snapshots/state-check.ts'
import { findDistrusted } from './distrusted-state.ts'
import { dryRunRestore } from './dry-run.ts'
import {
  openCopiedLog,
  readSurvivorIdentity,
  restoreDirectory,
  withDirectoryLock,
  type SurvivorIdentity,
} from './from-directory.ts'
import { resolveSource } from './store-sources.ts'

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

/** An unusable directory. It is reported but not fatal, because another directory may suffice. */
export interface RejectedSurvivor {
  readonly path: string
  readonly reason: string
  readonly clusterId: string | undefined
  /** The latest entry in its log or state, if either can be read. */
  readonly last: EntryId | undefined
}

/** `given` is the directory of a node, or of a machine that has a node in `store`. */
export async function examineSurvivor(
  given: string,
  store: string,
  logger: PinoLogger,
  onProgress?: VerifyProgress,
): Promise<SurvivorState | RejectedSurvivor> {
  let path: string | undefined
  let clusterId: string | undefined
  const seen: EntryId[] = []
  const observe: VerifyProgress = (keys, meta) => {
    if (seen.at(-1)?.index !== meta.index) seen.push({ term: meta.term, index: meta.index })
    onProgress?.(keys, meta)
  }
  try {
    path = await resolveSource(given, store)
    const identity = await readSurvivorIdentity(path)
    clusterId = identity.clusterId
    return { ...identity, ...(await tryRestore(path, observe)) }
  } catch (error) {
    checkIsDamage(error)
    const inLog = path === undefined ? undefined : await lastInLog(path, logger).catch(checkIsDamage)
    const known = [...seen, ...(inLog === undefined ? [] : [inLog])].map((last) => ({ last }))
    return { path: given, reason: withoutAdvice(asError(error)), clusterId, last: mostUpToDate(known)?.last }
  }
}

/** As a last resort, it uses a state that was distrusted because of a fault in its files, but passes verification. */
async function tryRestore(
  path: string,
  onProgress: VerifyProgress,
): Promise<Omit<SurvivorState, keyof SurvivorIdentity>> {
  const attempt = (acceptsDistrusted: boolean) =>
    dryRunRestore((destination) => restoreDirectory(destination, path, { acceptsDistrusted, onProgress }))
  const { source } = await attempt(false).catch(async (error: unknown) => {
    if (!isDamage(error) || (await findDistrusted(`${path}/groups/0`)).length === 0) throw error
    return await attempt(true)
  })
  const { meta, last, isLogDamaged, distrust } = source
  if (distrust?.kind === 'verdict')
    throw new DataDirectoryError('INCOMPLETE', `its state was distrusted, and may be wrong: ${distrust.reason}`)
  if (last.index === 0) throw new DataDirectoryError('INCOMPLETE', 'its node has not received any data yet')
  const { term, index, revision, liveKeys: keys, digest } = meta
  const applied = { term, index }
  return {
    path,
    last,
    isLogDamaged,
    applied,
    revision,
    keys,
    digest: hashToHex(digest.live),
    distrusted: distrust?.reason,
  }
}

async function lastInLog(path: string, logger: PinoLogger): Promise<EntryId | undefined> {
  const scratch = await fs.mkdtemp(`${tmpdir()}/quorate-recover-`)
  try {
    const log = await withDirectoryLock(path, () => openCopiedLog({ logger }, `${path}/groups/0`, scratch, Infinity))
    await log?.close()
    return log?.recovered.tail.prev
  } finally {
    await fs.rm(scratch, { recursive: true, force: true })
  }
}

const NO_SPACE: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'DISK_FULL', 'SHORT_WRITE'])
const NOT_DAMAGE: ReadonlySet<unknown> = new Set(['LOCKED', 'INTERRUPTED', 'EMFILE', 'ENFILE', 'ENOMEM', 'EAGAIN'])

/** LevelDB's errors have only the text of the system's error. */
const isTemporaryDirectoryFault = ({ code, syscall, message, cause }: NodeJS.ErrnoException): boolean =>
  syscall === 'mkdtemp' ||
  NO_SPACE.has(code) ||
  /No space left on device|Disk quota exceeded/.test(message) ||
  (cause instanceof Error && isTemporaryDirectoryFault(cause))

function isDamage(thrown: unknown): boolean {
  const error: NodeJS.ErrnoException = asError(thrown)
  return !NOT_DAMAGE.has(error.code) && !isTemporaryDirectoryFault(error)
}

/** Throws if the error says nothing about the directory, because skipping that directory could lose writes. */
function checkIsDamage(thrown: unknown): undefined {
  if (isDamage(thrown)) return undefined
  const error = asError(thrown)
  if (!isTemporaryDirectoryFault(error)) throw error
  throw new DataDirectoryError(
    'NOT_WRITABLE',
    `a trial restore in ${tmpdir()} failed: ${error.message}. Set TMPDIR to a directory with twice the space of the largest data directory`,
    error,
  )
}

/** Compares logs as Raft does: the one with the higher last term is more up to date, or else the longer one. */
export const isLater = (a: EntryId, b: EntryId): boolean => a.term > b.term || (a.term === b.term && a.index > b.index)

export const mostUpToDate = <T extends { readonly last: EntryId }>(all: readonly T[]): T | undefined =>
  all.reduce<T | undefined>(
    (best, next) => (best === undefined || isLater(next.last, best.last) ? next : best),
    undefined,
  )
