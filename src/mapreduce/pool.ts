// A pool is the set of workers that share a directory. The pool's id is stored in a file in that directory, so it does
// not depend on where each machine mounts the directory. Workers in other directories never receive the pool's tasks.
// The pool's keys and lock share a prefix that contains the id.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { HEX_ID } from '../lib/identifiers.ts'
import type { Client } from '../client/index.ts'
import { JobError } from './job-error.ts'

const ID_FILE = '.quorate-mapreduce'
/** How many times, and at what interval, to reread the id file while another process is writing it. */
const READS = { count: 50, everyMs: 20 }

export interface WorkerPool {
  readonly client: Client
  /** Absolute path of the shared directory on this machine. */
  readonly folder: string
  readonly id: string
}

export async function openPool(client: Client, folder: string): Promise<WorkerPool> {
  const path = join(folder, ID_FILE)
  const id = Buffer.from(crypto.getRandomValues(new Uint8Array(8))).toString('hex')
  try {
    await writeFile(path, `${id}\n`, { flag: 'wx' })
    return { client, folder, id }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
  for (let read = 0; read < READS.count; read++) {
    const found = (await readFile(path, 'utf8')).trim()
    if (HEX_ID.test(found)) return { client, folder, id: found }
    await sleep(READS.everyMs)
  }
  throw new JobError(`${path} does not contain a valid pool id; delete it while no job is running here`)
}

/** The common prefix of all pools, so that permissions on one prefix cover all their keys and locks. */
const PREFIX = 'mapreduce/'

/** The names of a pool's keys. A job's task keys are under its prefix and are deleted when it ends. */
export const namesOf = ({ id }: Pick<WorkerPool, 'id'>) => {
  const prefix = `${PREFIX}${id}/`
  const below = (job: string): string => `${prefix}jobs/${job}/`
  return {
    prefix,
    /** The lock that the master holds. */
    master: `${prefix}master`,
    /** {@link WorkerRecord}, attached to the worker's lease. */
    worker: (worker: string) => `${prefix}workers/${worker}`,
    /** {@link JobRecord} */
    job: (job: string) => `${prefix}jobs/${job}`,
    below,
    /** The input pieces of a map task. */
    pieces: (job: string, task: string) => `${below(job)}pieces/${task}`,
    /** {@link AssignmentRecord}: the task is assigned to this worker. */
    given: (job: string, task: string, worker: string) => `${below(job)}given/${task}/${worker}`,
    /** Counts how often the task was assigned. */
    tries: (job: string, task: string) => `${below(job)}tries/${task}`,
    /** {@link FailureRecord} of one attempt. */
    failed: (job: string, task: string, attempt: string) => `${below(job)}failed/${task}/${attempt}`,
    /** {@link DoneRecord} of the accepted attempt. */
    done: (job: string, task: string) => `${below(job)}done/${task}`,
  } as const
}

export interface WorkerRecord {
  readonly host: string
  readonly pid: number
  /** Number of tasks that the worker runs concurrently. */
  readonly slots: number
  /** The URL at which the worker serves its map outputs. Undefined if they are in the shared directory. */
  readonly url?: string | undefined
}

export interface JobRecord {
  /**
   * A job is `preparing` until all its tasks are written, and its key is attached to the submitter's lease during that
   * phase. A `cancelled` job becomes `failed` once a master has removed its files.
   */
  readonly phase: 'preparing' | 'running' | 'cancelled' | 'done' | 'failed'
  /** Paths are absolute or relative to the shared directory. */
  readonly module: string
  readonly out: string
  /** The directory that tasks write to. It is a sibling of `out` and is removed when the job ends. */
  readonly work: string
  readonly maps: number
  readonly reducers: number
  /** The job fails when one task has failed this many times. */
  readonly attempts: number
  /** Bearer token for fetching this job's map outputs from workers. */
  readonly token: string
  /** Set in the `failed` phase, and in `cancelled` if the result could not be published. */
  readonly error?: string
  /** Describes files that could not be removed when the job ended. */
  readonly leftover?: string
  /** Number of lines in the result. Set in the `done` phase. */
  readonly lines?: number
}

export interface AssignmentRecord {
  /** Unique id of the attempt. It is part of the output file name, so attempts never share a file. */
  readonly attempt: string
  /**
   * Whether the task was assigned before. If so, a map task writes to the shared directory, so that its output cannot
   * be lost with a worker again.
   */
  readonly again: boolean
}

export interface FailureRecord {
  readonly worker: string
  /** Its host and process id. Records stored before release 0.11.0 lack it. */
  readonly workerName?: string
  readonly message: string
  readonly isFinal: boolean
}

export interface DoneRecord {
  readonly attempt: string
  readonly count: number
  /** Duration of the attempt. */
  readonly ms: number
  /** URL of the worker that holds the output. Undefined if it is in the shared directory. */
  readonly url?: string | undefined
}

/** Returns a name such as `map-00001`. */
export const taskName = (kind: 'map' | 'reduce', number: number): string => `${kind}-${String(number).padStart(5, '0')}`
