// The wall-clock time that the leader stamps on entries as change metadata. It is never used for expiry.

/** If the leader's clock is more than this behind the last stamp, that stamp is assumed to be wrong and is ignored. */
const SKEW_MS_MAX = 10_000

export class WallClock {
  readonly #now: () => number
  #lastMs = 0

  /** `now` returns Unix milliseconds. */
  constructor(now: () => number) {
    this.#now = now
  }

  /**
   * Returns the stamp for the next entry. It does not go below the last stamp unless the difference exceeds
   * SKEW_MS_MAX, so times increase with revisions as long as the leaders' clocks roughly agree.
   */
  stamp(): number {
    const nowMs = Math.max(0, Math.floor(this.#now()))
    if (nowMs >= this.#lastMs || this.#lastMs - nowMs > SKEW_MS_MAX) this.#lastMs = nowMs
    return this.#lastMs
  }

  /** Records the stamp of an entry received from the leader. */
  received(stampMs: number | undefined): void {
    if (stampMs !== undefined) this.#lastMs = stampMs
  }
}
