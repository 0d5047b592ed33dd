// Medians, quantiles and pairwise ratios.

export interface Summary {
  readonly median: number
  readonly min: number
  readonly max: number
  readonly count: number
}

/** Returns a quantile by the nearest-rank method, so the result is always one of the samples. */
export function quantile(samples: readonly number[], share: number): number {
  if (samples.length === 0) throw new RangeError('a quantile needs at least one sample')
  const sorted = samples.toSorted((a, b) => a - b)
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)]!
}

/** Returns the median. For an even number of samples, it is the mean of the middle two. */
export function median(samples: readonly number[]): number {
  if (samples.length === 0) throw new RangeError('a median needs at least one sample')
  const sorted = samples.toSorted((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

export function summarize(samples: readonly number[]): Summary {
  return {
    median: median(samples),
    min: samples.reduce((a, b) => Math.min(a, b), Infinity),
    max: samples.reduce((a, b) => Math.max(a, b), -Infinity),
    count: samples.length,
  }
}

/**
 * Summarizes the ratios of paired samples. Measurements in the same round see the same machine conditions, so these
 * ratios vary less than the ratio of two medians.
 */
export function pairwiseRatio(first: readonly number[], second: readonly number[]): Summary {
  if (first.length !== second.length) {
    throw new RangeError(`${first.length} samples cannot be paired with ${second.length}`)
  }
  return summarize(first.map((value, at) => value / second[at]!))
}
