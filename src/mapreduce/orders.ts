// Prepares and cleans up the files of a task attempt, in the shared directory or in a worker's local directory.
import { mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Mirror } from '../client/index.ts'
import { fetchOutputs } from './fetch-outputs.ts'
import type { RemoteOutput } from './fetch-outputs.ts'
import { LostOutputs } from './job-error.ts'
import { remove } from './local-outputs.ts'
import type { LocalOutputs } from './local-outputs.ts'
import { namesOf } from './pool.ts'
import type { JobRecord, Pool } from './pool.ts'
import { tasksOf } from './pool-state.ts'
import type { Done, PoolState } from './pool-state.ts'
import type { Attempt, Source } from './reports.ts'
import type { Plan } from './splits.ts'
import type { MapTask, ReduceTask, Task } from './task.ts'

export interface Order {
  /** The map outputs that a reduce task reads, in map task order. */
  readonly sources: readonly Source[]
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

export interface Place {
  readonly pool: Pool
  readonly mirror: Mirror
  readonly state: PoolState
  /** Undefined if map outputs go to the shared directory. */
  readonly local: LocalOutputs | undefined
}

/**
 * Returns undefined if the task's inputs are not in the store, because the job is ending or a map task must run again.
 */
export function orderOf(place: Place, attempt: Attempt): Order | undefined {
  const { job, task } = attempt
  const { record } = job
  if (record === undefined) return undefined
  if (task.kind === 'map') {
    const key = namesOf(place.pool).pieces(job.id, task.name)
    const plan = place.mirror.get(key)?.json() as Plan | undefined
    return plan && new MapOrder(place, { attempt, record }, plan)
  }
  const maps = tasksOf(job, 'map').flatMap(({ name, done }) => (done === undefined ? [] : [{ name, done }]))
  return maps.length < record.maps ? undefined : new ReduceOrder(place, { attempt, record }, maps)
}

interface Known {
  readonly attempt: Attempt
  readonly record: JobRecord
}

const fileOf = ({ task, given }: Attempt): string => `${task.name}.${given.attempt}`

class MapOrder implements Order {
  readonly sources = []
  readonly url: string | undefined
  readonly #local: LocalOutputs | undefined
  readonly #job: string
  readonly #name: string
  readonly #task: MapTask

  constructor({ pool: { folder }, local }: Place, { attempt, record }: Known, plan: Plan) {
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
    const output = await this.#local?.place(this.#job, this.#name)
    return output === undefined ? this.#task : { ...this.#task, output }
  }

  async discard(): Promise<void> {
    await remove(this.#local?.find(this.#job, this.#name) ?? this.#task.output)
  }

  async end(): Promise<void> {}
}

class ReduceOrder implements Order {
  readonly url = undefined
  readonly sources: readonly Source[]
  readonly #place: Place
  readonly #known: Known
  readonly #maps: readonly { readonly name: string; readonly done: Done }[]
  readonly #output: string
  #scratch: string | undefined

  constructor(place: Place, known: Known, maps: readonly { readonly name: string; readonly done: Done }[]) {
    this.#place = place
    this.#known = known
    this.#maps = maps
    this.sources = maps.map(({ name, done }) => ({ task: name, revision: done.revision }))
    this.#output = resolve(place.pool.folder, known.record.work, fileOf(known.attempt))
  }

  async prepare(signal: AbortSignal): Promise<Task> {
    const { local, pool } = this.#place
    const { attempt, record } = this.#known
    const name = `${fileOf(attempt)}.scratch`
    const scratch = (await local?.place(attempt.job.id, name)) ?? resolve(pool.folder, record.work, name)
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

  /** The result has a `url` if the input must be fetched first. */
  #inputOf(name: string, { url }: Done, scratch: string): { name: string; path: string; url?: string } {
    const { local, pool } = this.#place
    const { attempt, record } = this.#known
    if (url === undefined) return { name, path: resolve(pool.folder, record.work, name) }
    const own = url === local?.url ? local.find(attempt.job.id, name) : undefined
    return own === undefined ? { name, path: join(scratch, name), url } : { name, path: own }
  }

  async #fetch(
    inputs: readonly { readonly name: string; readonly path: string; readonly url?: string }[],
    signal: AbortSignal,
  ): Promise<void> {
    const { attempt, record } = this.#known
    const job = attempt.job.id
    const remote = inputs.flatMap(({ name, path, url }, map): readonly RemoteOutput[] =>
      url === undefined ? [] : [{ map, url, job, name, path }],
    )
    if (remote.length === 0) return
    const { workers } = this.#place.state
    const isThere = (url: string): boolean => [...workers.values()].some((worker) => worker.url === url)
    const how = { reducer: attempt.task.number, token: record.token, isThere, signal }
    const lost = await fetchOutputs(remote, how)
    if (lost.length > 0) throw new LostOutputs(lost)
  }
}
