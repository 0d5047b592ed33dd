// The clock of a test cluster. It follows real time until `advance` is called, which jumps from timer to timer without
// waiting. Fake timers do not affect it, because it captures the real timer functions when this module loads.
import { hrtime } from 'node:process'
import * as nodeTimers from 'node:timers'
import type { Timer } from '../node/ports.ts'

/** Some test runners install fake timers before they load any module. */
const isFaked = 'clock' in globalThis.setTimeout
const { setTimeout, clearTimeout, setImmediate } = isFaked ? nodeTimers : globalThis
const { performance } = globalThis
const perfNow = performance.now.bind(performance)
const realNow = isFaked ? (): number => Number(hrtime.bigint()) / 1e6 : perfNow

/** Interval at which the clock polls real time, in milliseconds. */
const LOOK_MS = 20
/**
 * The clock moves by at most this many milliseconds per poll, so that a breakpoint or a busy machine does not expire a
 * lease or cause an election.
 */
const LOOK_MS_MAX = 50

/** Waits for one turn of the event loop, by which time all pending microtasks have run. */
export const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve))

export interface TimerOptions {
  /** The timer may fire late during a long advance. Used for the timers of nodes. */
  readonly isCoarse?: boolean
  /** A caller is waiting for the timer. It keeps the process alive, and can be set even after `close`. */
  readonly isAwaited?: boolean
}

interface Planned extends TimerOptions {
  readonly atMs: number
  readonly order: number
  readonly callback: () => void
}

export interface AdvanceOptions {
  /** Stops the advance as soon as it returns true. */
  readonly until?: () => boolean
  /** How late coarse timers may fire, in milliseconds. */
  readonly stepMs?: number
  /** The test's fake timers, which advance together with this clock. */
  readonly beside?: FakeTimers | undefined
}

/** Fake timers of a test runner. */
export interface FakeTimers {
  /** Milliseconds until the next timer is due. */
  nextMs(): number
  /** Advances the timers by a whole number of milliseconds. */
  tick(ms: number): unknown
}

export class KitClock {
  #nowMs = 1_000
  readonly #beganMs = Date.now() - this.#nowMs
  #lookedAtMs = realNow()
  #isAdvancing = false
  #isClosed = false
  /** Sorted by due time, then by creation order. */
  #timers: Planned[] = []
  #order = 0
  #awaited = 0
  #underWay = 0
  #look: { readonly timer: NodeJS.Timeout; readonly atMs: number } | undefined

  readonly now = (): number => this.#nowMs

  /** Wall-clock time in milliseconds since the Unix epoch: the real time at creation plus the simulated time since. */
  readonly wallMs = (): number => this.#beganMs + this.#nowMs

  /** Number of `soon` callbacks that have not run yet. */
  get underWay(): number {
    return this.#underWay
  }

  readonly soon = (callback: () => void): void => {
    this.#underWay++
    setImmediate(() => {
      this.#underWay--
      callback()
    })
  }

