// Estimates the round-trip time to a peer from samples. It has no I/O and no clock, so the simulation can use it too.
//
// The estimate is the lowest sample of the last half second, including the last sample before that. A queue on the link
// delays every sample, so the estimate follows it. A pause of either process delays only the samples in flight, and
// they arrive together when it ends, so an earlier or later sample still counts.

const WINDOW_MS = 500
/** Samples may exceed the estimate by half, and by this much, without suggesting a queue. */
const JITTER_MS = 10

interface Sample {
  readonly roundTripMs: number
  readonly arrivedAtMs: number
}

export class RoundTrips {
  /** In order of arrival. At most the first one arrived `WINDOW_MS` or more before the last. */
  readonly #samples: Sample[] = []
  #estimateMs: number | undefined

  /** Undefined until the first sample. */
  get estimateMs(): number | undefined {
    return this.#estimateMs
  }

  /** True if the latest sample is well above the estimate. Further samples will show whether a queue is filling. */
  get isRising(): boolean {
    const latest = this.#samples.at(-1)
    return latest !== undefined && latest.roundTripMs > 1.5 * this.#estimateMs! + JITTER_MS
  }

  record(roundTripMs: number, arrivedAtMs: number): void {
    const samples = this.#samples
    samples.push({ roundTripMs, arrivedAtMs })
    while (samples.length > 2 && arrivedAtMs - samples[1]!.arrivedAtMs >= WINDOW_MS) samples.shift()
    this.#estimateMs = Math.min(...samples.map((sample) => sample.roundTripMs))
  }
}
