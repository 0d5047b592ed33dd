// Runs a job once for each slot, such as a day. For the job `report`, the store holds:
//
//   cron/report              the lock
//   cron/report/2026-12-22   a marker for each completed run
//   cron/report/             where the search for old markers continues, if they fill more than one page
//
// Markers have no TTL, because each would take a lease. Instead, every run removes the old ones from one page of keys.
import type { ClientCore } from '../core.ts'
import { pause } from '../connection/pause.ts'
import { hasCode, isOutage, Supervisor } from '../connection/supervisor.ts'
import { backoffMs } from '../connection/timing.ts'
import { SYSTEM_CLOCK } from '../connection/transport.ts'
import type { Entry } from '../entries/entry.ts'
import { argumentError, ClientError, type ClientErrorCode } from '../errors/client-error.ts'
import { pageRequest } from '../keys/listing.ts'
import { put } from '../keys/writes.ts'
import { ALLOWED, checkFunction, checkOptions, checkText } from '../options/option-checks.ts'
import type { CallOptions } from '../options/options.ts'
import { op, when } from '../transactions/txn-steps.ts'
import { Txn } from '../transactions/txn.ts'
import { lockInfoRequest, RELEASED, type Lock } from './lock.ts'
import type { LockOptions } from './lock-queue.ts'

export interface RunOnceOptions extends Omit<LockOptions, 'waitMs'> {
  /** Minimum time for which a completed run is remembered, in milliseconds. Default: 7 days. */
  readonly rememberMs?: number | undefined
  /** Timeout for each request, in milliseconds (1 to 60,000). Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Aborts the wait for the lock, and further attempts. It does not interrupt a running job. */
  readonly signal?: AbortSignal | undefined
}

type WithLock = (name: string, body: (lock: Lock) => Promise<boolean>, options: LockOptions) => Promise<boolean>

const REMEMBER_MS_DEFAULT = 7 * 86_400_000
/** The removal of a page must fit in one transaction. */
const PAGE_SIZE = 100
const MARKER = /^\{"runOnce":true,"rememberMs":(\d+)(?:,"atMs":(\d+))?\}$/

export async function runOnce(
  core: ClientCore,
  withLock: WithLock,
  { job, slot, body }: { job: string; slot: string | number; body: (lock: Lock) => unknown },
  options: RunOnceOptions,
): Promise<boolean> {
  checkText(job, 'the name of a job')
  if (!Number.isFinite(slot) && (typeof slot !== 'string' || !/[^/]$/.test(slot)))
    throw argumentError('BAD_PARAMETER', 'a slot must be a number, or a non-empty string that does not end with /')
  checkFunction(body, 'the third argument of runOnce(job, slot, fn, options)')
  checkOptions(options, ALLOWED.runOnce)
  const { rememberMs = REMEMBER_MS_DEFAULT, ...lockOptions } = options
  const call = { timeoutMs: options.timeoutMs }
  const key = `cron/${job}/${slot}`
  const subject = `the job ${JSON.stringify(job)} for the slot ${JSON.stringify(slot)}`
  const report = (problem: string, cause: unknown): void => {
    const reporter = new Supervisor(core, { name: 'runOnce', onProblem: options.onProblem, isNested: true })
    reporter.report(`${subject} ${problem}`, cause)
  }
  let runs = 0
  let failure: unknown
  for (let attempt = 0; ; attempt++) {
    let [hasLock, isLost] = [false, false]
    const run = async (lock: Lock): Promise<boolean> => {
      hasLock = true
      try {
        if ((await core.get(key, call)) !== undefined) return false
        if (++runs === 2) report('is run again', failure)
        await body(lock)
        if (RELEASED.has(lock)) throw unrecorded('BAD_PARAMETER', `${subject} must not release its lock`)
        await mark(core, key, rememberMs, lock, call)
      } catch (error) {
        isLost = !RELEASED.has(lock) && (lock.signal.aborted || (await isTakenAway(core, lock, error, call)))
        throw error
      }
      await removeOldMarkers(core, `cron/${job}/`, key, call).catch((error: unknown) => {
        // The job is done, and a later run removes them.
        if (!isOutage(error) && !hasCode(error, 'CLOSED')) report('is done, but its old markers remain', error)
      })
      return true
    }
    try {
      return await withLock(`cron/${job}`, run, lockOptions)
    } catch (error) {
      if (isLost || (error instanceof ClientError && error.retryable)) failure = error
      else if (hasLock || runs === 0 || !(error instanceof ClientError)) throw error
      else throw unrecorded(error.code, `${subject} was interrupted: ${error.message}`, failure)
    }
    if (attempt > 0) await pause(core.context, backoffMs(attempt, 0, core.context.prng), options.signal)
  }
}

