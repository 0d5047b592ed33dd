// A shared clock for components that display an age. It ticks every second, and immediately when a suspended tab
// resumes.
import type { ClockReading } from '../model/clock-reading.ts'
import { Observable } from './store.ts'

const read = (): ClockReading => ({ wall: Date.now(), steady: performance.now() })

export const clock = new Observable(read())

/** Returns the current time and notifies the clock's subscribers. */
export function now(): ClockReading {
  clock.set(read())
  return clock.value
}

setInterval(now, 1_000)
document.addEventListener('visibilitychange', now)
