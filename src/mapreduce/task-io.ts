// Prepares and cleans up the files of a task attempt, in the shared directory or in a worker's local directory.
import { mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Mirror } from '../client/index.ts'
import { fetchOutputs, type RemoteOutput } from './fetch-outputs.ts'
import { LostOutputsError } from './job-error.ts'
import { remove, type LocalOutputs } from './local-outputs.ts'
import { namesOf, type JobRecord, type WorkerPool } from './pool.ts'
import { tasksOf, type TaskCompletion, type PoolState } from './pool-state.ts'
import type { TaskAttempt, MapOutputRef } from './reports.ts'
import type { MapInput } from './splits.ts'
import type { MapTask, ReduceTask, Task } from './task.ts'

export interface TaskIo {
  /** The map outputs that a reduce task reads, in map task order. */
  readonly sources: readonly MapOutputRef[]
  /** URL of the worker that will hold the output, or undefined for the shared directory. */
  readonly url: string | undefined
  /**
   * Fetches the task's inputs and allocates its output paths.
   * @throws {LostOutputsError}
   */
  prepare(signal: AbortSignal): Promise<Task>
  /** Removes the output of an attempt that was not accepted. */
  discard(): Promise<void>
  /** Removes temporary files. */
  end(): Promise<void>
}

export interface WorkerContext {
  readonly pool: WorkerPool
  readonly mirror: Mirror
  readonly state: PoolState
  /** Undefined if map outputs go to the shared directory. */
  readonly local: LocalOutputs | undefined
}

/**
 * Returns undefined if the task's inputs are not in the store, because the job is ending or a map task must run again.
 */
export function taskIoOf(context: WorkerContext, attempt: TaskAttempt): TaskIo | undefined {
  const { job, task } = attempt
  const { record } = job
  if (record === undefined) return undefined
  if (task.kind === 'map') {
    const key = namesOf(context.pool).pieces(job.id, task.name)
    const plan = context.mirror.get(key)?.json() as MapInput | undefined
    return plan && new MapTaskIo(context, { attempt, record }, plan)
  }
  const maps = tasksOf(job, 'map').flatMap(({ name, done }) => (done === undefined ? [] : [{ name, done }]))
  return maps.length < record.maps ? undefined : new ReduceTaskIo(context, { attempt, record }, maps)
}

interface AttemptInfo {
  readonly attempt: TaskAttempt
  readonly record: JobRecord
}

const fileOf = ({ task, given }: TaskAttempt): string => `${task.name}.${given.attempt}`

class MapTaskIo implements TaskIo {
  readonly sources = []
  readonly url: string | undefined
  readonly #local: LocalOutputs | undefined
  readonly #job: string
  readonly #name: string
  readonly #task: MapTask

  constructor({ pool: { folder }, local }: WorkerContext, { attempt, record }: AttemptInfo, plan: MapInput) {
    this.#local = attempt.given.again ? undefined : local
    this.url = this.#local?.url
    this.#job = attempt.job.id
    this.#name = fileOf(attempt)
    const module = resolve(folder, record.module)
    const output = resolve(folder, record.work, this.#name)
    const input = 'pieces' in plan ? plan : { pieces: plan }
    this.#task = { kind: 'map', module, folder, ...input, reducers: record.reducers, output }
  }

  async prepare(): Promise<Task> {
    const output = await this.#local?.preparePath(this.#job, this.#name)
    return output === undefined ? this.#task : { ...this.#task, output }
  }

  async discard(): Promise<void> {
    await remove(this.#local?.find(this.#job, this.#name) ?? this.#task.output)
  }

  async end(): Promise<void> {}
}

class ReduceTaskIo implements TaskIo {
  readonly url = undefined
  readonly sources: readonly MapOutputRef[]
  readonly #context: WorkerContext
  readonly #info: AttemptInfo
  readonly #maps: readonly { readonly name: string; readonly done: TaskCompletion }[]
  readonly #output: string
  #scratch: string | undefined

  constructor(
    context: WorkerContext,
    info: AttemptInfo,
    maps: readonly { readonly name: string; readonly done: TaskCompletion }[],
  ) {
    this.#context = context
    this.#info = info
    this.#maps = maps
    this.sources = maps.map(({ name, done }) => ({ task: name, revision: done.revision }))
    this.#output = resolve(context.pool.folder, info.record.work, fileOf(info.attempt))
  }

  async prepare(signal: AbortSignal): Promise<Task> {
    const { local, pool } = this.#context
    const { attempt, record } = this.#info
    const name = `${fileOf(attempt)}.scratch`
    const scratch = (await local?.preparePath(attempt.job.id, name)) ?? resolve(pool.folder, record.work, name)
    this.#scratch = scratch
    await mkdir(scratch)
    const inputs = this.#maps.map(({ name: map, done }) => this.#inputOf(`${map}.${done.attempt}`, done, scratch))
    await this.#fetch(inputs, signal)
    const task: ReduceTask = {
      kind: 'reduce',
      module: resolve(pool.folder, record.module),
      reducer: attempt.task.number,
      inputs: inputs.map(({ path }) => path),
      output: this.#output,
      scratch,
    }
    return task
  }

  async discard(): Promise<void> {
    await remove(this.#output)
  }

  async end(): Promise<void> {
    if (this.#scratch !== undefined) await remove(this.#scratch)
  }

  /** Locates a map output. The result has a `url` if the output must first be fetched from another worker. */
  #inputOf(name: string, { url }: TaskCompletion, scratch: string): { name: string; path: string; url?: string } {
    const { local, pool } = this.#context
    const { attempt, record } = this.#info
    if (url === undefined) return { name, path: resolve(pool.folder, record.work, name) }
    const own = url === local?.url ? local.find(attempt.job.id, name) : undefined
    return own === undefined ? { name, path: join(scratch, name), url } : { name, path: own }
  }

  async #fetch(
    inputs: readonly { readonly name: string; readonly path: string; readonly url?: string }[],
    signal: AbortSignal,
  ): Promise<void> {
    const { attempt, record } = this.#info
    const job = attempt.job.id
    const remote = inputs.flatMap(({ name, path, url }, map): readonly RemoteOutput[] =>
      url === undefined ? [] : [{ map, url, job, name, path }],
    )
    if (remote.length === 0) return
    const { workers } = this.#context.state
    const isThere = (url: string): boolean => [...workers.values()].some((worker) => worker.url === url)
    const options = { reducer: attempt.task.number, token: record.token, isAlive: isThere, signal }
    const lost = await fetchOutputs(remote, options)
    if (lost.length > 0) throw new LostOutputsError(lost)
  }
}
