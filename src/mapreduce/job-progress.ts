// Summarizes a job's progress for display.
import { tasksOf, type JobState } from './pool-state.ts'

export interface JobProgress {
  readonly total: number
  readonly done: number
  readonly running: number
  /** Unfinished tasks that have been assigned more than once. */
  readonly again: number
}

export function progressOf(job: JobState, workers: ReadonlyMap<string, unknown>): JobProgress {
  const tasks = [...tasksOf(job, 'map'), ...tasksOf(job, 'reduce')]
  const left = tasks.filter(({ done }) => done === undefined)
  const running = left.filter(({ given }) => [...given.keys()].some((worker) => workers.has(worker)))
  return {
    total: tasks.length,
    done: tasks.length - left.length,
    running: running.length,
    again: left.filter(({ tries }) => tries > 1).length,
  }
}
