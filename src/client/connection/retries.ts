// The order of the attempts of a call or a long-lived object. Each endpoint is tried once, without a pause. When none
// is left, a backoff follows, after which every endpoint may be tried again.
import type { CallContext } from './call-context.ts'
import type { Endpoint, Route } from './endpoints.ts'
import type { RetryDecision } from './retry-policy.ts'
import { backoffMs, isSurveyDue } from './timing.ts'

export class Retries {
  readonly #context: CallContext
  readonly #tried = new Set<Endpoint>()
  readonly #isProbe: boolean
  #attempts = 0
  #backoffs = 0
  /** When the latest attempt of this round started. */
  #startedMs = Infinity

  constructor(context: CallContext, isProbe = false) {
    this.#context = context
    this.#isProbe = isProbe
  }

  get attempts(): number {
    return this.#attempts
  }

  get backoffs(): number {
    return this.#backoffs
  }

  /** Whether there is an endpoint that has neither been tried in this round nor failed recently. */
  get hasUntried(): boolean {
    return this.#context.endpoints.hasUntried(this.#tried, this.#context.clock.now())
  }

  /**
   * Asks the untried endpoints whether they respond, because nodes often fail together, as when a zone is lost. Returns
   * true while none has responded, so that `next` could only guess.
   */
  survey(): boolean {
    const { endpoints, timing } = this.#context
    return !this.#isProbe && timing.allowsSurvey && endpoints.survey(this.#tried, this.#startedMs)
  }

  /** Returns the endpoint of the next attempt. */
  next(to: Route | Endpoint): Endpoint {
    const { endpoints, clock } = this.#context
    const nowMs = clock.now()
    if (isSurveyDue(nowMs - this.#startedMs)) this.survey()
    const endpoint = typeof to === 'string' ? endpoints.choose(to, this.#tried, nowMs) : to
    this.#startedMs = nowMs
    this.#tried.add(endpoint)
    this.#attempts++
    return endpoint
  }

  /** Returns 0 if the round continues after a failure. Otherwise ends it, and returns the pause before the next. */
  pauseAfter(decision: RetryDecision, retryAfterMs = 0): number {
    if (decision === 'elsewhere' && this.hasUntried) return 0
    this.startRound()
    return backoffMs(this.#backoffs++, retryAfterMs, this.#context.prng)
  }

  /** Allows every endpoint to be tried again. */
  startRound(): void {
    this.#tried.clear()
    this.#startedMs = Infinity
  }

  /** Forgets everything but the attempt at `current`. */
  reset(current: Endpoint | undefined): void {
    this.#backoffs = 0
    this.startRound()
    if (current !== undefined) this.#tried.add(current)
  }
}
