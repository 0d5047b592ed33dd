// Finds out whether an ejected endpoint works again, so that the application's calls need not. A check is sent only in
// place of an attempt that would have gone there, so an idle client sends none.
import { Call } from './call.ts'
import type { CallHost } from './call-host.ts'
import type { Endpoint } from './endpoints.ts'
import { readRequest, type ClientRequest } from './requests.ts'
import { expectStatus, nodeHeaders, ResponseError } from './responses.ts'
import type { TransportResponse } from './transport.ts'

export function checkEjectedEndpoints(host: CallHost): void {
  const { endpoints, timing } = host.context
  const checking = new Set<Endpoint>()
  endpoints.onCheckDue = (endpoint) => {
    if (checking.has(endpoint)) return
    checking.add(endpoint)
    const settings = { timeout: timing.healthCheckMs, signal: undefined, only: endpoint, isProbe: true }
    const finish = (isHealthy: boolean): void => {
      checking.delete(endpoint)
      endpoints.checked(endpoint, isHealthy)
    }
    host.track(new Call(host.context, leaderCheck('a health check'), settings)).then(
      () => finish(true),
      () => finish(false),
    )
  }
}

/** Succeeds if a node that has a leader responds. */
export const leaderCheck = (name: string): ClientRequest<void> => ({
  ...readRequest(name, '/version', requireLeader, { takesTimeout: false }),
  isApart: true,
})

function requireLeader(response: TransportResponse): void {
  // A gateway may pass only the routes under /v1.
  if (response.status >= 400 && response.status < 500 && nodeHeaders(response) === undefined) return
  expectStatus(response, 200)
  if (nodeHeaders(response)?.leaderName !== undefined) return
  const message = 'the node has no leader'
  throw new ResponseError({ kind: 'NO_LEADER', code: 'NO_LEADER', outcome: 'not-applied', retryable: true, message })
}
