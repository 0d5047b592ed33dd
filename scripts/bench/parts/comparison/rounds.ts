// Warms up the trials of a comparison, checks linearizability under each load, and measures them in alternating rounds.
import { whole } from '../../format.ts'
import { checkBeside } from '../../history.ts'
import { assertClean, type LoadResult } from '../../load/load-result.ts'
import { cpuMicros, mainThreadMicros } from '../../measure.ts'
import { median } from '../../statistics.ts'
import { waitUntilIdle, type RunningSystem } from '../../systems/system.ts'
import { Attempts } from '../attempt.ts'
import type { BenchContext, PartResult } from '../part.ts'
import { absences, revisionOf, type Subject, type Testbed, type Trial } from './testbed.ts'

/** A row of a table: the same workload for each of the table's columns. */
export interface Workload {
  readonly name: string
  readonly trials: readonly (Trial | undefined)[]
}

/** One valid measurement. CPU times are in microseconds per operation. */
export interface Sample {
  readonly round: number
  readonly result: LoadResult
  readonly serverCpu: number
  readonly leaderMainThreadCpu: number
  /** CPU usage of the other clusters during the measurement, in cores. */
  readonly idleCores: number
}

export type Samples = ReadonlyMap<Trial, readonly Sample[]>

/** A count instead of a time, because V8 optimizes a function after a number of calls, however slowly they arrive. */
export interface WarmUp {
  /** The minimum for each workload and store. */
  readonly operations: number
  /** The typical rate on two cores, for the budget. */
  readonly perSecond: number
}

export const warmUpOperations = ({ warmUpFactor }: BenchContext, { operations }: WarmUp): number =>
  Math.ceil(warmUpFactor * operations)

/** Estimates the warm-up of one trial. It consists of whole passes, so it exceeds the count by half of one. */
export const warmUpSeconds = (context: BenchContext, warmUp: WarmUp): number =>
  warmUpOperations(context, warmUp) / warmUp.perSecond + context.seconds / 2

export interface RoundOptions {
  readonly warmUp: WarmUp
  /** Whether a short unmeasured run precedes each measurement. */
  readonly hasLeadIn: boolean
  /** Whether the load leaves background work that must finish before the next cluster is measured. */
  readonly settles?: boolean
}

interface Warming {
  readonly trial: Trial
  readonly label: string
  /** The operations that its warm-up still needs. */
  left: number
}

interface Turn {
  readonly round: number
  readonly seconds: number
  readonly hasLeadIn: boolean
}

/** The pause of the clients that record a history, which keeps their share of the load small. */
const HISTORY_PAUSE_MS = 10
/** Those clients slow a warm-up down, so they run only during its first passes. */
const CHECKED_PASSES = 3
const SETTLE_MS_MAX = 3_000

export class Comparison {
  readonly samples = new Map<Trial, Sample[]>()
  readonly #context: BenchContext
  readonly #testbed: Testbed
  readonly attempts: Attempts
  readonly #labels = new Map<Trial, string>()
  readonly #discarded: string[] = []
  /** Number of operations in the checked histories of each store. */
  readonly #checked = new Map<string, number>()

  constructor(context: BenchContext, part: string, testbed: Testbed) {
    this.#context = context
    this.#testbed = testbed
    this.attempts = new Attempts(context, part)
  }

