// The interface of a part of the benchmark.
import type { BasicStore, System } from '../systems/system.ts'

export interface BenchContext {
  readonly quorate: System
  /** Another build of Quorate, which is measured in the same rounds. */
  readonly baseline: System | undefined
  /** Undefined with `--quorate-only`, or if etcd or its Go client is not installed. Parts say so in their notes. */
  readonly etcd: System | undefined
  /** Path of the load generator with etcd's Go client; undefined if and only if `etcd` is. */
  readonly etcdLoad: string | undefined
  /** Path of the npm package etcd3; undefined if `etcd` is, if no part needs it, or if it cannot be installed. */
  readonly etcd3: string | undefined
  /** NATS KV and ZooKeeper; undefined if they are not installed, or if no part needs them. */
  readonly nats: BasicStore | undefined
  readonly zooKeeper: BasicStore | undefined
  readonly hasWrk: boolean
  /** Repetitions of each measurement. */
  readonly rounds: number
  /** Duration of a single measurement. */
  readonly seconds: number
  /** The factor for the number of operations in each warm-up; 1 for published results. */
  readonly warmUpFactor: number
  /** Number of times that the failover part injects each fault. */
  readonly faults: number
  /** Cluster sizes in the scaling part; multiples of three. */
  readonly machineCounts: readonly number[]
  /** The rows of the requests part, from `REQUEST_IDS`. */
  readonly requests: readonly string[]
  /** The rows of the workloads part, as keys of `WORKLOADS`. */
  readonly workloads: readonly string[]
  /** Numbers of clients in the fleet part. */
  readonly fleetSizes: readonly number[]
  readonly fleetTlsSizes: readonly number[]
  /** The pauses between restarts to try for a fleet that fails without one, in seconds. */
  readonly fleetPauses: readonly number[]
  /** The faults of the fleet part, as keys of `FLEET_FAULTS`. */
  readonly fleetFaults: readonly string[]
  /** The jobs of the isolation part, as names in `JOBS`. */
  readonly isolationJobs: readonly string[]
  /** Number of keys in the isolation part; a multiple of `JOB_PREFIX_KEYS`. */
  readonly isolationKeys: number
  /** Number of transactions that age each store in the old-store part, and of puts in sparse-writes. */
  readonly churn: number
  /** Whether to run fewer workloads, for a first impression. */
  readonly isShort: boolean
  /** The value of `performance.now()` at which the part is aborted. */
  readonly deadlineMs: number
  /** Prints a line of progress. */
  readonly progress: (line: string) => void
}

/** Returns the number of stores that are measured. */
export const storesOf = ({ quorate, etcd, baseline }: BenchContext): number =>
  [quorate, etcd, baseline].filter((store) => store !== undefined).length

export interface Table {
  readonly title: string
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
  /** One sentence below the table. It must be true whatever the results are. */
  readonly caption?: string | undefined
  /** Whether the published page omits the table. */
  readonly isDetail?: boolean
}

export interface PartResult {
  readonly title: string
  readonly tables: readonly Table[]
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
   * Which runs include the part: `always` means every run, `default` every run except `--short`, and
   * `by name` only runs that select the part explicitly.
   */
  readonly runs: 'always' | 'default' | 'by name'
  /** Estimates the duration on two idle cores. */
  budgetSeconds(context: BenchContext): number
  run(context: BenchContext): Promise<PartResult>
}