  after(delayMs: number, callback: () => void, options: TimerOptions = {}): Timer {
    const planned = { ...options, atMs: this.#nowMs + Math.max(0, delayMs), order: this.#order++, callback }
    if (this.#isClosed && planned.isAwaited !== true) return { cancel: () => {} }
    this.#timers.splice(this.#placeOf(planned), 0, planned)
    if (planned.isAwaited === true && ++this.#awaited === 1) this.#look?.timer.ref()
    if (this.#isClosed) void this.#hurry()
    else this.#plan()
    return {
      cancel: () => {
        const at = this.#placeOf(planned)
        if (this.#timers[at] === planned) this.#remove(at)
      },
    }
  }

  /** Returns the index of a timer, or the index at which to insert it. */
  #placeOf({ atMs, order }: Planned): number {
    let [low, high] = [0, this.#timers.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      const other = this.#timers[middle]!
      if (other.atMs < atMs || (other.atMs === atMs && other.order < order)) low = middle + 1
      else high = middle
    }
    return low
  }

  #remove(at: number): Planned {
    const [removed] = this.#timers.splice(at, 1)
    if (removed!.isAwaited === true && --this.#awaited === 0) this.#look?.timer.unref()
    return removed!
  }

  /** Schedules the next poll of real time. */
  #plan(): void {
    const [next] = this.#timers
    if (this.#isAdvancing || next === undefined || (this.#look !== undefined && this.#look.atMs <= next.atMs)) return
    clearTimeout(this.#look?.timer)
    const timer = setTimeout(() => this.#follow(), Math.max(LOOK_MS, next.atMs - this.#nowMs))
    if (this.#awaited === 0) timer.unref()
    this.#look = { timer, atMs: next.atMs }
  }

  #follow(): void {
    this.#look = undefined
    if (this.#isAdvancing || this.#isClosed) return
    const realMs = realNow()
    const passedMs = Math.min(realMs - this.#lookedAtMs, LOOK_MS_MAX)
    this.#lookedAtMs = realMs
    this.#nowMs += passedMs
    this.#fire()
    this.#plan()
  }

  /** Runs the timers that are due. Timers that they create wait for the next call. */
  #fire(): void {
    const end = this.#order
    for (let at = 0; (this.#timers[at]?.atMs ?? Infinity) <= this.#nowMs;) {
      if (this.#timers[at]!.order < end) this.#remove(at).callback()
      else at++
    }
  }

  /** Advances time as fast as possible. Returns true if `until` stopped it. */
  async advance(ms: number, { until = () => false, stepMs = 0, beside }: AdvanceOptions = {}): Promise<boolean> {
    while (this.#isAdvancing) await turn()
    this.#isAdvancing = true
    const startMs = this.#nowMs
    const endMs = startMs + ms
    // Fake timers accept only whole milliseconds.
    let toldMs = 0
    try {
      await this.settled()
      while (!until()) {
        if (this.#isClosed || this.#nowMs >= endMs) return false
        this.#nowMs = Math.min(this.#nextMs(stepMs), this.#nowMs + Math.max(1, beside?.nextMs() ?? Infinity), endMs)
        const newMs = Math.floor(this.#nowMs - startMs + 1e-6) - toldMs
        toldMs += newMs
        if (newMs > 0) await beside?.tick(newMs)
        this.#fire()
        await this.settled()
      }
      return true
    } finally {
      this.#isAdvancing = false
      this.#lookedAtMs = realNow()
      this.#plan()
    }
  }

  /** Returns the time of the next step, allowing coarse timers to be up to `stepMs` late. */
  #nextMs(stepMs: number): number {
    const first = this.#timers[0]?.atMs ?? Infinity
    if (stepMs === 0) return Math.max(first, this.#nowMs)
    const exact = this.#timers.find(({ isCoarse }) => isCoarse !== true)?.atMs ?? Infinity
    return Math.max(Math.min(Math.max(first, this.#nowMs + stepMs), exact), this.#nowMs)
  }

  /** Resolves when no `soon` callbacks have been pending for `idleTurns` turns of the event loop. */
  async settled(calmTurns = 1): Promise<void> {
    for (let calm = 0; calm < calmTurns; calm = this.#underWay === 0 ? calm + 1 : 0) await turn()
  }

  /** Fires timers without waiting, so that calls made after `close` time out immediately. */
  async #hurry(): Promise<void> {
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    await this.settled(2)
    for (let next = this.#timers[0]; next !== undefined; next = this.#timers[0]) {
      this.#nowMs = Math.max(this.#nowMs, next.atMs)
      this.#fire()
      await this.settled(2)
    }
    this.#isAdvancing = false
  }

  /** Discards all pending timers. Callers that wait for one of them are never resumed. */
  close(): void {
    this.#isClosed = true
    clearTimeout(this.#look?.timer)
    this.#look = undefined
    this.#timers = []
  }
}
