// Throttles background work that runs in slices. Each slice is followed by a pause proportional to its duration, which
// bounds the work's share of the event loop and the disk.
import type { Clock, Timer } from '../node/ports.ts'

/** A slice appears to take as long as a suspension of the process, or a hung disk, that interrupts it. */
const PAUSE_MS_MAX = 60_000

export class BackgroundThrottle {
  readonly #clock: Clock
  readonly #pauseFactor: number
  #pause: { readonly timer: Timer; readonly end: () => void } | undefined
  #isStopped = false

  /** Each pause lasts `pauseFactor` times as long as the preceding slice. */
  constructor(clock: Clock, pauseFactor: number) {
    this.#clock = clock
    this.#pauseFactor = pauseFactor
  }

  /** Callers check this before each slice. */
  get isStopped(): boolean {
    return this.#isStopped
  }

  /**
   * Pauses after a slice that took `sliceMs`. The pause is clamped to the bounds, and `msMin` takes precedence. Returns
   * immediately after `stop`.
   */
  async pauseAfter(sliceMs: number, msMin = 1, msMax = Infinity): Promise<void> {
    if (this.#isStopped) return
    const ms = Math.max(msMin, Math.min(this.#pauseFactor * sliceMs, msMax, PAUSE_MS_MAX))
    await new Promise<void>((end) => {
      this.#pause = { timer: this.#clock.after(ms, end), end }
    })
    this.#pause = undefined
  }

  /** Ends the current pause and disables later ones. */
  stop(): void {
    this.#isStopped = true
    this.#pause?.timer.cancel()
    this.#pause?.end()
  }
}
