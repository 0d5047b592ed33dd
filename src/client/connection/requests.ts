// Describes the client's HTTP requests as plain data: path, headers, body and response parser.
import { CURRENT_HEADER } from '../../api/headers.ts'
import { formatStoreIdentity, type StoreIdentity } from '../../api/store-identity.ts'
import type { MemberRequest, MembersAnswer } from '../../api/json/members.ts'
import {
  StatusAnswer,
  versionInfo,
  type ClusterStatus,
  type NodeStatus,
  type VersionInfo,
} from '../../api/json/status.ts'
import {
  parseDelete,
  parseGet,
  parsePut,
  parseText,
  parserOf,
  type DeleteResult,
  type AttemptFailure,
  type PutResult,
} from './responses.ts'
import { parseCluster, parseMembers, parseClusterVersion, parseTransfer } from './admin-responses.ts'
import { valueBytes } from '../options/commands.ts'
import type { GetResult } from '../entries/entry.ts'
import { keyPath, nameTarget, type Key } from '../entries/keys.ts'
import { jsonText } from '../options/json-text.ts'
import { momentText } from '../options/moment.ts'
import { checkConditions, checkFreshness, checkLifetime, leaseIdOf } from '../options/option-checks.ts'
import type { DeleteOptions, FenceOption, GetOptions, PutOptions, ReadOptions } from '../options/options.ts'
import type { RequestKind } from './retry-policy.ts'
import type { TransportRequest, TransportResponse } from './transport.ts'

export interface ClientRequest<T> {
  /** The method name used in error messages, such as `put`. */
  readonly name: string
  readonly kind: RequestKind
  readonly method: TransportRequest['method']
  readonly path: string
  /** Escaped query parameters, excluding the `timeout` that each attempt adds. */
  readonly query: readonly string[]
  readonly headers: Readonly<Record<string, string>>
  /** Called for each attempt. Attempts can overlap, so this and the other callbacks receive the attempt's index. */
  readonly body?: ((attempt: number) => Uint8Array) | undefined
  /** The route accepts the `timeout` parameter. */
  readonly takesTimeout: boolean
  /** Extends the default timeout, for an operation that waits for several consecutive syncs. */
  readonly extraMs?: number | undefined
  /** Bypasses the connection limit. See {@link TransportRequest}. */
  readonly isApart?: boolean | undefined
  /** A healthy node responds in its usual time, because the request does little work and waits for no event. */
  readonly isPrompt?: boolean | undefined
  /** A rejection cancels a hedge that is in progress, which makes the outcome of a write unknown. */
  readonly skipsEarlyHedge?: boolean
  /** Throws a ResponseError if the response is an error or is malformed. */
  readonly parse: (response: TransportResponse, attempt: number) => T
  /** Called after each failed attempt. */
  readonly onFailure?: ((failure: AttemptFailure, attempt: number) => void) | undefined
}

const NO_HEADERS: Readonly<Record<string, string>> = {}

/** For a read at a revision that continues a read of the current state. */
export const CURRENT_HEADERS = { [CURRENT_HEADER.toLowerCase()]: 'true' }

export function getRequest(key: Key, options: GetOptions): ClientRequest<GetResult | undefined> {
  const query = freshness(options)
  if (options.revision !== undefined) query.push(`revision=${options.revision}`)
  if (options.at !== undefined) query.push(`at=${encodeURIComponent(momentText(options.at))}`)
  return readRequest('get', keyPath(key), (response) => parseGet(response, key), { query })
}

/** Returns the query parameters for a read's consistency options. */
export function freshness(options: ReadOptions): string[] {
  checkFreshness(options)
  const { consistency, minRevision, maxStaleMs } = options
  const query: string[] = []
  if (consistency === 'stale') query.push('consistency=stale')
  if (maxStaleMs !== undefined) query.push(`maxStale=${maxStaleMs}ms`)
  if (minRevision !== undefined) query.push(`minRevision=${minRevision}`)
  return query
}

export function putRequest(key: Key, value: string | Uint8Array, options: PutOptions): ClientRequest<PutResult> {
  checkLifetime(options)
  const { contentType, prev = false, ttlMs, lease, fence } = options
  const headers: Record<string, string> = {}
  if (contentType !== undefined) headers['content-type'] = contentType
  const query = applyCondition(options, headers)
  if (prev) query.push('prev')
  if (ttlMs !== undefined) query.push(`ttl=${ttlMs}ms`)
  if (lease !== undefined) query.push(`lease=${leaseIdOf(lease)!}`)
  query.push(...fenceQuery(fence))
  const body = valueBytes(value)
  return {
    name: 'put',
    kind: 'write',
    method: 'PUT',
    path: keyPath(key),
    query,
    headers,
    body: () => body,
    takesTimeout: true,
    parse: (response) => parsePut(response, key, prev),
  }
}

