// The steps shared by all writes: reading the body, proposing the command, and handling the results that any command
// can produce.
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { ClientCommand } from '../api/commands.ts'
import type { CommandResult } from '../api/command-results.ts'
import { QuorateError } from '../api/errors.ts'
import { answersWithEntries } from '../api/operations.ts'
import { reserveResults, settleResult } from '../budget/writes.ts'
import type { NodeFacade } from '../node/facade.ts'
import type { HttpContext } from './context.ts'
import { isRefusal } from './answers/edge.ts'
import type { ResponseLike, RequestLike, Edge, FlatHeaders } from './answers/edge.ts'
import { checkJsonType, parseJson } from './parsing/json.ts'
import { JsonObject } from './parsing/json-object.ts'
import { HTTP_LIMITS } from './limits.ts'
import { checkIdempotencyKey, refuseIdempotencyKey } from './parsing/once.ts'
import { parseQuery, timeoutMs } from './parsing/query.ts'
import { answerRefusal, refusePrecondition } from './answers/refusals.ts'
import { queryOf } from './parsing/target.ts'

/**
 * Sends the response for a result that is neither a rejection nor a failed precondition. The response must include the
 * `extra` headers.
 */
export type Answer = (result: CommandResult, extra: FlatHeaders) => void

const REPLAYED: FlatHeaders = ['Quorate-Replayed', 'true']
const NONE: FlatHeaders = []

/** Proposes the command and sends the response. */
export function propose(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  command: ClientCommand,
  timeoutMs: number,
  answer: Answer,
): void {
  writeWithin(edge, reply, command, timeoutMs, (outcome, course) => {
    if (request.record !== undefined) request.record.course = course
    answerOutcome(edge, request, reply, outcome, answer)
  })
}

/** Submits a write to the node. If the result can contain entries, memory for them is reserved first. */
export function writeWithin(
  edge: Edge,
  reply: ResponseLike,
  command: ClientCommand,
  timeoutMs: number,
  done: Parameters<NodeFacade['write']>[2],
): void {
  const node = edge.nodeFor(reply.request)
  if (!answersWithEntries(command)) return node.write(command, timeoutMs, done)
  const memory = edge.memory.of(reply)
  reserveResults(memory, { node: edge.sizes, commands: [command], timeoutMs }, (reserved) => {
    if (typeof reserved !== 'number') return done(reserved)
    edge.guarded(reply.request, reply, () =>
      node.write(command, timeoutMs, (outcome, course) => {
        settleResult(memory, reserved, outcome)
        done(outcome, course)
      }),
    )
  })
}

export function answerOutcome(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  outcome: CommandResult | QuorateError,
  answer: Answer,
): void {
  edge.guarded(request, reply, () => {
    if (isRefusal(outcome)) throw outcome
    const isReplayed = outcome.kind === 'replayed'
    const result = isReplayed ? outcome.result : outcome
    const extra = isReplayed ? REPLAYED : NONE
    if (result.kind === 'refused') answerRefusal(edge, reply, result, extra)
    else if (result.kind === 'precondition-failed')
      refusePrecondition(edge, reply, result.currentRevision, Math.max(outcome.revision, result.currentRevision), extra)
    else answer(result, extra)
  })
}

/** Builds the error for a result kind that the command cannot produce, which indicates a bug. */
export const unexpected = (result: CommandResult, command: string): Error =>
  new Error(`unexpected result of kind ${result.kind} for the command ${command}`)

/** Calls `then` with the complete body. If the connection is lost first, the request has no effect. */
export function afterBody(
  { edge, bodies, continuations }: HttpContext,
  request: FastifyRequest,
  reply: FastifyReply,
  bytesMax: number,
  then: (body: Uint8Array) => void,
): void {
  continuations.admit(request.raw, reply.raw, bytesMax)
  const memoryOf = () => edge.memory.of(reply)
  bodies.read(request.raw, bytesMax, memoryOf, (body) => {
    request.record?.arrived()
    edge.guarded(request, reply, () => {
      if (isRefusal(body)) throw body
      then(body)
    })
  })
}

/** For requests that need no body. Calls `then` immediately, or, if a body was sent, after all of it has arrived. */
export function afterOptionalBody(
  context: HttpContext,
  request: FastifyRequest,
  reply: FastifyReply,
  bytesMax: number,
  then: (body?: Uint8Array) => void,
): void {
  const { headers } = request.raw
  const hasBody = headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
  if (hasBody) afterBody(context, request, reply, bytesMax, then)
  else then()
}

/** Parses the query of a request whose only parameter is `timeout`. */
export const timeoutOf = (target: string): number => timeoutMs(parseQuery(queryOf(target), ['timeout']))

export interface JsonOptions {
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
  request: FastifyRequest,
  reply: FastifyReply,
  options: JsonOptions,
  then: (document: JsonObject, body: Uint8Array) => void,
): void {
  const { headers } = request.raw
  checkJsonType(headers)
  refuseConditions(headers)
  if (options.isRepeatable === true) checkIdempotencyKey(headers)
  else refuseIdempotencyKey(headers)
  afterBody(context, request, reply, options.bytesMax ?? HTTP_LIMITS.jsonBytesMax, (body) => {
    then(new JsonObject(parseJson(body), ''), body)
  })
}

/** Rejects conditional headers on routes that do not support them. Ignoring them would make the write unconditional. */
export function refuseConditions(headers: FastifyRequest['raw']['headers']): void {
  if (headers['if-match'] !== undefined || headers['if-none-match'] !== undefined)
    throw new QuorateError(
      'BAD_REQUEST',
      'If-Match and If-None-Match are supported only for single-key requests; remove them.',
    )
}