  /**
   * A trial that several workloads share is warmed up once for each, so every store gets the same warm-up. Every other
   * round runs in reverse order, which cancels a steady drift of the machine's speed.
   */
  async run(workloads: readonly Workload[], { warmUp, hasLeadIn, settles = false }: RoundOptions): Promise<void> {
    const trials = new Set<Trial>()
    const operations = warmUpOperations(this.#context, warmUp)
    const settle = async ({ subject }: Trial): Promise<void> => {
      if (settles) await waitUntilIdle(subject.system, SETTLE_MS_MAX)
    }
    const warming: Warming[] = []
    for (const { name, trials: row } of workloads) {
      for (const trial of row.filter((candidate) => candidate !== undefined)) {
        const label = `${name}, ${trial.subject.name}, ${trial.generator}`
        this.#labels.set(trial, label)
        trials.add(trial)
        if (operations > 0) warming.push({ trial, label, left: operations })
      }
    }
    await this.#warmUp(warming)
    for (const { trial } of warming) await settle(trial)
    for (let round = 0; round < this.#context.rounds; round++) {
      for (const trial of round % 2 === 0 ? [...trials] : [...trials].toReversed()) {
        const what = `round ${round + 1}: ${this.#labels.get(trial)!}`
        await this.attempts.make(what, () =>
          this.#record(trial, what, { round, seconds: this.#context.seconds, hasLeadIn }),
        )
        await settle(trial)
      }
    }
  }

  /** Returns the fields that the results of all comparisons have in common. */
  summary(notes: readonly string[] = []): Pick<PartResult, 'notes' | 'failures' | 'raw'> {
    const measured = [...this.samples]
    const idle = this.#testbed.subjects.flatMap((subject) => {
      const samples = measured.flatMap(([trial, taken]) => (trial.subject === subject ? taken : []))
      if (samples.length === 0) return []
      return [`${median(samples.map(({ idleCores }) => idleCores)).toFixed(2)} while ${subject.name} was measured`]
    })
    const checked = [...this.#checked].map(([name, operations]) => `${operations} operations on ${name}`)
    return {
      notes: [
        ...notes,
        ...absences(this.#context),
        ...(checked.length > 0 ? [`Linearizable histories under these loads: ${checked.join(', ')}.`] : []),
        ...(idle.length > 0 ? [`Cores used by the idle clusters: ${idle.join(', ')}.`] : []),
        ...this.#discarded,
      ],
      failures: this.attempts.failures,
      raw: Object.fromEntries(measured.map(([trial, samples]) => [this.#labels.get(trial)!, samples])),
    }
  }

  /**
   * The trial that is furthest behind takes the next pass, so that all finish together. A Node.js process that waited
   * for the others' whole warm-up would be slow again in the first rounds.
   */
  async #warmUp(all: readonly Warming[]): Promise<void> {
    const attempt = (warming: Warming, work: () => Promise<void>) =>
      this.attempts.make(`warm-up of ${warming.label}`, () =>
        work().catch((error: unknown) => {
          warming.left = 0
          throw error
        }),
      )
    for (const warming of all) await attempt(warming, () => this.#checkedPasses(warming))
    for (;;) {
      const [behind] = all.toSorted((a, b) => b.left - a.left)
      if (behind === undefined || behind.left <= 0) return
      await attempt(behind, () => this.#pass(behind))
    }
  }

  /** Records the history during the warm-up, so that its clients do not affect a measurement. */
  async #checkedPasses(warming: Warming): Promise<void> {
    const { name, system, dialect } = warming.trial.subject
    if (dialect === undefined) return
    const load = async (): Promise<void> => {
      for (let pass = 0; pass < CHECKED_PASSES && warming.left > 0; pass++) await this.#pass(warming)
    }
    const { urls } = await system.leaderFirst()
    const history = await checkBeside(urls, warming.label, load(), { dialect, pauseMs: HISTORY_PAUSE_MS })
    this.#checked.set(name, (this.#checked.get(name) ?? 0) + history.operations)
  }

  async #pass(warming: Warming): Promise<void> {
    const { trial, label } = warming
    this.#context.progress(`warming up: ${label}: ${whole(warming.left)} operations left`)
    const { urls } = await trial.subject.system.leaderFirst()
    const { operations } = await trial.drive({ urls, seconds: this.#context.seconds, seed: 0, hasLeadIn: false })
    if (operations === 0) throw new Error('no operation completed')
    warming.left -= operations
  }

  /** An invalid measurement is reported and taken again, once. */
  async #record(trial: Trial, what: string, turn: Turn): Promise<void> {
    const others = this.#testbed.subjects.filter((subject) => subject !== trial.subject)
    const take = (): Promise<Sample> =>
      trial.onNewCluster?.((cold) => measure(cold, this.#testbed.subjects, turn)) ?? measure(trial, others, turn)
    const sample = await take().catch((error: unknown) => {
      this.#discarded.push(`Discarded and measured again: ${what}: ${String(error)}`)
      this.#context.progress(this.#discarded.at(-1)!)
      return take()
    })
    this.samples.set(trial, [...(this.samples.get(trial) ?? []), sample])
    this.#context.progress(
      `${what}: ${sample.result.perSecond.toFixed(0)} per second, ${sample.serverCpu.toFixed(0)} µs`,
    )
  }
}

const cpuOf = ({ pids }: RunningSystem): number => pids.reduce((sum, pid) => sum + cpuMicros(pid), 0)

/** Throws if a request failed, if the leader changed, or if the store wrote less than the generator counted. */
async function measure(trial: Trial, others: readonly Subject[], { round, seconds, hasLeadIn }: Turn): Promise<Sample> {
  const { dialect } = trial.subject
  const system = await trial.subject.system.leaderFirst()
  const revision = async (): Promise<number | undefined> =>
    trial.isWrite && dialect !== undefined ? await revisionOf(system.urls[0]!, dialect) : undefined
  const counters = (): Record<'servers' | 'mainThread' | 'others' | 'micros', number> => ({
    servers: cpuOf(system),
    mainThread: mainThreadMicros(system.pids[0]!),
    others: others.reduce((sum, other) => sum + (isRunning(other) ? cpuOf(other.system) : 0), 0),
    micros: performance.now() * 1_000,
  })
  let before = counters()
  let firstRevision: number | undefined
  const onStart = async (): Promise<void> => {
    firstRevision = await revision()
    before = counters()
  }
  let atEnd: typeof before | undefined
  const onEnd = (): void => void (atEnd = counters())
  const result = await trial.drive({ urls: system.urls, seconds, seed: round + 1, hasLeadIn, onStart, onEnd })
  const after = atEnd ?? counters()
  const { operations } = assertClean(trial.generator, result)
  if (operations === 0) throw new Error('no operation completed')
  if ((await system.leader()) !== 0) throw new Error('the leader changed')
  const written = firstRevision === undefined ? operations : (await revision())! - firstRevision
  if (written < operations) throw new Error(`${operations} writes were counted, but only ${written} were applied`)
  return {
    round,
    result,
    serverCpu: (after.servers - before.servers) / operations,
    leaderMainThreadCpu: (after.mainThread - before.mainThread) / operations,
    idleCores: (after.others - before.others) / (after.micros - before.micros),
  }
}

/** A cluster that has lost a node fails its own measurements, and must not fail those of the others. */
const isRunning = ({ system }: Subject): boolean => system.nodes.every(({ process }) => process.isRunning)
