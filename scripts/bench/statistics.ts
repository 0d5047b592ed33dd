// Medians, ranges and percentiles.

export interface Summary {
  readonly median: number
  readonly min: number
  readonly max: number
  readonly count: number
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

/** Returns the smallest sample that at least `percent` % of the samples do not exceed. */
export function percentile(samples: readonly number[], percent: number): number {
  if (samples.length === 0) throw new RangeError('a percentile needs at least one sample')
  return Float64Array.from(samples).toSorted()[Math.ceil((samples.length * percent) / 100) - 1]!
}
