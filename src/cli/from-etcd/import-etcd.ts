// `quorate import --from-etcd`: copies the keys of a running etcd, then replicates its changes until Ctrl-C. After any
// interruption, the same command resumes the import.
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../lib/errors.ts'
import { ClientError } from '../../client/index.ts'
import { ETCD, GrpcError } from '../../server/etcd/status.ts'
import type { DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, exitCodeOf, exitCodeOfStop } from '../shared/output.ts'
import { ProgressLine } from '../shared/progress.ts'
import { openClient, runCommand } from '../shared/run-command.ts'
import { TRANSFER_TIMEOUT_MS } from '../shared/data-options.ts'
import { importFailure, prefixOf, type ImportOptions } from '../import-export/import.ts'
import { connectionConfigOf } from './connection-config.ts'
import type { EtcdOptions } from './etcd-options.ts'
import { StatusDisplay, lagText } from './status-display.ts'
import { compare } from './compare.ts'
import { EtcdUnavailableError, EtcdConnection } from './connection.ts'
import { EtcdFollower, type ReplicationStatus } from './follower.ts'
import { ImportDestination } from './destination.ts'
import { RevisionFloor } from './revision-floor.ts'
import { EtcdSource, ResyncRequiredError, type EtcdPosition } from './source.ts'
import type { KeyMapping } from './desired-key.ts'
import { withConnection } from '../shared/suggested-command.ts'
import { recordChange } from '../shared/outcome.ts'

export type EtcdImportOptions = ImportOptions & EtcdOptions

const ALL = { from: '', to: '' }

/** Durations in milliseconds. */
const TIMES = {
  /** Delay between attempts while etcd or this store is unavailable. */
  retry: 1_000,
  /** Time for in-flight writes to finish after Ctrl-C. */
  grace: 10_000,
  /** Time limit for confirming, after Ctrl-C, that etcd has no further changes. */
  finalCheck: 8_000,
} as const

export const importFromEtcd = (io: DataIo, options: EtcdImportOptions): Promise<void> =>
  runCommand(
    io,
    options,
    async ({ endpoints, expected, signal }) => {
      const client = openClient(options, { endpoints, expected, sessions: true })
      const timeoutMs = options.timeout ?? TRANSFER_TIMEOUT_MS
      const config = connectionConfigOf(options, timeoutMs, options.timeout !== undefined)
      const mapping = { ...(prefixOf(options) ?? ALL), copiesLeased: options.leaseTtl !== undefined }
      const { replace, dryRun, leaseTtl: leaseTtlMs, note } = options
      const rules = {
        mapping,
        replaces: replace === true,
        isDryRun: dryRun === true,
        leaseTtlMs,
        note,
        timeoutMs,
      }
      const destination = new ImportDestination(client, rules, delayedSignal(signal, TIMES.grace))
      const connect = (until: AbortSignal): EtcdSource => {
        const connection = new EtcdConnection(config, until)
        until.addEventListener('abort', () => connection.close(), { once: true })
        return new EtcdSource(connection, mapping.from)
      }
      const source = connect(signal)
      const floor = new RevisionFloor(client, mapping, { timeoutMs, signal })
      try {
        return await new EtcdImport({ io, options, mapping, destination, floor, source, connect, signal }).run()
      } catch (error) {
        if (!rules.isDryRun && (destination.written + destination.deleted > 0 || signal.aborted)) recordChange(io)
        throw importFailure(translateEtcdError(error), destination.written, signal)
      } finally {
        source.close()
        await client.close()
      }
    },
    { stopSignals: ['SIGINT', 'SIGTERM'] },
  )

function delayedSignal(signal: AbortSignal, ms: number): AbortSignal {
  const later = new AbortController()
  signal.addEventListener('abort', () => setTimeout(() => later.abort(), ms).unref(), { once: true })
  return later.signal
}

interface EtcdImportContext {
  readonly io: DataIo
  readonly options: EtcdImportOptions
  readonly mapping: KeyMapping
  readonly destination: ImportDestination
  readonly floor: RevisionFloor
  readonly source: EtcdSource
  /** Opens another connection to etcd, which closes when the signal is aborted. */
  readonly connect: (until: AbortSignal) => EtcdSource
  readonly signal: AbortSignal
}

