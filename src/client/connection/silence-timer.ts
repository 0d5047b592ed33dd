// Detects that a stream has been silent for too long. One timer serves many chunks, because a timer for each would cost
// a sixth of a small event. If it fires after the deadline has moved, it is set again.
import type { ClientClock } from './transport.ts'

export class SilenceTimer {
  readonly #clock: ClientClock
  readonly #onSilent: () => void
  /** Infinity while the reader is not waiting for a chunk. */
  #deadlineMs = Infinity
  #timer: { readonly atMs: number; readonly handle: { cancel(): void } } | undefined

  constructor(clock: ClientClock, onSilent: () => void) {
    this.#clock = clock
    this.#onSilent = onSilent
  }

  /** Calls `onSilent` after `ms`, unless `heard` or `stop` is called first. */
  expectWithin(ms: number): void {
    this.#deadlineMs = this.#clock.now() + ms
    if (this.#deadlineMs < (this.#timer?.atMs ?? Infinity)) this.#schedule()
  }

  heard(): void {
    this.#deadlineMs = Infinity
  }

  stop(): void {
    this.#timer?.handle.cancel()
    this.#timer = undefined
  }

  #schedule(): void {
    this.stop()
    const atMs = this.#deadlineMs
    if (atMs === Infinity) return
    const onDue = (): void => (this.#deadlineMs > atMs ? this.#schedule() : this.#onSilent())
    this.#timer = { atMs, handle: this.#clock.after(Math.max(0, atMs - this.#clock.now()), onDue, 'liveness-check') }
  }
}
