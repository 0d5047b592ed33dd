// Collects metrics from this node while the UI is open, and keeps the last ten minutes.
import { Store } from '../parts/store.ts'
import type { Reading } from '../pure/figures.ts'
import { parseMetrics } from '../pure/metrics.ts'
import type { Metrics } from '../pure/metrics.ts'
import { health } from './health.ts'
import type { Health } from './health.ts'
import { request, RequestError } from './request.ts'

const KEPT = 300

export const readings = new Store<readonly Reading[]>([])

/** How long to wait before requesting /metrics again after a 4xx response. */
const REFUSED_MS = 60_000
let refusedUntil = 0

async function readMetrics(signal: AbortSignal): Promise<Metrics | undefined> {
  if (Date.now() < refusedUntil) return undefined
  try {
    return parseMetrics(await (await request('/metrics', { signal })).text())
  } catch (error) {
    if (!(error instanceof RequestError) || error.status < 400 || error.status >= 500) throw error
    refusedUntil = Date.now() + REFUSED_MS
    return undefined
  }
}

let isReading = false

async function add({ status, cluster, failure }: Health, signal: AbortSignal): Promise<void> {
  if (status === undefined || failure !== undefined || isReading) return
  isReading = true
  try {
    const metrics = await readMetrics(signal)
    readings.set([...readings.value.slice(1 - KEPT), { at: Date.now() / 1_000, metrics, status, cluster }])
  } catch {
    // Skip this reading. The next health poll triggers another one.
  } finally {
    isReading = false
  }
}

/** Takes one reading after each health poll. Returns a function that stops it. */
export function followFigures(): () => void {
  const ending = new AbortController()
  const end = health.subscribe((answer) => void add(answer, ending.signal))
  return () => {
    end()
    ending.abort()
  }
}
