// Limits the number of concurrent tasks. Waiting tasks start in FIFO order.

export class ConcurrencyLimiter {
  #free: number
  readonly #waiting: (() => void)[] = []

  /** At most `count` tasks run at a time. */
  constructor(count: number) {
    this.#free = count
  }

  /**
   * Runs `work` once a permit is free. The queue is unbounded, so callers must limit how many tasks wait. If the task
   * has to wait, `onQueued` receives a function that rejects it, unless it has started by then.
   */
  async run<T>(work: () => Promise<T>, onQueued?: (cancel: (error: Error) => void) => void): Promise<T> {
    if (this.#free > 0) this.#free--
    else {
      await new Promise<void>((resolve, reject) => {
        this.#waiting.push(resolve)
        onQueued?.((error) => {
          const at = this.#waiting.indexOf(resolve)
          if (at >= 0) this.#waiting.splice(at, 1)
          reject(error)
        })
      })
    }
    try {
      return await work()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}
