// Collects metrics from this node while the UI is open, and keeps the last ten minutes.
import { Observable } from '../components/store.ts'
import type { MetricsReading } from '../model/charts.ts'
import { parseMetrics, type ScrapedMetrics } from '../model/metrics.ts'
import { health, type PolledHealth } from './health.ts'
import { request, RequestError } from './request.ts'

const READINGS_MAX = 300

export const readings = new Observable<readonly MetricsReading[]>([])

/** How long to wait before requesting /metrics again after a 4xx response other than 403. */
const REJECTED_RETRY_MS = 60_000
let retryAtMs = 0

async function readMetrics(signal: AbortSignal): Promise<ScrapedMetrics | undefined> {
  if (Date.now() < retryAtMs) return undefined
  try {
    return parseMetrics(await (await request('/metrics', { signal })).text())
  } catch (error) {
    if (!(error instanceof RequestError) || error.status < 400 || error.status >= 500) throw error
    // Further requests would make this page a caller that keeps being denied.
    retryAtMs = error.status === 403 ? Infinity : Date.now() + REJECTED_RETRY_MS
    return undefined
  }
}

let isReading = false

async function add({ status, cluster, failure }: PolledHealth, signal: AbortSignal): Promise<void> {
  if (status === undefined || failure !== undefined || isReading) return
  isReading = true
  try {
    const metrics = await readMetrics(signal)
    readings.set([...readings.value.slice(1 - READINGS_MAX), { at: Date.now() / 1_000, metrics, status, cluster }])
  } catch {
    // Skip this reading. The next health poll triggers another one.
  } finally {
    isReading = false
  }
}

/** Takes one reading after each health poll. Returns a function that stops the readings. */
export function pollMetrics(): () => void {
  retryAtMs = 0
  const controller = new AbortController()
  const end = health.subscribe((polled) => void add(polled, controller.signal))
  return () => {
    end()
    controller.abort()
  }
}
