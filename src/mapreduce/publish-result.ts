// Publishes a job's result atomically, with one rename. Every step is idempotent, because a master can die at any point
// and its successor repeats them all.
import { access, mkdir, readdir, rename, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { messageOf } from '../lib/errors.ts'
import { JobError } from './job-error.ts'
import type { JobRecord } from './pool.ts'

/** Name of a reducer's file in the result. */
const partName = (number: number): string => `part-${String(number + 1).padStart(5, '0')}`

/** @param outputs Names of the accepted output files in the work directory, in reducer order. */
export async function publishResult(
  folder: string,
  { work, out }: Pick<JobRecord, 'work' | 'out'>,
  outputs: readonly string[],
): Promise<void> {
  const from = resolve(folder, work)
  const complete = join(from, 'result')
  const destination = resolve(folder, out)
  // Assemble the result in a subdirectory, because stragglers may still write to the work directory.
  // Another master can move or recreate that directory during any of these steps.
  await ignoringMissing(mkdir(complete, { recursive: true }))
  for (const [number, output] of outputs.entries())
    await ignoringMissing(rename(join(from, output), join(complete, partName(number))))
  // If files are missing, a previous master has moved them, and may have published the result or be about to.
  if ((await partsIn(complete)) === outputs.length) {
    try {
      return await rename(complete, destination)
    } catch (error) {
      const isTaken = ['ENOTEMPTY', 'EEXIST', 'ENOTDIR'].includes(codeOf(error))
      if (isTaken && (await partsIn(complete)) === outputs.length)
        throw new JobError(`${out} was created while the job was running. The result is in ${join(work, 'result')}`)
      if (!isTaken && codeOf(error) !== 'ENOENT') throw error
    }
  }
  if ((await partsIn(destination)) < outputs.length) throw new Error(`files are missing from ${work}`)
}

const partsIn = async (folder: string): Promise<number> =>
  ((await ignoringMissing(readdir(folder))) ?? []).filter((name) => name.startsWith('part-')).length

async function ignoringMissing<T>(change: Promise<T>): Promise<T | undefined> {
  try {
    return await change
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

/**
 * Removes the work directory. A failure is returned rather than thrown, because a leftover directory should not fail
 * the job. On network file systems, removal fails while another process has a file open. That process normally stops
 * soon, unless it is suspended.
 */
export async function removeWork(
  folder: string,
  { work }: Pick<JobRecord, 'work'>,
  retries = 10,
): Promise<{ readonly leftover?: string }> {
  try {
    await rm(resolve(folder, work), { recursive: true, force: true, maxRetries: retries })
    return {}
  } catch (error) {
    return { leftover: `${work} cannot be removed: ${messageOf(error)}` }
  }
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? ''

export const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  )
