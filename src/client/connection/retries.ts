// The order of the attempts of a call or a long-lived object. Each endpoint is tried once, without a pause. When none
// is left, a backoff follows, after which every endpoint may be tried again.
import type { CallContext } from './call-context.ts'
import type { Endpoint, Route } from './endpoints.ts'
import { backoffMs } from './timing.ts'

export class Retries {
  readonly #context: CallContext
  readonly #tried = new Set<Endpoint>()
  #backoffs = 0

  constructor(context: CallContext) {
    this.#context = context
  }

  get backoffs(): number {
    return this.#backoffs
  }

  /** Whether there is an endpoint that has neither been tried in this round nor failed recently. */
  get hasUntried(): boolean {
    return this.#context.endpoints.hasUntried(this.#tried, this.#context.clock.now())
  }

  /** Chooses the endpoint of the next attempt. */
  next(route: Route): Endpoint {
    const endpoint = this.#context.endpoints.choose(route, this.#tried, this.#context.clock.now())
    this.#tried.add(endpoint)
    return endpoint
  }

  /** Ends the round, and returns the pause before the next one. */
  backOff(retryAfterMs = 0): number {
    this.startRound()
    return backoffMs(this.#backoffs++, retryAfterMs, this.#context.prng)
  }

  /** Allows every endpoint to be tried again. */
  startRound(): void {
    this.#tried.clear()
  }

  /** Forgets everything but the attempt at `current`. */
  reset(current: Endpoint | undefined): void {
    this.#backoffs = 0
    this.startRound()
    if (current !== undefined) this.#tried.add(current)
  }
}
