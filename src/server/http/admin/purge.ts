// Routes that purge the earlier values of a key and report each member's progress in erasing them.
import { QuorateError } from '../../../api/errors.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { execute, nodeOf, respondWith } from '../commands.ts'
import { endpoint, jsonBody } from '../endpoint.ts'
import { timeoutMs } from '../parsing/query.ts'
import * as param from '../parsing/parameters.ts'
import * as field from '../parsing/json-fields.ts'

const KEY: field.RequestField<KeyString | undefined> = {
  properties: field.bytesProperties,
  read: (document, name) => document.keyBytes(name),
}

export const purgeEndpoints = [
  endpoint({
    method: 'GET',
    path: '/v1/purge',
    operationId: 'getPurgeStatus',
    summary: 'Read which members have erased the values of all purges',
    permission: { byNode: 'admin' },
    parameters: param.TIMEOUT,
    responses: { 200: 'PurgeStatusAnswer' },
    handle: (call) => respondWith(call, nodeOf(call).purgeStatus({ timeoutMs: timeoutMs(call.query), waits: false })),
  }),
  endpoint({
    method: 'POST',
    path: '/v1/purge',
    operationId: 'purgeKey',
    summary: 'Erase all earlier values of one key from every member',
    permission: { byNode: 'admin' },
    changes: 'other',
    description:
      'The current value is kept, and existing backups still contain the earlier values. Waits up to the timeout for all members to finish. A name that is evidently a prefix is rejected with BAD_PARAMETER.',
    parameters: param.WRITE,
    body: { ...jsonBody('PurgeRequest', { key: KEY }), isRequired: true },
    responses: {
      200: { description: 'Every member has erased the values from disk', json: 'PurgeAnswer' },
      202: {
        description: 'The values can no longer be read, but some members are still erasing them',
        json: 'PurgeAnswer',
      },
    },
    handle(call, { key = '' }) {
      const { responder, request, reply, query } = call
      if (key === '') throw new QuorateError('KEY_REQUIRED', 'Specify the key to purge in the field "key" or "key64".')
      execute(call, { op: 'purge', purgedKey: key }, 'purged', (result, extra) => {
        const { revision, currentRevision } = result
        const status = nodeOf(call)
          .purgeStatus({ timeoutMs: timeoutMs(query), waits: true })
          .catch(progressUnknown)
        responder.whenResolved(request, reply, status, (found) => {
          const response = { revision, currentRevision: currentRevision === 0 ? null : currentRevision, ...found }
          responder.json(reply, found.complete ? 200 : 202, response, revision, extra)
        })
      })
    },
  }),
]

/** The command has taken effect, so the error must not say `not-applied`. */
function progressUnknown(error: unknown): never {
  if (!(error instanceof QuorateError)) throw error
  const detail = `The purge was accepted, but its progress is unknown; see GET /v1/purge. ${error.message}`
  throw new QuorateError(error.code, detail, { outcome: 'unknown', details: error.details, cause: error })
}
