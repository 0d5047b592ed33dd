// Finds out whether an ejected or silent endpoint works, so that the application's calls need not. Only an attempt
// causes a check, so an idle client sends none.
import { messageOf } from '../../lib/errors.ts'
import { Call } from './call.ts'
import type { CallHost } from './call-host.ts'
import type { Endpoint, NodeHeaders } from './endpoints.ts'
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
    host
      .track(new Call(host.context, leaderCheck('a health check'), settings))
      .finally(() => checking.delete(endpoint))
      .then(
        (node) => endpoints.passedCheck(endpoint, node),
        (error: unknown) => endpoints.failedCheck(endpoint, messageOf(error)),
      )
  }
}

/** Succeeds if a node responds. */
export const nodeCheck = (name: string, parse = requireNode): ClientRequest<NodeHeaders | undefined> => ({
  ...readRequest(name, '/version', parse, { takesTimeout: false }),
  isApart: true,
})

/** Succeeds if a node that has a leader responds. */
export const leaderCheck = (name: string): ClientRequest<NodeHeaders | undefined> => nodeCheck(name, requireLeader)

function requireNode(response: TransportResponse): NodeHeaders | undefined {
  const node = nodeHeaders(response)
  // A gateway may pass only the routes under /v1.
  if (response.status < 400 || response.status >= 500 || node !== undefined) expectStatus(response, 200)
  return node
}

function requireLeader(response: TransportResponse): NodeHeaders | undefined {
  const node = requireNode(response)
  // A proxy may remove the names.
  if (node === undefined || node.leaderName !== undefined) return node
  const message = 'the node has no leader'
  throw new ResponseError({ kind: 'NO_LEADER', code: 'NO_LEADER', outcome: 'not-applied', retryable: true, message })
}
