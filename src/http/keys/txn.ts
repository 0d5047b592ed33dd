// POST /v1/txn: translates the JSON request to a command, and the result back to JSON.
import type { TxnCommand } from '../../api/commands.ts'
import { checkClientCommand } from '../../api/client-command.ts'
import { QuorateError } from '../../api/errors.ts'
import { expandedResultBytes } from '../../budget/sizes.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { propose, unexpected, withJson } from '../commands.ts'
import type { Handler, HttpContext } from '../context.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { onceOf } from '../parsing/once.ts'
import { fenceOf, parseQuery, timeoutMs } from '../parsing/query.ts'
import { REMARK_PARAMETERS, remarkOf } from '../parsing/remark.ts'
import { queryOf } from '../parsing/target.ts'
import { txnOf } from '../parsing/txn-request.ts'
import { STREAMED_BYTES_MIN } from '../answers/edge.ts'
import { jsonPieces } from '../answers/json-pieces.ts'
import { txnResults } from '../answers/write-documents.ts'

export function txnRoute(context: HttpContext): Handler {
  const { edge } = context
  return (request, reply) => {
    const query = parseQuery(queryOf(request.originalUrl), ['fence', 'timeout', ...REMARK_PARAMETERS])
    const timeout = timeoutMs(query)
    const fenced = { ...fenceOf(query), ...remarkOf(query) }
    const options = { bytesMax: HTTP_LIMITS.txnBytesMax, isRepeatable: true }
    withJson(context, request, reply, options, (document, body) => {
      const command: TxnCommand = { ...txnOf(document), ...fenced, ...onceOf(request, body) }
      checkWhole(command)
      propose(edge, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'txn') throw unexpected(result, command.op)
        const { succeeded, revision } = result
        const response = { succeeded, revision, results: txnResults(command, result) }
        if (expandedResultBytes(result) <= STREAMED_BYTES_MIN) edge.json(reply, 200, response, revision, extra)
        else edge.jsonStream(reply, 200, jsonPieces(response), revision, extra)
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
