// POST /v1/txn: translates the JSON request to a command, and the result back to JSON.
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { TxnCommand } from '../../../api/commands.ts'
import { checkClientCommand } from '../../../api/command-validation.ts'
import { QuorateError } from '../../../api/errors.ts'
import { isReadOnlyTxn } from '../../../api/operations/table.ts'
import { expandedResultBytes } from '../../budget/sizes.ts'
import { DecodeError } from '../../../lib/bytes.ts'
import { execute } from '../commands.ts'
import { endpoint } from '../endpoint.ts'
import * as param from '../parsing/parameters.ts'
import { txnOf, txnSchema } from '../parsing/txn-request.ts'
import { STREAMED_BYTES_MIN } from '../responses/responder.ts'
import { jsonChunks } from '../responses/json-chunks.ts'
import { txnResults } from '../responses/write-documents.ts'

export const txnEndpoint = endpoint({
  method: 'POST',
  path: '/v1/txn',
  operationId: 'executeTransaction',
  summary: 'Compare and write atomically, in one revision',
  permission: { byNode: 'read and write, as both branches require' },
  changes: 'keys',
  parameters: { ...param.FENCE, ...param.WRITE, ...param.CHANGE_METADATA },
  body: {
    kind: 'json',
    name: 'TxnRequest',
    schema: txnSchema,
    isRequired: true,
    bytesMax: WIRE_LIMITS.txnBytesMax,
    read: (document) => txnOf(document),
  },
  responses: { 200: 'TxnAnswer' },
  errors: [404],
  handle(call, command) {
    const { responder, reply } = call
    checkWhole(command)
    if (isReadOnlyTxn(command)) call.request.record.markAsRead()
    execute(call, command, 'txn', (result, extra) => {
      const { succeeded, revision } = result
      const response = { succeeded, revision, results: txnResults(command, result) }
      if (expandedResultBytes(result) <= STREAMED_BYTES_MIN) responder.json(reply, 200, response, revision, extra)
      else responder.jsonStream(reply, 200, jsonChunks(response), revision, extra)
    })
  },
})

/** Checks the rules that span the whole transaction, such as the operation limit and duplicate writes to one key. */
function checkWhole(command: TxnCommand): void {
  try {
    checkClientCommand(command)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new QuorateError('BAD_REQUEST', `Invalid transaction: ${error.message}.`)
  }
}
