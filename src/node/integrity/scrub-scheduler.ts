// Schedules the periodic scrub of the whole state. The first scrub is randomized, so that members scrub at different
// times.
import type { Prng } from '../../lib/prng.ts'
import type { Clock, Logger, StateStorage } from '../ports.ts'

export interface ScrubParts {
  readonly states: Pick<StateStorage, 'current'>
  readonly clock: Clock
  readonly prng: Prng
  readonly logger: Logger
  /** 0 disables scrubbing. */
  readonly intervalMs: number
}

export class ScrubScheduler {
  readonly #parts: ScrubParts
  #nextMs: number
  #isRunning = false

  constructor(parts: ScrubParts) {
    this.#parts = parts
    const { clock, prng, intervalMs } = parts
    this.#nextMs = intervalMs === 0 ? Infinity : clock.now() + (intervalMs * prng.between(10, 100)) / 100
  }

  /** Called periodically. */
  sweep(): void {
    const { clock } = this.#parts
    if (this.#isRunning || clock.now() < this.#nextMs) return
    this.#isRunning = true
    void this.#run()
  }

  async #run(): Promise<void> {
    const { clock, states, logger, intervalMs } = this.#parts
    const startedMs = clock.now()
    try {
      await states.current.scrub()
      logger.debug({ seconds: Math.round((clock.now() - startedMs) / 1_000) }, 'scrub finished: the state is intact')
    } catch (error) {
      logger.warn({ error: String(error) }, 'scrub failed; retrying after the next interval')
    }
    this.#nextMs = startedMs + intervalMs
    this.#isRunning = false
  }
}
