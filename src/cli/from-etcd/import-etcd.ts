// `quorate import --from-etcd`: copies the keys of a running etcd, then replicates its changes until Ctrl-C. After any
// interruption, the same command resumes the import.
import { setTimeout as pause } from 'node:timers/promises'
import { ClientError } from '../../client/index.ts'
import { ETCD, Status } from '../../etcd/status.ts'
import type { DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, exitCodeOf, exitCodeOfStop } from '../shared/output.ts'
import { Progress } from '../shared/progress.ts'
import { openClient, runCommand } from '../shared/run-command.ts'
import { PATIENCE_MS } from '../transfer/export-commands.ts'
import { failureOf, prefixOf } from '../transfer/import.ts'
import type { ImportOptions } from '../transfer/import.ts'
import { accessOf } from './access.ts'
import type { EtcdOptions } from './etcd-options.ts'
import { Board, textOf } from './board.ts'
import { compare } from './compare.ts'
import { EtcdAway, EtcdConnection } from './connection.ts'
import { Follower } from './follow.ts'
import type { Course } from './follow.ts'
import { Place } from './place.ts'
import { RevisionFloor } from './revision-floor.ts'
import { EtcdSource, Outdated } from './source.ts'
import type { Moment } from './source.ts'
import type { Naming } from './wanted.ts'

export type EtcdImportOptions = ImportOptions & EtcdOptions

const ALL = { from: '', to: '' }

/** Durations in milliseconds. */
const TIMES = {
  /** Delay between attempts while etcd or this store is unavailable. */
  again: 1_000,
  /** Time for in-flight writes to finish after Ctrl-C. */
  grace: 10_000,
  /** Time limit for confirming, after Ctrl-C, that etcd has no further changes. */
  lastCheck: 8_000,
} as const

export const importFromEtcd = (io: DataIo, options: EtcdImportOptions): Promise<void> =>
  runCommand(
    io,
    options,
    async ({ signal }) => {
      const client = openClient(options, { sessions: true })
      const timeoutMs = options.timeout ?? PATIENCE_MS
      const access = accessOf(options, timeoutMs, options.timeout !== undefined)
      const naming = { ...(prefixOf(options) ?? ALL), copiesLeased: options.leaseTtl !== undefined }
      const { replace, dryRun, leaseTtl: leaseTtlMs, note } = options
      const rules = { naming, replaces: replace === true, isDryRun: dryRun === true, leaseTtlMs, note, timeoutMs }
      const place = new Place(client, rules, laterThan(signal, TIMES.grace))
      const connect = (until: AbortSignal): EtcdSource => {
        const connection = new EtcdConnection(access, until)
        until.addEventListener('abort', () => connection.close(), { once: true })
        return new EtcdSource(connection, naming.from)
      }
      const source = connect(signal)
      const floor = new RevisionFloor(client, naming, { timeoutMs, signal })
      try {
        return await new EtcdImport({ io, options, naming, place, floor, source, connect, signal }).run()
      } catch (error) {
        throw failureOf(ofEtcd(error), place.written, signal)
      } finally {
        source.close()
        await client.close()
      }
    },
    { endsAt: ['SIGINT', 'SIGTERM'] },
  )

function laterThan(signal: AbortSignal, ms: number): AbortSignal {
  const later = new AbortController()
  signal.addEventListener('abort', () => setTimeout(() => later.abort(), ms).unref(), { once: true })
  return later.signal
}

interface Parts {
  readonly io: DataIo
  readonly options: EtcdImportOptions
  readonly naming: Naming
  readonly place: Place
  readonly floor: RevisionFloor
  readonly source: EtcdSource
  /** Opens another connection to etcd, which closes when the signal is aborted. */
  readonly connect: (until: AbortSignal) => EtcdSource
  readonly signal: AbortSignal
}

class EtcdImport {
  readonly #parts: Parts
  readonly #board: Board
  /** Undefined until the import starts following etcd. */
  #follower: Follower | undefined
  #isReported = false
  /** The last reported failure, used to suppress duplicates. */
  #trouble = ''
  /** Duration of the last full comparison. */
  #comparedMs = 0

