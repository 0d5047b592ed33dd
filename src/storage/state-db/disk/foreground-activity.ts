// Detects foreground activity, so that a long scan pauses only while it would delay other operations.
import type { Clock } from '../../../node/ports.ts'

/** The store counts as busy for this long after a foreground operation. */
const BUSY_MS = 1_000

/** Tracks the foreground operations since one scan started. */
export class ForegroundActivity {
  readonly #clock: Clock
  readonly #operationCount: () => number
  #lastCount: number
  #busyUntilMs = -Infinity

  /** `operationCount` increases with each applied entry, each key read and each new scan. */
  constructor(clock: Clock, operationCount: () => number) {
    this.#clock = clock
    this.#operationCount = operationCount
    this.#lastCount = operationCount()
  }

  /** Call before each step of the scan. */
  isActive(): boolean {
    const [seen, nowMs] = [this.#operationCount(), this.#clock.now()]
    if (seen !== this.#lastCount) this.#busyUntilMs = nowMs + BUSY_MS
    this.#lastCount = seen
    return nowMs < this.#busyUntilMs
  }
}
