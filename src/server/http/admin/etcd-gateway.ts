// Passes requests under /v3/ to the protocol handler that implements etcd's JSON gateway.
import type { IncomingHttpHeaders } from 'node:http'
import { QuorateError } from '../../../api/errors.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import type { ResponseOutput, ResponsePieces } from '../../budget/output.ts'
import { asBuffer } from '../../../lib/bytes.ts'
import type { Caller } from '../../../node/facade.ts'
import { afterAnyBody } from '../commands.ts'
import { allowIdle, type StreamRegistration } from '../connections/streams.ts'
import { localUrl } from '../connections/local-url.ts'
import type { HttpContext } from '../context.ts'
import { endpoint } from '../endpoint.ts'
import type { GatewayExchange, GatewayStreamEvents, RequestMeasurement } from '../protocol-handler.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { gatewayPathOf } from '../parsing/target.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'

export const gatewayEndpoint = endpoint({
  method: 'POST',
  path: '/v3/{call}',
  summary: 'Call the JSON gateway, which etcd documents',
  permission: { byNode: 'that of the call' },
  changes: 'other',
  isLenient: true,
  isUnlisted: true,
  responses: { 200: { description: 'The response of the call' } },
  handle({ context, request, reply }) {
    const { gateway } = context.services
    if (gateway === undefined) throw new QuorateError('NOT_FOUND', 'This node does not serve the etcd API.')
    // A compressed body fails as invalid JSON, in the gateway's own format.
    afterAnyBody(context, request, reply, HTTP_LIMITS.gatewayBytesMax, (body) =>
      gateway.respond(new HttpExchange(context, request, reply, asBuffer(body).toString())),
    )
  },
})

class HttpExchange implements GatewayExchange {
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
  readonly caller: Caller
  readonly localUrl: string
  readonly memory: Reservation
  readonly #context: HttpContext
  readonly #request: HttpRequest
  readonly #reply: HttpReply
  #hasBegun = false
  #registration: StreamRegistration | undefined

  constructor(context: HttpContext, request: HttpRequest, reply: HttpReply, body: string) {
    const { headers, connection } = request
    this.path = gatewayPathOf(request.target) ?? ''
    this.headers = headers
    this.body = body
    this.caller = connection
    this.localUrl = localUrl(connection)
    this.memory = context.responder.memory.of(reply)
    this.#context = context
    this.#request = request
    this.#reply = reply
  }

  get measured(): RequestMeasurement {
    return this.#request.record
  }

  respond(status: number, json: string): void {
    this.#registration?.leave()
    this.#context.responder.jsonText(this.#reply, status, json)
  }

  respondInChunks(json: ResponsePieces): void {
    this.#context.responder.jsonStream(this.#reply, 200, json)
  }

  listen({ isFinite, watcher, onGone, onShutdown, onLoginExpired }: GatewayStreamEvents): void {
    const handlers = { onGone, onDrain: onShutdown, onLoginExpired }
    this.#registration = this.#context.streams.register(this.#request, handlers, watcher)
    if (!isFinite) allowIdle(this.#reply)
  }

  begin(): ResponseOutput {
    this.#context.responder.beginEvents(this.#reply, 'application/json')
    this.#hasBegun = true
    return this.#reply
  }

  end(lastLine?: string): void {
    this.#registration?.leave()
    if (this.#hasBegun) this.#context.responder.end(this.#reply, lastLine)
    else this.respond(200, '{}')
  }

  abort(error: unknown): void {
    this.#context.responder.abort(this.caller, error)
  }
}