  constructor(parts: Parts) {
    this.#parts = parts
    this.#board = new Board(parts.io, parts.options.json === true)
  }

  /** Resolves with the exit code. */
  async run(): Promise<number> {
    const { options, signal } = this.#parts
    const { follow = true, dryRun = false, replace = false, leaseTtl } = options
    const isOnce = !follow || dryRun
    // Leased keys from an earlier import expire with its lease, and only a comparison restores them.
    let mustCompare = isOnce || replace || leaseTtl !== undefined
    for (;;) {
      try {
        const known = await this.#open()
        const moment = mustCompare || known.revision === 0 ? await this.#compare() : known
        mustCompare = false
        if (isOnce) return this.#parts.place.losses.areUsual ? EXIT.ok : EXIT.notApplied
        await this.#follow(moment)
      } catch (error) {
        const isFollowing = this.#follower !== undefined
        const mayGoOn = signal.aborted ? isFollowing : isOutdated(error) || (isFollowing && mayPass(error))
        if (!mayGoOn) throw error
        mustCompare ||= isOutdated(error)
        await this.#wait(error)
      }
      if (signal.aborted) return this.#stop()
    }
  }

  /** Resolves with the last etcd position that was copied. Its revision is 0 if nothing has been copied. */
  async #open(): Promise<Moment> {
    const { source, place } = this.#parts
    const now = await source.now()
    const revision = await place.open(now)
    await this.#keepAbove(now.revision)
    return { ...now, revision }
  }

  async #keepAbove(revision: number): Promise<void> {
    if (this.#parts.options.dryRun === true) return
    const warning = await this.#parts.floor.keepAbove(revision)
    if (warning !== undefined) await this.#board.remark(warning)
  }

  async #compare(): Promise<Moment> {
    const { io, source, place, naming } = this.#parts
    const progress = new Progress(io.stderr, { verb: 'compared', unit: 'keys' })
    const startMs = performance.now()
    await this.#board.clear()
    try {
      const moment = await compare(source, place, naming, (done, total) => {
        progress.total = total
        progress.update(done)
      })
      this.#comparedMs = performance.now() - startMs
      await progress.end()
      if (!this.#isReported) await this.#report(moment)
      return moment
    } finally {
      await progress.end()
    }
  }

  async #report({ revision }: Moment): Promise<void> {
    const { place, options } = this.#parts
    const { written, equal, deleted, losses } = place
    this.#isReported = true
    const verb = options.dryRun === true ? 'would be written' : 'written'
    const less = deleted === 0 ? '' : `, ${deleted} ${options.dryRun === true ? 'would be deleted' : 'deleted'}`
    const first = `${written} ${written === 1 ? 'key' : 'keys'} ${verb}, ${equal} equal already${less}, at revision ${revision} of etcd`
    await this.#board.tell([first, ...losses.lines()], { written, equal, deleted, leftOut: losses.counts(), revision })
    for (const line of losses.names()) await this.#board.remark(line)
  }

  async #follow(moment: Moment): Promise<void> {
    const { source, place, naming, signal } = this.#parts
    if (this.#follower === undefined)
      await this.#board.remark(`follows etcd from revision ${moment.revision} on; ${HOW_TO_SWITCH}`)
    const onCourse = async (course: Course): Promise<void> => {
      this.#trouble = ''
      await this.#keepAbove(course.latest)
      await this.#board.show(course)
    }
    const onDivided = (revision: number, keys: number): Promise<void> =>
      this.#board.remark(
        `revision ${revision} of etcd has ${keys} keys, too many for one transaction: they came in parts`,
      )
    this.#follower = new Follower({ source, place, naming, signal, onCourse, onDivided }, moment)
    await this.#follower.run(this.#comparedMs * QUIET_FACTOR)
  }

  /** Reports a failure and waits before the next attempt. */
  async #wait(failure: unknown): Promise<void> {
    const { signal } = this.#parts
    if (signal.aborted) return
    const text = failure instanceof Error ? failure.message : String(failure)
    if (text !== '' && text !== this.#trouble) await this.#board.remark(`${text}; tries again`)
    this.#trouble = text
    if (text !== '') this.#board.forget()
    await pause(TIMES.again, undefined, { signal }).catch(() => {})
  }

  /** Finishes the import after a signal, and resolves with the exit code. */
  async #stop(): Promise<number> {
    const { signal, place } = this.#parts
    const { course, failure } = await this.#lastCheck(this.#follower!)
    const { written, deleted, losses, hasEarlierLosses } = place
    const isWhole = losses.areUsual && !hasEarlierLosses
    const earlier = hasEarlierLosses ? ['left out: keys of an earlier run (--no-follow names them)'] : []
    const state =
      failure === undefined
        ? textOf(course)
        : `copied up to revision ${course.revision} of etcd; later changes may be missing: ${failure}`
    const lines = [`ended: ${state}`, ...losses.lines(), ...earlier]
    await this.#board.tell(lines, { ended: true, ...course, written, deleted, leftOut: losses.counts(), isWhole })
    return course.behind === 0 && isWhole ? exitCodeOfStop(signal) : EXIT.notApplied
  }

  /** The last known revision of etcd may be stale, so success requires a fresh response and all changes up to it. */
  async #lastCheck(follower: Follower): Promise<{ course: Course; failure?: string }> {
    const { place, naming, connect } = this.#parts
    const deadline = AbortSignal.timeout(TIMES.lastCheck)
    const source = connect(deadline)
    try {
      let { revision } = await source.now(0)
      if (revision < follower.course.revision) throw new Error(`etcd went back to revision ${revision}`)
      if (revision > follower.course.revision) {
        if (this.#parts.source.seesAll) await follower.catchUp(source, deadline, revision)
        else ({ revision } = await compare(source, place, naming, () => {}))
      }
      revision = Math.max(revision, follower.course.revision)
      return { course: { revision, latest: revision, behind: 0 } }
    } catch (error) {
      const failure = deadline.aborted
        ? `the last check did not finish within ${TIMES.lastCheck / 1_000} s`
        : (error as Error).message
      return { course: { ...follower.course, behind: undefined }, failure }
    } finally {
      source.close()
    }
  }
}

