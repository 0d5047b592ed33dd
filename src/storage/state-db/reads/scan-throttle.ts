// Throttles long scans. Large listings share the event loop with all other requests, so their combined pause time
// roughly equals their combined working time. Each step is short, but without pauses every request would wait for
// several steps. Short scans are not throttled, and neither are scans of an otherwise idle store.
import type { Clock } from '../../../node/ports.ts'
import { ForegroundActivity } from '../disk/foreground-activity.ts'

/** A scan counts as long once it has run for this time, which is enough for several pages of a thousand keys. */
const SHORT_SCAN_MS = 30
/**
 * The maximum time counted for one step. A step that takes longer is waiting for the disk and does not block the event
 * loop.
 */
const TURN_MS_MAX = 0.5
/** The minimum pause, which is the timer resolution. */
const PAUSE_MS = 1

/** All scans of one state share one throttle. */
export class ScanThrottle {
  readonly #clock: Clock
  readonly #operationCount: () => number
  #owedMs = 0
  #pause: Promise<void> | undefined

  /** See {@link ForegroundActivity} for `operationCount`. */
  constructor(clock: Clock, operationCount: () => number) {
    this.#clock = clock
    this.#operationCount = operationCount
  }

  /** Creates an activity tracker for a scan that starts now. */
  foreground(): ForegroundActivity {
    return new ForegroundActivity(this.#clock, this.#operationCount)
  }

  get nowMs(): number {
    return this.#clock.now()
  }

  /** The current pause, which long scans must wait for, or undefined if there is none. */
  get rest(): Promise<void> | undefined {
    return this.#pause
  }

  worked(tookMs: number): void {
    this.#owedMs += Math.min(tookMs, TURN_MS_MAX)
    if (this.#owedMs < PAUSE_MS || this.#pause !== undefined) return
    const pauseMs = this.#owedMs
    this.#owedMs = 0
    this.#pause = new Promise((resolve) => {
      this.#clock.after(pauseMs, () => {
        this.#pause = undefined
        resolve()
      })
    })
  }
}

/** Runs the steps of one scan, or of consecutive scans in the same view. */
export class ThrottledScan {
  readonly #scanThrottle: ScanThrottle
  readonly #foreground: ForegroundActivity
  #workedMs = 0

  constructor(scanThrottle: ScanThrottle) {
    this.#scanThrottle = scanThrottle
    this.#foreground = scanThrottle.foreground()
  }

  /** Runs one step. A long scan first waits for any current pause. */
  async turn<T>(work: () => Promise<T>): Promise<T> {
    const scanThrottle = this.#scanThrottle
    const isThrottled = this.#workedMs >= SHORT_SCAN_MS && this.#foreground.isActive()
    if (isThrottled) await scanThrottle.rest
    const startMs = scanThrottle.nowMs
    const result = await work()
    const tookMs = scanThrottle.nowMs - startMs
    this.#workedMs += tookMs
    if (isThrottled) scanThrottle.worked(tookMs)
    return result
  }
}
