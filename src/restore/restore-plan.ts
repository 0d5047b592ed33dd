// Selects and verifies the base backup and the log segments that a restore needs, and finds out what is missing.
import { ArchiveError, BackupError, isBackupDamage, isColdObject } from '../backup/format/errors.ts'
import type { Preamble } from '../backup/format/preamble.ts'
import {
  gapText,
  isComplete,
  type Archive,
  type BaseBackup,
  type ListedBaseBackup,
} from '../backup/schedule/archive.ts'
import type { LogSegmentName } from '../backup/schedule/names.ts'
import { readChain, type NamedLogSegment } from './log-segments.ts'
import { timeOfEntry, timeText, type EntryTime, type RecoveryTarget } from './recovery-target.ts'

/** The objects that a restore will read. All of them have already been read and verified. */
export interface RestorePlan {
  readonly cluster: string
  readonly base: BaseBackup
  readonly logs: readonly LogSegmentName[]
  /** The last membership recorded in those objects. */
  readonly members: Preamble['members']
  /** The last entry whose time is not after the target. */
  readonly lastIndex: number
  /** Set if the log ends before it passes the target, and changes are missing unless replay reaches its revision. */
  readonly loss: ArchiveError | undefined
  /** Reasons why the result may differ from the state at the target time. */
  readonly warnings: readonly string[]
}

/** The changes after the entry `logEnd` are missing, unless the base backup that has them is still being written. */
export class IncompleteBaseError extends ArchiveError {
  readonly cluster: string
  readonly baseName: string
  readonly logEnd: number

  constructor(message: string, cluster: string, baseName: string, logEnd: number) {
    super('MISSING_OBJECT', message)
    this.cluster = cluster
    this.baseName = baseName
    this.logEnd = logEnd
  }
}

/**
 * Times increase along the log unless a clock was set back. To notice that, a restore examines this much cluster time
 * on both sides of its target.
 */
export const CLOCK_CHECK_MS = 3_600_000

/**
 * Rejects if changes before the target are known to be missing, unless the target accepts that. A damaged base backup
 * is reported and skipped in favor of an earlier one. Only base backups before the entry `beforeIndex` are considered.
 * One in cold storage is skipped only if a later one is used.
 */
export async function planRestore(
  archive: Archive,
  cluster: string,
  target: RecoveryTarget,
  onDamage: (error: Error) => void,
  beforeIndex = Infinity,
): Promise<RestorePlan> {
  const cold = new Map<ListedBaseBackup, Error>()
  const bases = await archive.bases(cluster, (error, base) =>
    isColdObject(error) ? cold.set(base, error) : onDamage(error),
  )
  const { atMs = Infinity, revision = Infinity } = target
  // `takenAtMs` only selects a candidate. The time of its last change is checked once its state is installed.
  const candidates = bases.filter(
    ({ preamble }) => preamble.takenAtMs <= atMs && preamble.revision <= revision && preamble.index < beforeIndex,
  )
  // Names sort by age, but lack the revision. Only an earlier manifest can show that it is beyond the target.
  const endIndex = Math.min(
    beforeIndex,
    bases.find(({ preamble }) => preamble.revision > revision)?.preamble.index ?? Infinity,
  )
  const [newestCold] = [...cold.keys()]
    .filter(({ takenAtMs, index }) => takenAtMs <= atMs && index < endIndex)
    .sort((a, b) => (a.name < b.name ? 1 : -1))
  for (const base of candidates.filter(({ name }) => name > (newestCold?.name ?? '')).toReversed()) {
    try {
      await archive.checkBase(base)
    } catch (error) {
      if (!isBackupDamage(error)) throw error
      onDamage(error)
      continue
    }
    return await planLogs(archive, cluster, base, bases, target)
  }
  if (newestCold !== undefined) throw cold.get(newestCold)!
  throw new ArchiveError('NO_BACKUP', `${archive.backend.name} ${noBaseText(bases)}`)
}

function noBaseText(bases: readonly BaseBackup[]): string {
  const oldest = bases[0]?.preamble
  if (oldest === undefined) return 'has no complete backup of this cluster'
  return `has no usable backup from before that point; the oldest is from ${pointText(oldest)}`
}

const pointText = ({ takenAtMs, revision }: Preamble): string => `${timeText(takenAtMs)}, revision ${revision}`

/** Throws unless the target accepts the loss. */
export function rejectLoss(loss: ArchiveError, { acceptsLoss = false }: RecoveryTarget): void {
  if (acceptsLoss) return
  const rest = loss.code === 'BAD_REVISION' ? 'the latest archived state' : 'only what precedes the gap'
  loss.message += `. To restore ${rest}, run quorate restore with --accept-loss`
  throw loss
}

