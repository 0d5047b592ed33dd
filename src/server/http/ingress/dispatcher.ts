// The entry point that all adapters share. It starts measuring a request, runs the guard and calls the handler, so
// these steps do not depend on how the request arrived.
import { KEY_ROUTE, ROUTES, type RoutePath } from '../../../api/routes.ts'
import { assert } from '../../../lib/assert.ts'
import type { MethodHandlers, RouteHandler, RouteHandlers } from '../context.ts'
import type { HttpReply, HttpRequest, IncomingRequest } from '../exchange.ts'
import { RequestRecord, type RequestMeter } from '../responses/request-meter.ts'
import type { Responder } from '../responses/responder.ts'
import type { RequestGuard } from './guard.ts'

export interface DispatcherOptions {
  readonly responder: Responder
  readonly meter: RequestMeter
  readonly guard: RequestGuard
  readonly handlers: RouteHandlers
}

export class Dispatcher {
  /** The handlers by internal path and method. */
  readonly routes: ReadonlyMap<string, ReadonlyMap<string, RouteHandler>>
  readonly #responder: Responder
  readonly #meter: RequestMeter
  readonly #guard: RequestGuard

  constructor({ responder, meter, guard, handlers }: DispatcherOptions) {
    this.routes = new Map(Object.keys(ROUTES).map((path) => [path, methodsOf(path as RoutePath, handlers)]))
    this.#responder = responder
    this.#meter = meter
    this.#guard = guard
    // The metrics of the most common requests exist from the first scrape.
    for (const method of ['GET', 'PUT', 'DELETE']) meter.countsOf(KEY_ROUTE, method)
    meter.countsOf('/v1/batch', 'POST')
  }

  /** Starts measuring a request. The adapter then creates its reply and calls `serve` or `reject`. */
  receive({ method, target, route, headers, connection, body }: IncomingRequest): HttpRequest {
    const record = new RequestRecord(this.#meter)
    record.begin(this.#meter.countsOf(route, method), target, headers['traceparent'] as string | undefined)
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

/** HEAD uses the GET handler, and the responder omits the body. */
function methodsOf(path: RoutePath, handlers: RouteHandlers): ReadonlyMap<string, RouteHandler> {
  const methods = new Map<string, RouteHandler>()
  for (const method of ROUTES[path]) {
    const handler = handlers[path][method === 'HEAD' ? 'get' : (method.toLowerCase() as keyof MethodHandlers)]
    assert(handler !== undefined, `${method} ${path} has no handler`)
    methods.set(method, handler)
  }
  return methods
}
