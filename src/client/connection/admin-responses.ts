// Parses the responses of the administration routes, which older releases lack or fill in only partly.
import type { JsonObject } from '../../lib/objects.ts'
import { MembersAnswer } from '../../api/json/members.ts'
import { ClusterAnswer, RaiseVersionAnswer, type ClusterStatus, type MemberStatus } from '../../api/json/status.ts'
import { isFromNode, ResponseError, problem, successfulJson, unexpected, parseDocument } from './responses.ts'
import type { TransportResponse } from './transport.ts'

export function parseCluster(response: TransportResponse): ClusterStatus {
  const body = successfulJson(response)
  if ((body['clusterVersion'] ?? null) !== null) return parseDocument(ClusterAnswer, response, body)
  const cluster = parseDocument(ClusterAnswer, response, { ...body, clusterVersion: 1 })
  return { ...cluster, members: cluster.members.map(withSupport) }
}

/**
 * A 0.1.0 leader does not report which cluster versions its members support. Release 0.1.0 supports version 1, and
 * every later release supports at least 3.
 */
const withSupport = (member: MemberStatus): MemberStatus =>
  member.version === null ? member : { ...member, supports: member.version === '0.1.0' ? 1 : 3 }

export function parseClusterVersion(response: TransportResponse): number {
  rejectMissingRoute(response, 'runs release 0.1.0, which cannot finish an upgrade; upgrade all members first')
  return parseDocument(RaiseVersionAnswer, response).clusterVersion
}

export function parseMembers(response: TransportResponse): MembersAnswer {
  rejectMissingRoute(response, 'runs release 0.1.0, which cannot change members; upgrade all members first')
  return parseDocument(MembersAnswer, response)
}

/** Explains the 404 of a node that lacks the route. */
export function rejectMissingRoute(response: TransportResponse, why: string): void {
  const failure = response.status === 404 ? problem(response) : undefined
  if (failure?.code !== 'NOT_FOUND') return
  const message = `the responding node ${why}`
  throw new ResponseError({ ...failure, kind: 'CONFLICT', code: 'CONFLICT', status: 409, message })
}

/** Returns a JSON object whose shape is not checked, so that only the headers show that a node has sent it. */
export function parseNodeJson(response: TransportResponse): JsonObject {
  const body = successfulJson(response)
  expectNode(response)
  return body
}

export function parseTransfer(response: TransportResponse): void {
  // The body of a successful response is ignored.
  if (response.status < 200 || response.status >= 300) throw new ResponseError(problem(response))
  expectNode(response)
}

function expectNode(response: TransportResponse): void {
  if (!isFromNode(response)) throw unexpected(response, 'the header quorate-revision is missing')
}
