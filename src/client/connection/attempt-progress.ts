// Measures one attempt, and passes what the transport reports on to the timing policy.
import type { Timing } from './timing.ts'
import type { RequestProgress } from './transport.ts'

/**
 * Receives the progress of one attempt from the transport. It must not refer to its call, because V8 may allocate
 * requests in the old generation, where they would keep the call and its batch alive (see
 * docs/internals/decisions/tuning.md#short-lived-objects).
 */
export class AttemptProgress implements RequestProgress {
  onOverdue: (() => void) | undefined
  isWaitingForDns = false
  /** When the attempt started, or last made progress. */
  heardAtMs: number
  readonly #timing: Timing
  /** When the attempt started, not counting the wait for DNS. */
  #startedMs: number

  constructor(timing: Timing) {
    this.#timing = timing
    this.heardAtMs = this.#startedMs = timing.clock.now()
  }

  get ageMs(): number {
    return this.#timing.clock.now() - this.#startedMs
  }

  lookupStarted(): void {
    if (!this.isWaitingForDns) this.#timing.lookupStarted()
    this.isWaitingForDns = true
  }

  lookupEnded(hasFailed: boolean): void {
    if (!this.isWaitingForDns) return
    this.isWaitingForDns = false
    this.#timing.lookupEnded()
    if (!hasFailed) this.received()
    this.#startedMs = this.heardAtMs
  }

  received(): void {
    this.heardAtMs = this.#timing.clock.now()
    this.#timing.progressed(this.heardAtMs - this.#startedMs)
  }
}
