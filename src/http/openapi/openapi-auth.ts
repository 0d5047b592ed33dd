// OpenAPI operations for accounts, roles and tokens.
import { BODY_PROBLEMS, json, ok, problems, ref, timeout } from './openapi-parts.ts'
import type { Json } from './openapi-parts.ts'

const order = (summary: string, request: 'AuthRequest' | 'AuthInitRequest' | 'TokenRequest', answer: Json): Json => ({
  summary,
  parameters: [timeout],
  requestBody: { content: json(ref(request)) },
  responses: { 200: answer, ...problems(400, 401, 403, 404, 409, ...BODY_PROBLEMS, 429, 500, 503, 504) },
})

const made = ok('The new token', json(ref('TokenAnswer')))

export const authOperations = {
  change: order(
    'Change roles, accounts and the mode, and revoke tokens',
    'AuthRequest',
    ok('Changed', json({ type: 'object' })),
  ),
  init: order('Create the first administrator and enter permissive mode', 'AuthInitRequest', made),
  createToken: order('Create a token for an account', 'TokenRequest', made),
}
