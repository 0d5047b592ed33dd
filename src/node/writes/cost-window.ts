// Limits one kind of work, such as range scans, that a node has proposed but not yet applied.
//
// The real cost depends on the stored data, so the limit adapts like TCP's congestion window. It rises by one for each
// operation that completes quickly, and falls by one for each slow one. An increase that is not used expires.
// If replication is slow, most of the work in the window is not waiting for apply, so the window is scaled up.

type Bounds = Readonly<Record<'min' | 'initial' | 'max', number>>

export class CostWindow {
  readonly #bounds: Bounds
  /** The last write to enter may take this beyond the limit. */
  #used = 0
  /** The maximum of `#used` since the last sweep. */
  #peak = 0
  #limit: number
  #scale = 1

  constructor(bounds: Bounds) {
    this.#bounds = bounds
    this.#limit = bounds.initial
  }

  admits(count: number): boolean {
    return count === 0 || this.#used < this.#limit
  }

  take(count: number): void {
    this.#used += count
    this.#peak = Math.max(this.#peak, this.#used)
  }

  rescale(scale: number): void {
    this.#limit = Math.max(Math.ceil((this.#limit * scale) / this.#scale), this.#bounds.min)
    this.#scale = scale
  }

  /** Called periodically. */
  sweep(): void {
    this.#limit = Math.min(this.#limit, Math.max(this.#bounds.initial * this.#scale, 2 * this.#peak))
    this.#peak = this.#used
  }

  release(count: number, isSlow: boolean): void {
    const { min, max } = this.#bounds
    this.#used -= count
    this.#limit = isSlow ? Math.max(this.#limit - count, min) : Math.min(this.#limit + count, max * this.#scale)
  }
}
