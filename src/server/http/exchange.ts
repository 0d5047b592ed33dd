// The request and response types that route handlers take. Three adapters provide them: Fastify
// (ingress/fastify-adapter.ts), the fast path (ingress/fast-path.ts) and the in-memory server of embedded nodes.
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { ErrorCode } from '../../api/errors.ts'
import type { LimitName } from '../../api/overload.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import type { RequestActivity } from '../callers/request-activity.ts'
import type { Caller, RequestTiming } from '../../node/facade.ts'

/** The methods that endpoints can have, in the order of the `Allow` header. Every path supports OPTIONS. */
export const ALL_METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'OPTIONS']

/** Request headers by lowercase name. An adapter may share one object between requests. */
export type RequestHeaders = Readonly<IncomingHttpHeaders>

/** Header names and values, alternating. */
export type FlatHeaders = string[]

/** The connection that carries a request. For a network client, it is the socket. */
export interface HttpConnection extends Caller {
  readonly destroyed: boolean
  /** The client has closed or half-closed the connection. */
  readonly readableEnded?: boolean
  readonly localAddress?: string | undefined
  readonly localPort?: number | undefined
  on(event: 'close', listener: () => void): unknown
  removeListener(event: 'close', listener: () => void): unknown
}

/** Receives a request body. */
export interface BodySink {
  onData(chunk: Uint8Array): void
  onEnd(): void
  /** No more data will arrive. If `onEnd` has not been called, the body is truncated. */
  onClose(): void
}

/** A request body that may still be arriving. It is discarded unless the handler calls `start` before it returns. */
export interface BodyStream {
  /** Also sends `100 Continue`, if the client is waiting for it. */
  start(sink: BodySink): void
  pause(): void
  resume(): void
}

/** A request as an adapter has parsed it. */
export interface IncomingRequest {
  readonly method: string
  /** The request target, verbatim. */
  readonly target: string
  /** The declared path, as returned by `routeOf`. */
  readonly route: string
  readonly headers: RequestHeaders
  readonly connection: HttpConnection
  /** Handlers read it with `afterBody`, which enforces the size limit and reserves memory for a stream. */
  readonly body: Uint8Array | BodyStream
}

/** Collects the measurements of one request, for metrics, traces and the slow-request log. */
export interface RequestRecorder {
  /** True if the request blocks by design. Its duration is then excluded from the latency histogram. */
  isWaiting: boolean
  code: ErrorCode | 'OK'
  /** The timing of the request's phases, if the node reported it. */
  timing: RequestTiming | undefined
  /** Undefined if the request does not count for any caller, like a health check. */
  activity?: RequestActivity | undefined
  /** Counts a rejection by `limit`, if there is one. A batch or a stream can have several. */
  countRejection(limit: LimitName | undefined): void
  countBatchItem(access: 'read' | 'write'): void
  /** Counts a POST request as a read. Call it at most once. */
  markAsRead(): void
  /** Restarts the timer once the body is complete, so that upload time is not measured. */
  arrived(): void
  /** Records that the response, or the headers of a stream, have been sent. Only the first call counts. */
  responded(): void
}

export interface HttpRequest extends IncomingRequest {
  readonly record: RequestRecorder
  /** The request's reservation in the memory budget, created on first use. */
  memory: Reservation | undefined
}

/**
 * The response to one request. It is written either with `send`, or with `writeHead`, `write` and `end`. Handlers
 * normally use the responder, which adds the common headers and applies the memory budget.
 */
export interface HttpReply {
  readonly request: HttpRequest
  readonly headersSent: boolean
  /** The connection has closed. */
  readonly destroyed: boolean
  /** The response is buffered behind that of an earlier request on the same connection. */
  readonly isQueued: boolean
  /** Bytes that have been written but not yet passed to the operating system. */
  readonly unsentBytes: number
  /**
   * The socket of a chunked response, to which framed chunks may be written directly. Node's server must not offer it,
   * because it buffers chunks itself, which a direct write would overtake.
   */
  readonly chunkedSocket?: Socket | undefined
  /** Adds a header to whichever response is sent later. */
  setHeader(name: string, value: string): void
  /** Sends a complete response. A string body is encoded as latin1, one byte per code unit. */
  send(status: number, headers: FlatHeaders, body: string | Uint8Array | undefined): void
  /** Starts a streamed response. The headers are sent with the first chunk, or by `flushHeaders`. */
  writeHead(status: number, headers: FlatHeaders): void
  flushHeaders(): void
  /** A string is encoded as UTF-8. Returns false if the caller should wait for `drain`. */
  write(chunk: string | Uint8Array): boolean
  once(event: 'drain', listener: () => void): void
  /** Ends a streamed response. `text` is encoded as UTF-8. */
  end(text?: string): void
  /** Calls the listener when a response that has ended has no unsent bytes left. */
  onFlushed(listener: () => void): void
  /** Announces that the response may take this long, and that the wait must end if the client disconnects. */
  allowIdle(idleMs: number): void
  /** Closes the connection, so that the client sees the response as incomplete. */
  abort(): void
}
