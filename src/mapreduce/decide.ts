// Computes the master's scheduling decisions as a pure function of the pool's state, so that a new master continues
// where the previous one stopped.
import {
  tasksOf,
  type TaskCompletion,
  type JobState,
  type PoolState,
  type TaskState,
  type WorkerState,
} from './pool-state.ts'

export type MasterDecision =
  /** Assigns a task. `instead` lists the dead workers that it is still assigned to. */
  | {
      readonly kind: 'give'
      readonly job: JobState
      readonly task: TaskState
      readonly worker: string
      readonly instead: readonly string[]
    }
  /** Discards the completion record of a map task whose output was lost with its worker. */
  | { readonly kind: 'forget'; readonly job: JobState; readonly task: TaskState; readonly done: TaskCompletion }
  | { readonly kind: 'fail'; readonly job: JobState; readonly error: string }
  | { readonly kind: 'finish'; readonly job: JobState }
  /** Deletes the task keys that remain after the submitter died while preparing the job. */
  | { readonly kind: 'clear'; readonly job: JobState }

/** A task that has been assigned this many times is presumed to crash its workers, for example by exhausting memory. */
const TRIES_MAX = 30
/** An attempt is a straggler if it runs `factor` times as long as the median task, and at least `leastMs`. */
const SLOW = { factor: 2, leastMs: 5_000 }
/**
 * A task that has lost this many workers runs on two workers concurrently, because a single attempt might never finish
 * if machines fail often.
 */
const LOST_WORKERS_MAX = 2

/** @param runningMs Returns how long an attempt has been running, given the revision of its key. */
export function decide(state: PoolState, runningMs: (revision: number) => number): readonly MasterDecision[] {
  const slotsByWorker = new WorkerSlots(state)
  const decisions: MasterDecision[] = []
  for (const job of state.jobs.values()) {
    if (job.record === undefined) decisions.push({ kind: 'clear', job })
    else if (job.record.phase === 'cancelled')
      decisions.push({ kind: 'fail', job, error: job.record.error ?? 'it was cancelled' })
    else if (job.record.phase === 'running') decisions.push(...decideJob(job, slotsByWorker, runningMs))
  }
  return decisions
}

function decideJob(
  job: JobState,
  slotsByWorker: WorkerSlots,
  runningMs: (revision: number) => number,
): readonly MasterDecision[] {
  const [maps, reduces] = [tasksOf(job, 'map'), tasksOf(job, 'reduce')]
  // Once all reduce tasks are done, the job is finished even if a map output has since been lost.
  if (reduces.every(isDone)) return [{ kind: 'finish', job }]
  const gone = maps.flatMap((task) => {
    const { done } = task
    return done?.url === undefined || slotsByWorker.offersAt(done.url)
      ? []
      : [{ kind: 'forget' as const, job, task, done }]
  })
  if (gone.length > 0) return gone
  const tasks = maps.every(isDone) ? reduces : maps
  const left = tasks.filter((task) => !isDone(task))
  for (const task of left) {
    const error = errorOf(task, job.record!.attempts)
    if (error !== undefined) return [{ kind: 'fail', job, error }]
  }
  const decisions: MasterDecision[] = []
  const assign = (task: TaskState): void => {
    const worker = slotsByWorker.take(task)
    if (worker === undefined) return
    decisions.push({
      kind: 'give',
      job,
      task,
      worker,
      instead: [...task.given.keys()].filter((id) => !slotsByWorker.has(id)),
    })
  }
  const waiting = left.filter((task) => slotsByWorker.attemptsOf(task).length === 0)
  for (const task of waiting) if (slotsByWorker.hasRoom) assign(task)
  // A task that waits for a particular worker must not prevent a second attempt of the straggler that occupies it.
  if (decisions.length > 0 || !slotsByWorker.hasRoom) return decisions
  const slowMs = slowMsOf(tasks)
  for (const task of left) {
    const attempts = slotsByWorker.attemptsOf(task)
    if (attempts.length !== 1) continue
    const hasLostWorkers = task.tries - task.failures.size > LOST_WORKERS_MAX
    if (hasLostWorkers || runningMs(attempts[0]!.revision) > slowMs) assign(task)
  }
  return decisions
}

const isDone = (task: TaskState): boolean => task.done !== undefined

function errorOf({ failures, tries, name }: TaskState, attempts: number): string | undefined {
  const all = [...failures.values()]
  const final = all.find(({ isFinal }) => isFinal)
  if (final !== undefined) return final.message
  if (all.length >= attempts) {
    const workers = new Set(all.map(({ workerName, worker }) => workerName ?? `worker ${worker}`))
    return `${all.at(-1)!.message}; it was tried ${all.length} times, on ${[...workers].join(' and ')}`
  }
  if (tries < TRIES_MAX) return undefined
  return `the task ${name} was assigned ${tries} times, but its workers exited or its output was lost. It may be running out of memory`
}

/** Returns the straggler threshold, or Infinity if no task has finished yet. */
function slowMsOf(tasks: readonly TaskState[]): number {
  const times = tasks.flatMap(({ done }) => (done === undefined ? [] : [done.ms])).sort((a, b) => a - b)
  return times.length === 0 ? Infinity : Math.max(SLOW.leastMs, SLOW.factor * times[times.length >> 1]!)
}

/** Tracks the live workers and their free slots. */
class WorkerSlots {
  readonly #workers: ReadonlyMap<string, WorkerState>
  readonly #urls: ReadonlySet<string | undefined>
  readonly #free = new Map<string, number>()

  constructor({ workers, jobs }: PoolState) {
    this.#workers = workers
    this.#urls = new Set([...workers.values()].map(({ url }) => url))
    for (const [id, { slots }] of workers) this.#free.set(id, slots)
    for (const { tasks } of jobs.values())
      for (const { given } of tasks.values())
        for (const id of given.keys()) if (workers.has(id)) this.#free.set(id, this.#free.get(id)! - 1)
  }

  get hasRoom(): boolean {
    return [...this.#free.values()].some((free) => free > 0)
  }

  offersAt(url: string): boolean {
    return this.#urls.has(url)
  }

  has(id: string): boolean {
    return this.#workers.has(id)
  }

  attemptsOf({ given }: TaskState): readonly { readonly revision: number }[] {
    return [...given].flatMap(([id, attempt]) => (this.has(id) ? [attempt] : []))
  }

  /**
   * Takes a slot on the worker with the most free slots. A task waits for one of the workers on which it has failed
   * least often, because a broken worker is always free and would use up its attempts.
   *
   * Ties are broken by worker id, which is random. Without this tie-break, tasks that arrive one at a time would all go
   * to the oldest worker, which is probably the master.
   */
  take(task: TaskState): string | undefined {
    const failures = [...task.failures.values()]
    const failuresOn = (id: string): number => failures.filter(({ worker }) => worker === id).length
    const fewest = Math.min(...[...this.#free.keys()].map(failuresOn))
    const able = [...this.#free].filter(([id, free]) => free > 0 && !task.given.has(id) && failuresOn(id) === fewest)
    const [best] = able.sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1))
    if (best === undefined) return undefined
    this.#free.set(best[0], best[1] - 1)
    return best[0]
  }
}
