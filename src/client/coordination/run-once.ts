// Checks the calls of `runOnce`, and ties their waiting to the lifetime of the client.
import { Supervisor } from '../connection/supervisor.ts'
import { argumentError } from '../errors/client-error.ts'
import { ALLOWED, checkFunction, checkOptions, checkText } from '../options/option-checks.ts'
import { JobRun, type JobCall, type JobHost } from './job-run.ts'
import type { LockOptions } from './lock-queue.ts'

export interface RunOnceOptions extends Omit<LockOptions, 'waitMs'> {
  /**
   * Minimum time for which a completed run is remembered, in milliseconds, or `Infinity`. Without this option, a run is
   * forgotten only if it is older than 7 days and the job has more than 100,000. Pass it if the job reuses its slots.
   */
  readonly rememberMs?: number | undefined
  /** Timeout for each request, in milliseconds (1 to 60,000). Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Aborts the wait for the lock, and further attempts. It does not interrupt a running job. */
  readonly signal?: AbortSignal | undefined
}

export class Jobs {
  readonly #host: JobHost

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
    const result = new JobRun(this.#host, { job, slot, body, rememberMs, lockOptions, supervisor }).run()
    core.drain.track(result, { kind: 'waiter', object: supervisor })
    try {
      return await result
    } finally {
      unlisten()
      supervisor.close()
    }
  }
}
