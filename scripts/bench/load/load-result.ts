// The result of every load generator, printed as one line of JSON. It includes the generator's own CPU time and
// lateness, which show whether it was the bottleneck.

/** Latency percentiles in microseconds. */
export interface Latencies {
  readonly p50: number
  readonly p99: number
  readonly p999: number
  readonly max: number
}

export interface SecondOfLoad extends Latencies {
  /** The second in which the requests were due, counted from the start of the run. */
  readonly second: number
  readonly operations: number
}

export interface LoadResult {
  /** Keys written or read successfully. A transaction of 128 puts counts as 128. */
  readonly operations: number
  readonly seconds: number
  readonly perSecond: number
  readonly errors: number
  readonly firstError: string
  /**
   * Request latency. An open loop measures it from the due time. A closed loop hides stalls, so its latency is only a
   * rough guide.
   */
  readonly latency: Latencies
  /** Longest time between two successive successes, in microseconds. */
  readonly longestGap: number
  /** CPU time of the generator, in microseconds. */
  readonly generatorCpu: number
  /** How late the generator started due requests, in microseconds. */
  readonly generatorLag: { readonly p99: number; readonly max: number }
  /** Per-second results. Only an open loop reports them. */
  readonly series: readonly SecondOfLoad[]
}
