// Lease routes: grant, keep-alive, read, list and revoke.
import type { ClientCommand } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { REJECTIONS } from '../../../api/rejections.ts'
import type { NodeLeaseSummary, CoordinationView } from '../../../node/facade.ts'
import { afterOptionalBody, propose, rejectConditions, timeoutOf, unexpected, withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { invalidCursor } from '../parsing/cursor.ts'
import { keysField } from '../responses/entry-json.ts'
import { inspect } from './inspection.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { checkIdempotencyKey, dedupOf } from '../parsing/idempotency.ts'
import { limitOf, parseQuery } from '../parsing/query.ts'
import { READ_PARAMETERS } from '../parsing/read-options.ts'
import { isLeaseId, LEASE_ID_FORM, leaseOf, queryOf } from '../parsing/target.ts'

export interface LeaseRoutes {
  readonly grant: RouteHandler
  readonly keepAlive: RouteHandler
  readonly get: RouteHandler
  readonly list: RouteHandler
  readonly revoke: RouteHandler
}

const { code, detail } = REJECTIONS['lease-not-found']
const NOT_FOUND = new QuorateError(code, detail)

export function leaseRoutes(context: HttpContext): LeaseRoutes {
  return {
    grant: grant(context),
    keepAlive: keepAlive(context),
    revoke: revoke(context),
    get: inspect(context, (target) => {
      const id = leaseOf(target)
      return (facts) => {
        const lease = facts.lease(id)
        if (lease === undefined) return NOT_FOUND
        return { ...summary({ ...lease, keyCount: lease.keys.length }), ...keysField('keys', lease.keys) }
      }
    }),
    list: inspect(context, listing, ['limit', 'cursor']),
  }
}

/**
 * Lists leases in id order, optionally paginated. Unlike key listings, each page reflects the state at the time it is
 * read.
 */
function listing(target: string): (facts: CoordinationView) => object {
  const query = parseQuery(queryOf(target), [...READ_PARAMETERS, 'limit', 'cursor'])
  const limit = query.has('limit') ? limitOf(query, WIRE_LIMITS.pageEntriesMax) : Infinity
  const after = query.get('cursor') ?? ''
  if (query.has('cursor') && !isLeaseId(after)) throw invalidCursor()
  return (facts) => {
    const found = facts.leases(after, limit + 1)
    const leases = found.slice(0, limit)
    const more = found.length > limit
    return { leases: leases.map(summary), more, ...(more ? { cursor: leases.at(-1)?.lease } : {}) }
  }
}

const summary = ({ lease, ttlMs, remainingMs, keyCount }: NodeLeaseSummary): object => ({
  id: lease,
  ttlMs,
  remainingMs,
  keyCount,
})

function grant(context: HttpContext): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const timeout = timeoutOf(request.target)
    withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
      const ttlMs = document.duration('ttl', 1, WIRE_LIMITS.ttlMsMax)
      const id = document.text('id', 16)
      document.close()
      if (ttlMs === undefined) throw document.error('is missing', 'ttl')
      if (id !== undefined && !isLeaseId(id)) throw document.error(`must be ${LEASE_ID_FORM}`, 'id')
      const lease = id ?? context.newLeaseId()
      const command: ClientCommand = { op: 'lease-grant', lease, ttlMs, ...dedupOf(request, body) }
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'lease') throw unexpected(result, command.op)
        responder.json(reply, 201, { id: result.lease, ttlMs: result.ttlMs }, result.revision, extra)
      })
    })
  }
}

function keepAlive(context: HttpContext): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const lease = leaseOf(request.target)
    const timeout = timeoutOf(request.target)
    withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
      document.close()
      const command: ClientCommand = { op: 'lease-keep-alive', lease, ...dedupOf(request, body) }
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'lease') throw unexpected(result, command.op)
        responder.json(reply, 200, { ttlMs: result.ttlMs }, result.revision, extra)
      })
    })
  }
}

function revoke(context: HttpContext): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const { headers } = request
    const lease = leaseOf(request.target)
    const timeout = timeoutOf(request.target)
    rejectConditions(headers)
    checkIdempotencyKey(headers)
    afterOptionalBody(context, request, reply, HTTP_LIMITS.jsonBytesMax, (body) => {
      const command: ClientCommand = { op: 'lease-revoke', lease, ...dedupOf(request, body) }
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'lease-revoked') throw unexpected(result, command.op)
        responder.json(reply, 200, { deleted: result.count, revision: result.revision }, result.revision, extra)
      })
    })
  }
}
