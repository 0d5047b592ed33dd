// Records the outcomes of a worker's attempts in the store. A report is accepted only while the task is still assigned
// to this worker.
import { hostname } from 'node:os'
import { op, when, type Compare } from '../client/index.ts'
import { retryUntilDone } from './retry.ts'
import { namesOf, type DoneRecord, type FailureRecord, type WorkerPool } from './pool.ts'
import type { TaskAssignment, JobState, TaskState } from './pool-state.ts'

export interface TaskAttempt {
  readonly job: JobState
  readonly task: TaskState
  readonly given: TaskAssignment
}

/** Identifies the version of a map output that an attempt read. */
export interface MapOutputRef {
  readonly task: string
  readonly revision: number
}

/**
 * Maximum length of a failure message. An error can quote an entire input, and the store would reject a value that
 * large.
 */
const MESSAGE_MAX = 4_000

export class AttemptReporter {
  readonly #pool: WorkerPool
  readonly #names: ReturnType<typeof namesOf>

  constructor(pool: WorkerPool) {
    this.#pool = pool
    this.#names = namesOf(pool)
  }

  /** Records a successful attempt. Returns false if its output is not needed. */
  async done({ job, task, given }: TaskAttempt, record: DoneRecord, signal: AbortSignal): Promise<boolean> {
    const givenKey = this.#givenKey({ job, task, given })
    const doneKey = this.#names.done(job.id, task.name)
    const result = await retryUntilDone(signal, () =>
      this.#pool.client
        .txn()
        .if(this.#isMine({ job, task, given }), when(doneKey).isAbsent)
        .then(op.put(doneKey, JSON.stringify(record)), op.delete(givenKey))
        .else(op.get(doneKey), op.delete(givenKey))
        .commit(),
    )
    // An earlier try of this commit may have succeeded although its response was lost.
    return result.succeeded || (result.results[0]?.json() as DoneRecord | undefined)?.attempt === record.attempt
  }

  async failed(attempt: TaskAttempt, failure: Omit<FailureRecord, 'worker'>, signal: AbortSignal): Promise<void> {
    const { job, task, given } = attempt
    const { message, isFinal } = failure
    const short = message.length <= MESSAGE_MAX ? message : `${message.slice(0, MESSAGE_MAX)}…`
    const workerName = `${hostname()} (pid ${process.pid})`
    const record: FailureRecord = { worker: given.worker, workerName, message: short, isFinal }
    const key = this.#names.failed(job.id, task.name, given.attempt)
    const steps = [op.put(key, JSON.stringify(record)), op.delete(this.#givenKey(attempt))]
    await retryUntilDone(signal, () =>
      this.#pool.client
        .txn()
        .if(this.#isMine(attempt))
        .then(...steps)
        .commit(),
    )
  }

  /** Returns a task to the queue without counting the attempt. It is used when the task itself was not at fault. */
  async released(attempt: TaskAttempt, signal: AbortSignal): Promise<void> {
    const tries = this.#names.tries(attempt.job.id, attempt.task.name)
    await retryUntilDone(signal, () =>
      this.#pool.client
        .txn()
        .if(this.#isMine(attempt))
        .then(op.delete(this.#givenKey(attempt)), op.add(tries, -1))
        .commit(),
    )
  }

  /**
   * Deletes the completion records of lost map outputs, so that their tasks run again. The revision check skips tasks
   * that were already rerun after another reducer's report.
   */
  async lost(attempt: TaskAttempt, sources: readonly MapOutputRef[], signal: AbortSignal): Promise<void> {
    const forget = ({ task, revision }: MapOutputRef): Promise<unknown> => {
      const key = this.#names.done(attempt.job.id, task)
      return retryUntilDone(signal, () =>
        this.#pool.client
          .txn()
          .if(this.#isMine(attempt), when(key).revision('=', revision))
          .then(op.delete(key))
          .commit(),
      )
    }
    await Promise.all(sources.map(forget))
    await this.released(attempt, signal)
  }

  #givenKey({ job, task, given }: TaskAttempt): string {
    return this.#names.given(job.id, task.name, given.worker)
  }

  #isMine(attempt: TaskAttempt): Compare {
    return when(this.#givenKey(attempt)).revision('=', attempt.given.revision)
  }
}
