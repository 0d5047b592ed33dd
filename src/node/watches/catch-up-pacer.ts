// Limits the work that all watches together spend on catching up in one turn of the event loop, so that requests and
// live watches are served in between. Work is measured in bytes instead of time, which keeps it deterministic.
import { microtask } from '../../lib/microtask.ts'
import type { Clock } from '../ports.ts'

/** A few milliseconds of work. */
const TURN_BYTES = 512 * 1_024

export class CatchUpPacer {
  readonly #clock: Pick<Clock, 'soon'>
  #leftBytes = TURN_BYTES
  #isTurnScheduled = false
  /** Oldest first. */
  readonly #waiting: (() => void)[] = []

  constructor(clock: Pick<Clock, 'soon'>) {
    this.#clock = clock
  }

  get isExhausted(): boolean {
    return this.#leftBytes <= 0
  }

  spend(bytes: number): void {
    this.#leftBytes -= bytes
    this.#scheduleTurn()
  }

  /** Calls back after those that are already waiting, in a turn that has work left. */
  enqueue(callback: () => void): void {
    this.#waiting.push(callback)
    this.#scheduleTurn()
  }

  wait(): Promise<void> {
    return new Promise((resolve) => this.enqueue(resolve))
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return
    this.#isTurnScheduled = true
    this.#clock.soon(() => {
      this.#isTurnScheduled = false
      this.#leftBytes = TURN_BYTES
      this.#release(this.#waiting.length)
    })
  }

  /** Waiters continue in microtasks, so the next one is released only when the previous one has done its work. */
  #release(count: number): void {
    if (count === 0 || this.isExhausted) return
    this.#waiting.shift()?.()
    microtask(() => this.#release(count - 1))
  }
}
