// A worker runs the tasks that the master assigns to it. A result is accepted only if the task is still assigned to
// this worker when it completes.
import type { Client, Lease, Mirror } from '../client/index.ts'
import { AttemptRunner } from './attempts.ts'
import type { ChangeNotifier } from './notifier.ts'
import type { LocalOutputs } from './local-outputs.ts'
import { retryUntilDone } from './retry.ts'
import { namesOf, type WorkerPool, type WorkerRecord } from './pool.ts'
import type { JobState, PoolState } from './pool-state.ts'
import type { TaskAttempt } from './reports.ts'

/** The tasks of a killed worker are reassigned after this long. */
const LEASE_TTL_MS = 5_000
const POLL_MS = 60_000

export interface WorkerView {
  readonly mirror: Mirror
  readonly state: PoolState
  readonly changes: ChangeNotifier
  readonly local: LocalOutputs | undefined
}

/** Runs tasks until the signal is aborted. */
export async function work(
  pool: WorkerPool,
  view: WorkerView,
  record: WorkerRecord,
  signal: AbortSignal,
): Promise<void> {
  const { client } = pool
  while (!signal.aborted) {
    const lease = await retryUntilDone(signal, () => client.lease({ ttlMs: LEASE_TTL_MS, signal }))
    try {
      // If the lease expires, for example because the process was suspended, the loop registers the worker again under
      // a new id.
      await new Worker(pool, view, lease).run(record, AbortSignal.any([signal, lease.signal]))
    } catch (error) {
      if (!signal.aborted && !lease.signal.aborted) throw error
    } finally {
      await lease.revoke().catch(() => {})
    }
  }
}

class Worker {
  readonly #view: WorkerView
  readonly #lease: Lease
  readonly #names: ReturnType<typeof namesOf>
  readonly #client: Client
  readonly #attempts: AttemptRunner
  /**
   * Maps the revision of each assignment key to the controller that aborts the attempt. A finished attempt stays in the
   * map until the mirror shows that its key is deleted.
   */
  readonly #running = new Map<number, AbortController>()
  /** Aborted when the store permanently rejects a report. */
  readonly #failed = new AbortController()

  constructor(pool: WorkerPool, view: WorkerView, lease: Lease) {
    this.#view = view
    this.#lease = lease
    this.#names = namesOf(pool)
    this.#client = pool.client
    this.#attempts = new AttemptRunner({ pool, ...view })
  }

  async run(record: WorkerRecord, until: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([until, this.#failed.signal])
    const name = this.#names.worker(this.#lease.id)
    await retryUntilDone(signal, () => this.#client.put(name, JSON.stringify(record), { lease: this.#lease }))
    const { changes } = this.#view
    try {
      while (!signal.aborted) {
        const { count } = changes
        this.#reconcile(signal)
        await changes.after(count, POLL_MS, signal)
      }
      this.#failed.signal.throwIfAborted()
    } finally {
      await this.#attempts.end()
    }
  }

  /** Starts newly assigned attempts and aborts those that are no longer needed. */
  #reconcile(signal: AbortSignal): void {
    const jobs = [...this.#view.state.jobs.values()].filter(({ record }) => record?.phase === 'running')
    const ids = new Set(jobs.map(({ id }) => id))
    this.#attempts.keep(ids)
    void this.#view.local?.keep(ids)
    const wanted = new Map(this.#assignmentsOf(jobs).map((attempt) => [attempt.given.revision, attempt]))
    for (const [revision, controller] of this.#running) {
      if (wanted.has(revision)) continue
      controller.abort()
      this.#running.delete(revision)
    }
    for (const [revision, attempt] of wanted) {
      if (this.#running.has(revision)) continue
      const controller = new AbortController()
      this.#running.set(revision, controller)
      this.#attempts
        .run(attempt, { unwanted: controller.signal, signal })
        .catch((error: unknown) => this.#failed.abort(error))
    }
  }

  #assignmentsOf(jobs: readonly JobState[]): readonly TaskAttempt[] {
    return jobs.flatMap((job) =>
      [...job.tasks.values()].flatMap((task) => {
        const given = task.given.get(this.#lease.id)
        const isDoneByOther = task.done !== undefined && task.done.attempt !== given?.attempt
        return given === undefined || isDoneByOther ? [] : [{ job, task, given }]
      }),
    )
  }
}
