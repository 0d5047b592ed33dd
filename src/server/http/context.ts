// The route handler type, and the context shared by all handlers of a server.
import type { Timers } from '../../lib/timers.ts'
import type { LeaseId } from '../../api/commands.ts'
import type { RoutePath } from '../../api/routes.ts'
import type { Responder } from './responses/responder.ts'
import type { StreamRegistry } from './connections/streams.ts'
import type { HttpReply, HttpRequest } from './exchange.ts'

export type RouteHandler = (request: HttpRequest, reply: HttpReply) => void

export interface MethodHandlers {
  readonly get?: RouteHandler
  readonly put?: RouteHandler
  readonly post?: RouteHandler
  readonly delete?: RouteHandler
}

export type RouteHandlers = Readonly<Record<RoutePath, MethodHandlers>>

export interface HttpContext {
  readonly responder: Responder
  readonly streams: StreamRegistry
  /** Generates a lease id when the client does not supply one. */
  readonly newLeaseId: () => LeaseId
  /** Returns Unix time in milliseconds, used to resolve relative times such as `2h`. */
  readonly wallMs: () => number
  readonly after: Timers['after']
  /** Calls back once all requests that have already arrived are read. */
  readonly afterInput: (callback: () => void) => void
}
