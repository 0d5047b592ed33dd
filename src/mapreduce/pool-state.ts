// The in-memory state of a pool, built from a mirror of its keys: workers, jobs and tasks.
import type { Entry, Mirror } from '../client/index.ts'
import {
  namesOf,
  taskName,
  type DoneRecord,
  type FailureRecord,
  type AssignmentRecord,
  type JobRecord,
  type WorkerPool,
  type WorkerRecord,
} from './pool.ts'

export interface TaskAssignment extends AssignmentRecord {
  readonly worker: string
  /** Revision of the assignment key. A result is accepted only while the key has this revision. */
  readonly revision: number
}

export interface TaskCompletion extends DoneRecord {
  /** Revision of the completion key. It changes if the task is run again. */
  readonly revision: number
}

export interface TaskState {
  readonly name: string
  readonly kind: 'map' | 'reduce'
  /** Zero-based index among the tasks of the same kind. */
  readonly number: number
  readonly given: Map<string, TaskAssignment>
  readonly failures: Map<string, FailureRecord>
  tries: number
  done: TaskCompletion | undefined
}

export interface JobState {
  readonly id: string
  /** Undefined if only the job's task keys remain. */
  record: JobRecord | undefined
  revision: number
  /** Number of keys under the job's prefix. */
  keys: number
  readonly tasks: Map<string, TaskState>
}

export interface WorkerState extends WorkerRecord {
  readonly id: string
}

const TASK = /^(map|reduce)-(\d+)$/

export class PoolState {
  readonly workers = new Map<string, WorkerState>()
  readonly jobs = new Map<string, JobState>()
  readonly #prefix: string

  constructor(pool: Pick<WorkerPool, 'id'>) {
    this.#prefix = namesOf(pool).prefix
  }

  /** Applies the mirror's contents and later changes, calling `onChange` after each change. */
  follow(mirror: Mirror, onChange: () => void): void {
    for (const [key, entry] of mirror) this.apply(String(key), entry)
    mirror.onChange(({ key, entry, previous }) => {
      this.apply(String(key), entry, previous !== undefined)
      onChange()
    })
  }

  /** Applies one change. `entry` is undefined if the key was deleted. */
  apply(key: string, entry: Stored | undefined, existed = false): void {
    const [section, id, kind, task, last] = key.slice(this.#prefix.length).split('/')
    if (id === undefined) return
    if (section === 'workers') set(this.workers, id, entry && { id, ...(entry.json() as WorkerRecord) })
    if (section !== 'jobs') return
    const job = this.jobs.get(id) ?? {
      id,
      record: undefined,
      revision: 0,
      keys: 0,
      tasks: new Map<string, TaskState>(),
    }
    this.jobs.set(id, job)
    if (kind === undefined) {
      job.record = entry && (entry.json() as JobRecord)
      job.revision = entry?.revision ?? 0
    } else if (task !== undefined) {
      job.keys += Number(entry !== undefined) - Number(existed)
      applyToTask(taskOf(job, task), { kind, last, entry })
    }
    if (job.record === undefined && job.keys === 0) this.jobs.delete(id)
  }
}

type Stored = Pick<Entry, 'json' | 'revision' | 'text'>

interface Change {
  readonly kind: string
  readonly last: string | undefined
  readonly entry: Stored | undefined
}

function applyToTask(task: TaskState, { kind, last = '', entry }: Change): void {
  if (kind === 'given')
    set(task.given, last, entry && { worker: last, revision: entry.revision, ...(entry.json() as AssignmentRecord) })
  else if (kind === 'failed') set(task.failures, last, entry && (entry.json() as FailureRecord))
  else if (kind === 'tries') task.tries = Number(entry?.text() ?? 0)
  else if (kind === 'done') task.done = entry && { revision: entry.revision, ...(entry.json() as DoneRecord) }
}

function set<T>(map: Map<string, T>, name: string, value: T | undefined): void {
  if (value === undefined) map.delete(name)
  else map.set(name, value)
}

/** Returns the named task, creating it if necessary. */
function taskOf(job: JobState, name: string): TaskState {
  const known = job.tasks.get(name)
  if (known !== undefined) return known
  const [, kind, number] = TASK.exec(name) ?? []
  const task: TaskState = {
    name,
    kind: kind === 'reduce' ? 'reduce' : 'map',
    number: Number(number),
    given: new Map(),
    failures: new Map(),
    tries: 0,
    done: undefined,
  }
  job.tasks.set(name, task)
  return task
}

/** Returns all tasks of a kind, in order. */
export const tasksOf = (job: JobState, kind: 'map' | 'reduce'): readonly TaskState[] =>
  Array.from({ length: (kind === 'map' ? job.record?.maps : job.record?.reducers) ?? 0 }, (_, number) =>
    taskOf(job, taskName(kind, number)),
  )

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
