// The timer interface that every clock implements, and waiting on it.

export interface Timer {
  cancel(): void
}

export interface Timers {
  /** Calls back once, no earlier than `delayMs` from now. */
  after(delayMs: number, callback: () => void): Timer
}

/** Resolves early if the signal is aborted. */
export function sleep(timers: Timers, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve()
    const end = (): void => {
      timer.cancel()
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const timer = timers.after(delayMs, signal === undefined ? resolve : end)
    signal?.addEventListener('abort', end)
  })
}
