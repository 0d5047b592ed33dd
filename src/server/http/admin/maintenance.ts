// Maintenance routes: leadership transfer, cluster version, compaction, advancing the revision, and state digests.
import type { ClientCommand } from '../../../api/commands.ts'
import { ADVANCE_MAX } from '../../../api/operations/coordination-operations.ts'
import { MEMBER_NAME } from '../../../api/json/members.ts'
import { propose, timeoutOf, unexpected, withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { dedupOf } from '../parsing/idempotency.ts'
import { parseQuery } from '../parsing/query.ts'
import { queryOf } from '../parsing/target.ts'

const isListOfNames = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((name) => typeof name === 'string' && MEMBER_NAME.test(name))

export interface MaintenanceRoutes {
  readonly transfer: RouteHandler
  readonly raiseVersion: RouteHandler
  readonly compact: RouteHandler
  readonly advanceRevision: RouteHandler
  readonly digest: RouteHandler
}

export function maintenanceRoutes(context: HttpContext): MaintenanceRoutes {
  const { responder } = context
  return {
    advanceRevision: advanceRevisionRoute(context),
    transfer(request, reply) {
      parseQuery(queryOf(request.target), [])
      withJson(context, request, reply, {}, (document) => {
        const to = document.text('to', 64)
        document.close()
        if (to !== undefined && !MEMBER_NAME.test(to)) throw document.error('must be the name of a node', 'to')
        responder.whenResolved(request, reply, responder.nodeFor(request).transferLeadership(to), () => {
          const headers = responder.head(undefined)
          headers.push('Cache-Control', 'no-store')
          responder.finish(reply, 204, headers, undefined)
        })
      })
    },

    raiseVersion(request, reply) {
      parseQuery(queryOf(request.target), [])
      withJson(context, request, reply, {}, (document) => {
        const to = document.integer('to', 1, Number.MAX_SAFE_INTEGER)
        const without = document.value('without')
        document.close()
        if (without !== undefined && !isListOfNames(without))
          throw document.error('must be a list of node names', 'without')
        const raised = responder.nodeFor(request).raiseClusterVersion(to, without ?? [])
        responder.whenResolved(request, reply, raised, (clusterVersion) =>
          responder.json(reply, 200, { clusterVersion }),
        )
      })
    },

    compact(request, reply) {
      const timeout = timeoutOf(request.target)
      withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
        const revision = document.integer('revision', 1, Number.MAX_SAFE_INTEGER)
        document.close()
        if (revision === undefined) throw document.error('is missing', 'revision')
        const command: ClientCommand = { op: 'compact', revision, ...dedupOf(request, body) }
        propose(responder, request, reply, command, timeout, (result, extra) => {
          if (result.kind !== 'compacted') throw unexpected(result, command.op)
          responder.json(reply, 200, { compactRevision: result.revision }, undefined, extra)
        })
      })
    },

    digest(request, reply) {
      parseQuery(queryOf(request.target), [])
      const node = responder.nodeFor(request)
      responder.whenResolved(request, reply, node.admit(), () => {
        const { digest, appliedIndex, revision, version } = node.digest()
        responder.json(reply, 200, { digest, appliedIndex, revision, version }, revision)
      })
    },
  }
}

function advanceRevisionRoute(context: HttpContext): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const timeout = timeoutOf(request.target)
    withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
      const revision = document.integer('revision', 1, ADVANCE_MAX)
      document.close()
      if (revision === undefined) throw document.error('is missing', 'revision')
      const command: ClientCommand = { op: 'advance-revision', revision, ...dedupOf(request, body) }
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'advanced') throw unexpected(result, command.op)
        responder.json(reply, 200, { revision: result.revision }, result.revision, extra)
      })
    })
  }
}
