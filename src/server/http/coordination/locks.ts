// Lock and election routes. Both use the same mechanism to acquire, read and release; an election also carries a value.
import type { LockKind } from '../../../api/commands.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { lockedDetail } from '../../../api/rejections.ts'
import { EMPTY_BYTES, keyToBytes } from '../../../lib/bytes.ts'
import type { CoordinationView, LockSummary } from '../../../node/facade.ts'
import { handleOutcome, unexpected, submit, type ResultHandler } from '../commands.ts'
import type { EndpointCall } from '../context.ts'
import { endpoint, jsonBody, type HttpEndpoint } from '../endpoint.ts'
import { EVENT_STREAM, NDJSON } from '../parsing/accept.ts'
import * as field from '../parsing/json-fields.ts'
import { invalidCursor } from '../parsing/cursor.ts'
import * as param from '../parsing/parameters.ts'
import { queueDocument, contenderDocument, nameField } from './lock-json.ts'
import { inspect, PAGED_READ, pageSizeOf } from './inspection.ts'
import { observeElection } from './observe.ts'
import { dedupOf } from '../parsing/idempotency.ts'
import { flag, timeoutMs, token, type QueryParameters } from '../parsing/query.ts'
import { DEFAULT_READ, readOptions } from '../parsing/read-options.ts'
import type { FlatHeaders } from '../exchange.ts'
import { problem } from '../responses/problems.ts'
import { sendRejection } from '../responses/rejections.ts'
import { isQuorateError } from '../responses/responder.ts'
import { allowIdle, EVENT_STREAM_HEADERS } from '../connections/streams.ts'
import { turnPollEndpoint } from './turn-poll.ts'

/** The longest that LOCKED is delayed to name the holder. */
const HOLDER_MS_MAX = 1_000

const TOKEN = { ...param.integer('The fencing token returned by POST'), check: token }

interface QueueRequest {
  readonly ttl: number
  readonly wait: number | undefined
  readonly owner: string | undefined
  readonly value?: Uint8Array | undefined
}

const QUEUE_FIELDS = {
  ttl: field.required(field.ttl),
  wait: field.duration(0, WIRE_LIMITS.waitMsMax, 'How long to wait in the queue. The default, 0, does not wait'),
  owner: field.text(WIRE_LIMITS.ownerBytesMax, { description: 'A human-readable description of the client' }),
}
const CAMPAIGN_FIELDS = { value: field.bytes(WIRE_LIMITS.proclaimedBytesMax), ...QUEUE_FIELDS }
const PROCLAIM_FIELDS = { value: field.required(CAMPAIGN_FIELDS.value) }

const releaseEndpoint = (kind: LockKind, operationId: string, summary: string): HttpEndpoint =>
  endpoint({
    method: 'DELETE',
    path: `/v1/${kind}s/{name}`,
    operationId,
    summary,
    permission: { byNode: 'lock' },
    changes: 'locks',
    parameters: { token: { ...TOKEN, isRequired: true }, ...param.WRITE },
    body: { kind: 'ignored' },
    responses: { 200: 'UnlockAnswer' },
    errors: [404],
    handle(call) {
      const command = { op: 'unlock', kind, name: call.subject, token: token(call.query) } as const
      submit(call, command, 'unlocked', ({ wasHeld, revision }) => ({ wasHeld, revision }))
    },
  })

export const lockEndpoints = [
  endpoint({
    method: 'GET',
    path: '/v1/locks',
    operationId: 'listLocks',
    summary: 'List the locks and elections that are currently held',
    permission: { byNode: 'account' },
    parameters: PAGED_READ,
    responses: { 200: 'LocksAnswer' },
    handle: (call) => inspect(call, listing(call.query)),
  }),
  endpoint({
    method: 'GET',
    path: '/v1/locks/{name}',
    operationId: 'getLock',
    summary: 'Read the holder and the queue of a lock',
    permission: { byNode: 'lock' },
    parameters: param.READ,
    responses: { 200: 'LockInfoAnswer' },
    handle: (call) => inspect(call, (view) => queueDocument(view, 'lock', call.subject)),
  }),
  turnPollEndpoint('lock'),
  endpoint({
    method: 'POST',
    path: '/v1/locks/{name}',
    operationId: 'acquireLock',
    summary: 'Acquire a lock, waiting in its queue',
    description:
      'A waiter that disconnects leaves the queue. If it acquires the lock first, it holds it for one TTL. With an Idempotency-Key, it stays in the queue after a disconnection or an unknown outcome, so that a retry keeps its position. Retry until the outcome is known.',
    permission: { byNode: 'lock' },
    changes: 'locks',
    parameters: param.WRITE,
    body: jsonBody('LockRequest', QUEUE_FIELDS),
    responses: { 200: 'LockAnswer' },
    errors: [423],
    handle: (call, body) => acquire(call, 'lock', body),
  }),
  releaseEndpoint('lock', 'releaseLock', 'Release a lock or leave its queue'),
  endpoint({
    method: 'GET',
    path: '/v1/elections/{name}',
    operationId: 'getElection',
    summary: 'Read or watch the leader of an election',
    permission: { byNode: 'lock' },
    parameters: {
      ...param.READ,
      watch: param.flag('Stream an event for each new leader and each proclaimed value'),
      ...param.REQUIRE_LEADER,
    },
    responses: {
      200: { description: 'The leader, if any', json: 'ElectionInfoAnswer', types: [EVENT_STREAM, NDJSON] },
    },
    responseHeaders: EVENT_STREAM_HEADERS,
    handle(call) {
      const { context, request, reply, subject, query } = call
      if (flag(query, 'watch') && request.method === 'GET') observeElection(context, request, reply, readOptions(query))
      else inspect(call, (view) => queueDocument(view, 'election', subject))
    },
  }),
  turnPollEndpoint('election'),
  endpoint({
    method: 'POST',
    path: '/v1/elections/{name}',
    operationId: 'campaign',
    summary: 'Campaign in an election or, with token, proclaim a new value as its leader',
    permission: { byNode: 'lock' },
    changes: 'locks',
    parameters: { ...param.WRITE, token: TOKEN },
    body: {
      ...jsonBody('ElectionRequest', { ...CAMPAIGN_FIELDS, ttl: field.ttl }),
      isRequired: true,
      read: (document, query) =>
        query.has('token') ? field.readFields(document, PROCLAIM_FIELDS) : field.readFields(document, CAMPAIGN_FIELDS),
    },
    responses: { 200: 'ElectionAnswer' },
    errors: [404, 423],
    handle(call, body) {
      if ('ttl' in body) return acquire(call, 'election', body)
      const command = { op: 'proclaim', name: call.subject, token: token(call.query), value: body.value } as const
      submit(call, command, 'proclaimed', ({ revision }) => ({ revision }))
    },
  }),
  releaseEndpoint('election', 'resign', 'Resign or stop campaigning'),
]

