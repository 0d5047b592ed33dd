// Writes scheduled backups: periodic base backups, and every entry of the log. Only one node writes them at a time;
// that node is said to have the backup duty.
import { isBackupDamage } from '../format/errors.ts'
import { sleep } from '../../lib/timers.ts'
import { messageOf } from '../../lib/errors.ts'
import type { BackupStatus } from '../../api/json/status.ts'
import { preambleOf, type Preamble } from '../format/preamble.ts'
import { compressed } from '../format/compression.ts'
import type { ServingIdentity, LogCopy, StateCopy, StateSummary } from '../../node/facade.ts'
import type { Clock, Logger } from '../../node/ports.ts'
import type { Archive } from './archive.ts'
import { clusterName } from './names.ts'
import { verifyChain, findChain, EMPTY_CHAIN } from './chain.ts'
import { removeOutdated, IncompleteBaseTracker } from './retention.ts'

export interface BackupSchedule {
  readonly everyMs: number
  readonly logEveryMs: number
  readonly keepMs: number
}

interface SchedulerDependencies {
  readonly release: string
  readonly tokenMark?: string | null
  readonly logger: Logger
  /** The monotonic clock, used for all intervals. */
  readonly clock: Pick<Clock, 'now' | 'after'>
  /** Wall-clock time in Unix milliseconds. It may be wrong and may jump. */
  readonly timeOfDay?: () => number
  readonly closing?: AbortController
}

/** The part of a node that the scheduler uses. */
export interface BackupSource {
  identity(): ServingIdentity
  claimBackupAssignment(): Promise<boolean>
  copyState(timeoutMs: number): Promise<StateCopy>
  copyLog(index: number): Promise<LogCopy | 'compacted' | undefined>
  lastPurgeIndex(): number
}

/** How often the backup duty is renewed. It expires soon after the last renewal. */
const RENEW_DUTY_MS = 10_000
const FIRST_COPY_MS = 1_000
/** Delay after a failure, long enough for another node to take over the duty. */
const RETRY_DELAY_MS = 60_000
/** How long to wait for the leader to confirm a copy. This can delay shutdown. */
const COPY_TIMEOUT_MS = 10_000
const TICKS_UNTIL_WARNING = 10
/** Maximum expected clock skew between healthy nodes. A backup dated further in the future has an unknown age. */
const CLOCK_SKEW_MAX_MS = 60_000

export class BackupScheduler {
  readonly #source: BackupSource
  readonly #archive: Archive
  readonly #schedule: BackupSchedule
  readonly #writer: Pick<Preamble, 'release' | 'tokenMark'>
  readonly #logger: Logger
  readonly #clock: SchedulerDependencies['clock']
  readonly #timeOfDay: () => number
  readonly #closing: AbortController
  readonly #incomplete = new IncompleteBaseTracker()
  #running: Promise<void> = Promise.resolve()
  #writingBase: Promise<void> | undefined
  #hasDuty = false
  /** The base backup and log segment that the next segment continues. */
  #chain = EMPTY_CHAIN
  /** Index of the last archived entry. Undefined if the log cannot be archived until a new base backup has started. */
  #archivedIndex: number | undefined
  // These timestamps come from the monotonic clock.
  #baseAtMs: number | undefined
  #logAtMs: number | undefined
  /**
   * The last value of `#logAtMs` at which a base backup also existed. Unlike `#logAtMs`, it is not reset when this node
   * regains the duty.
   */
  #completeAtMs: number | undefined
  #failedAtMs = -Infinity
  #verifications = 0
  /**
   * Number of ticks without a cluster instance id. The id is assigned when the cluster version is raised: in a
   * new cluster once all initial members have started, and in an older one when its upgrade is finished.
   */
  #ticksWithoutInstanceId = 0

  /** The archive may share `closing`, so that closing the scheduler also aborts its requests. */
  constructor(
    source: BackupSource,
    archive: Archive,
    schedule: BackupSchedule,
    { logger, clock, timeOfDay = Date.now, closing = new AbortController(), ...writer }: SchedulerDependencies,
  ) {
    this.#source = source
    this.#archive = archive
    this.#schedule = schedule
    this.#writer = { release: writer.release, tokenMark: writer.tokenMark }
    this.#logger = logger
    this.#clock = clock
    this.#timeOfDay = timeOfDay
    this.#closing = closing
  }

