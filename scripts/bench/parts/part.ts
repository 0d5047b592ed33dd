// The interface of a part of the benchmark.
import type { Reached } from '../goals.ts'
import type { BarChart } from '../bar-chart.ts'
import type { Chart } from '../chart.ts'
import type { System } from '../systems/system.ts'

export interface BenchContext {
  readonly quorate: System
  /** Another build of Quorate, which the requests part measures as well. */
  readonly baseline: System | undefined
  /** Undefined if etcd is not installed. Parts then measure only Quorate and say so in their notes. */
  readonly etcd: System | undefined
  /** Path of the load generator with etcd's Go client; undefined if it cannot be built. */
  readonly etcdLoad: string | undefined
  /** Measured for throughput only. Undefined if the store or its load generator is missing. */
  readonly nats: AdditionalStore | undefined
  readonly zookeeper: AdditionalStore | undefined
  readonly hasWrk: boolean
  /** Repetitions of each measurement. */
  readonly rounds: number
  /** Duration of a single measurement. */
  readonly seconds: number
  /** Duration of the long run in the latency part. */
  readonly minutes: number
  /** Rate of the long run, as a fraction of the saturation throughput. */
  readonly share: number
  /** Number of times that the failover part kills the leader. */
  readonly faults: number
  /** Maximum number of keys in the keys part; a power of ten. */
  readonly keysMax: number
  /** Cluster sizes in the scaling part; multiples of three. */
  readonly machineCounts: readonly number[]
  /** Whether to run fewer workloads, for a first impression. */
  readonly isShort: boolean
  /** Whether to run the workloads that the published results omit. */
  readonly isExhaustive: boolean
  /** Prints a line of progress. */
  readonly progress: (line: string) => void
}

/** A store that is measured for throughput only, with the path of its load generator. */
export interface AdditionalStore {
  readonly system: System
  readonly load: string
}

export interface Table {
  readonly title: string
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

export interface NamedChart {
  /** File name without extension. */
  readonly name: string
  readonly chart: Chart
}

export interface NamedBarChart {
  /** File name without extension. */
  readonly name: string
  readonly chart: BarChart
}

export interface PartResult {
  readonly title: string
  readonly tables: readonly Table[]
  readonly charts: readonly (NamedChart | NamedBarChart)[]
  /** Results for the table of goals. */
  readonly goals: readonly Reached[]
  /** Facts that a reader needs: what was omitted and why, and what was unusual. */
  readonly notes: readonly string[]
  /** Failed measurements and checks. If there are any, the benchmark exits with 1. */
  readonly failures?: readonly string[]
  /** Every single measurement, for results.json. */
  readonly raw: unknown
}

export interface Part {
  readonly name: string
  /** One line for `--help`. */
  readonly summary: string
  /**
   * Which runs include the part: `always` means every run, `default` every run except `--short`, `all` only `--all`,
   * and `by name` only runs that select the part explicitly.
   */
  readonly runs: 'always' | 'default' | 'all' | 'by name'
  /** Estimated duration on two idle cores. */
  estimateSeconds(context: BenchContext): number
  run(context: BenchContext): Promise<PartResult>
}
