// Detects foreground activity, so that a long scan pauses only while it would delay other operations.
import type { Clock } from '../../../node/ports.ts'

/** The store counts as busy for this long after a foreground operation. */
const BESIDE_MS = 1_000

/** Tracks the foreground operations since one scan started. */
export class Bystanders {
  readonly #clock: Clock
  readonly #uses: () => number
  #usesSeen: number
  #untilMs = -Infinity

  /** `operationCount` increases with each applied entry, each key read and each new scan. */
  constructor(clock: Clock, uses: () => number) {
    this.#clock = clock
    this.#uses = uses
    this.#usesSeen = uses()
  }

  /** Call before each step of the scan. */
  areThere(): boolean {
    const [seen, nowMs] = [this.#uses(), this.#clock.now()]
    if (seen !== this.#usesSeen) this.#untilMs = nowMs + BESIDE_MS
    this.#usesSeen = seen
    return nowMs < this.#untilMs
  }
}
