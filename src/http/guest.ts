// A guest serves clients of another protocol on the port of this server: connections over HTTP/2, and requests below the path of its gateway.
// The server knows it by this interface only, and the composition root joins them.
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { QuorateError } from '../api/errors.ts'
import type { MemoryBudget, Reservation } from '../budget/memory-budget.ts'
import type { Output, Pieces } from '../budget/output.ts'
import type { Caller, Credentials, NodeFacade } from '../node/facade.ts'
import type { RequestRecord } from './answers/request-meter.ts'
import type { Served } from './connections/connections.ts'

/** What is measured of a call of the guest. */
export type Measured = Pick<RequestRecord, 'isWaiting' | 'code' | 'course' | 'answered'>

/** What the server gives its guest. */
export interface Host {
  /** For facts that need no permission. */
  readonly node: NodeFacade
  readonly budget: MemoryBudget
  /** If `caller` is a socket, an exception in a callback of the node closes it. */
  nodeFor(credentials: Credentials | undefined, caller?: Caller): NodeFacade
  /** A call begins. `name` stands for its route in the metrics, so there may be only a few. */
  measure(name: string, traceparent: string | undefined): Measured
  /** Logs an error that is a bug. */
  report(error: unknown): void
}

export interface Visit {
  /** Why nothing may be asked over this connection: it needs https or a client certificate. */
  readonly refusal: QuorateError | undefined
  /** The address by which the client has reached this node. */
  readonly localUrl: string
  /** Call it for each request. */
  used(): void
  /** Logs an unexpected exception and closes the connection. */
  readonly abort: (error: unknown) => void
}

/** What happens to a stream. */
export interface ExchangeEvents {
  /** The client has closed the connection. */
  readonly onGone: () => void
  /** The server shuts down: end the stream. */
  readonly onShutdown: () => void
}

/** A request of the gateway, and its answer: a whole one, or a stream of lines. */
export interface Exchange {
  /** Behind `/v3/`. */
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
  readonly caller: Caller
  readonly localUrl: string
  readonly measured: Measured
  /** Closed when the response is sent or the client has disconnected. */
  readonly memory: Reservation
  answer(status: number, json: string): void
  /** Sends a successful response whose text is produced as the client reads it. */
  answerInPieces(json: Pieces): void
  /** Call it before the first line. Throws OVERLOADED. */
  listen(events: ExchangeEvents): void
  /** Begins a stream of lines. */
  begin(): Output
  end(lastLine?: string): void
  /** Logs an unexpected exception and closes the connection. */
  abort(error: unknown): void
}

export interface Guest {
  /** Serves a connection that begins with HTTP/2, for good. The socket is paused, and nothing of it has been read. */
  connect(socket: Socket, visit: Visit): Served
  /** Answers a request of its gateway. */
  answer(exchange: Exchange): void
}

export type OpenGuest = (host: Host) => Guest
