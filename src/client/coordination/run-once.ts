// The calls of `runOnce` in one client. Concurrent calls for a slot share the run of the first one.
import { hasCode, Supervisor } from '../connection/supervisor.ts'
import { argumentError } from '../errors/client-error.ts'
import { ALLOWED, checkFunction, checkOptions, checkText } from '../options/option-checks.ts'
import { JobRun, type JobCall, type JobHost } from './job-run.ts'
import type { LockOptions } from './lock-queue.ts'

export interface RunOnceOptions extends Omit<LockOptions, 'waitMs'> {
  /**
   * Minimum time for which a completed run is remembered, in milliseconds, or `Infinity`. Default: 7 days. Without this
   * option, a call that skips the slot also restarts that time, once half of it has passed.
   */
  readonly rememberMs?: number | undefined
  /** Timeout for each request, in milliseconds (1 to 60,000). Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Aborts the wait for the lock, and further attempts. It does not interrupt a running job. */
  readonly signal?: AbortSignal | undefined
}

interface SharedRun {
  readonly run: JobRun
  /** Rejects if the run fails. */
  readonly ended: Promise<'done' | 'cancelled'>
}

export class Jobs {
  readonly #host: JobHost
  readonly #running = new Map<string, SharedRun>()

  constructor(core: JobHost['core'], withLock: JobHost['withLock']) {
    this.#host = { core, withLock, queues: new Map() }
  }

  async runOnce(job: string, slot: string | number, body: JobCall['body'], options: RunOnceOptions): Promise<boolean> {
    checkText(job, 'the name of a job')
    if (!Number.isFinite(slot) && (typeof slot !== 'string' || !/[^/]$/.test(slot)))
      throw argumentError('BAD_PARAMETER', 'a slot must be a number, or a non-empty string that does not end with /')
    checkFunction(body, 'the third argument of runOnce(job, slot, fn, options)')
    checkOptions(options, ALLOWED.runOnce)
    const { core } = this.#host
    core.assertOpen()
    core.drain.admit('runOnce')
    const { rememberMs, ...lockOptions } = options
    // Any number of calls may wait, so they take none of the client's slots.
    const supervisor = new Supervisor(core, { ...lockOptions, name: 'runOnce', isNested: true })
    const unlisten = core.context.abortListeners.add(core.closed, () => supervisor.shutDown())
    const result = this.#joinOrStart({ job, slot, body, rememberMs, lockOptions, supervisor })
    core.drain.track(result, { kind: 'waiter', object: supervisor })
    try {
      return await result
    } finally {
      unlisten()
      supervisor.close()
    }
  }

  async #joinOrStart(call: JobCall): Promise<boolean> {
    const { job, slot, rememberMs, supervisor } = call
    const id = JSON.stringify([job, String(slot)])
    while (!supervisor.hasEnded) {
      const shared = this.#running.get(id)
      if (shared === undefined) return this.#start(id, call)
      shared.run.renewsMarker ||= rememberMs === undefined
      if ((await Promise.race([shared.ended, supervisor.whenEnded()])) === 'done') return false
    }
    throw supervisor.cancellation()
  }

  async #start(id: string, call: JobCall): Promise<boolean> {
    const run = new JobRun(this.#host, call)
    const result = run.run().finally(() => this.#running.delete(id))
    const ended: SharedRun['ended'] = result.then(
      () => 'done',
      (error: unknown) => (isCancellation(call.supervisor, error) ? 'cancelled' : Promise.reject(error)),
    )
    this.#running.set(id, { run, ended })
    await ended
    return result
  }
}

/** A job may watch the signal of its own call, and throw its reason. The other calls then continue without it. */
function isCancellation({ signal }: Supervisor, error: unknown): boolean {
  if (!signal.aborted) return false
  if (hasCode(error, 'ABORTED') || hasCode(error, 'CLOSED')) return true
  return error === signal.reason || (error instanceof Error && error.cause === signal.reason)
}
