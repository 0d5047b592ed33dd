// Cancels an attempt when its time is up. An attempt gets only a share of the time if a retry could reach another node,
// and the first request to a host name learns only after it has started that the name has several addresses.
//
// The timer must not refer to its call. V8 may allocate requests in the old generation, where they would keep the call
// and its batch alive (see docs/internals/decisions/client-batches.md).
import type { Endpoint } from './endpoints.ts'
import { Cancellation, type ClientClock } from './transport.ts'

export interface AttemptBudget {
  /** The time until the call's deadline. */
  readonly leftMs: number
  /** The time for the attempt if the endpoint has at least `addressesMin` addresses. */
  readonly shareMs: number
  readonly addressesMin: number
}

/** The number of addresses of each endpoint's host name, as last reported by the transport. */
const addressCounts = new WeakMap<Endpoint, number>()

export class AttemptTimer {
  readonly cancellation = new Cancellation()
  budgetMs: number
  isTimedOut = false
  readonly #clock: ClientClock
  readonly #endpoint: Endpoint
  readonly #budget: AttemptBudget
  #timer: { cancel(): void } | undefined

  constructor(clock: ClientClock, endpoint: Endpoint, budget: AttemptBudget) {
    this.#clock = clock
    this.#endpoint = endpoint
    this.#budget = budget
    this.budgetMs = (addressCounts.get(endpoint) ?? 1) >= budget.addressesMin ? budget.shareMs : budget.leftMs
    this.#start()
  }

  readonly onAddressCount = (count: number): void => {
    addressCounts.set(this.#endpoint, count)
    const { shareMs, addressesMin } = this.#budget
    if (this.#timer === undefined || count < addressesMin || this.budgetMs === shareMs) return
    this.stop()
    this.budgetMs = shareMs
    this.#start()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #start(): void {
    this.#timer = this.#clock.after(this.budgetMs, () => {
      this.isTimedOut = true
      this.cancellation.cancel()
    })
  }
}
