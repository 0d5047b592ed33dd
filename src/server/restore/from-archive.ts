// Restores from scheduled backups: installs a base backup, then replays the log to its end, to a point in time, or to a
// revision.
import { chainFrom, type Archive, type BaseBackup, type LogSegment } from '../../backup/schedule/archive.ts'
import type { LogSegmentName } from '../../backup/schedule/names.ts'
import { BackupError, ArchiveError, isBackupDamage } from '../../backup/format/errors.ts'
import { clusterTimeOf } from '../../api/codec/command-codec.ts'
import { hashToHex } from '../../lib/hash.ts'
import type { StateStore } from '../../node/ports.ts'
import type { LogEntry } from '../../raft/index.ts'
import { restoreBackup } from './from-backup.ts'
import type { Replay } from './replay.ts'
import type { RestoreResult, RestoreDestination } from './staging-directory.ts'

/** Where to stop replaying. With neither field set, the whole log is replayed. */
export interface RecoveryTarget {
  readonly atMs?: number | undefined
  readonly revision?: number | undefined
}

/** The objects that a restore will read. All of them have already been read and verified. */
export interface RestorePlan {
  readonly cluster: string
  readonly base: BaseBackup
  readonly logs: readonly LogSegmentName[]
  /** The last membership recorded in those objects. */
  readonly members: BaseBackup['preamble']['members']
}

/** The point in time and revision that a restore reached. */
export interface RecoveryPoint {
  readonly revision: number
  /** Time of the last restored write, or of the base backup if no write follows it. */
  readonly atMs: number
}

/** Log segments to fetch concurrently. They are small, and a bucket may have high latency. */
const READ_AHEAD = 8

/**
 * Selects and verifies everything that a restore needs. A damaged base backup is reported and skipped in favor of an
 * earlier one. Only base backups before the entry `beforeIndex` are considered.
 */
export async function planRestore(
  archive: Archive,
  cluster: string,
  target: RecoveryTarget,
  onDamage: (error: Error) => void,
  beforeIndex = Infinity,
): Promise<RestorePlan> {
  const bases = await archive.bases(cluster, onDamage)
  const { atMs = Infinity, revision = Infinity } = target
  const candidates = bases.filter(
    ({ preamble }) => preamble.takenAtMs <= atMs && preamble.revision <= revision && preamble.index < beforeIndex,
  )
  for (const base of candidates.toReversed()) {
    try {
      await archive.checkBase(base)
    } catch (error) {
      if (!isBackupDamage(error)) throw error
      onDamage(error)
      continue
    }
    return await planLogs(archive, cluster, base, target)
  }
  throw new ArchiveError('NO_BACKUP', `${archive.backend.name} ${missing(bases)}`)
}

/** Verifies the log segments between a base backup and the target. */
async function planLogs(
  archive: Archive,
  cluster: string,
  base: BaseBackup,
  target: RecoveryTarget,
): Promise<RestorePlan> {
  const { atMs = Infinity, revision = Infinity } = target
  const { index } = base.preamble
  const logs: LogSegmentName[] = []
  let last = base.preamble
  const segments = readSegments(archive, chainFrom(index, await archive.logs(cluster, index)))
  try {
    // If a segment has no digest, its revision belongs to an entry after the segment, so it must not end the search.
    while (last.takenAtMs < atMs && (last.digest === '' || last.revision < revision)) {
      const next = await segments.next()
      if (next.done === true) break
      logs.push(next.value.name)
      last = next.value.segment.preamble
    }
  } catch (error) {
    if (!isBackupDamage(error)) throw error
    const end = `--at ${new Date(last.takenAtMs).toISOString()}`
    throw new ArchiveError('DAMAGED', `${error.message}. To restore what was written before it, add ${end}`, {
      cause: error,
    })
  }
  return { cluster, base, logs, members: last.members }
}

function missing(bases: readonly BaseBackup[]): string {
  const oldest = bases[0]?.preamble
  if (oldest === undefined) return 'has no complete backup of this cluster'
  const since = `${new Date(oldest.takenAtMs).toISOString()}, revision ${oldest.revision}`
  return `has no usable backup from before that point; the oldest is from ${since}`
}

/**
 * Executes a plan. If the state in the base backup turns out to be invalid, reports it and falls back to the previous
 * one.
 */
export async function restoreArchive(
  destination: RestoreDestination,
  archive: Archive,
  plan: RestorePlan,
  target: RecoveryTarget,
  onDamage: (error: Error) => void,
): Promise<RestoreResult & { readonly reached: RecoveryPoint }> {
  try {
    return await restorePlan(destination, archive, plan, target)
  } catch (error) {
    if (!(error instanceof BackupError && error.code === 'DAMAGED')) throw error
    const { name, preamble } = plan.base
    onDamage(new BackupError('DAMAGED', `${name}: ${error.message}`, { cause: error }))
    const earlier = await planRestore(archive, plan.cluster, target, onDamage, preamble.index)
    return await restoreArchive(destination, archive, earlier, target, onDamage)
  }
}

