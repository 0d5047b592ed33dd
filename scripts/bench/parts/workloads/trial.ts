// One workload with one client library, as a trial of a comparison. Its generator keeps running between the rounds, so
// its connections, leases and compiled code are those of a long-running application.
import { temporaryFolder } from '../../cleanup.ts'
import { GeneratorProcess } from '../../load/generator-process.ts'
import type { LoadResult } from '../../load/load-result.ts'
import { keyName } from '../../load/requests.ts'
import type { OpenOptions, WorkloadCommands } from '../../load/workloads/generator.ts'
import { KEYS_PER_PREFIX } from '../../load/workloads/scenarios.ts'
import { connectedPorts } from '../../measure.ts'
import { percentile } from '../../statistics.ts'
import { waitUntilIdle, type System } from '../../systems/system.ts'
import type { Pass, Subject, Trial } from '../comparison/testbed.ts'

/** The unmeasured run before a measurement reopens connections that were closed while the generator waited. */
const LEAD_IN_SECONDS = 0.25
/** A command that takes this much longer than its run has failed, for example because an event never arrived. */
const OVERRUN_MS_MAX = 20_000
const OPEN_MS_MAX = 60_000
/** How long to wait for the work that follows the start of a cluster. */
const SETTLE_MS_MAX = 5_000

/** The prefix that the first `KEYS_PER_PREFIX` filled keys share. */
const PREFIX = keyName(0).slice(0, -Math.log10(KEYS_PER_PREFIX))

/** A client library and the cluster that it drives. */
export interface Contender {
  readonly subject: Subject
  readonly store: System
  readonly client: string
  readonly program: readonly [string, readonly string[]]
  readonly library?: OpenOptions['library']
}

export type WorkloadShape = Pick<OpenOptions, 'scenario' | 'clients' | 'callers'>

export class WorkloadTrial implements Trial {
  readonly subject: Subject
  readonly generator: string
  /** The generator checks its own results. */
  readonly isWrite = false
  readonly #contender: Contender
  readonly #shape: WorkloadShape
  #process: GeneratorProcess<WorkloadCommands> | undefined

  constructor(contender: Contender, shape: WorkloadShape) {
    this.subject = contender.subject
    this.generator = contender.client
    this.#contender = contender
    this.#shape = shape
  }

  /** After a failure, the next pass starts a new generator. */
  async drive(pass: Pass): Promise<LoadResult> {
    try {
      return await this.#measure(this.#process ?? (await this.#open(pass.urls)), pass)
    } catch (error) {
      await this.stop()
      throw error
    }
  }

  async stop(): Promise<void> {
    await this.#process?.stop()
    this.#process = undefined
  }

  async #open(endpoints: readonly string[]): Promise<GeneratorProcess<WorkloadCommands>> {
    const { program, library } = this.#contender
    const process = (this.#process = new GeneratorProcess<WorkloadCommands>(...program))
    await process.call('open', { ...this.#shape, endpoints, library }, OPEN_MS_MAX)
    return process
  }

  async #measure(process: GeneratorProcess<WorkloadCommands>, pass: Pass): Promise<LoadResult> {
    const { clients } = this.#shape
    const run = (seconds: number) => process.call('run', { seconds, prefix: PREFIX }, seconds * 1_000 + OVERRUN_MS_MAX)
    if (pass.hasLeadIn) await run(LEAD_IN_SECONDS)
    await pass.onStart?.()
    const result = await run(pass.seconds)
    pass.onEnd?.()
    const connections = connectedPorts([process.pid]).length
    if (connections < clients) throw new Error(`${clients} clients had only ${connections} connections`)
    await process.call('check', undefined, OVERRUN_MS_MAX)
    const operations = result.latenciesMs.length
    return {
      operations,
      perSecond: operations / result.seconds,
      errors: 0,
      firstError: '',
      p99Micros: percentile(result.latenciesMs, 99) * 1_000,
      generatorCpu: result.cpuMicros,
    }
  }
}

/** Takes each measurement with a new cluster and a new generator, whose code has hardly run yet. */
export class ColdTrial extends WorkloadTrial {
  readonly #contender: Contender
  readonly #shape: WorkloadShape

  constructor(contender: Contender, shape: WorkloadShape) {
    super(contender, shape)
    this.#contender = contender
    this.#shape = shape
  }

  async onNewCluster<T>(measure: (trial: Trial) => Promise<T>): Promise<T> {
    const system = await this.#contender.store.start(temporaryFolder('cold'), { nodes: 3 })
    const trial = new WorkloadTrial({ ...this.#contender, subject: { ...this.subject, system } }, this.#shape)
    try {
      await waitUntilIdle(system, SETTLE_MS_MAX)
      return await measure(trial)
    } finally {
      await trial.stop()
      await system.stop()
    }
  }
}