/**
 * Waits in the lock's queue. A client that disconnects is removed from the queue, because it could never release the
 * lock.
 */
function acquire(call: EndpointCall, kind: LockKind, body: QueueRequest): void {
  const { context, responder, request, reply, subject: name, query, bytes } = call
  const { ttl: ttlMs, wait: waitMs = 0, owner = '', value = EMPTY_BYTES } = body
  const lease = context.newLeaseId()
  const command = { op: 'lock', kind, name, lease, ttlMs, waitMs, owner, value, ...dedupOf(request, bytes) } as const
  const { connection } = request
  if (connection.destroyed) return
  const { activity } = request.record
  const giveUp = (holder?: string): void => void (kind === 'lock' && waitMs > 0 && activity?.gaveUpOn({ name, holder }))
  const abandon = (): void => {
    giveUp()
    activity?.finish('write')
    waiting?.abandon()
  }
  const onLocked = (revision: number, extra: FlatHeaders): void => sendLocked(call, kind, revision, extra, giveUp)
  connection.on('close', abandon)
  // Even without a wait, a half-close must end the request, because a client that has timed out looks the same.
  allowIdle(reply, waitMs)
  request.record.isWaiting = waitMs > 0
  let waiting: { abandon(): void } | undefined
  waiting = responder.nodeFor(request).acquire(command, timeoutMs(query), (outcome) => {
    connection.removeListener('close', abandon)
    const onResult: ResultHandler = (result, extra) => {
      if (result.kind !== 'lock') throw unexpected(result, command.op)
      if (result.isHeld)
        responder.json(reply, 200, { token: result.token, lease: result.lease }, result.revision, extra)
      else onLocked(result.revision, extra)
    }
    handleOutcome(responder, request, reply, outcome, onResult, (result, extra) => {
      if (result.reason === 'locked') onLocked(result.revision, extra)
      else sendRejection(responder, reply, result, extra)
    })
  })
}

/** Reads the holder with the caller's permissions. If that fails, the error names only the lock. */
function sendLocked(
  call: EndpointCall,
  kind: LockKind,
  revision: number,
  extra: FlatHeaders,
  onHolder: (owner: string | undefined) => void,
): void {
  const { responder, request, reply, subject: name, query } = call
  const options = { ...DEFAULT_READ, timeoutMs: Math.min(HOLDER_MS_MAX, timeoutMs(query)) }
  const ownerIn = (view: CoordinationView): string | undefined => view.lock(kind, name).holder?.owner
  responder.nodeFor(request).inspect(options, ownerIn, (outcome) =>
    responder.guarded(request, reply, () => {
      const owner = isQuorateError(outcome) ? undefined : outcome.found
      onHolder(owner)
      const detail = lockedDetail(kind, keyToBytes(name).toString(), owner)
      responder.problem(reply, problem('LOCKED', detail), Math.max(revision, responder.node.nodeInfo().revision), extra)
    }),
  )
}

/** The cursor is the fencing token of the last holder listed. Each page reflects the state at the time it is read. */
function listing(query: QueryParameters): (facts: CoordinationView) => object {
  const limit = pageSizeOf(query)
  const after = query.has('cursor') ? (query.get('cursor') ?? '') : '0'
  if (!/^\d{1,15}$/.test(after)) throw invalidCursor()
  return (facts) => {
    const found = facts.heldLocks(Number(after), limit + 1)
    const locks = found.slice(0, limit)
    const more = found.length > limit
    return { locks: locks.map(lockDocument), more, ...(more ? { cursor: String(locks.at(-1)?.holder.token) } : {}) }
  }
}

const accountField = (account: string): object => (account === '' ? {} : { account })

const lockDocument = ({ kind, name, holder, account, possiblyWaitsFor: awaited, ...lock }: LockSummary): object => ({
  kind,
  ...nameField(name),
  holder: contenderDocument(holder),
  ...accountField(account),
  heldMs: lock.heldMs,
  waiting: lock.waiting,
  waiters: lock.waiters.map(({ account: own, ...waiter }) => ({ ...waiter, ...accountField(own) })),
  ...(awaited && { possiblyWaitsFor: { ...nameField(awaited.name), waitedMs: awaited.waitedMs } }),
  remainingMs: lock.remainingMs,
})
