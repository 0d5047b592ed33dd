// Runs the checks that follow from an endpoint's declaration, and then its handler. The path, the query and the headers
// are checked before the body is read, so an invalid request costs no upload.
import { QuorateError } from '../../../api/errors.ts'
import { afterFormattedBody, afterOptionalBody } from '../commands.ts'
import type { EndpointCall, HttpContext } from '../context.ts'
import type { HttpEndpoint } from '../endpoint.ts'
import type { HttpReply, HttpRequest, RequestHeaders } from '../exchange.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { checkIdempotencyKey, rejectIdempotencyKey } from '../parsing/idempotency.ts'
import { JsonObjectReader } from '../parsing/json-object.ts'
import { checkJsonType, parseJson } from '../parsing/json.ts'
import { parseQuery } from '../parsing/query.ts'
import { pathParameterOf, queryOf } from '../parsing/target.ts'

export type RouteHandler = (request: HttpRequest, reply: HttpReply) => void

export function handlerOf(endpoint: HttpEndpoint, context: HttpContext): RouteHandler {
  const { method, path, parameters = {}, body, permission, isLenient = false } = endpoint
  const { responder } = context
  const readSubject = pathParameterOf(path)?.read
  const known = Object.keys(parameters).filter((name) => parameters[name]!.in === 'query')
  const status = Number(Object.keys(endpoint.responses)[0])
  const checksHeaders = method !== 'GET' && !isLenient
  const isConditional = 'If-Match' in parameters
  const checkIdempotency = 'Idempotency-Key' in parameters ? checkIdempotencyKey : rejectIdempotencyKey
  const isImmediate = (body === undefined || body.kind === 'raw') && !isCheckedHere(permission)
  return (request, reply) => {
    const { target, headers } = request
    const subject = readSubject?.(target, path) ?? ''
    const query = parseQuery(isLenient ? undefined : queryOf(target), known)
    // A handler that runs immediately rejects invalid values as it reads them.
    if (!isImmediate)
      for (const name of known) {
        const { check, isRequired = false } = parameters[name]!
        if (isRequired || query.has(name)) check?.(query, name)
      }
    if (checksHeaders) {
      if (!isConditional) rejectConditions(headers)
      checkIdempotency(headers)
    }
    const call = { context, responder, request, reply, subject, query, status }
    if (isImmediate) endpoint.handle(call, undefined)
    else readBodyAndHandle(endpoint, call)
  }
}

function readBodyAndHandle(endpoint: HttpEndpoint, call: EndpointCall): void {
  const { context, request, reply, query } = call
  const { body } = endpoint
  const { jsonBytesMax } = HTTP_LIMITS
  if (body?.kind === 'json')
    afterFormattedBody(call, body.bytesMax ?? jsonBytesMax, checkJsonType, (bytes) => {
      // This comes first, because an error that names a missing field is more helpful.
      const fields = body.read(new JsonObjectReader(parseJson(bytes), ''), query)
      if (body.isRequired === true && bytes.length === 0)
        throw new QuorateError('BAD_REQUEST', 'The body is empty: send a JSON object.')
      admitAndHandle(endpoint, { ...call, bytes }, fields)
    })
  else if (body?.kind === 'ignored')
    afterOptionalBody(context, request, reply, jsonBytesMax, (bytes) => admitAndHandle(endpoint, { ...call, bytes }))
  else admitAndHandle(endpoint, call)
}

const isCheckedHere = (permission: HttpEndpoint['permission']) =>
  typeof permission === 'string' && permission !== 'none'

function admitAndHandle(endpoint: HttpEndpoint, call: EndpointCall, body?: unknown): void {
  const { permission } = endpoint
  if (!isCheckedHere(permission)) return endpoint.handle(call, body)
  const { responder, request, reply } = call
  const admitted = responder.nodeFor(request).admit(permission === 'account' ? undefined : permission)
  responder.whenResolved(request, reply, admitted, () => endpoint.handle(call, body))
}

/** Rejects conditional headers on routes that do not support them. Ignoring them would make the write unconditional. */
function rejectConditions(headers: RequestHeaders): void {
  if (headers['if-match'] !== undefined || headers['if-none-match'] !== undefined)
    throw new QuorateError(
      'BAD_REQUEST',
      'If-Match and If-None-Match are supported only for single-key requests; remove them.',
    )
}
