// Runs a worker's task attempts in threads and records their outcomes in the store.
import { taskIoOf, type TaskIo, type WorkerContext } from './task-io.ts'
import { AttemptReporter, type TaskAttempt } from './reports.ts'
import { failureOf, TaskThread, type TaskOutcome } from './task-thread.ts'
import type { Task } from './task.ts'

interface AbortSignals {
  /** Aborted when the attempt's result can no longer be accepted. */
  readonly unwanted: AbortSignal
  /** Aborted when the worker stops or loses its lease. */
  readonly signal: AbortSignal
}

export class AttemptRunner {
  readonly #context: WorkerContext
  readonly #reports: AttemptReporter
  readonly #runs = new Set<Promise<void>>()
  readonly #threads = new Set<TaskThread>()
  /** Idle threads are reused, because they have already loaded and compiled their job's module. */
  readonly #idle: { readonly job: string; readonly thread: TaskThread }[] = []

  constructor(context: WorkerContext) {
    this.#context = context
    this.#reports = new AttemptReporter(context.pool)
  }

  /**
   * Runs an attempt and records its outcome in the store. Rejects if the outcome cannot be recorded, unless the worker
   * has stopped.
   */
  async run(attempt: TaskAttempt, signals: AbortSignals): Promise<void> {
    const run = this.#run(attempt, signals)
    this.#runs.add(run)
    await run.finally(() => this.#runs.delete(run))
  }

  async #run(attempt: TaskAttempt, signals: AbortSignals): Promise<void> {
    const { signal } = signals
    const io = taskIoOf(this.#context, attempt)
    try {
      // One of the task's inputs was lost, or the job ended, after the task was assigned.
      if (io === undefined) return await this.#reports.released(attempt, signal)
      const startMs = performance.now()
      const outcome = await this.#outcomeOf(attempt.job.id, io, signals)
      if (signal.aborted) return
      const ms = Math.round(performance.now() - startMs)
      if (!(await this.#report(attempt, io, { outcome, ms, ends: signals }))) await io.discard()
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      await io?.end()
    }
  }

  /** Terminates the idle threads of all jobs that are not in `jobs`. */
  keep(jobs: ReadonlySet<string>): void {
    const [wanted, others] = [true, false].map((isWanted) => this.#idle.filter(({ job }) => jobs.has(job) === isWanted))
    this.#idle.splice(0, Infinity, ...wanted!)
    for (const { thread } of others!) {
      this.#threads.delete(thread)
      void thread.end()
    }
  }

  /** Terminates all threads. Resolves once no attempt is accessing files. */
  async end(): Promise<void> {
    await Promise.all([...this.#threads].map((thread) => thread.end()))
    await Promise.allSettled(this.#runs)
  }

  async #outcomeOf(job: string, io: TaskIo, { unwanted, signal }: AbortSignals): Promise<TaskOutcome> {
    try {
      const either = AbortSignal.any([unwanted, signal])
      const task = await io.prepare(either)
      either.throwIfAborted()
      return await this.#runInThread(job, task, unwanted)
    } catch (error) {
      return failureOf(error)
    }
  }

  async #runInThread(job: string, task: Task, unwanted: AbortSignal): Promise<TaskOutcome> {
    const thread = this.#threadFor(job)
    const stop = (): void => void thread.end()
    unwanted.addEventListener('abort', stop)
    const outcome = await thread.run(task)
    unwanted.removeEventListener('abort', stop)
    if (thread.isAlive) this.#idle.push({ job, thread })
    else this.#threads.delete(thread)
    return outcome
  }

  /**
   * Returns an idle or new thread for the job. Threads are never shared between jobs, because a thread caches the job
   * module, which may have changed since it was loaded.
   */
  #threadFor(job: string): TaskThread {
    const at = this.#idle.findIndex((idle) => idle.job === job && idle.thread.isAlive)
    if (at !== -1) return this.#idle.splice(at, 1)[0]!.thread
    const thread = new TaskThread()
    this.#threads.add(thread)
    return thread
  }

  /**
   * Reports the outcome, and returns false if the output is not needed. The result comes from the store rather than the
   * mirror, because the mirror can show the attempt as ended before the response to its commit arrives.
   */
  async #report(
    attempt: TaskAttempt,
    { sources, url }: TaskIo,
    { outcome, ms, ends: signals }: { readonly outcome: TaskOutcome; readonly ms: number; readonly ends: AbortSignals },
  ): Promise<boolean> {
    const { unwanted, signal } = signals
    if (!('message' in outcome))
      return this.#reports.done(attempt, { attempt: attempt.given.attempt, ms, url, ...outcome }, signal)
    const { lost, message, isFinal } = outcome
    // The thread was terminated deliberately, so this is not a failure.
    if (unwanted.aborted) await this.#reports.released(attempt, signal)
    else if (lost === undefined) await this.#reports.failed(attempt, { message, isFinal }, signal)
    else
      await this.#reports.lost(
        attempt,
        lost.map((map) => sources[map]!),
        signal,
      )
    return false
  }
}
