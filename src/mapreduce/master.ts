// The master assigns a pool's tasks. It is whichever process holds the pool's lock, and it keeps all of its state in
// the store.
import { hostname } from 'node:os'
import { messageOf } from '../lib/errors.ts'
import { ClientError, op, when, type Lock, type Mirror } from '../client/index.ts'
import type { ChangeNotifier } from './notifier.ts'
import { decide, type MasterDecision } from './decide.ts'
import { JobError } from './job-error.ts'
import { retryUntilDone } from './retry.ts'
import { publishResult, removeWork } from './publish-result.ts'
import { namesOf, type AssignmentRecord, type JobRecord, type WorkerPool } from './pool.ts'
import { tasksOf, type JobState, type PoolState } from './pool-state.ts'

const TIMES = {
  /** How long the pool has no master after one is killed. */
  lockTtlMs: 4_000,
  /** Maximum interval between checks for stragglers. */
  pollMs: 1_000,
  /** How long the record of a finished job is kept, so that the submitter can read the outcome. */
  recordTtlMs: 24 * 3_600_000,
}

export interface MasterView {
  readonly mirror: Mirror
  readonly state: PoolState
  /** Notified on each state change. */
  readonly changes: ChangeNotifier
}

/** Campaigns to be master, and acts as master when elected, until the signal is aborted. */
export async function campaign(pool: WorkerPool, view: MasterView, signal: AbortSignal): Promise<void> {
  const { master } = namesOf(pool)
  const owner = `${hostname().slice(0, 64)}:${process.pid}`
  const unpublished = new WeakSet<JobState>()
  while (!signal.aborted) {
    const lock = await retryUntilDone(signal, () => pool.client.lock(master, { ttlMs: TIMES.lockTtlMs, owner, signal }))
    try {
      await new Master(pool, view, lock, unpublished).lead(AbortSignal.any([signal, lock.signal]))
    } catch (error) {
      // Losing the lock is not an error: another master takes over.
      if (!lock.signal.aborted && !isRejectedByFence(error)) throw error
    } finally {
      await lock.release().catch(() => {})
    }
  }
}

const isRejectedByFence = (error: unknown): boolean =>
  error instanceof ClientError && error.code === 'PRECONDITION_FAILED'

class Master {
  readonly #pool: WorkerPool
  readonly #view: MasterView
  readonly #lock: Lock
  readonly #names: ReturnType<typeof namesOf>
  /** When this master first saw each attempt, by the revision of its key. */
  readonly #seenMs = new Map<number, number>()
  /** The jobs whose result this process has failed to publish, also in earlier terms. */
  readonly #unpublished: WeakSet<JobState>
  #isResigning = false
  #assigned = 0
  /** Revision of this master's last write. The mirror must reach it before the next decision. */
  #revision = 0

  constructor(pool: WorkerPool, view: MasterView, lock: Lock, unpublished: WeakSet<JobState>) {
    this.#unpublished = unpublished
    this.#pool = pool
    this.#view = view
    this.#lock = lock
    this.#names = namesOf(pool)
  }

