// The shortest recent time from the proposal of an entry to its commit. Load makes only some commits slow, so this is
// the delay that the disks and links impose on every write.

/** A sample is kept for one or two such periods, and for as long as there is no newer one. */
const PERIOD_MS = 5_000

export class ReplicationFloor {
  #currentMs = Infinity
  #previousMs = Infinity
  #periodEndMs = -Infinity

  /** Records a commit and returns the floor. */
  observe(durationMs: number, nowMs: number): number {
    if (nowMs >= this.#periodEndMs) {
      this.#previousMs = nowMs < this.#periodEndMs + PERIOD_MS ? this.#currentMs : Infinity
      this.#currentMs = Infinity
      this.#periodEndMs = nowMs + PERIOD_MS
    }
    this.#currentMs = Math.min(this.#currentMs, durationMs)
    return Math.min(this.#currentMs, this.#previousMs)
  }
}
