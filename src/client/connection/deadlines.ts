// Tracks the deadlines of many calls with a single timer. A timer per call would dominate the cost of a small call.
import { TransientSet, type SlotHolder } from '../../lib/transient.ts'
import type { ClientClock } from './transport.ts'

export interface DeadlineEntry extends SlotHolder {
  /** May move later while the entry waits. */
  readonly deadlineMs: number
  /** Called after `deadlineMs`. Must remove this entry from its Deadlines. */
  onTimeout(): void
}

export class Deadlines<T extends DeadlineEntry> {
  readonly #clock: ClientClock
  readonly #waiting = new TransientSet<T>()
  #timer: { cancel(): void } | undefined
  #timerAtMs = Infinity

  constructor(clock: ClientClock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#waiting.size
  }

  add(waiting: T): void {
    this.#waiting.add(waiting)
    if (waiting.deadlineMs < this.#timerAtMs) this.#schedule(waiting.deadlineMs)
  }

  /**
   * Removes an entry. The timer keeps running while other entries remain, and reschedules itself if it fires too early.
   */
  delete(waiting: T): void {
    this.#waiting.delete(waiting)
    if (this.#waiting.size > 0) return
    // An idle client must not keep the process alive.
    this.#timer?.cancel()
    this.#timerAtMs = Infinity
  }

  /** Returns a copy, so that entries can be deleted during iteration. */
  all(): readonly T[] {
    return this.#waiting.values()
  }

  #schedule(atMs: number): void {
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#clock.after(Math.max(0, atMs - this.#clock.now()), () => this.#sweep())
  }

  #sweep(): void {
    const nowMs = this.#clock.now()
    this.#timerAtMs = Infinity
    let next = Infinity
    for (const waiting of this.all()) {
      if (waiting.deadlineMs <= nowMs) waiting.onTimeout()
      else if (waiting.deadlineMs < next) next = waiting.deadlineMs
    }
    if (next < this.#timerAtMs && this.#waiting.size > 0) this.#schedule(next)
  }
}
