// Measures the age of displayed data. Both the wall clock and the monotonic clock are read, because the first can jump
// and the second can pause.

export interface ClockReading {
  /** Unix time in milliseconds. The system clock can jump in either direction. */
  readonly wall: number
  /** Milliseconds since the page was loaded. On some systems it pauses while the machine sleeps. */
  readonly steady: number
}

/** Returns the elapsed milliseconds. It uses the larger result of the two clocks, so it never underestimates. */
export const ageOf = (then: ClockReading, now: ClockReading): number =>
  Math.max(0, now.wall - then.wall, now.steady - then.steady)

/** Data older than this is not presented as current. The UI normally polls every two seconds. */
export const CURRENT_MS = 10_000
