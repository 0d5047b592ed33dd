// Sends transactions written in the JSON format of the HTTP API, as the CLI accepts them.
import type { JsonObject } from '../../lib/objects.ts'
import { successfulJson } from '../connection/responses.ts'
import type { ClientRequest } from '../connection/requests.ts'

export const txnDocumentRequest = (document: object): ClientRequest<JsonObject> => ({
  name: 'txn',
  kind: 'write',
  method: 'POST',
  path: '/v1/txn',
  query: [],
  headers: { 'content-type': 'application/json' },
  body: () => Buffer.from(JSON.stringify(document)),
  takesTimeout: true,
  parse: successfulJson,
})
