// The result of every load generator, printed as one line of JSON. It includes the generator's own CPU time and
// lateness, which show whether it was the bottleneck.

/** In microseconds. */
export interface Latencies {
  readonly p50: number
  readonly p99: number
  readonly p999: number
  readonly max: number
}

export interface SecondOfLoad extends Latencies {
  /** Seconds since the start, by the due time of requests. */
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
  /** Latency of requests: from the due time in an open loop. In a closed loop it hides stalls, and is only a hint. */
  readonly latency: Latencies
  /** Longest time between two successive successes, in microseconds. */
  readonly longestGap: number
  /** CPU time of the generator, in microseconds. */
  readonly generatorCpu: number
  /** How late the generator started due requests, in microseconds. */
  readonly generatorLag: { readonly p99: number; readonly max: number }
  /** Only in an open loop. */
  readonly series: readonly SecondOfLoad[]
}
