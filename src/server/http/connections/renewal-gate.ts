// Holds background keep-alives and releases them in one turn, so that they share a log entry and a sync. A lease is
// renewed when its keep-alive is applied, and the client counts from when it was sent, so holding it is safe.
import { RENEWAL_DELAY_HEADER, RENEWAL_DELAY_MS_MAX } from '../../../api/headers.ts'
import { QuorateError } from '../../../api/errors.ts'
import type { Timer, Timers } from '../../../lib/timers.ts'
import type { RequestHeaders } from '../exchange.ts'

const HEADER = RENEWAL_DELAY_HEADER.toLowerCase()

/** Returns how long the request may be held, or undefined if it is not marked as a batch of keep-alives. */
export function renewalDelayMs(headers: RequestHeaders, timeoutMs: number): number | undefined {
  const text = headers[HEADER]
  if (text === undefined) return undefined
  if (typeof text !== 'string' || !/^\d{1,9}$/.test(text))
    throw new QuorateError('BAD_REQUEST', `The header ${RENEWAL_DELAY_HEADER} must be a number of milliseconds.`)
  return Math.min(Number(text), RENEWAL_DELAY_MS_MAX, Math.floor(timeoutMs / 10))
}

export class RenewalGate {
  readonly #after: Timers['after']
  readonly #wallMs: () => number
  /** Each occupies a connection, which bounds their number. */
  #held: (() => void)[] = []
  #timers: Timer[] = []
  #shortestMs = Infinity

  constructor(after: Timers['after'], wallMs: () => number) {
    this.#after = after
    this.#wallMs = wallMs
  }

  /** Calls `propose` within `delayMs`. `propose` must not throw. */
  hold(delayMs: number, propose: () => void): void {
    this.#held.push(propose)
    if (delayMs >= this.#shortestMs) return
    this.#shortestMs = delayMs
    // Nodes whose clocks agree release at the same time, and share entries with each other too.
    const untilBeatMs = delayMs - (this.#wallMs() % delayMs)
    this.#timers.push(this.#after(untilBeatMs, () => this.release()))
  }

  /** Also call it before a shutdown, while the node still accepts writes. */
  release(): void {
    const held = this.#held
    for (const timer of this.#timers) timer.cancel()
    this.#held = []
    this.#timers = []
    this.#shortestMs = Infinity
    for (const propose of held) propose()
  }
}
