// Runs work once at the end of an event loop turn, after all readable sockets have been read. The requests of one turn
// therefore share one entry and one read index, and its messages are sent as one batch per peer.
import type { Clock } from '../ports.ts'

export class TurnScheduler {
  readonly #clock: Clock
  readonly #gather: () => void
  readonly #act: () => void
  #isRequested = false

  /** `gather` runs first. Any work that it requests is handled by `act` in the same turn. */
  constructor(clock: Clock, gather: () => void, act: () => void) {
    this.#clock = clock
    this.#gather = gather
    this.#act = act
  }

  /** Schedules both callbacks for the end of this turn. Repeated calls have no further effect. */
  request(): void {
    if (this.#isRequested) return
    this.#isRequested = true
    this.#clock.soon(this.#end)
  }

  /** Calls `input`, and then both callbacks immediately, unless they are already scheduled for other work. */
  endAfter(input: () => void): void {
    if (this.#isRequested) return input()
    this.#isRequested = true
    input()
    this.#end()
  }

  readonly #end = (): void => {
    this.#gather()
    this.#isRequested = false
    this.#act()
  }
}
