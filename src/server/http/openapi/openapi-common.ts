// Shared parts of the OpenAPI description: references, common parameters and errors.
import { REQUIRE_LEADER_HEADER } from '../../../api/routes.ts'
import { ERRORS } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type * as schemas from '../../../api/json/schemas.ts'

export type OpenApiObject = Readonly<Record<string, unknown>>

export const ref = (name: keyof typeof schemas): OpenApiObject => ({ $ref: `#/components/schemas/${name}` })
export const json = (schema: OpenApiObject): OpenApiObject => ({ 'application/json': { schema } })
export const bytes: OpenApiObject = {
  '*/*': { schema: { type: 'string', format: 'binary', maxLength: WIRE_LIMITS.valueBytesMax } },
}
export const text = (mediaType: string): OpenApiObject => ({ [mediaType]: { schema: { type: 'string' } } })

export const query = (name: string, description: string, schema: OpenApiObject): OpenApiObject => ({
  name,
  in: 'query',
  description,
  schema,
})
export const header = (name: string, description: string): OpenApiObject => ({
  name,
  in: 'header',
  description,
  schema: { type: 'string' },
})
export const inPath = (name: string, description: string): OpenApiObject => ({
  name,
  in: 'path',
  required: true,
  description,
  schema: { type: 'string', minLength: 1 },
})
export const required = (parameter: OpenApiObject): OpenApiObject => ({ ...parameter, required: true })

export const digits: OpenApiObject = { type: 'string', pattern: '^[0-9]{1,15}$' }
export const durations: OpenApiObject = {
  type: 'string',
  pattern: '^[0-9]{1,15}(ms|s|m|h|d)?$',
  examples: ['500ms', '2s'],
}
export const flags: OpenApiObject = { type: 'string', enum: ['', 'true', 'false'] }
const anyText: OpenApiObject = { type: 'string' }
const base64url: OpenApiObject = { type: 'string', pattern: '^[A-Za-z0-9_-]*$' }

export const timeout = query('timeout', `Request timeout, at most ${WIRE_LIMITS.timeoutMsMax / 1_000}s`, {
  ...durations,
  default: '5s',
})

/** The parameters common to all reads. */
export const readParameters: readonly OpenApiObject[] = [
  query('consistency', 'linearizable: the latest state. stale: the state of this node, which may be behind', {
    type: 'string',
    enum: ['linearizable', 'stale'],
    default: 'linearizable',
  }),
  query('maxStale', 'Implies stale; 503 TOO_STALE if this node is further behind', durations),
  query('minRevision', 'Wait until this node has applied this revision', digits),
  timeout,
]

export const valueBytesParameter = query(
  'valueBytes',
  'Truncate each value to this many bytes, and report its full size in the field bytes',
  digits,
)

export const revisionParameter = query(
  'revision',
  'Read the state at this revision; 410 if it has been compacted',
  digits,
)

/** The parameters that define a range: either `prefix`, or `from` and `to`. */
export const rangeParameters: readonly OpenApiObject[] = [
  query('prefix', 'Keys that start with this prefix; an empty prefix matches all keys', anyText),
  query('prefix64', 'Like prefix, in base64url', base64url),
  query('from', 'The start of the range (inclusive)', anyText),
  query('from64', 'Like from, in base64url', base64url),
  query('to', 'The end of the range (exclusive)', anyText),
  query('to64', 'Like to, in base64url', base64url),
]

export const conditions: readonly OpenApiObject[] = [
  header('If-Match', 'Entity tags, one of which must match; or *, the key must exist'),
  header('If-None-Match', '*: the key must not exist'),
  query('cas', 'The modRevision that the key must have; 0: the key must not exist', digits),
]

export const idempotencyKey = header(
  'Idempotency-Key',
  `Makes retries safe: a retry returns the original response, with Quorate-Replayed. 1 to ${WIRE_LIMITS.idempotencyKeyBytesMax} visible characters; spaces are allowed inside double quotes`,
)
export const changeMetadataParameters: readonly OpenApiObject[] = [
  query('note', 'The reason for the change, recorded in the history. At most 200 characters', anyText),
  query('client', 'The author of the change, for clients without an account. At most 100 characters', anyText),
]
export const fenceParameter = query(
  'fence',
  'name:token of a lock or an election; 412 unless the token is the current holder or leader',
  anyText,
)
export const tokenParameter = query('token', 'The fencing token returned by POST', digits)

const CHALLENGE: OpenApiObject = {
  'WWW-Authenticate': {
    description: 'The Bearer challenge, with an error if the token is invalid',
    schema: { type: 'string' },
  },
}

export const problems = (...statuses: number[]): Record<string, OpenApiObject> =>
  Object.fromEntries(
    statuses.map((status) => [
      String(status),
      {
        description: Object.entries(ERRORS)
          .filter(([, row]) => row.status === status)
          .map(([code, row]) => `${code}: ${row.title}`)
          .join('. '),
        content: { 'application/problem+json': { schema: ref('Problem') } },
        ...(status === 401 ? { headers: CHALLENGE } : {}),
      },
    ]),
  )

export const ok = (description: string, content?: OpenApiObject): OpenApiObject =>
  content === undefined ? { description } : { description, content }

/** Error statuses that any read, or any write, can return. */
export const READ_PROBLEMS = [400, 401, 403, 429, 500, 503, 504]
export const WRITE_PROBLEMS = [400, 401, 403, 410, 422, 429, 500, 503, 504, 507]
/** Additional error statuses for requests with a body. */
export const BODY_PROBLEMS = [408, 413, 415]

export const requireLeader = header(
  REQUIRE_LEADER_HEADER,
  'With true, a node without a leader rejects or ends the stream with NO_LEADER',
)
