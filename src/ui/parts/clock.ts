// A shared clock for components that display an age. It ticks every second, and immediately when a suspended tab
// resumes.
import type { Moment } from '../pure/moments.ts'
import { Store } from './store.ts'

const read = (): Moment => ({ wall: Date.now(), steady: performance.now() })

export const clock = new Store(read())

/** Returns the current time and notifies the clock's subscribers. */
export function now(): Moment {
  clock.set(read())
  return clock.value
}

setInterval(now, 1_000)
document.addEventListener('visibilitychange', now)
