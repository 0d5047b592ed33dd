// Parses stored JSON, and validates it with a schema, for all forms of `getJson` and for `json()`.
import type { Outcome } from '../../api/errors.ts'
import { isObject } from '../../lib/objects.ts'
import { argumentError, ClientError } from '../errors/client-error.ts'
import { hasRoundedInteger, ROUNDED_INTEGER } from './inexact-integers.ts'
import { isSchema, issuesText, type SchemaIssue, type SchemaResult, type StandardSchema } from './schema.ts'

/** An entry, or the leader of an election, which has neither a key nor a revision. */
interface JsonSource {
  readonly keyText?: string
  readonly revision?: number
  readonly value: Uint8Array
  text(): string
}

/** How a call reports an invalid value. */
interface JsonCall {
  readonly failure: string
  readonly outcome: Outcome
}

const GET_JSON: JsonCall = { failure: 'getJson failed', outcome: 'not-applied' }
const JSON_METHOD: JsonCall = { failure: 'json() failed', outcome: 'not-applied' }
/** The writes of the transaction have been applied, so the error must not say `not-applied`. */
const COMMITTED: JsonCall = { failure: 'the transaction was committed, but getJson failed', outcome: 'unknown' }

/** Ignores the byte-order mark that some editors and shells write. */
export const parseJsonText = (text: string): unknown => JSON.parse(text.startsWith('\ufeff') ? text.slice(1) : text)

export async function jsonOf(source: JsonSource | undefined, schema: StandardSchema | undefined): Promise<unknown> {
  return source && validValue(source, schema, GET_JSON)
}

/** Parses the result of a transaction. */
export const committedJsonOf = (source: JsonSource | undefined, schema: StandardSchema | undefined): unknown =>
  source && validValue(source, schema, COMMITTED)

/** Implements `json()`. Without a schema, it throws the standard errors of JavaScript. */
export function decodeJson(source: JsonSource, options: unknown = {}): unknown {
  const { schema, ...others } = isObject(options) ? options : {}
  if (isSchema(options) || Object.keys(others).length > 0 || (schema !== undefined && !isSchema(schema)))
    throw argumentError('BAD_PARAMETER', 'the only option of json() is a Standard Schema, as in json({ schema })')
  if (schema !== undefined) return validValue(source, schema, JSON_METHOD)
  const text = source.text()
  const value = parseJsonText(text)
  if (hasRoundedInteger(text, value)) throw new RangeError(INEXACT)
  return value
}

const INEXACT = `the JSON ${ROUNDED_INTEGER}, or parse the result of text() yourself`

/** Only `getJson` can wait for an asynchronous schema, and only then is the result a promise. */
function validValue(source: JsonSource, schema: StandardSchema | undefined, call: JsonCall): unknown {
  const invalid = (problem: string, issues: readonly SchemaIssue[]): ClientError => {
    const message = `${call.failure}: the value of ${source.keyText ?? 'the leader'} ${problem}: ${issuesText(issues)}`
    const details = { revision: source.revision, issues }
    return new ClientError('INVALID_VALUE', message, { outcome: call.outcome, retryable: false, details })
  }
  let text: string
  let value: unknown
  try {
    text = source.text()
    value = parseJsonText(text)
  } catch (error) {
    // The entry was read with `keysOnly`.
    if (error instanceof ClientError) throw error
    // The parser's error quotes the value, which may be a secret, so it is neither in the message nor the cause.
    throw invalid('is not valid JSON', [{ message: `cannot parse its ${source.value.length} bytes` }])
  }
  const accept = (result: SchemaResult): unknown => {
    if (result.issues !== undefined) throw invalid('does not match the schema', result.issues)
    if (hasRoundedInteger(text, result.value)) throw invalid('cannot be read', [{ message: INEXACT }])
    return result.value
  }
  const result = schema === undefined ? { value } : schema['~standard'].validate(value)
  if (!('then' in result)) return accept(result)
  if (call === GET_JSON) return result.then(accept)
  // The error below replaces the result of the validation, which must not become an unhandled rejection.
  result.catch(() => {})
  throw invalid('cannot be validated', [{ message: 'op.getJson and json() need a synchronous schema' }])
}
