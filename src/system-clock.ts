// The process's monotonic clock and timers.
import type { Clock, Timer } from './node/ports.ts'

export const systemClock = {
  now: () => performance.now(),
  after: (delayMs, callback): Timer => {
    const timer = setTimeout(callback, Math.max(0, delayMs))
    return { cancel: () => clearTimeout(timer) }
  },
  soon: (callback) => {
    setImmediate(callback)
  },
} satisfies Clock
