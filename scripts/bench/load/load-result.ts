// The result of every load generator, printed as one line of JSON.

export interface LoadResult {
  /** Keys written or read successfully. A transaction of 128 puts counts as 128. */
  readonly operations: number
  readonly perSecond: number
  readonly errors: number
  readonly firstError: string
  /** The median latency of a request. The generator with the TypeScript client does not measure it. */
  readonly medianMicros?: number
  /** The 99th percentile of latency. Only the workloads part measures it. */
  readonly p99Micros?: number
  /** CPU time of the generator, in microseconds. It shows whether the generator was the bottleneck. */
  readonly generatorCpu: number
}

/** Throws if the load had errors. */
export function assertClean(what: string, result: LoadResult): LoadResult {
  if (result.errors > 0) throw new Error(`${what}: ${result.errors} errors, the first: ${result.firstError}`)
  return result
}
