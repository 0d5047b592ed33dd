// Counts in-flight calls, so that a caller can wait until there are none.
import { deferred, type Deferred } from '../../../lib/deferred.ts'

export class InFlightCalls {
  #count = 0
  #idle: Deferred<void> | undefined

  begin(): void {
    this.#count++
  }

  end(): void {
    if (--this.#count === 0) this.#idle?.resolve()
  }

  /** Resolves when no call is in progress, including those that start while waiting. */
  async over(): Promise<void> {
    while (this.#count > 0) {
      this.#idle = deferred()
      await this.#idle.promise
    }
  }
}