const HOW_TO_SWITCH =
  'to switch, stop the programs that write there, wait for "0 behind", press Ctrl-C, and start them with this store'

/** Limits the comparisons for a user who cannot see all keys to about 5% of the time. */
const QUIET_FACTOR = 20

/** Whether a full comparison is needed. This includes a comparison that outlasted this store's history retention. */
const isOutdated = (error: unknown): boolean =>
  error instanceof Outdated || (error instanceof ClientError && error.code === 'COMPACTED')

/**
 * Whether etcd or this store is unavailable, is changing leaders, or is out of space. The import then retries from its
 * checkpoint.
 */
const mayPass = (error: unknown): boolean =>
  error instanceof EtcdAway ||
  (error instanceof ClientError && (error.code === 'NO_SPACE' || PASSING.has(exitCodeOf(error))))
const PASSING: ReadonlySet<number> = new Set([EXIT.unavailable, EXIT.outcomeUnknown])

const ADVICE: Readonly<Record<string, string>> = {
  [ETCD.userMissing().message]: 'etcd has users: name one with --etcd-user',
  [ETCD.authFailed().message]: 'etcd does not know this user with this password',
  [ETCD.denied().message]: 'the user of etcd may not read these keys: choose others with --prefix',
}

function ofEtcd(error: unknown): unknown {
  if (error instanceof EtcdAway) return new CommandFailure('UNAVAILABLE', EXIT.unavailable, error.message)
  if (!(error instanceof Status)) return error
  const message = ADVICE[error.message] ?? `etcd has refused the request: ${error.message}`
  return new CommandFailure('ETCD', EXIT.notApplied, message)
}
