// Records the outcomes of a worker's attempts in the store. A report is accepted only while the task is still assigned
// to this worker.
import { op, when } from '../client/index.ts'
import type { Compare } from '../client/index.ts'
import { persist } from './persist.ts'
import { namesOf } from './pool.ts'
import type { DoneRecord, FailureRecord, Pool } from './pool.ts'
import type { Given, JobState, TaskState } from './pool-state.ts'

export interface Attempt {
  readonly job: JobState
  readonly task: TaskState
  readonly given: Given
}

/** Identifies the version of a map output that an attempt read. */
export interface Source {
  readonly task: string
  readonly revision: number
}

/** Maximum length of a failure message. An error can quote an entire input, which the store would reject. */
const MESSAGE_MAX = 4_000

export class Reports {
  readonly #pool: Pool
  readonly #names: ReturnType<typeof namesOf>

  constructor(pool: Pool) {
    this.#pool = pool
    this.#names = namesOf(pool)
  }

  /** Records a successful attempt. Returns false if its output is not needed. */
  async done({ job, task, given }: Attempt, record: DoneRecord, signal: AbortSignal): Promise<boolean> {
    const givenKey = this.#givenKey({ job, task, given })
    const doneKey = this.#names.done(job.id, task.name)
    const answer = await persist(signal, () =>
      this.#pool.client
        .txn()
        .if(this.#isMine({ job, task, given }), when(doneKey).isAbsent)
        .then(op.put(doneKey, JSON.stringify(record)), op.delete(givenKey))
        .else(op.get(doneKey), op.delete(givenKey))
        .commit(),
    )
    // An earlier try of this commit may have succeeded without a response.
    return answer.succeeded || (answer.results[0]?.json() as DoneRecord | undefined)?.attempt === record.attempt
  }

  async failed(attempt: Attempt, failure: Omit<FailureRecord, 'worker'>, signal: AbortSignal): Promise<void> {
    const { job, task, given } = attempt
    const { message, isFinal } = failure
    const short = message.length <= MESSAGE_MAX ? message : `${message.slice(0, MESSAGE_MAX)}…`
    const record: FailureRecord = { worker: given.worker, message: short, isFinal }
    const key = this.#names.failed(job.id, task.name, given.attempt)
    const steps = [op.put(key, JSON.stringify(record)), op.delete(this.#givenKey(attempt))]
    await persist(signal, () =>
      this.#pool.client
        .txn()
        .if(this.#isMine(attempt))
        .then(...steps)
        .commit(),
    )
  }

  /** Returns a task to the queue without counting the attempt, because it could not be run for external reasons. */
  async givenBack(attempt: Attempt, signal: AbortSignal): Promise<void> {
    const tries = this.#names.tries(attempt.job.id, attempt.task.name)
    await persist(signal, () =>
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
  async lost(attempt: Attempt, sources: readonly Source[], signal: AbortSignal): Promise<void> {
    const forget = ({ task, revision }: Source): Promise<unknown> => {
      const key = this.#names.done(attempt.job.id, task)
      return persist(signal, () =>
        this.#pool.client
          .txn()
          .if(this.#isMine(attempt), when(key).revision('=', revision))
          .then(op.delete(key))
          .commit(),
      )
    }
    await Promise.all(sources.map(forget))
    await this.givenBack(attempt, signal)
  }

  #givenKey({ job, task, given }: Attempt): string {
    return this.#names.given(job.id, task.name, given.worker)
  }

  #isMine(attempt: Attempt): Compare {
    return when(this.#givenKey(attempt)).revision('=', attempt.given.revision)
  }
}