export function deleteRequest(key: Key, options: DeleteOptions): ClientRequest<DeleteResult> {
  const { prev = false, fence } = options
  const headers: Record<string, string> = {}
  const query = applyCondition(options, headers)
  if (prev) query.push('prev')
  query.push(...fenceQuery(fence))
  return {
    name: 'delete',
    kind: 'write',
    method: 'DELETE',
    path: keyPath(key),
    query,
    headers,
    takesTimeout: true,
    parse: (response) => parseDelete(response, key, prev),
  }
}

export const metricsRequest = (): ClientRequest<string> =>
  readRequest('metrics', '/metrics', parseText, { takesTimeout: false })

const ADMIN = { kind: 'admin', takesTimeout: false } as const

export const transferRequest = (to: string | undefined): ClientRequest<void> => ({
  ...jsonRequest('transferLeadership', '/v1/leader/transfer', { to }, parseTransfer, ADMIN),
  extraMs: 5_000,
})

export function raiseVersionRequest(without: readonly string[] = []): ClientRequest<number> {
  return jsonRequest('finishUpgrade', '/v1/cluster/version', { without }, parseClusterVersion, ADMIN)
}

const METHOD_NAMES: Readonly<Record<MemberRequest['action'], string>> = {
  remove: 'removeMembers',
  promote: 'promoteMembers',
  demote: 'demoteMembers',
  replace: 'replaceMember',
  distrust: 'distrustMember',
  cancel: 'cancelMemberChange',
}

/** Membership changes are idempotent, so they can be retried. They are not urgent enough for an early hedge. */
export function memberChangeRequest(change: MemberRequest): ClientRequest<MembersAnswer> {
  const { action } = change
  const names = change.names.join(',')
  const body = change.action === 'replace' ? { by: change.by } : {}
  const paths: Partial<Record<typeof action, string>> = { remove: '/v1/members', cancel: '/v1/cluster/change' }
  const path = paths[action] ?? `/v1/members/${names}/${action}`
  const request = jsonRequest(METHOD_NAMES[action], path, body, parseMembers, {
    kind: 'repeatable',
    method: paths[action] === undefined ? 'POST' : 'DELETE',
    query: action === 'remove' ? [`names=${names}`] : [],
  })
  return { ...request, skipsEarlyHedge: true }
}

export const WITHOUT_TIMEOUT = { takesTimeout: false } as const

export const statusRequest = (): ClientRequest<NodeStatus> =>
  readRequest('status', '/v1/status', parserOf(StatusAnswer), WITHOUT_TIMEOUT)
export const clusterRequest = (): ClientRequest<ClusterStatus> =>
  readRequest('cluster', '/v1/cluster', parseCluster, WITHOUT_TIMEOUT)
export const versionRequest = (): ClientRequest<VersionInfo> =>
  readRequest('version', '/version', parserOf(versionInfo), WITHOUT_TIMEOUT)

/** Builds a GET request. */
export const readRequest = <T>(
  name: string,
  path: string,
  parse: (response: TransportResponse) => T,
  { query = [], headers = NO_HEADERS, takesTimeout = true }: Partial<ClientRequest<T>> = {},
): ClientRequest<T> => ({ name, kind: 'read', method: 'GET', path, query, headers, takesTimeout, parse })

/** Builds a request with a JSON body, if `document` is given. By default, it is a write that is sent with POST. */
export function jsonRequest<T>(
  name: string,
  path: string,
  document: object | undefined,
  parse: (response: TransportResponse) => T,
  { kind = 'write', method = 'POST', query = [], takesTimeout = method !== 'GET' }: Partial<ClientRequest<T>> = {},
): ClientRequest<T> {
  const headers = document === undefined ? NO_HEADERS : { 'content-type': 'application/json' }
  const bytes = document === undefined ? undefined : Buffer.from(jsonText(document))
  const body = bytes && (() => bytes)
  return { name, kind, method, path, query, headers, body, takesTimeout, parse }
}

const fenceQuery = (fence: FenceOption | undefined): string[] =>
  fence === undefined ? [] : [`fence=${nameTarget(fence.name)}:${fence.token}`]

/** Adds a write's precondition to its headers, or returns it as a query parameter. */
function applyCondition(options: PutOptions & DeleteOptions, headers: Record<string, string>): string[] {
  checkConditions(options)
  if (options.ifAbsent === true) headers['if-none-match'] = '*'
  if (options.ifExists === true) headers['if-match'] = '*'
  return options.ifRevision === undefined ? [] : [`cas=${options.ifRevision}`]
}

/** Makes any other store reject the request with PRECONDITION_FAILED. */
export const restrictToStore = <T>(request: ClientRequest<T>, store: StoreIdentity | undefined): ClientRequest<T> =>
  store === undefined
    ? request
    : { ...request, headers: { ...request.headers, 'quorate-store': formatStoreIdentity(store) } }
