// OpenAPI operations for accounts, roles and tokens.
import { BODY_PROBLEMS, json, ok, problems, ref, timeout, type OpenApiObject } from './openapi-common.ts'

const authOperation = (
  summary: string,
  request: 'AuthRequest' | 'AuthInitRequest' | 'TokenRequest',
  response: OpenApiObject,
): OpenApiObject => ({
  summary,
  parameters: [timeout],
  requestBody: { content: json(ref(request)) },
  responses: { 200: response, ...problems(400, 401, 403, 404, 409, ...BODY_PROBLEMS, 429, 500, 503, 504) },
})

const tokenCreated = ok('The new token', json(ref('TokenAnswer')))

export const authOperations = {
  change: authOperation(
    'Change roles, accounts and the mode, and revoke tokens',
    'AuthRequest',
    ok('Changed', json({ type: 'object' })),
  ),
  init: authOperation('Create the first administrator and enter permissive mode', 'AuthInitRequest', tokenCreated),
  createToken: authOperation('Create a token for an account', 'TokenRequest', tokenCreated),
}
