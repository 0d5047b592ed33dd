// The steps shared by all writes: reading the body, proposing the command, and handling the results that any command
// can produce.
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { returnsEntries } from '../../api/operations/table.ts'
import { reserveResults, settleResult } from '../budget/writes.ts'
import type { NodeFacade } from '../../node/facade.ts'
import type { HttpContext } from './context.ts'
import { isQuorateError, type Responder } from './responses/responder.ts'
import { checkBodyLength, readBody } from './parsing/body.ts'
import { checkJsonType, parseJson } from './parsing/json.ts'
import { JsonObjectReader } from './parsing/json-object.ts'
import { HTTP_LIMITS } from './limits.ts'
import { checkIdempotencyKey, rejectIdempotencyKey } from './parsing/idempotency.ts'
import { parseQuery, timeoutMs } from './parsing/query.ts'
import { sendRejection, sendPreconditionFailed } from './responses/rejections.ts'
import { queryOf } from './parsing/target.ts'
import type { FlatHeaders, HttpReply, HttpRequest, RequestHeaders } from './exchange.ts'

/**
 * Sends the response for a result that is neither a rejection nor a failed precondition. The response must include the
 * `extra` headers.
 */
export type ResultHandler = (result: CommandResult, extra: FlatHeaders) => void

const REPLAYED: FlatHeaders = ['Quorate-Replayed', 'true']
const NONE: FlatHeaders = []

/** Proposes the command and sends the response. */
export function propose(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  command: ClientCommand,
  timeoutMs: number,
  onResult: ResultHandler,
): void {
  writeWithinBudget(responder, reply, command, timeoutMs, (outcome, timing) => {
    request.record.timing = timing
    handleOutcome(responder, request, reply, outcome, onResult)
  })
}

/** Submits a write to the node. If the result can contain entries, memory for them is reserved first. */
export function writeWithinBudget(
  responder: Responder,
  reply: HttpReply,
  command: ClientCommand,
  timeoutMs: number,
  done: Parameters<NodeFacade['write']>[2],
): void {
  const node = responder.nodeFor(reply.request)
  if (!returnsEntries(command)) return node.write(command, timeoutMs, done)
  const memory = responder.memory.of(reply)
  reserveResults(memory, { node: responder.sizes, commands: [command], timeoutMs }, (reserved) => {
    if (typeof reserved !== 'number') return done(reserved)
    responder.guarded(reply.request, reply, () =>
      node.write(command, timeoutMs, (outcome, timing) => {
        settleResult(memory, reserved, outcome)
        done(outcome, timing)
      }),
    )
  })
}

export function handleOutcome(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  outcome: CommandResult | QuorateError,
  onResult: ResultHandler,
): void {
  responder.guarded(request, reply, () => {
    if (isQuorateError(outcome)) throw outcome
    const isReplayed = outcome.kind === 'replayed'
    const result = isReplayed ? outcome.result : outcome
    const extra = isReplayed ? REPLAYED : NONE
    if (result.kind === 'refused') sendRejection(responder, reply, result, extra)
    else if (result.kind === 'precondition-failed')
      sendPreconditionFailed(
        responder,
        reply,
        result.currentRevision,
        Math.max(outcome.revision, result.currentRevision),
        extra,
      )
    else onResult(result, extra)
  })
}

/** Builds the error for a result kind that the command cannot produce, which indicates a bug. */
export const unexpected = (result: CommandResult, command: string): Error =>
  new Error(`unexpected result of kind ${result.kind} for the command ${command}`)

/** Calls `then` with the complete body. If the connection is lost first, the request has no effect. */
export function afterBody(
  { responder }: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  bytesMax: number,
  then: (body: Uint8Array) => void,
): void {
  const { headers, body: source } = request
  checkBodyLength(headers, bytesMax)
  if (source instanceof Uint8Array) return then(source)
  const declaredBytes = headers['content-length'] === undefined ? undefined : Number(headers['content-length'])
  readBody(source, { declaredBytes, bytesMax, memoryOf: () => responder.memory.of(reply) }, (body) => {
    request.record.arrived()
    responder.guarded(request, reply, () => {
      if (isQuorateError(body)) throw body
      then(body)
    })
  })
}

/** For requests that need no body. Calls `then` immediately, or, if a body was sent, after all of it has arrived. */
export function afterOptionalBody(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  bytesMax: number,
  then: (body?: Uint8Array) => void,
): void {
  const { headers } = request
  const hasBody = headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
  if (hasBody) afterBody(context, request, reply, bytesMax, then)
  else then()
}

/** Parses the query of a request whose only parameter is `timeout`. */
export const timeoutOf = (target: string): number => timeoutMs(parseQuery(queryOf(target), ['timeout']))

export interface JsonBodyOptions {
  readonly bytesMax?: number
  /** Whether the request accepts an `Idempotency-Key` header. */
  readonly isRepeatable?: boolean
}

/**
 * Validates the headers and parses the body as a JSON object. `then` must call `close` on the object after reading its
 * fields.
 */
export function withJson(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  options: JsonBodyOptions,
  then: (document: JsonObjectReader, body: Uint8Array) => void,
): void {
  const { headers } = request
  checkJsonType(headers)
  rejectConditions(headers)
  if (options.isRepeatable === true) checkIdempotencyKey(headers)
  else rejectIdempotencyKey(headers)
  afterBody(context, request, reply, options.bytesMax ?? HTTP_LIMITS.jsonBytesMax, (body) => {
    then(new JsonObjectReader(parseJson(body), ''), body)
  })
}

/** Rejects conditional headers on routes that do not support them. Ignoring them would make the write unconditional. */
export function rejectConditions(headers: RequestHeaders): void {
  if (headers['if-match'] !== undefined || headers['if-none-match'] !== undefined)
    throw new QuorateError(
      'BAD_REQUEST',
      'If-Match and If-None-Match are supported only for single-key requests; remove them.',
    )
}
