// Throttles long scans. Listings of many keys share the event loop with all other requests, so together they pause for
// about as long as they work. Their steps are short, but without pauses every request would wait for several of them.
// Short scans are not throttled, and neither are scans of an otherwise idle store.
import type { Clock } from '../../../node/ports.ts'
import { Bystanders } from '../disk/bystanders.ts'

/** A scan counts as long after working for this time, which covers several pages of a thousand keys. */
const SHORT_WALK_MS = 30
/** Maximum time charged per step. Longer steps are waiting for the disk and do not block the event loop. */
const TURN_MS_MAX = 0.5
/** The minimum pause, which is the timer resolution. */
const REST_MS = 1

/** Shared by all scans of one state. */
export class Pace {
  readonly #clock: Clock
  readonly #uses: () => number
  #owedMs = 0
  #rest: Promise<void> | undefined

  /** See {@link ForegroundActivity} for `operationCount`. */
  constructor(clock: Clock, uses: () => number) {
    this.#clock = clock
    this.#uses = uses
  }

  /** Creates an activity tracker for a scan that starts now. */
  bystanders(): Bystanders {
    return new Bystanders(this.#clock, this.#uses)
  }

  get nowMs(): number {
    return this.#clock.now()
  }

  /** Pending while long scans must pause. */
  get rest(): Promise<void> | undefined {
    return this.#rest
  }

  worked(tookMs: number): void {
    this.#owedMs += Math.min(tookMs, TURN_MS_MAX)
    if (this.#owedMs < REST_MS || this.#rest !== undefined) return
    const restMs = this.#owedMs
    this.#owedMs = 0
    this.#rest = new Promise((resolve) => {
      this.#clock.after(restMs, () => {
        this.#rest = undefined
        resolve()
      })
    })
  }
}

/** Runs the steps of one scan, or of consecutive scans in the same view. */
export class Walker {
  readonly #pace: Pace
  readonly #bystanders: Bystanders
  #workedMs = 0

  constructor(pace: Pace) {
    this.#pace = pace
    this.#bystanders = pace.bystanders()
  }

  /** Runs one step. A long scan first waits for any current pause. */
  async turn<T>(work: () => Promise<T>): Promise<T> {
    const pace = this.#pace
    const isPaced = this.#workedMs >= SHORT_WALK_MS && this.#bystanders.areThere()
    if (isPaced) await pace.rest
    const startMs = pace.nowMs
    const result = await work()
    const tookMs = pace.nowMs - startMs
    this.#workedMs += tookMs
    if (isPaced) pace.worked(tookMs)
    return result
  }
}
