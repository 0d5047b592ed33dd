// Wakes loops that wait for a state change. Changes that occur while a loop is busy are coalesced into one wake-up.

export class ChangeNotifier {
  readonly #waiting = new Set<() => void>()
  #count = 0

  notify(): void {
    this.#count++
    for (const wake of this.#waiting) wake()
  }

  get count(): number {
    return this.#count
  }

  /** Resolves once there have been more than `count` notifications, the timeout expires, or the signal is aborted. */
  after(count: number, timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (this.#count > count || signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        signal.removeEventListener('abort', wake)
        this.#waiting.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, timeoutMs)
      signal.addEventListener('abort', wake)
      this.#waiting.add(wake)
    })
  }
}
