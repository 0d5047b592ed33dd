// Submits and cancels jobs.
import { mkdir } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { op } from '../client/index.ts'
import { JobError } from './job-error.ts'
import { loadJobModule } from './job-module.ts'
import { LIMITS } from './limits.ts'
import { exists } from './publish-result.ts'
import { namesOf, taskName, type JobRecord, type WorkerPool } from './pool.ts'
import { splitInputs, type InputFile, type MapInput } from './splits.ts'

export interface JobRequest {
  /** Paths are absolute or relative to the shared directory. */
  readonly module: string
  readonly files: readonly InputFile[]
  readonly out: string
  readonly reducers: number
  readonly attempts: number
  /** Input size of a map task. */
  readonly splitBytes?: number | undefined
  /** Encoding of the input. Defaults to UTF-8. */
  readonly encoding?: string | undefined
}

/** If the submitter is killed while preparing a job, the job's keys are cleaned up after this long. */
const PREPARING_TTL_MS = 15_000
/** Size limits of one transaction. */
const BATCH = { operations: 100, bytes: 1_048_576 }

/** Writes the job and its tasks to the store, where the master picks them up. Returns the job's id. */
export async function submitJob(pool: WorkerPool, request: JobRequest): Promise<string> {
  const { client, folder } = pool
  const { module, out, reducers, attempts, encoding } = request
  if (!Number.isInteger(reducers) || reducers < 1 || reducers > LIMITS.reducersMax)
    throw new JobError(`a job can have 1 to ${LIMITS.reducersMax} reducers`)
  await loadJobModule(resolve(folder, module))
  if (await exists(resolve(folder, out)))
    throw new JobError(`${out} already exists; delete it or choose another output directory`)
  const tasks = splitInputs(request.files, request.splitBytes)
  const id = `${new Date().toISOString().slice(0, 19).replaceAll(/[-:]/g, '')}-${randomText(3)}`
  const work = join(dirname(out), `.${basename(out)}.${id}`)
  const names = namesOf(pool)
  const common = { module, out, work, maps: tasks.length, reducers, attempts, token: randomText(16) }
  const record: JobRecord = { phase: 'preparing', ...common }
  const lease = await client.lease({ ttlMs: PREPARING_TTL_MS })
  try {
    await client.put(names.job(id), JSON.stringify(record), { lease })
    const steps = tasks.map((pieces, number) => ({
      key: names.pieces(id, taskName('map', number)),
      value: JSON.stringify(
        (encoding === undefined || encoding === 'utf-8' ? pieces : { pieces, encoding }) satisfies MapInput,
      ),
    }))
    for (const batch of batchesOf(steps))
      await client
        .txn()
        .then(...batch.map(({ key, value }) => op.put(key, value)))
        .commit()
    await mkdir(resolve(folder, work), { recursive: true })
    // This write detaches the lease, so the job no longer depends on this process.
    await client.put(names.job(id), JSON.stringify({ ...record, phase: 'running' }), { ifExists: true })
  } finally {
    await lease.revoke()
  }
  return id
}

const randomText = (bytes: number): string => Buffer.from(crypto.getRandomValues(new Uint8Array(bytes))).toString('hex')

function batchesOf<T extends { readonly value: string }>(steps: readonly T[]): readonly T[][] {
  const batches: T[][] = []
  let bytes = Infinity
  for (const step of steps) {
    bytes += Buffer.byteLength(step.value)
    if (bytes > BATCH.bytes || batches.at(-1)!.length === BATCH.operations) {
      batches.push([])
      bytes = Buffer.byteLength(step.value)
    }
    batches.at(-1)!.push(step)
  }
  return batches
}

/** Marks a job as cancelled. The master then ends it and removes its files. */
export async function cancelJob({ client, id }: WorkerPool, job: string): Promise<void> {
  const key = namesOf({ id }).job(job)
  await client.transaction(async (tx) => {
    const record = (await tx.get(key))?.json() as JobRecord | undefined
    if (record?.phase === 'running') tx.putJson(key, { ...record, phase: 'cancelled' })
  })
}
