// Routes that purge the earlier values of a key and report each member's progress in erasing them.
import type { ClientCommand } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { propose, timeoutOf, unexpected, withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { dedupOf } from '../parsing/idempotency.ts'

export function purgeRoutes(context: HttpContext): { readonly get: RouteHandler; readonly post: RouteHandler } {
  const { responder } = context
  return {
    get(request, reply) {
      const status = responder.nodeFor(request).purgeStatus({ timeoutMs: timeoutOf(request.target), waits: false })
      responder.whenResolved(request, reply, status, (found) => responder.json(reply, 200, found))
    },

    post(request, reply) {
      const timeoutMs = timeoutOf(request.target)
      withJson(context, request, reply, { isRepeatable: true }, (document, body) => {
        const purgedKey = document.keyBytes('key')
        document.close()
        if (purgedKey === undefined || purgedKey === '')
          throw new QuorateError('KEY_REQUIRED', 'Specify the key to purge in the field "key" or "key64".')
        const command: ClientCommand = { op: 'purge', purgedKey, ...dedupOf(request, body) }
        propose(responder, request, reply, command, timeoutMs, (result, extra) => {
          if (result.kind !== 'purged') throw unexpected(result, command.op)
          const { revision, currentRevision } = result
          const status = responder.nodeFor(request).purgeStatus({ timeoutMs, waits: true }).catch(progressUnknown)
          responder.whenResolved(request, reply, status, (found) => {
            const response = { revision, currentRevision: currentRevision === 0 ? null : currentRevision, ...found }
            responder.json(reply, found.complete ? 200 : 202, response, revision, extra)
          })
        })
      })
    },
  }
}

/** The command has taken effect, so the error must not say `not-applied`. */
function progressUnknown(error: unknown): never {
  if (!(error instanceof QuorateError)) throw error
  const detail = `The purge was accepted, but its progress is unknown; see GET /v1/purge. ${error.message}`
  throw new QuorateError(error.code, detail, { outcome: 'unknown', cause: error })
}
