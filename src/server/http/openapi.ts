// Serves the OpenAPI description, which scripts/build/openapi generates from the endpoints.
import { readFile } from 'node:fs/promises'
import { packageFile } from '../../package-root.ts'
import { endpoint } from './endpoint.ts'

let openApi: Promise<Buffer> | undefined

/** All responses share one copy, and a failed read is not kept. */
const readOpenApi = (): Promise<Buffer> =>
  (openApi ??= readFile(packageFile('dist/bundle/openapi.json')).catch((error: unknown) => {
    openApi = undefined
    throw error
  }))

export const openApiEndpoint = endpoint({
  method: 'GET',
  path: '/v1/openapi.json',
  operationId: 'getOpenApi',
  summary: 'Read this description',
  permission: 'none',
  responses: { 200: { description: 'An OpenAPI 3.1 document', json: { type: 'object' } } },
  handle({ responder, request, reply }) {
    responder.whenResolved(request, reply, readOpenApi(), (text) => responder.jsonText(reply, 200, text))
  },
})
