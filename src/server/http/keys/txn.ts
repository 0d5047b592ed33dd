// POST /v1/txn: translates the JSON request to a command, and the result back to JSON.
import type { TxnCommand } from '../../../api/commands.ts'
import { checkClientCommand } from '../../../api/command-validation.ts'
import { QuorateError } from '../../../api/errors.ts'
import { expandedResultBytes } from '../../budget/sizes.ts'
import { DecodeError } from '../../../lib/bytes.ts'
import { propose, unexpected, withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { dedupOf } from '../parsing/idempotency.ts'
import { fenceOf, parseQuery, timeoutMs } from '../parsing/query.ts'
import { CHANGE_METADATA_PARAMETERS, changeMetadataOf } from '../parsing/change-metadata.ts'
import { queryOf } from '../parsing/target.ts'
import { txnOf } from '../parsing/txn-request.ts'
import { STREAMED_BYTES_MIN } from '../responses/responder.ts'
import { jsonChunks } from '../responses/json-chunks.ts'
import { txnResults } from '../responses/write-documents.ts'

export function txnRoute(context: HttpContext): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const query = parseQuery(queryOf(request.target), ['fence', 'timeout', ...CHANGE_METADATA_PARAMETERS])
    const timeout = timeoutMs(query)
    const fenced = { ...fenceOf(query), ...changeMetadataOf(query) }
    const options = { bytesMax: HTTP_LIMITS.txnBytesMax, isRepeatable: true }
    withJson(context, request, reply, options, (document, body) => {
      const command: TxnCommand = { ...txnOf(document), ...fenced, ...dedupOf(request, body) }
      checkWhole(command)
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'txn') throw unexpected(result, command.op)
        const { succeeded, revision } = result
        const response = { succeeded, revision, results: txnResults(command, result) }
        if (expandedResultBytes(result) <= STREAMED_BYTES_MIN) responder.json(reply, 200, response, revision, extra)
        else responder.jsonStream(reply, 200, jsonChunks(response), revision, extra)
      })
    })
  }
}

/** Checks the rules that span the whole transaction, such as the operation limit and duplicate writes to one key. */
function checkWhole(command: TxnCommand): void {
  try {
    checkClientCommand(command)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new QuorateError('BAD_REQUEST', `Invalid transaction: ${error.message}.`)
  }
}
