// Estimates the latency of a link, a disk or a commit as the lowest recent sample: a windowed minimum, as TCP uses for
// its base round-trip time.
//
// A slow device or a standing queue delays every sample, so the estimate follows it. A pause of a process delays only
// the samples in flight, and they arrive together when it ends. The last sample before the window also counts, so a
// single pause never raises the estimate, however rare the samples are.

interface Sample {
  readonly ms: number
  /** When the next sample arrived. */
  succeededAtMs: number
}

export class RecentMinimum {
  readonly #windowMs: number
  /** The samples that are lower than all later ones, in order of arrival. */
  readonly #samples: Sample[] = []

  /** With a window of 0, the last two samples count. */
  constructor(windowMs: number) {
    this.#windowMs = windowMs
  }

  /** Undefined until the first sample. */
  get estimateMs(): number | undefined {
    return this.#samples[0]?.ms
  }

  /** Returns the new estimate. */
  record(ms: number, nowMs: number): number {
    const samples = this.#samples
    while (samples.length > 1 && nowMs - samples[0]!.succeededAtMs >= this.#windowMs) samples.shift()
    if (samples.length > 0) samples.at(-1)!.succeededAtMs = nowMs
    while (samples.length > 0 && samples.at(-1)!.ms >= ms) samples.pop()
    samples.push({ ms, succeededAtMs: Infinity })
    return samples[0]!.ms
  }
}
