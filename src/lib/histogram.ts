// A histogram of durations. An observation updates two numbers and allocates nothing, so it is cheap enough for hot
// paths.

/** Bucket upper bounds for client requests, in milliseconds. */
export const REQUEST_BOUNDS_MS = [0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000] as const
/** Bucket upper bounds for single steps, such as a disk write. */
export const STEP_BOUNDS_MS = [0.1, 0.25, ...REQUEST_BOUNDS_MS] as const

export class Histogram {
  readonly boundsMs: readonly number[]
  /** Non-cumulative counts per bucket. The last bucket holds durations above all bounds. */
  readonly counts: number[]
  sumMs = 0

  constructor(boundsMs: readonly number[]) {
    this.boundsMs = boundsMs
    this.counts = Array.from({ length: boundsMs.length + 1 }, () => 0)
  }

  /** `times` is the number of observations with this duration. */
  observe(durationMs: number, times = 1): void {
    const { boundsMs, counts } = this
    let at = 0
    while (at < boundsMs.length && durationMs > boundsMs[at]!) at++
    counts[at]! += times
    this.sumMs += durationMs * times
  }
}
