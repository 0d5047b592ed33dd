// Declarations of query parameters and request headers, and those that several endpoints share.
import { CURRENT_HEADER, REQUIRE_LEADER_HEADER } from '../../../api/headers.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { changeMetadataOf } from './change-metadata.ts'
import { BASE64URL, DURATION, INT64, TEXT, type JsonSchema } from './json-fields.ts'
import { choice, fenceOf, timeoutMs, type QueryParameters } from './query.ts'

export interface Parameter {
  readonly in: 'query' | 'header'
  readonly description: string
  readonly schema: JsonSchema
  readonly isRequired?: boolean
  /** Throws for an invalid value. It lets a request fail before its body is read or its permission is checked. */
  readonly check?: (query: QueryParameters, name: string) => unknown
}

/** Parameters by name, in the order in which error messages list them. */
export type ParameterTable = Readonly<Record<string, Parameter>>

// Numbers and flags can also be given as text, which clients that were generated from earlier descriptions do.
const INTEGER = { type: ['integer', 'string'], minimum: 0, pattern: '^[0-9]{1,15}$' }
const FLAG = { type: ['boolean', 'string'], pattern: '^(?:[Tt][Rr][Uu][Ee]|[Ff][Aa][Ll][Ss][Ee])?$' }

const inQuery =
  (schema: JsonSchema) =>
  (description: string, keywords?: JsonSchema): Parameter => ({
    in: 'query',
    description,
    schema: { ...schema, ...keywords },
  })

export const text = inQuery(TEXT)
export const base64url = inQuery(BASE64URL)
export const integer = inQuery(INTEGER)
export const int64 = inQuery({ ...INT64, type: ['integer', 'string'] })
export const duration = inQuery({ ...DURATION, type: ['string', 'integer'], minimum: 0, examples: ['500ms', '2s'] })
export const flag = inQuery(FLAG)
export const oneOf = (values: readonly string[], description: string, keywords?: JsonSchema): Parameter => ({
  ...text(description, { enum: values, ...keywords }),
  check: (query, name) => choice(query, name, values),
})
export const header = (description: string, schema: JsonSchema = TEXT): Parameter => ({
  in: 'header',
  description,
  schema,
})
export const integerHeader = (description: string): Parameter => header(description, { type: INTEGER.type })
export const flagHeader = (description: string): Parameter => header(description, { type: FLAG.type })

export const TIMEOUT: ParameterTable = {
  timeout: {
    ...duration(`Request timeout, at most ${WIRE_LIMITS.timeoutMsMax / 1_000}s`, { default: '5s' }),
    check: timeoutMs,
  },
}

/** The parameters that `readOptions` parses. */
export const READ: ParameterTable = {
  consistency: oneOf(
    ['linearizable', 'stale'],
    'linearizable: the latest state. stale: the state of this node, which may be behind',
    { default: 'linearizable' },
  ),
  maxStale: duration('Implies stale; 503 TOO_STALE if this node is further behind'),
  minRevision: integer('Wait until this node has applied this revision'),
  ...TIMEOUT,
}

/** The parameters of a write that the store can deduplicate. */
export const WRITE: ParameterTable = {
  ...TIMEOUT,
  'Idempotency-Key': header(
    `Makes retries safe: a retry returns the original response, with Quorate-Replayed. 1 to ${WIRE_LIMITS.idempotencyKeyBytesMax} visible characters; spaces are allowed inside double quotes`,
  ),
}

export const RANGE: ParameterTable = {
  prefix: text('Keys that start with this prefix; an empty prefix matches all keys. from and to narrow it'),
  prefix64: base64url('Like prefix, in base64url'),
  from: text('The start of the range (inclusive)'),
  from64: base64url('Like from, in base64url'),
  to: text('The end of the range (exclusive)'),
  to64: base64url('Like to, in base64url'),
}

export const KEY_OR_RANGE: ParameterTable = {
  key: text('A single key', { minLength: 1 }),
  key64: base64url('Like key, in base64url', { minLength: 1 }),
  ...RANGE,
}

export const FENCE: ParameterTable = {
  fence: {
    ...text('name:token of a lock or an election; 412 unless the token is the current holder or leader'),
    check: fenceOf,
  },
}

export const CHANGE_METADATA: ParameterTable = {
  note: {
    ...text('The reason for the change, recorded in the history. At most 200 characters'),
    check: changeMetadataOf,
  },
  client: {
    ...text('The author of the change, for clients without an account. At most 100 characters'),
    check: changeMetadataOf,
  },
}

export const REQUIRE_LEADER: ParameterTable = {
  [REQUIRE_LEADER_HEADER]: flagHeader(
    'With true, a node rejects or ends the stream with NO_LEADER if it has no leader, and with TOO_STALE if it is behind',
  ),
}

export const cursor = text('The cursor from the previous page; the other parameters must be unchanged')
export const REVISION: ParameterTable = {
  revision: integer('Read the state at this revision; 410 if it has been compacted'),
  [CURRENT_HEADER]: flagHeader(
    'With revision and true: the read continues one of the current state, so it has TTLs, and omits keys that have expired since',
  ),
}
export const valueBytes = integer('Truncate each value to this many bytes, and report its full size in the field bytes')
export const pointInTime = (description: string): Parameter =>
  text(
    `${description}: a timestamp with a time zone (2026-12-18T10:30:00Z), a relative time (2h), or a revision (r812)`,
  )
