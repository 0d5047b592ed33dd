// Polls the health of the node and the cluster for the header, and tracks whether that information is current. Views
// also read through this file, which falls back to stale reads when there is no quorum.
import { messageOf } from '../../lib/errors.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../../api/json/status.ts'
import { clock, now } from '../components/clock.ts'
import { poll, Observable, useObservable } from '../components/store.ts'
import { ageOf, CURRENT_MS, type ClockReading } from '../model/clock-reading.ts'
import {
  BASE_URL,
  CLIENT_NAME,
  json,
  parse,
  request,
  RequestError,
  storeRevision,
  type ApiRequestOptions,
} from './request.ts'

export interface PolledHealth {
  /** When the node last responded. */
  readonly at: ClockReading
  /** The error of the last poll. Undefined while the node responds. */
  readonly failure: string | undefined
  /** The last known status. Undefined before the first response, or if the token lacks permission. */
  readonly status: NodeStatus | undefined
  readonly cluster: ClusterStatus | undefined
  /** The node's readiness checks. Undefined if they are unavailable, as behind a proxy that does not forward them. */
  readonly checks: HealthReport['checks'] | undefined
}

const UNKNOWN = { failure: undefined, status: undefined, cluster: undefined, checks: undefined }

export const health = new Observable<PolledHealth>({ at: now(), ...UNKNOWN })

/** The staleness that the node last reported, and the time of that report. Undefined while reads are linearizable. */
export const staleness = new Observable<{ readonly at: ClockReading; readonly ageMs: number } | undefined>(undefined)

/** Timeout for the status and cluster requests, which run concurrently. */
const TIMEOUT_MS = 4_000

/** Resolves with undefined if the request fails with 403. */
export const unlessForbidden = <T>(reading: Promise<T>): Promise<T | undefined> =>
  reading.catch((error: unknown) => {
    if (error instanceof RequestError && error.status === 403) return undefined
    throw error
  })

/** A node that is not ready responds with 503 but still sends its report. */
const readChecks = (): Promise<PolledHealth['checks']> =>
  fetch(`${BASE_URL}/readyz?verbose`, {
    headers: { 'Quorate-Client': CLIENT_NAME },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
    .then(async (response) => ((await response.json()) as HealthReport).checks)
    .catch(() => undefined)

export async function refreshHealth(signal?: AbortSignal): Promise<void> {
  const options = { signal, timeoutMs: TIMEOUT_MS }
  try {
    const [status, cluster, checks] = await Promise.all([
      unlessForbidden(json<NodeStatus>('/v1/status', options)),
      unlessForbidden(json<ClusterStatus>('/v1/cluster', options)),
      readChecks(),
    ])
    health.set({ at: now(), failure: undefined, status, cluster, checks })
    storeRevision.set(status?.revision)
    if (status?.leader !== null && cluster?.tolerance !== null && status?.stall === undefined) staleness.set(undefined)
  } catch (error) {
    if (signal?.aborted !== true) health.set({ ...health.value, failure: messageOf(error) })
  }
}

/** Starts polling. The previous state is cleared, because it may have been read with another account. */
export function pollHealth(): () => void {
  health.set({ at: now(), ...UNKNOWN })
  return poll(refreshHealth, 2_000)
}

/**
 * Returns the last polled health and its age. Callers must not present it as the current state unless `isCurrent` is
 * true.
 */
export function useHealth(): PolledHealth & { readonly isCurrent: boolean; readonly ageMs: number } {
  const known = useObservable(health)
  const ageMs = ageOf(known.at, useObservable(clock))
  return { ...known, ageMs, isCurrent: known.failure === undefined && ageMs < CURRENT_MS }
}

/** Performs a linearizable read, and falls back to a stale read from this node if there is no quorum. */
export async function read(path: string, options: ApiRequestOptions = {}): Promise<Response> {
  const separator = path.includes('?') ? '&' : '?'
  if (health.value.status?.leader !== null) {
    try {
      const hasTimeout = /[?&]timeout=/.test(path)
      const response = await request(hasTimeout ? path : `${path}${separator}timeout=3s`, options)
      staleness.set(undefined)
      return response
    } catch (error) {
      // Fall back if there is no leader or the read timed out. Check the HTTP status, because HEAD responses carry no
      // error code.
      if (!(error instanceof RequestError) || (error.status !== 503 && error.status !== 504)) throw error
    }
  }
  const response = await request(`${path}${separator}consistency=stale`, options)
  staleness.set({ at: now(), ageMs: Number(response.headers.get('Quorate-Staleness-Ms') ?? 0) })
  return response
}

export const readJson = async <T>(path: string, options?: ApiRequestOptions): Promise<T> =>
  parse<T>(await read(path, options), options?.signal)
