// The steps shared by all writes: reading the body, proposing the command, and handling the results that any command
// can produce.
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import type { NodeFacade } from '../../node/facade.ts'
import type { HttpContext, EndpointCall } from './context.ts'
import { changeMetadataOf } from './parsing/change-metadata.ts'
import { dedupOf } from './parsing/idempotency.ts'
import { isQuorateError, type Responder } from './responses/responder.ts'
import { checkBodyLength, encodingError, readBody } from './parsing/body.ts'
import { timeoutMs, fenceOf } from './parsing/query.ts'
import { sendRejection, sendPreconditionFailed } from './responses/rejections.ts'
import type { FlatHeaders, HttpReply, HttpRequest, RequestHeaders } from './exchange.ts'

/**
 * Sends the response for a result that is neither a rejection nor a failed precondition. The response must include the
 * `extra` headers.
 */
export type ResultHandler = (result: CommandResult, extra: FlatHeaders) => void

const REPLAYED: FlatHeaders = ['Quorate-Replayed', 'true']
const NONE: FlatHeaders = []

type ResultOfKind<Kind> = Extract<CommandResult, { kind: Kind }>

/**
 * Proposes the command with the call's timeout, fence, change metadata and idempotency key. `onResult` responds to a
 * successful result.
 */
export function execute<Kind extends CommandResult['kind']>(
  { responder, request, reply, query, bytes }: EndpointCall,
  command: ClientCommand,
  kind: Kind,
  onResult: (result: ResultOfKind<Kind>, extra: FlatHeaders) => void,
): void {
  const complete = { ...command, ...fenceOf(query), ...changeMetadataOf(query), ...dedupOf(request, bytes) }
  propose(responder, request, reply, complete, timeoutMs(query), (result, extra) => {
    if (result.kind !== kind) throw unexpected(result, command.op)
    onResult(result as ResultOfKind<Kind>, extra)
  })
}

/** Like `execute`, for the usual response: a JSON document at the revision of the result. */
export function submit<Kind extends CommandResult['kind']>(
  call: EndpointCall,
  command: ClientCommand,
  kind: Kind,
  documentOf: (result: ResultOfKind<Kind>) => object,
): void {
  execute(call, command, kind, (result, extra) =>
    call.responder.json(call.reply, call.status, documentOf(result), result.revision, extra),
  )
}

/** Proposes the command and sends the response. */
export function propose(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  command: ClientCommand,
  timeoutMs: number,
  onResult: ResultHandler,
): void {
  responder.valuesFor(reply).write(command, timeoutMs, (outcome, timing) => {
    request.record.timing = timing
    handleOutcome(responder, request, reply, outcome, onResult)
  })
}

export function handleOutcome(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  outcome: CommandResult | QuorateError,
  onResult: ResultHandler,
  onRejection?: (result: Extract<CommandResult, { kind: 'refused' }>, extra: FlatHeaders) => void,
): void {
  responder.guarded(request, reply, () => {
    if (isQuorateError(outcome)) throw outcome
    const isReplayed = outcome.kind === 'replayed'
    const result = isReplayed ? outcome.result : outcome
    const extra = isReplayed ? REPLAYED : NONE
    if (result.kind === 'refused' && onRejection !== undefined) onRejection(result, extra)
    else if (result.kind === 'refused') sendRejection(responder, reply, result, extra)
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
export const afterBody: typeof afterAnyBody = (context, request, reply, bytesMax, then) => {
  const error = encodingError(request.headers)
  if (error === undefined) return afterAnyBody(context, request, reply, bytesMax, then)
  if (Number(request.headers['content-length']) > 0) throw error
  afterAnyBody(context, request, reply, bytesMax, (body) => {
    if (body.length > 0) throw error
    then(body)
  })
}

/** Like `afterBody`, but ignores the declared encodings. The body must not be stored. */
export function afterAnyBody(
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
  if (hasBody) afterAnyBody(context, request, reply, bytesMax, then)
  else then()
}

/**
 * Like `afterBody`, for a body that must have a certain format. `checkFormat` throws if the headers declare another.
 * It is skipped for an empty body, to which some libraries add their default content type.
 */
export function afterFormattedBody(
  { context, request, reply }: EndpointCall,
  bytesMax: number,
  checkFormat: (headers: RequestHeaders) => void,
  then: (body: Uint8Array) => void,
): void {
  const { headers } = request
  // Without a declared length, only reading the body shows whether it is empty.
  const isCheckedFirst = Number(headers['content-length']) > 0
  if (isCheckedFirst) checkFormat(headers)
  afterBody(context, request, reply, bytesMax, (body) => {
    if (!isCheckedFirst && body.length > 0) checkFormat(headers)
    then(body)
  })
}

/** Responds with the document that a promise resolves with, or with its error. */
export function respondWith({ responder, request, reply, status }: EndpointCall, document: Promise<object>): void {
  responder.whenResolved(request, reply, document, (found) => responder.json(reply, status, found))
}

/** Returns a view of the node that enforces the permissions of the call's client. */
export const nodeOf = ({ responder, request }: EndpointCall): NodeFacade => responder.nodeFor(request)
