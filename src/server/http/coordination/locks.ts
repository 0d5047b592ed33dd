// Lock and election routes. Both use the same mechanism to acquire, read and release; an election also carries a value.
import type { LockCommand, LockKind } from '../../../api/commands.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { EMPTY_BYTES, type KeyString } from '../../../lib/bytes.ts'
import {
  afterOptionalBody,
  handleOutcome,
  propose,
  rejectConditions,
  timeoutOf,
  unexpected,
  withJson,
} from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { queueDocument } from './lock-json.ts'
import { inspect } from './inspection.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { withTurnPoll } from './turn-poll.ts'
import { observeElection } from './observe.ts'
import { checkIdempotencyKey, dedupOf } from '../parsing/idempotency.ts'
import { flag, parseQuery, timeoutMs, token } from '../parsing/query.ts'
import { READ_PARAMETERS, readOptions } from '../parsing/read-options.ts'
import { rejectionProblem } from '../responses/rejections.ts'
import { allowIdle } from '../connections/streams.ts'
import { nameOf, queryOf } from '../parsing/target.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'

export interface LockRoutes {
  readonly get: RouteHandler
  readonly post: RouteHandler
  readonly delete: RouteHandler
}

export function lockRoutes(context: HttpContext): LockRoutes {
  return {
    get: withTurnPoll(context, 'lock', read(context, 'lock', [])),
    post(request, reply) {
      const name = nameOf(request.target)
      const timeout = timeoutOf(request.target)
      withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
        const command = lockCommand(context, document, 'lock', name, EMPTY_BYTES)
        acquire(context, request, reply, { ...command, ...dedupOf(request, body) }, timeout)
      })
    },
    delete: release(context, 'lock'),
  }
}

export function electionRoutes(context: HttpContext): LockRoutes {
  const get = read(context, 'election', ['watch'])
  return {
    get: withTurnPoll(context, 'election', (request, reply) => {
      const query = queryOf(request.target)
      const parameters = query === undefined ? undefined : parseQuery(query, [...READ_PARAMETERS, 'watch'])
      if (parameters !== undefined && flag(parameters, 'watch') && request.method === 'GET')
        observeElection(context, request, reply, readOptions(parameters))
      else get(request, reply)
    }),
    post(request, reply) {
      const query = parseQuery(queryOf(request.target), ['timeout', 'token'])
      const name = nameOf(request.target)
      const timeout = timeoutMs(query)
      const heldToken = query.has('token') ? token(query) : undefined
      withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
        const dedup = dedupOf(request, body)
        const value = document.bytes('value', WIRE_LIMITS.proclaimedBytesMax)
        if (heldToken === undefined) {
          const command = lockCommand(context, document, 'election', name, value ?? EMPTY_BYTES)
          acquire(context, request, reply, { ...command, ...dedup }, timeout)
          return
        }
        document.close()
        if (value === undefined) throw document.error('is missing', 'value')
        const command = { op: 'proclaim', name, token: heldToken, value, ...dedup } as const
        propose(context.responder, request, reply, command, timeout, (result, extra) => {
          if (result.kind !== 'proclaimed') throw unexpected(result, command.op)
          context.responder.json(reply, 200, { revision: result.revision }, result.revision, extra)
        })
      })
    },
    delete: release(context, 'election'),
  }
}

const read = (context: HttpContext, kind: LockKind, parameters: readonly string[]): RouteHandler =>
  inspect(
    context,
    (target) => {
      const name = nameOf(target)
      return (view) => queueDocument(view, kind, name)
    },
    parameters,
  )

function lockCommand(
  context: HttpContext,
  document: JsonObjectReader,
  kind: LockKind,
  name: KeyString,
  value: Uint8Array,
): LockCommand {
  const ttlMs = document.duration('ttl', 1, WIRE_LIMITS.ttlMsMax)
  const waitMs = document.duration('wait', 0, WIRE_LIMITS.waitMsMax) ?? 0
  const owner = document.text('owner', WIRE_LIMITS.ownerBytesMax) ?? ''
  document.close()
  if (ttlMs === undefined) throw document.error('is missing', 'ttl')
  return { op: 'lock', kind, name, lease: context.newLeaseId(), ttlMs, waitMs, owner, value }
}

/**
 * Waits in the lock's queue. A client that disconnects is removed from the queue, because it could never release the
 * lock.
 */
function acquire(
  { responder }: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  command: LockCommand,
  timeoutMs: number,
): void {
  const { connection } = request
  if (connection.destroyed) return
  const abandon = (): void => waiting?.abandon()
  connection.on('close', abandon)
  if (command.waitMs > 0) allowIdle(reply, command.waitMs)
  let waiting: { abandon(): void } | undefined
  waiting = responder.nodeFor(request).acquire(command, timeoutMs, (outcome) => {
    connection.removeListener('close', abandon)
    handleOutcome(responder, request, reply, outcome, (result, extra) => {
      if (result.kind !== 'lock') throw unexpected(result, command.op)
      if (result.isHeld)
        responder.json(reply, 200, { token: result.token, lease: result.lease }, result.revision, extra)
      else responder.problem(reply, rejectionProblem('locked'), result.revision, extra)
    })
  })
}

function release(context: HttpContext, kind: LockKind): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const { headers } = request
    const name = nameOf(request.target)
    const query = parseQuery(queryOf(request.target), ['token', 'timeout'])
    const timeout = timeoutMs(query)
    const heldToken = token(query)
    rejectConditions(headers)
    checkIdempotencyKey(headers)
    afterOptionalBody(context, request, reply, HTTP_LIMITS.jsonBytesMax, (body) => {
      const command = { op: 'unlock', kind, name, token: heldToken, ...dedupOf(request, body) } as const
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'unlocked') throw unexpected(result, command.op)
        responder.json(reply, 200, { wasHeld: result.wasHeld, revision: result.revision }, result.revision, extra)
      })
    })
  }
}
