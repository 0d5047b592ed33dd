// Limits the requests that use a connection pool at one time.
import type { Cancellation } from './transport.ts'

/** A FIFO semaphore. Its queue is bounded by the client's limit on calls. */
export class Slots {
  readonly #max: number
  readonly #waiting = new Set<(isGranted: boolean) => void>()
  #taken = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Acquires a slot. Returns false if the request is cancelled first. */
  take(cancellation: Cancellation): boolean | Promise<boolean> {
    if (cancellation.isCancelled) return false
    if (this.#taken < this.#max) {
      this.#taken++
      return true
    }
    return new Promise((resolve) => {
      const wake = (isGranted: boolean): void => {
        cancellation.onCancel = undefined
        this.#waiting.delete(wake)
        resolve(isGranted)
      }
      cancellation.onCancel = () => wake(false)
      this.#waiting.add(wake)
    })
  }

  /** Releases a slot, handing it to the first waiter if there is one. */
  release(): void {
    const [first] = this.#waiting
    if (first === undefined) this.#taken--
    else first(true)
  }
}