  async lead(signal: AbortSignal): Promise<void> {
    const { changes, state, mirror } = this.#view
    // Once the mirror shows this write, it also shows all writes of previous masters.
    const { prefix } = this.#names
    const { revision } = await retryUntilDone(signal, () =>
      this.#pool.client.put(`${prefix}term`, String(this.#lock.token), { fence: this.#lock }),
    )
    this.#revision = revision
    while (!signal.aborted) {
      const { count } = changes
      if (mirror.revision >= this.#revision) {
        const now = performance.now()
        const decisions = decide(state, (attempt) => now - this.#firstSeen(attempt, now))
        await Promise.all(decisions.map((decision) => retryUntilDone(signal, () => this.#execute(decision))))
      }
      if (this.#isResigning) return
      await changes.after(count, TIMES.pollMs, signal)
    }
  }

  #firstSeen(attempt: number, now: number): number {
    const seen = this.#seenMs.get(attempt) ?? now
    this.#seenMs.set(attempt, seen)
    return seen
  }

  async #execute(decision: MasterDecision): Promise<void> {
    const { job } = decision
    if (decision.kind === 'give') return this.#assign(decision)
    if (decision.kind === 'finish') return this.#finish(job)
    if (decision.kind === 'forget') return this.#forget(decision)
    if (decision.kind === 'fail') {
      const leftover = await removeWork(this.#pool.folder, job.record!)
      return this.#close(job, { phase: 'failed', error: decision.error, ...leftover })
    }
    const left = op.deleteRange({ prefix: this.#names.below(job.id) })
    await this.#pool.client.txn().then(left).commit({ fence: this.#lock })
  }

  async #assign({ job, task, worker, instead }: Extract<MasterDecision, { kind: 'give' }>): Promise<void> {
    const names = this.#names
    const record: AssignmentRecord = { attempt: `${this.#lock.token}-${++this.#assigned}`, again: task.tries > 0 }
    const steps = [
      op.put(names.given(job.id, task.name, worker), JSON.stringify(record)),
      op.add(names.tries(job.id, task.name), 1),
      // Deleting these assignments causes late results from the dead workers to be rejected.
      ...instead.map((gone) => op.delete(names.given(job.id, task.name, gone))),
    ]
    const { revision, succeeded } = await this.#pool.client
      .txn()
      .if(when(names.worker(worker)).exists, when(names.done(job.id, task.name)).isAbsent)
      .if(when(names.job(job.id)).revision('=', job.revision))
      .then(...steps)
      .commit({ fence: this.#lock })
    if (succeeded) this.#revision = Math.max(this.#revision, revision)
  }

  async #forget({ job, task, done }: Extract<MasterDecision, { kind: 'forget' }>): Promise<void> {
    const name = this.#names.done(job.id, task.name)
    const { revision, succeeded } = await this.#pool.client
      .txn()
      .if(when(name).revision('=', done.revision))
      .then(op.delete(name))
      .commit({ fence: this.#lock })
    if (succeeded) this.#revision = Math.max(this.#revision, revision)
  }

  async #finish(job: JobState): Promise<void> {
    const { folder } = this.#pool
    const record = job.record!
    const tasks = tasksOf(job, 'reduce')
    try {
      await publishResult(
        folder,
        record,
        tasks.map(({ name, done }) => `${name}.${done!.attempt}`),
      )
    } catch (error) {
      if (error instanceof JobError) return this.#close(job, { phase: 'failed', error: error.message })
      if (!this.#unpublished.has(job)) {
        // This machine may be at fault. The lock is fair, so every other process tries before this one does again.
        this.#unpublished.add(job)
        this.#isResigning = true
        return
      }
      // Cancel the job instead of removing its files here, because this master may have been replaced in the meantime.
      // The master that sees the cancellation removes the files.
      return this.#cancel(job, `the result cannot be moved to the output directory: ${messageOf(error)}`)
    }
    const leftover = await removeWork(folder, record)
    const lines = tasks.reduce((sum, { done }) => sum + done!.count, 0)
    await this.#close(job, { phase: 'done', lines, ...leftover })
  }

  async #cancel(job: JobState, error: string): Promise<void> {
    const record: JobRecord = { ...job.record!, phase: 'cancelled', error }
    const name = this.#names.job(job.id)
    const { revision, succeeded } = await this.#pool.client
      .txn()
      .if(when(name).revision('=', job.revision))
      .then(op.put(name, JSON.stringify(record)))
      .commit({ fence: this.#lock })
    if (succeeded) this.#revision = Math.max(this.#revision, revision)
  }

  /** Replaces all of the job's keys with one record of its outcome. */
  async #close(job: JobState, end: Pick<JobRecord, 'phase' | 'error' | 'lines' | 'leftover'>): Promise<void> {
    const record = JSON.stringify({ ...job.record, ...end })
    const name = this.#names.job(job.id)
    const { revision, succeeded } = await this.#pool.client
      .txn()
      .if(when(name).revision('=', job.revision))
      .then(op.put(name, record, { ttlMs: TIMES.recordTtlMs }), op.deleteRange({ prefix: this.#names.below(job.id) }))
      .commit({ fence: this.#lock })
    if (succeeded) this.#revision = Math.max(this.#revision, revision)
  }
}
