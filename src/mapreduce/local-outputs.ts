// Manages map outputs on a worker's local disk. They are served to remote reducers and kept until the job ends.
import { mkdir, readdir, rm, rmdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { messageOf } from '../lib/errors.ts'
import { JobError } from './job-error.ts'
import { namesOf, type JobRecord, type WorkerPool } from './pool.ts'

export class LocalOutputs {
  /** URL of the server for these outputs. */
  readonly url: string
  readonly #prefix: string
  /** Maps each job id to its files, by file name. */
  readonly #jobs = new Map<string, Map<string, string>>()

  /** @param prefix Path prefix of the job directories, which all workers on a machine share. */
  constructor(prefix: string, url: string) {
    this.#prefix = prefix
    this.url = url
  }

  /** Registers a file or directory of a job, creates its parent directory, and returns its path. */
  async preparePath(job: string, name: string): Promise<string> {
    const folder = this.#prefix + job
    const path = join(folder, name)
    const files = this.#jobs.get(job) ?? new Map<string, string>()
    this.#jobs.set(job, files.set(name, path))
    await mkdir(folder, { recursive: true, mode: 0o700 })
    return path
  }

  /** Returns undefined if this worker has no such file. */
  find(job: string, name: string): string | undefined {
    return this.#jobs.get(job)?.get(name)
  }

  /** Removes the files of all jobs that are not in `jobs`. */
  async keep(jobs: ReadonlySet<string>): Promise<void> {
    const ended = [...this.#jobs.keys()].filter((job) => !jobs.has(job))
    for (const job of ended) this.#jobs.delete(job)
    await Promise.all(ended.map((job) => remove(this.#prefix + job)))
  }

  /** Removes this worker's files, and any directories that become empty. */
  async close(): Promise<void> {
    for (const [job, files] of this.#jobs) {
      for (const path of files.values()) await remove(path)
      // This fails if another worker on this machine still has files there.
      await rmdir(this.#prefix + job).catch(() => {})
    }
    this.#jobs.clear()
  }
}

/**
 * Best-effort removal, because a terminating thread may still be writing. Leftovers are removed with the job's
 * directory, or by the next worker that starts.
 */
export const remove = (path: string): Promise<void> =>
  rm(path, { recursive: true, force: true, maxRetries: 5 }).catch(() => {})

/** Removes the files that killed workers left behind for finished jobs. Returns the prefix for {@link LocalOutputs}. */
export async function prepareLocalDirectory({ client, id }: WorkerPool, path: string): Promise<string> {
  const folder = resolve(path)
  const prefix = `quorate-${id}-`
  try {
    await mkdir(folder, { recursive: true })
    for (const name of await readdir(folder)) {
      if (!name.startsWith(prefix)) continue
      const entry = await client.get(namesOf({ id }).job(name.slice(prefix.length)))
      if ((entry?.json() as JobRecord | undefined)?.phase !== 'running') await remove(join(folder, name))
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error
    throw new JobError(`the local directory cannot be used: ${messageOf(error)}`)
  }
  return join(folder, prefix)
}
