// Counts in-flight calls, so that a caller can wait until there are none.
import { deferred } from '../../../lib/deferred.ts'
import type { Deferred } from '../../../lib/deferred.ts'

export class CallsUnderWay {
  #count = 0
  #over: Deferred<void> | undefined

  begin(): void {
    this.#count++
  }

  end(): void {
    if (--this.#count === 0) this.#over?.resolve()
  }

  /** Resolves when no call is in progress, including those that start while waiting. */
  async over(): Promise<void> {
    while (this.#count > 0) {
      this.#over = deferred()
      await this.#over.promise
    }
  }
}
