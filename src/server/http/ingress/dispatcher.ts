// The entry point that all adapters share. It starts measuring a request, runs the guard and calls the handler, so
// these steps do not depend on how the request arrived.
import { assert } from '../../../lib/assert.ts'
import { RequestActivity } from '../../callers/request-activity.ts'
import type { Sender } from '../../callers/sender.ts'
import type { HttpContext } from '../context.ts'
import type { HttpEndpoint } from '../endpoint.ts'
import type { HttpReply, HttpRequest, IncomingRequest } from '../exchange.ts'
import { KEY_ROUTE } from '../parsing/target.ts'
import { RequestRecord, type RequestMeter } from '../responses/request-meter.ts'
import type { Responder } from '../responses/responder.ts'
import { ENDPOINTS, ROUTES, variantOf } from '../routes.ts'
import type { RequestGuard } from './guard.ts'
import { handlerOf, type RouteHandler } from './invoke.ts'

/** Health checks and the files of the web UI. They are requested without a token, even by callers that have one. */
const PUBLIC_ROUTES = new Set(ENDPOINTS.filter(({ permission }) => permission === 'none').map(({ path }) => path))

export class Dispatcher {
  /** The handlers by declared path and method. */
  readonly routes: ReadonlyMap<string, ReadonlyMap<string, RouteHandler>>
  readonly #responder: Responder
  readonly #meter: RequestMeter
  readonly #guard: RequestGuard

  constructor(context: HttpContext, guard: RequestGuard) {
    const { responder, meter } = context
    const handlersOf = (methods: Map<string, HttpEndpoint[]>) =>
      new Map([...methods].map(([method, variants]) => [method, handlerOfVariants(variants, context)]))
    this.routes = new Map([...ROUTES].map(([path, methods]) => [path, handlersOf(methods)]))
    this.#responder = responder
    this.#meter = meter
    this.#guard = guard
    // The metrics of the most common requests exist from the first scrape.
    for (const method of ['GET', 'PUT', 'DELETE']) meter.countsOf(KEY_ROUTE, method)
    meter.countsOf('/v1/batch', 'POST')
  }

  /**
   * Starts measuring a request. The adapter then creates its reply and calls `serve` or `reject`.
   * @param last The sender of the connection's previous request, if that had the same headers. It saves a lookup.
   */
  receive({ method, target, route, headers, connection, body }: IncomingRequest, last?: Sender): HttpRequest {
    const record = new RequestRecord(this.#meter)
    record.begin(this.#meter.countsOf(route, method), target, headers['traceparent'] as string | undefined)
    if (method !== 'OPTIONS' && !PUBLIC_ROUTES.has(route)) {
      const sender = last === undefined || last.isSpent ? this.#responder.senderOf(connection, headers) : last
      record.activity = new RequestActivity(this.#meter.callers, sender)
    }
    return { method, target, route, headers, connection, body, record, memory: undefined }
  }

  /** Never throws: an error is sent as the response. An adapter with its own router passes the handler. */
  serve(reply: HttpReply, handler = this.routes.get(reply.request.route)?.get(reply.request.method)): void {
    const { request } = reply
    try {
      const isCrossOrigin = this.#guard.check(request, reply)
      if (handler === undefined) this.#guard.handleUnrouted(request, reply, isCrossOrigin)
      else handler(request, reply)
    } catch (error) {
      this.#responder.fail(request, reply, error)
    }
  }

  /** Responds to a request that the adapter has found to be invalid. */
  reject(reply: HttpReply, error: Error): void {
    this.#responder.fail(reply.request, reply, error)
  }
}

function handlerOfVariants(variants: readonly HttpEndpoint[], context: HttpContext): RouteHandler {
  const defaults = variants.filter(({ when }) => when === undefined)
  assert(defaults.length === 1, 'each method of a path needs exactly one endpoint without `when`')
  if (variants.length === 1) return handlerOf(variants[0]!, context)
  const handlers = new Map(variants.map((one) => [one, handlerOf(one, context)]))
  return (request, reply) => handlers.get(variantOf(variants, request.target)!)!(request, reply)
}