const unrecorded = (code: ClientErrorCode, problem: string, cause?: unknown): ClientError =>
  new ClientError(code, `${problem}; it has run, but may not be recorded as done`, {
    outcome: 'unknown',
    retryable: false,
    cause,
  })

/** A forced release rejects fenced writes before it aborts the signal. The fence may also be that of another lock. */
async function isTakenAway(core: ClientCore, lock: Lock, error: unknown, call: CallOptions): Promise<boolean> {
  if (!hasCode(error, 'PRECONDITION_FAILED') || error.details['reason'] !== 'fenced') return false
  return (await core.run(lockInfoRequest(lock.name), call)).holder?.token !== lock.token
}

/** Retries for as long as the lock is held, so that a short outage does not repeat the job. */
async function mark(core: ClientCore, key: string, rememberMs: number, fence: Lock, call: CallOptions): Promise<void> {
  const marker = JSON.stringify({ runOnce: true, rememberMs, atMs: localTimeMs(core) })
  for (let attempt = 0; ; attempt++) {
    try {
      return void (await put(core, key, marker, { ...call, fence, contentType: 'application/json' }))
    } catch (error) {
      if (!isOutage(error) || fence.signal.aborted) throw error
    }
    await pause(core.context, backoffMs(attempt, 0, core.context.prng), fence.signal)
  }
}

/** Undefined in simulated time, which the system clock does not follow. */
const localTimeMs = (core: ClientCore): number | undefined =>
  core.context.clock === SYSTEM_CLOCK ? Date.now() : undefined

async function removeOldMarkers(core: ClientCore, prefix: string, newest: string, call: CallOptions): Promise<void> {
  const [marker, position] = await Promise.all([core.get(newest, call), core.get(prefix, call)])
  // The position is the slot of the last key that was examined. The range starts right after that key.
  const start = Buffer.from(prefix)
  const from = Buffer.concat([start, position?.value ?? Buffer.of(), Buffer.of(0)])
  const range = { from, to: prefix.replace(/\/$/, '0'), limit: PAGE_SIZE }
  const { entries, cursor } = await core.run(pageRequest(core, range), call)
  const old = entries.filter((entry) => isOld(entry, marker?.modifiedAt, localTimeMs(core)))
  const last = cursor === undefined ? undefined : entries.at(-1)
  if (old.length === 0 && last === undefined && position === undefined) return
  const move = last === undefined ? op.delete(prefix) : op.put(prefix, Buffer.from(last.key).subarray(start.length))
  const unchanged = old.map((entry) => when(entry.key).isUnchanged(entry))
  await new Txn(core, unchanged, [move, ...old.map(({ key }) => op.delete(key))], []).commit(call)
}

/** The clocks of the leader and of the clients must agree, so that a single wrong clock removes nothing early. */
function isOld({ value, modifiedAt }: Entry, leaderTime: Date | undefined, localMs: number | undefined): boolean {
  const [, rememberMs, atMs] = MARKER.exec(Buffer.from(value).toString('latin1')) ?? []
  if (rememberMs === undefined || modifiedAt === undefined || leaderTime === undefined) return false
  const localAgeMs = atMs === undefined || localMs === undefined ? Infinity : localMs - Number(atMs)
  return Math.min(leaderTime.getTime() - modifiedAt.getTime(), localAgeMs) > Number(rememberMs)
}
