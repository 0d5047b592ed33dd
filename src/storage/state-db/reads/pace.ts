// Limits the speed of long scans. Listings and counts of many keys share the event loop with all other requests, so together they
// rest about as long as they work. Their turns are short, but without rests every request would be delayed by several of them.
// Short scans are not counted, nor are those that have the state to themselves.
import type { Clock } from '../../../node/ports.ts'
import { Bystanders } from '../disk/bystanders.ts'

/** Working time after which a scan counts as long: several pages of a thousand keys. */
const SHORT_WALK_MS = 30
/** Maximum working time counted per turn: longer ones wait for the disk and do not block the event loop. */
const TURN_MS_MAX = 0.5
/** The resolution of timers. */
const REST_MS = 1

/** Shared by all scans of one state. */
export class Pace {
  readonly #clock: Clock
  readonly #uses: () => number
  #owedMs = 0
  #rest: Promise<void> | undefined

  /** `uses`: see {@link Bystanders}. */
  constructor(clock: Clock, uses: () => number) {
    this.#clock = clock
    this.#uses = uses
  }

  /** For a scan that begins now. */
  bystanders(): Bystanders {
    return new Bystanders(this.#clock, this.#uses)
  }

  get nowMs(): number {
    return this.#clock.now()
  }

  /** Set while long scans must rest. */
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

/** The turns of one scan, or of consecutive scans in the same view. */
export class Walker {
  readonly #pace: Pace
  readonly #bystanders: Bystanders
  #workedMs = 0

  constructor(pace: Pace) {
    this.#pace = pace
    this.#bystanders = pace.bystanders()
  }

  /** Runs one turn. Long scans rest first if necessary. */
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