class EtcdImport {
  readonly #context: EtcdImportContext
  readonly #display: StatusDisplay
  /** Undefined until the import starts following etcd. */
  #follower: EtcdFollower | undefined
  #isReported = false
  /** The last reported failure, used to suppress duplicates. */
  #lastFailure = ''
  /** Duration of the last full comparison. */
  #comparedMs = 0

  constructor(context: EtcdImportContext) {
    this.#context = context
    const { json, follow = true, dryRun = false } = context.options
    this.#display = new StatusDisplay(context.io, json === true, follow && !dryRun)
  }

  /** Resolves with the exit code. */
  async run(): Promise<number> {
    const { options, signal } = this.#context
    const { follow = true, dryRun = false, replace = false, leaseTtl } = options
    const isOnce = !follow || dryRun
    // Leased keys from an earlier import expire with its lease, and only a comparison restores them.
    let mustCompare = isOnce || replace || leaseTtl !== undefined
    for (;;) {
      try {
        const known = await this.#open()
        const position = mustCompare || known.revision === 0 ? await this.#compare() : known
        mustCompare = false
        if (isOnce) return this.#context.destination.skipped.areAllExpected ? EXIT.ok : EXIT.notApplied
        await this.#follow(position)
      } catch (error) {
        const isFollowing = this.#follower !== undefined
        const isRecoverable = signal.aborted ? isFollowing : isOutdated(error) || (isFollowing && isTransient(error))
        if (!isRecoverable) throw error
        mustCompare ||= isOutdated(error)
        await this.#backOff(error)
      }
      if (signal.aborted) return this.#stop()
    }
  }

  /** Resolves with the last etcd position that was copied. Its revision is 0 if nothing has been copied. */
  async #open(): Promise<EtcdPosition> {
    const { source, destination } = this.#context
    const now = await source.now()
    const revision = await destination.open(now)
    await this.#keepAbove(now.revision)
    return { ...now, revision }
  }

  async #keepAbove(revision: number): Promise<void> {
    if (this.#context.options.dryRun === true) return
    const warning = await this.#context.floor.keepAbove(revision)
    if (warning !== undefined) await this.#display.printNotice(withConnection(this.#context.options, warning))
  }

  async #compare(): Promise<EtcdPosition> {
    const { io, source, destination, mapping } = this.#context
    const progress = new ProgressLine(io.stderr, { verb: 'compared', unit: 'keys' })
    const startMs = performance.now()
    await this.#display.clear()
    try {
      const position = await compare(source, destination, mapping, (done, total) => {
        progress.total = total
        progress.update(done)
      })
      this.#comparedMs = performance.now() - startMs
      await progress.end()
      if (!this.#isReported) await this.#report(position)
      return position
    } finally {
      await progress.end()
    }
  }

  async #report({ revision }: EtcdPosition): Promise<void> {
    const { destination, options } = this.#context
    const { written, equal, deleted, skipped } = destination
    this.#isReported = true
    const verb = options.dryRun === true ? 'would be written' : 'written'
    const deletions = deleted === 0 ? '' : `, ${deleted} ${options.dryRun === true ? 'would be deleted' : 'deleted'}`
    const first = `${written} ${written === 1 ? 'key' : 'keys'} ${verb}, ${equal} unchanged${deletions}, at revision ${revision} of etcd`
    await this.#display.printResult([first, ...skipped.lines()], {
      written,
      equal,
      deleted,
      leftOut: skipped.counts(),
      revision,
    })
    for (const line of skipped.names()) await this.#display.printNotice(line)
  }

  async #follow(position: EtcdPosition): Promise<void> {
    const { source, destination, mapping, signal } = this.#context
    if (this.#follower === undefined)
      await this.#display.printNotice(`following etcd from revision ${position.revision}; ${HOW_TO_SWITCH}`)
    const onStatus = async (status: ReplicationStatus): Promise<void> => {
      this.#lastFailure = ''
      await this.#keepAbove(status.latest)
      await this.#display.show(status)
    }
    const onSplit = (revision: number, keys: number): Promise<void> =>
      this.#display.printNotice(
        `revision ${revision} of etcd has ${keys} keys, too many for one transaction; it was copied in parts`,
      )
    this.#follower = new EtcdFollower({ source, destination, mapping, signal, onStatus, onSplit }, position)
    await this.#follower.run(this.#comparedMs * QUIET_FACTOR)
  }

  /** Reports a failure and waits before the next attempt. */
  async #backOff(failure: unknown): Promise<void> {
    const { signal } = this.#context
    if (signal.aborted) return
    const text = messageOf(failure)
    if (text !== '' && text !== this.#lastFailure) await this.#display.printNotice(`${text}; retrying`)
    this.#lastFailure = text
    if (text !== '') this.#display.reset()
    await sleep(TIMES.retry, undefined, { signal }).catch(() => {})
  }

  /** Finishes the import after a signal, and resolves with the exit code. */
  async #stop(): Promise<number> {
    const { signal, destination } = this.#context
    const { status, failure } = await this.#finalCheck(this.#follower!)
    const { written, deleted, skipped, hasEarlierSkips } = destination
    const isWhole = skipped.areAllExpected && !hasEarlierSkips
    const earlier = hasEarlierSkips ? ['skipped: keys in an earlier run (use --no-follow to list them)'] : []
    const state =
      failure === undefined
        ? lagText(status)
        : `copied up to revision ${status.revision} of etcd; later changes may be missing: ${failure}`
    const lines = [`stopped: ${state}`, ...skipped.lines(), ...earlier]
    await this.#display.printResult(lines, {
      ended: true,
      ...status,
      written,
      deleted,
      leftOut: skipped.counts(),
      isWhole,
    })
    return status.behind === 0 && isWhole ? exitCodeOfStop(signal) : EXIT.notApplied
  }

  /**
   * Confirms that the copy is current. The last known etcd revision may be stale, so this fetches it again and copies
   * all changes up to it.
   */
  async #finalCheck(follower: EtcdFollower): Promise<{ status: ReplicationStatus; failure?: string }> {
    const { destination, mapping, connect } = this.#context
    const deadline = AbortSignal.timeout(TIMES.finalCheck)
    const source = connect(deadline)
    try {
      let { revision } = await source.now(0)
      if (revision < follower.status.revision) throw new Error(`etcd went back to revision ${revision}`)
      if (revision > follower.status.revision) {
        if (this.#context.source.seesAll) await follower.catchUp(source, deadline, revision)
        else ({ revision } = await compare(source, destination, mapping, () => {}))
      }
      revision = Math.max(revision, follower.status.revision)
      return { status: { revision, latest: revision, behind: 0 } }
    } catch (error) {
      const failure = deadline.aborted
        ? `the final check did not finish within ${TIMES.finalCheck / 1_000} s`
        : messageOf(error)
      return { status: { ...follower.status, behind: undefined }, failure }
    } finally {
      source.close()
    }
  }
}