  /**
   * The ages of the latest backups, or undefined while another node writes them. The age of the log is reported only
   * once there is a base backup.
   */
  get status(): BackupStatus | undefined {
    if (!this.#hasDuty) return undefined
    const hasBase = this.#chain.base !== undefined
    return { baseAgeMs: this.#ageOf(this.#baseAtMs), logAgeMs: hasBase ? this.#ageOf(this.#logAtMs) : null }
  }

  /**
   * Times of the latest backups that this process wrote or found, in Unix milliseconds, for metrics. They remain
   * available after the duty moves to another node.
   */
  get reached(): { readonly baseAtMs: number | undefined; readonly logAtMs: number | undefined } {
    const dateOf = (atMs: number | undefined): number | undefined =>
      atMs === undefined ? undefined : this.#timeOfDay() - this.#ageOf(atMs)!
    return { baseAtMs: dateOf(this.#baseAtMs), logAtMs: dateOf(this.#completeAtMs) }
  }

  start(): void {
    this.#running = this.#run()
  }

  /** Aborts any write in progress. The next writer continues from the last complete object. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
    await this.#writingBase
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing
    while (!signal.aborted) {
      if (this.#clock.now() >= this.#failedAtMs + RETRY_DELAY_MS)
        await this.#tick().catch((error: unknown) => this.#fail(error))
      const { logEveryMs } = this.#schedule
      // Use a short delay until the first log copy, because only then does the node start retaining entries for
      // backups.
      const delayMs = Math.min(this.#logAtMs === undefined ? FIRST_COPY_MS : RENEW_DUTY_MS, logEveryMs)
      await sleep(this.#clock, delayMs, signal)
    }
  }

  async #tick(): Promise<void> {
    const { clusterId, life } = this.#source.identity()
    if (life === null) return this.#waitForUpgrade()
    // The request fails when there is no leader, but then there are no new entries to archive either.
    if (!(await this.#source.claimBackupAssignment().catch(() => false))) {
      this.#hasDuty = false
      return
    }
    const cluster = clusterName(clusterId, life)
    const { everyMs, logEveryMs } = this.#schedule
    if (!this.#hasDuty) await this.#loadChain(cluster)
    else if (this.#isDue(this.#logAtMs, logEveryMs)) await this.#verifyChain(cluster)
    this.#skipPurged()
    const isBaseDue = this.#archivedIndex === undefined || this.#isDue(this.#baseAtMs, everyMs)
    if (isBaseDue && this.#writingBase === undefined) {
      this.#writingBase = this.#writeBase(cluster)
        .catch((error: unknown) => this.#fail(error))
        .finally(() => (this.#writingBase = undefined))
    }
    if (this.#isDue(this.#logAtMs, logEveryMs)) await this.#writeLog()
  }

  #isDue(lastMs: number | undefined, everyMs: number): boolean {
    return lastMs === undefined || this.#clock.now() >= lastMs + everyMs
  }

  /**
   * Stops archiving entries that precede a purge, because they and their base backup may contain the purged values.
   * Returns true if the backups must now continue from a new base backup.
   */
  #skipPurged(): boolean {
    if (this.#archivedIndex === undefined || this.#archivedIndex >= this.#source.lastPurgeIndex()) return false
    this.#logger.info(
      { place: this.#archive.backend.name },
      'a key was purged: backups continue from a new base backup. Earlier backups still contain the purged values',
    )
    this.#archivedIndex = undefined
    return true
  }

  /** Finds the point from which the archive can be continued. */
  async #loadChain(cluster: string): Promise<void> {
    const { backend } = this.#archive
    const known = this.#chain.base
    this.#chain = await findChain(this.#archive, cluster, ({ message }) =>
      this.#logger.warn({ place: backend.name }, `a backup cannot be continued: ${message}`),
    )
    if (known !== undefined && this.#chain.base === undefined) {
      const isEmpty = (await this.#archive.listBases(cluster)).length === 0
      this.#logger.warn(
        { place: backend.name, missing: known.name },
        isEmpty
          ? 'the backups of this cluster have disappeared; check whether the drive was unmounted or the directory emptied. Starting a new base backup'
          : 'no backup of this cluster can be continued; starting a new base backup',
      )
    }
    const { base, log } = this.#chain
    this.#archivedIndex = log?.last ?? base?.preamble.index
    const ageMs = base && this.#timeOfDay() - base.preamble.takenAtMs
    this.#baseAtMs =
      ageMs === undefined || ageMs < -CLOCK_SKEW_MAX_MS ? undefined : this.#clock.now() - Math.max(0, ageMs)
    this.#logAtMs = undefined
    this.#hasDuty = true
    this.#logger.info({ place: backend.name }, 'this node writes the scheduled backups')
    await this.#incomplete.removeStalled(this.#archive, cluster, this.#clock.now(), this.#logger)
  }

  /** Checks that the chain still exists. A segment appended to a broken chain could not be restored. */
  async #verifyChain(cluster: string): Promise<void> {
    try {
      await verifyChain(this.#archive, this.#chain, this.#verifications++)
    } catch (error) {
      if (!isBackupDamage(error)) throw error
      const { name: backend } = this.#archive.backend
      this.#logger.warn({ place: backend }, `the latest backup is missing or damaged: ${error.message}`)
      await this.#loadChain(cluster)
    }
  }

  async #writeBase(cluster: string): Promise<void> {
    const copy = await this.#source.copyState(COPY_TIMEOUT_MS)
    try {
      const startedAtMs = this.#clock.now()
      const preamble = { ...this.#preamble(copy), clusterTimeMs: copy.clusterTimeMs }
      this.#archivedIndex ??= copy.index
      const base = await this.#archive.writeBase(
        preamble,
        compressed('state', abortable(this.#closing.signal, copy.chunks())),
      )
      // The backend may have been emptied in the meantime, which resets `#archivedIndex`.
      this.#archivedIndex ??= copy.index
      const { log } = this.#chain
      // Forget a segment that precedes this base backup, because retention may remove it.
      this.#chain = { base, log: log !== undefined && log.last > copy.index ? log : undefined }
      this.#baseAtMs = startedAtMs
      const { keys, revision } = preamble
      this.#logger.info(
        { name: base.name, bytes: base.bytes, keys, revision },
        'a base backup was written and verified',
      )
    } finally {
      await copy.close()
    }
    await this.#incomplete.removeStalled(this.#archive, cluster, this.#clock.now(), this.#logger)
    await removeOutdated(this.#archive, cluster, this.#schedule.keepMs, this.#logger)
  }

  async #writeLog(): Promise<void> {
    while (this.#archivedIndex !== undefined && !this.#closing.signal.aborted) {
      const startedAtMs = this.#clock.now()
      const copy = await this.#source.copyLog(this.#archivedIndex)
      if (this.#skipPurged()) return
      if (copy === 'compacted') {
        this.#logger.warn(
          { after: this.#archivedIndex },
          'the log was compacted before it was backed up, so the period between the last log segment and the next base ' +
            'backup, which starts now, cannot be restored. If this happens again, raise --log-retain-size',
        )
        this.#archivedIndex = undefined
        return
      }
      if (copy !== undefined) {
        const log = await this.#archive.writeLog(this.#logPreamble(copy, this.#archivedIndex), copy.entries)
        this.#chain = { ...this.#chain, log }
        this.#archivedIndex = log.last
      }
      if (copy !== undefined && this.#archivedIndex < copy.state.index) continue
      this.#logAtMs = startedAtMs
      if (this.#chain.base !== undefined) this.#completeAtMs = startedAtMs
      return
    }
  }

  #logPreamble({ entries, state, clusterTimeMs }: LogCopy, after: number): Preamble {
    const { term, index } = entries.at(-1)!
    // The digest is known only for the state after the last applied entry.
    const digest = index === state.index ? state.digest : ''
    return this.#preamble({ ...state, term, index, digest }, { after, clusterTimeMs })
  }

  #preamble(state: StateSummary, log?: Preamble['log']): Preamble {
    const { term, index, revision, clusterVersion, digest, keys, members } = state
    const { name: member, clusterId, life, lostClusters, store } = this.#source.identity()
    const origin = {
      ...this.#writer,
      clusterVersion,
      clusterId,
      life,
      store,
      member,
      takenAtMs: this.#timeOfDay(),
    }
    const preamble = preambleOf({ ...origin, term, index, revision, digest, keys, members, lostClusters })
    return log === undefined ? preamble : { ...preamble, log }
  }

  #ageOf(atMs: number | undefined): number | null {
    return atMs === undefined ? null : Math.round(this.#clock.now() - atMs)
  }

  #waitForUpgrade(): void {
    if (++this.#ticksWithoutInstanceId !== TICKS_UNTIL_WARNING) return
    this.#logger.warn(
      {},
      'scheduled backups have not started: they require that all members have started and that any upgrade is finished. See "quorate upgrade status"',
    )
  }

  /** Pauses after a failure. The duty is not renewed meanwhile, so it can move to another node. */
  #fail(error: unknown): void {
    if (this.#closing.signal.aborted) return
    const { baseAgeMs = null, logAgeMs = null } = this.status ?? {}
    this.#failedAtMs = this.#clock.now()
    this.#hasDuty = false
    const reason = messageOf(error)
    this.#logger.warn(
      { place: this.#archive.backend.name, baseAgeMs, logAgeMs },
      `the scheduled backup failed: ${reason}. Retrying in ${RETRY_DELAY_MS / 1_000} s`,
    )
  }
}

async function* abortable(signal: AbortSignal, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    signal.throwIfAborted()
    yield chunk
  }
}
