// A protocol handler serves another protocol on this server's port: HTTP/2 connections, and requests under its JSON
// gateway path. The server depends only on these interfaces; the composition root connects the two.
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { QuorateError } from '../../api/errors.ts'
import type { ClientIdentity } from '../../api/usage.ts'
import type { MemoryBudget, Reservation } from '../budget/memory-budget.ts'
import type { ResponseOutput, ResponsePieces } from '../budget/output.ts'
import type { RequestActivity } from '../callers/request-activity.ts'
import type { Caller, TokenCredentials, NodeWithValues } from '../../node/facade.ts'
import type { RequestRecord } from './responses/request-meter.ts'
import type { CertificateLogin } from './connections/certificate-login.ts'
import type { TrackedConnection } from './connections/connections.ts'
import type { WatchConnections } from './connections/watch-connections.ts'
import type { StoreService } from './store-service.ts'

/** The measurements that a protocol handler records for one call. */
export type RequestMeasurement = Pick<
  RequestRecord,
  'isWaiting' | 'code' | 'timing' | 'countRejection' | 'markAsRead' | 'responded' | 'activity'
>

/** The services that the server provides to a protocol handler. */
export interface ProtocolHost {
  /** The node without permission checks. Use it only for information that every client may see. */
  readonly node: NodeWithValues
  readonly budget: MemoryBudget
  /** True from the announcement or the start of a shutdown. */
  readonly isLeaving?: () => boolean
  /** If present, membership changes must go through it, because they can affect other stores. */
  readonly stores?: StoreService | undefined
  /** Applies a client's permissions to the node. If `caller` is a socket, an exception in a node callback closes it. */
  nodeFor(credentials: TokenCredentials | undefined, caller?: Caller, forwardedFor?: string | string[]): NodeWithValues
  /**
   * Starts measuring a call. `name` becomes the route label in the metrics, so it must come from a small, fixed set.
   */
  measure(name: string, traceparent: string | undefined): RequestMeasurement
  /** Starts counting a call for its caller. */
  activityOf?(credentials: TokenCredentials | undefined, caller: Caller, headers: IncomingHttpHeaders): RequestActivity
  /** Logs an error that indicates a bug. */
  report(error: unknown): void
}

export interface ProtocolConnection {
  /** Set if all calls on this connection must be rejected because it lacks TLS or a client certificate. */
  readonly rejection: QuorateError | undefined
  /** Set if calls without a token log in with the client certificate. */
  readonly login?: CertificateLogin | undefined
  /** The local URL to which the client connected. */
  readonly localUrl: string
  /** The connection belongs in here while only watches keep it open. */
  readonly watches: Pick<WatchConnections, 'add' | 'delete'>
  /** Marks the connection as recently used. Call it for every request. */
  used(): void
  /** Logs an unexpected exception and closes the connection. */
  readonly abort: (error: unknown) => void
}

/** Callbacks for a streaming gateway response. */
export interface GatewayStreamEvents {
  /** The stream ends without waiting for an event, so a client that has half-closed the connection still gets it. */
  readonly isFinite: boolean
  /** Set if the stream only waits for changes. */
  readonly watcher: ClientIdentity | undefined
  /** The client has closed the connection. */
  readonly onGone: () => void
  /** The server is shutting down, and the stream must end. */
  readonly onShutdown: () => void
  /** The client certificate with which the request logged in has expired. */
  readonly onLoginExpired: () => void
}

/** A gateway request and its response, which is either one document or a stream of lines. */
export interface GatewayExchange {
  /** The part of the path after `/v3/`. */
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
  readonly caller: Caller
  readonly localUrl: string
  readonly measured: RequestMeasurement
  /** Closed when the response is sent or the client has disconnected. */
  readonly memory: Reservation
  respond(status: number, json: string): void
  /** Sends a successful response whose text is generated as the client reads it. */
  respondInChunks(json: ResponsePieces): void
  /**
   * Registers the stream. Call it before writing the first line. Throws OVERLOADED if the connection already has a
   * stream, or if there is no room for a watch.
   */
  listen(events: GatewayStreamEvents): void
  /** Sends the headers of a streaming response. */
  begin(): ResponseOutput
  end(lastLine?: string): void
  /** Logs an unexpected exception and closes the connection. */
  abort(error: unknown): void
}

export interface ProtocolHandler {
  /** Takes over an HTTP/2 connection permanently. The socket is paused, and none of its data has been consumed. */
  connect(socket: Socket, visit: ProtocolConnection): TrackedConnection
  /** Handles a gateway request. */
  respond(exchange: GatewayExchange): void
}

export type ProtocolHandlerFactory = (host: ProtocolHost) => ProtocolHandler