async function planLogs(
  archive: Archive,
  cluster: string,
  base: BaseBackup,
  bases: readonly BaseBackup[],
  target: RecoveryTarget,
): Promise<RestorePlan> {
  const { index } = base.preamble
  // Unlike `bases`, this includes those with a damaged manifest. It precedes the log, which a running cluster extends.
  const listed = await archive.listBases(cluster)
  const names = await archive.logs(cluster, index)
  const damaged = new Map<LogSegmentName, Error>()
  const scan = new LogScan(base.preamble, target)
  await scan.run(readChain(archive, index, names, (error, name) => damaged.set(name, error)))
  const { logs, members, lastIndex, last } = scan
  const plan = { cluster, base, logs, members, lastIndex, loss: undefined, warnings: scan.warnings }
  if (scan.hasPassedTarget) return plan

  const { atMs = Infinity, revision = Infinity } = target
  // Even an incomplete base backup proves that its entries existed when it was taken.
  const laterBases = listed.filter((one) => one.index > last.index && (isComplete(one) || one.takenAtMs <= atMs))
  const resumptions = [
    ...names.filter((name) => name.last > last.index).map((name) => (damaged.has(name) ? name.last : name.first - 1)),
    ...laterBases.map((one) => one.index),
  ]
  const next = bases.find(({ preamble }) => preamble.index > last.index)?.preamble
  // No key changed in such a gap. A purge causes one.
  const isHarmless =
    next !== undefined && next.takenAtMs > atMs && last.digest !== '' && next.revision === last.revision
  const end = `the log in ${archive.backend.name} ends at ${scan.endText}`
  let loss: ArchiveError
  if (resumptions.length > 0 && !isHarmless) {
    const cause = [...damaged].find(([name]) => name.last > last.index)?.[1]
    const missing = gapText({ first: last.index + 1, last: resumptions.reduce((a, b) => Math.min(a, b)) })
    const later = next === undefined ? '' : `; the next base backup is from ${pointText(next)}`
    const message = `${end}, because ${cause?.message ?? missing}${later}`
    const newest = laterBases.at(-1)
    if (cause !== undefined) loss = new ArchiveError('DAMAGED', message, { cause })
    else if (newest === undefined || isComplete(newest)) loss = new ArchiveError('MISSING_OBJECT', message)
    else {
      const incomplete = `the base backup of ${timeText(newest.takenAtMs)} is incomplete`
      loss = new IncompleteBaseError(`${message}; ${incomplete}`, cluster, newest.name, last.index)
    }
  } else if (atMs !== Infinity) {
    // An idle cluster archives nothing, so it cannot be told from one whose last changes were lost.
    return {
      ...plan,
      warnings: [`${end}, which is not after --at. Unless the cluster was idle, its later changes are missing`],
    }
  } else if (revision !== Infinity) loss = new ArchiveError('BAD_REVISION', `${end}, which is before --revision`)
  else return plan
  if (last.revision < revision) rejectLoss(loss, target)
  return { ...plan, loss }
}

/** Reads the log after a base backup until it has passed the target. */
class LogScan {
  /** The preamble of the last object that was read. */
  last: Preamble
  members: Preamble['members']
  lastIndex: number
  readonly #atMs: number
  readonly #revision: number
  readonly #read: LogSegmentName[] = []
  /** The last entry that was read and has a time. */
  #latest: EntryTime | undefined
  /** The entry after `lastIndex`, once it has been read. */
  #firstLate: EntryTime | undefined

  constructor(base: Preamble, { atMs = Infinity, revision = Infinity }: RecoveryTarget) {
    this.last = base
    this.members = base.members
    this.lastIndex = base.index
    this.#atMs = atMs
    this.#revision = revision
  }

  get logs(): LogSegmentName[] {
    return this.#read.filter(({ first }) => first <= this.lastIndex)
  }

  get hasPassedTarget(): boolean {
    return this.#firstLate !== undefined || this.#hasRevision
  }

  get endText(): string {
    const { digest, revision, takenAtMs } = this.last
    return `${timeText(this.#latest?.atMs ?? takenAtMs)}${digest === '' ? '' : `, revision ${revision}`}`
  }

  get warnings(): string[] {
    if (this.#firstLate?.isEstimated !== true) return []
    return [
      'these changes precede cluster version 5 and have no timestamps, so their times were estimated. ' +
        'Changes made just before the cluster was unavailable may be missing. Check the restored data, or use --revision',
    ]
  }

  async run(segments: AsyncGenerator<NamedLogSegment>): Promise<void> {
    try {
      while (!this.#hasRevision && !this.#hasCheckedClocks) {
        const next = await segments.next()
        if (next.done === true) return
        this.#add(next.value)
      }
    } catch (error) {
      // Segments after the target may need another key or a later release, or be in cold storage.
      if (!this.hasPassedTarget || !(error instanceof BackupError || isColdObject(error))) throw error
    }
  }

  #add({ name, preamble, entries }: NamedLogSegment): void {
    for (const entry of entries) {
      if (entry.index <= this.last.index || this.#hasCheckedClocks) continue
      const time = timeOfEntry(entry, preamble)
      this.#latest = time ?? this.#latest
      if (time !== undefined) this.#firstLate = time.atMs > this.#atMs ? (this.#firstLate ?? time) : undefined
      if (this.#firstLate !== undefined) continue
      this.lastIndex = entry.index
      this.members = preamble.members
    }
    this.#read.push(name)
    this.last = preamble
  }

  /** The revision of a segment without a digest belongs to an entry after that segment. */
  get #hasRevision(): boolean {
    return this.last.digest !== '' && this.last.revision >= this.#revision
  }

  /** Estimated times are not checked, because they need not increase. */
  get #hasCheckedClocks(): boolean {
    const late = this.#firstLate
    return late !== undefined && (late.isEstimated || this.#latest!.clusterTimeMs > late.clusterTimeMs + CLOCK_CHECK_MS)
  }
}
