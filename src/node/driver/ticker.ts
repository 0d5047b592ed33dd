// Delivers a tick for every TICK_MS that passes, without waking the process for each one. The timer is set for the next
// tick that must be on time. Earlier ticks are delivered with it, or before an input that arrives first. An idle leader
// therefore wakes once per heartbeat, and an idle follower only when a message arrives.
//
// However long the process stalls, no more ticks are delivered than were planned. Until its timers are on time again,
// it then gets one tick per wake-up, so that an overloaded machine does not cause elections.
import type { Histogram } from '../../lib/histogram.ts'
import type { Clock, Timer } from '../ports.ts'

/** The interval between Raft ticks. */
export const TICK_MS = 10
/**
 * A tick that fires more than this late indicates that the process has stalled. Sockets are read before such a tick is
 * processed, so that pending messages from the leader prevent an election.
 */
const LATE_MS = 2 * TICK_MS

export class Ticker {
  readonly #clock: Clock
  readonly #delays: Pick<Histogram, 'observe'>
  readonly #deliver: (ticks: number) => void
  /** When the last delivered tick was due. Undefined before the first plan. */
  #tickedAtMs: number | undefined
  /** The number of ticks that the timer will deliver, or 0 if it is not set. */
  #planned = 0
  #timer: Timer | undefined
  #wasLate = false

  /** `delays` records how late the process was whenever ticks are delivered. */
  constructor(clock: Clock, delays: Pick<Histogram, 'observe'>, deliver: (ticks: number) => void) {
    this.#clock = clock
    this.#delays = delays
    this.#deliver = deliver
  }

  /** Whether the timer is due but has not delivered its ticks yet. */
  get isOverdue(): boolean {
    return this.#planned > 0 && this.#clock.now() >= this.#tickedAtMs! + this.#planned * TICK_MS
  }

  /** Whether the timer is set for the very next tick. It then stays, so that a busy node does not keep replacing it. */
  get isNextPlanned(): boolean {
    return this.#planned === 1
  }

  /** Sets the timer for the given number of ticks after the last delivered one. Call it again after each delivery. */
  plan(ticksUntilDue: number): void {
    const ticks = this.#wasLate ? 1 : ticksUntilDue
    // A timer that is a little early also stays, because the next heartbeat will postpone it.
    if (this.isNextPlanned || (this.#planned <= ticks && 3 * this.#planned >= 2 * ticks)) return
    const clock = this.#clock
    const nowMs = clock.now()
    const dueMs = Math.max((this.#tickedAtMs ?? nowMs) + ticks * TICK_MS, nowMs)
    this.#tickedAtMs = dueMs - ticks * TICK_MS
    this.#planned = ticks
    this.#timer?.cancel()
    this.#timer = clock.after(dueMs - nowMs, () => {
      const lateMs = clock.now() - dueMs
      this.#delays.observe(Math.max(0, lateMs))
      this.#wasLate = lateMs > LATE_MS
      if (this.#wasLate) clock.soon(() => this.#advance(this.#planned))
      else this.#advance(this.#planned)
    })
  }

  /** Delivers the postponed ticks that have passed. Only the timer delivers the last planned tick. */
  catchUp(): void {
    if (this.#planned <= 1) return
    const passed = Math.floor((this.#clock.now() - this.#tickedAtMs!) / TICK_MS)
    if (passed <= 0) return
    if (passed < this.#planned) this.#delays.observe(0)
    this.#advance(Math.min(passed, this.#planned - 1))
  }

  stop(): void {
    this.#planned = 0
    this.#timer?.cancel()
  }

  #advance(ticks: number): void {
    if (ticks === 0) return
    this.#planned -= ticks
    this.#tickedAtMs! += ticks * TICK_MS
    this.#deliver(ticks)
  }
}
