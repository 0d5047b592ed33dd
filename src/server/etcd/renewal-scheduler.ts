// RenewalScheduler serves the keep-alive streams of a node round-robin and limits their renewals in flight, so that
// they neither exceed the node's limit on pending writes nor starve other writes.
import type { Clock } from '../../node/ports.ts'

/** Maximum number of renewals that one stream proposes together. */
const BATCH_MAX = 1_000
export const RENEWALS_IN_FLIGHT_MAX = 4_000

export interface RenewalSource {
  /** Proposes at most `max` renewals. `done` resolves when all of them have a result, and never rejects. */
  nextBatch(max: number): { readonly size: number; readonly done: Promise<void> }
}

export class RenewalScheduler {
  readonly #clock: Pick<Clock, 'soon'>
  /** The sources that are waiting to propose a batch, in FIFO order. */
  readonly #waiting = new Set<RenewalSource>()
  #inFlight = 0
  #isScheduled = false

  constructor(clock: Pick<Clock, 'soon'>) {
    this.#clock = clock
  }

  /**
   * Schedules one batch of the source. The batch is deferred so that it includes the requests that have already
   * arrived.
   */
  schedule(source: RenewalSource): void {
    this.#waiting.add(source)
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.soon(() => {
      this.#isScheduled = false
      this.#run()
    })
  }

  #run(): void {
    for (const source of this.#waiting) {
      if (this.#inFlight >= RENEWALS_IN_FLIGHT_MAX) return
      this.#waiting.delete(source)
      const { size, done } = source.nextBatch(Math.min(BATCH_MAX, RENEWALS_IN_FLIGHT_MAX - this.#inFlight))
      this.#inFlight += size
      void done.then(() => this.#onDone(size))
    }
  }

  #onDone(size: number): void {
    this.#inFlight -= size
    this.#run()
  }
}