const HOW_TO_SWITCH =
  'to cut over, stop the applications that write to etcd, wait for "0 behind", press Ctrl-C, and restart them against this store'

/** Limits the time spent on full comparisons to about 5% if the etcd user cannot read all keys. */
const QUIET_FACTOR = 20

/**
 * Whether the error requires a full comparison. COMPACTED means that the previous comparison took longer than this
 * store retains its history.
 */
const isOutdated = (error: unknown): boolean =>
  error instanceof ResyncRequiredError || (error instanceof ClientError && error.code === 'COMPACTED')

/**
 * Whether etcd or this store is unavailable, is changing leaders, or is out of space. The import then retries from its
 * checkpoint.
 */
const isTransient = (error: unknown): boolean =>
  error instanceof EtcdUnavailableError ||
  (error instanceof ClientError && (error.code === 'NO_SPACE' || TRANSIENT_EXIT_CODES.has(exitCodeOf(error))))
const TRANSIENT_EXIT_CODES: ReadonlySet<number> = new Set([EXIT.unavailable, EXIT.outcomeUnknown])

const ADVICE: Readonly<Record<string, string>> = {
  [ETCD.userMissing().message]: 'etcd requires authentication; specify a user with --etcd-user',
  [ETCD.authFailed().message]: 'etcd rejected the user name or password',
  [ETCD.denied().message]: 'the etcd user may not read these keys; select other keys with --prefix',
}

function translateEtcdError(error: unknown): unknown {
  if (error instanceof EtcdUnavailableError) return new CommandFailure('UNAVAILABLE', EXIT.unavailable, error.message)
  if (!(error instanceof GrpcError)) return error
  const message = ADVICE[error.message] ?? `etcd rejected the request: ${error.message}`
  return new CommandFailure('ETCD', EXIT.notApplied, message)
}
