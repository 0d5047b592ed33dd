// The two paces of the soak. Both run the same steps with the same mix, and differ in their pauses and limits.

export const SERVICES = 3
/** Every process is measured after each step. */
export const STEPS = 120
/** The reads of a round, as three requests of the application that each need ten. */
export const READS = [10, 10, 10]
export const ORDERS = 200
export const CATALOG = JSON.stringify(Array.from({ length: 40 }, (_, id) => ({ id, price: 100 + id })))

export interface Pace {
  /** A round of a service has one operation that writes, and its reads. */
  readonly roundsPerStep: number
  readonly roundMs: number
  readonly nodeFlags: readonly string[]
  readonly cacheMiB: number
  /** The bound on private memory, most of which is garbage at the fast pace. */
  readonly privateMiBMax: number
  /** Whether the cache, the history and the retention of logs and backups are full after half of the steps. */
  readonly fillsLimits: boolean
}

const ROUND_MS = 3_000

/** Default settings, and a write every three seconds from each service. */
export function realPace(minutes: number): Pace {
  const stepMs = (minutes * 60_000) / STEPS
  const roundsPerStep = Math.ceil(stepMs / ROUND_MS)
  return {
    roundsPerStep,
    roundMs: stepMs / roundsPerStep,
    nodeFlags: [],
    cacheMiB: 128,
    privateMiBMax: 200,
    fillsLimits: false,
  }
}

/** The log in memory and the window of events keep their real sizes, and take about 15,000 writes to fill. */
export const FAST_PACE: Pace = {
  roundsPerStep: 100,
  roundMs: 0,
  nodeFlags: [
    '--cache-size=1MiB',
    '--history-revisions=5000',
    '--log-segment-size=4MiB',
    '--log-retain-entries=5000',
    '--backup-every=1m',
    '--backup-log-every=1s',
    '--backup-keep=1m',
    '--scrub-interval=1m',
  ],
  cacheMiB: 1,
  privateMiBMax: 300,
  fillsLimits: true,
}
