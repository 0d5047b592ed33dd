// The route handler type, and the context shared by all handlers of a server.
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { LeaseId } from '../../api/commands.ts'
import type { BodyReader, Continuations } from './parsing/body.ts'
import type { Responder } from './responses/responder.ts'
import type { StreamRegistry } from './connections/streams.ts'

export type RouteHandler = (request: FastifyRequest, reply: FastifyReply) => void

export interface HttpContext {
  readonly responder: Responder
  readonly bodies: BodyReader
  readonly continuations: Continuations
  readonly streams: StreamRegistry
  /** Generates a lease id when the client does not supply one. */
  readonly newLeaseId: () => LeaseId
  /** Returns Unix time in milliseconds, used to resolve relative times such as `2h`. */
  readonly wallMs: () => number
  /** Schedules a one-shot timer. */
  readonly after: (delayMs: number, callback: () => void) => { cancel(): void }
}

/** Implements `after` with the system timers. */
export const systemAfter: HttpContext['after'] = (delayMs, callback) => {
  const timer = setTimeout(callback, delayMs)
  return { cancel: () => clearTimeout(timer) }
}