async function restorePlan(
  destination: RestoreDestination,
  archive: Archive,
  plan: RestorePlan,
  target: RecoveryTarget,
  lastIndex = Infinity,
): Promise<RestoreResult & { readonly reached: RecoveryPoint }> {
  const { base, logs } = plan
  const log = new LogReplay(archive, target, lastIndex, base.preamble.takenAtMs)
  try {
    const outcome = await restoreBackup(destination, await archive.openBase(base), (replay, store) =>
      log.run(logs, replay, store),
    )
    return { ...outcome, reached: log.reached }
  } catch (error) {
    if (!(error instanceof Overshoot)) throw error
    return await restorePlan(destination, archive, plan, target, error.index - 1)
  }
}

/** Signals that an entry went past the target revision, which is known only after applying it. */
class Overshoot extends Error {
  readonly index: number

  constructor(index: number) {
    super(`entry ${index} goes past the target revision`)
    this.index = index
  }
}

class LogReplay {
  readonly #archive: Archive
  readonly #target: RecoveryTarget
  readonly #lastIndex: number
  reached: RecoveryPoint

  constructor(archive: Archive, target: RecoveryTarget, lastIndex: number, atMs: number) {
    this.#archive = archive
    this.#target = target
    this.#lastIndex = lastIndex
    this.reached = { revision: 0, atMs }
  }

  async run(logs: readonly LogSegmentName[], replay: Replay, store: StateStore): Promise<void> {
    const { atMs = Infinity, revision = Infinity } = this.#target
    for await (const { segment } of readSegments(this.#archive, logs)) {
      const { preamble } = segment
      const rest = segment.entries.filter(({ index }) => index > store.meta.index && index <= this.#lastIndex)
      const times = timesOf(segment, rest, this.reached.atMs)
      const end = times.findIndex((timeMs) => timeMs > atMs)
      const wanted = end === -1 ? rest : rest.slice(0, end)
      if (preamble.revision <= revision || this.#lastIndex !== Infinity) await replay.apply(wanted)
      else await applyOneByOne(wanted, replay, store, revision)
      if (wanted.length > 0) this.reached = { ...this.reached, atMs: times[wanted.length - 1]! }
      if (store.meta.index < preamble.index) break
      verifyDigest(preamble, store)
    }
    this.reached = { ...this.reached, revision: store.meta.revision }
  }
}

async function applyOneByOne(
  entries: readonly LogEntry[],
  replay: Replay,
  store: StateStore,
  revision: number,
): Promise<void> {
  for (const entry of entries) {
    await replay.apply([entry])
    if (store.meta.revision > revision) throw new Overshoot(entry.index)
  }
}

function verifyDigest({ digest, index }: LogSegment['preamble'], { meta }: StateStore): void {
  if (digest === '' || digest === hashToHex(meta.digest.live)) return
  throw new ArchiveError(
    'DAMAGED',
    `the restored state does not match the digest of the cluster after log entry ${index}. This indicates a bug or a hardware fault; ` +
      'nothing was restored. Restore on another machine, or to an earlier time with --at',
  )
}

/**
 * Returns when each entry was written, by the wall clock of the node that archived it. An entry without a timestamp
 * inherits that of its predecessor.
 */
function timesOf({ preamble }: LogSegment, entries: readonly LogEntry[], beforeMs: number): number[] {
  const { takenAtMs, log } = preamble
  let timeMs = beforeMs
  return entries.map(({ kind, data }) => {
    const stampMs = kind === 'normal' ? clusterTimeOf(data) : undefined
    if (stampMs !== undefined) timeMs = Math.min(takenAtMs, takenAtMs - (log?.clusterTimeMs ?? stampMs) + stampMs)
    return timeMs
  })
}

async function* readSegments(
  archive: Archive,
  names: readonly LogSegmentName[],
): AsyncGenerator<{ readonly name: LogSegmentName; readonly segment: LogSegment }> {
  const reading = new Map<LogSegmentName, Promise<LogSegment>>()
  for (const [at, name] of names.entries()) {
    for (const next of names.slice(at, at + READ_AHEAD)) {
      if (reading.has(next)) continue
      const segment = archive.readLog(next)
      // A failure is thrown when this segment is awaited below.
      segment.catch(() => {})
      reading.set(next, segment)
    }
    yield { name, segment: await reading.get(name)! }
    reading.delete(name)
  }
}
