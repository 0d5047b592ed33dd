// Limits the batches in flight to two, so that the node processes one while the other is in transit. Calls accumulate
// in the meantime, so batch size grows with load (see src/client/README.md#batches).
//
// To keep an unresponsive node from blocking all calls, an extra batch is allowed, up to a maximum, whenever none has
// been sent for STALL_MS.
import { detached } from '../connection/detached.ts'
import type { ClientClock } from '../connection/transport.ts'

const IN_FLIGHT_NORMAL = 2
/** This delay equals several round trips in a healthy cluster. */
const STALL_MS = 20

export class BatchLimiter {
  readonly #clock: ClientClock
  readonly #requestsMax: number
  readonly #onOpen: () => void
  #requests = 0
  #openAtMs = 0
  #timer: { cancel(): void } | undefined

  /** `onOpen` is called when `enter` may succeed again. */
  constructor(clock: ClientClock, requestsMax: number, onOpen: () => void) {
    this.#clock = clock
    this.#requestsMax = requestsMax
    // Under continuous load, every batch would otherwise inherit the async context of the first.
    this.#onOpen = () => detached(onOpen)
  }

  get isIdle(): boolean {
    return this.#requests === 0
  }

  /** Returns whether a batch may be sent now. If not, `onOpen` is called later. */
  enter(): boolean {
    const nowMs = this.#clock.now()
    if (this.#requests < IN_FLIGHT_NORMAL || (this.#requests < this.#requestsMax && nowMs >= this.#openAtMs)) {
      this.#requests++
      this.#openAtMs = nowMs + STALL_MS
      return true
    }
    if (this.#timer === undefined && this.#requests < this.#requestsMax) {
      this.#timer = this.#clock.after(Math.max(1, this.#openAtMs - nowMs), () => {
        this.#timer = undefined
        this.#onOpen()
      })
    }
    return false
  }

  leave(): void {
    this.#requests--
    this.#timer?.cancel()
    this.#timer = undefined
    this.#onOpen()
  }
}
