// Serves the HTTP API to clients in the same process, using the regular route handlers without a socket. Requests and
// responses are in-memory objects that implement only the parts of Node's objects that the handlers use.
import { EventEmitter } from 'node:events'
import { QuorateError } from '../../api/errors.ts'
import type { RoutePath } from '../../api/routes.ts'
import { MemoryBudget } from '../budget/memory-budget.ts'
import type { TransportRequest } from '../../client/network/transport.ts'
import { Responder } from '../http/responses/responder.ts'
import { RequestMeter } from '../http/responses/request-meter.ts'
import type { HttpAppOptions } from '../http/app.ts'
import { StreamRegistry } from '../http/connections/streams.ts'
import { systemAfter } from '../http/context.ts'
import type { RouteHandler, HttpContext } from '../http/context.ts'
import { handlersOf, randomLeaseId } from '../http/handlers.ts'
import type { RouteHandlers, MethodHandlers } from '../http/handlers.ts'
import { BodyReader, Continuations } from '../http/parsing/body.ts'
import { routeOf } from '../http/parsing/target.ts'
import type { Logger } from '../../node/ports.ts'
import type { QuorateNode } from '../../node/quorate-node.ts'

type Request = Parameters<RouteHandler>[0]
type Reply = Parameters<RouteHandler>[1]

/** Receives a response. */
export interface ResponseSink {
  onHead(status: number, headers: Readonly<Record<string, string>>): void
  /** Returns false to apply backpressure. The receiver then calls `resume` when it can accept more. */
  onChunk(bytes: Uint8Array): boolean
  onEnd(): void
  /** The connection closed before the response was complete. */
  onBreak(): void
}

export interface ServedRequest {
  resume(): void
  /** Reports that the client has disconnected. */
  hangUp(): void
}

export interface MemoryServerOptions extends Pick<HttpAppOptions, 'versions' | 'backupStatus' | 'metrics'> {
  readonly node: QuorateNode
  readonly logger: Logger
  readonly after?: HttpContext['after']
  /** Wall-clock time, in milliseconds since the Unix epoch. */
  readonly wallMs?: () => number
}

/** Each start of a node creates a new instance. */
export class MemoryServer {
  readonly #responder: Responder
  readonly #handlers: RouteHandlers
  readonly #streams = new StreamRegistry()
  readonly #open = new Set<MemoryConnection>()

  constructor(options: MemoryServerOptions) {
    const { node, logger, after = systemAfter, wallMs = Date.now } = options
    // The responder calls only the methods that `Logger` has.
    const log = logger as HttpAppOptions['log']
    this.#responder = new Responder({
      node,
      nodeFor: (credentials, caller) => node.nodeFor(credentials, caller),
      log,
      budget: new MemoryBudget(after),
    })
    const parts = { responder: this.#responder, bodies: new BodyReader(), continuations: new Continuations() }
    const context = { ...parts, streams: this.#streams, newLeaseId: randomLeaseId, after, wallMs }
    this.#handlers = handlersOf(context, options, new RequestMeter())
  }

  /** Rejects new requests and closes streams, telling each client where to resume. */
  drain(): void {
    this.#responder.drain()
    this.#streams.drain()
  }

  /** Drops all connections, as if the process had been killed. */
  kill(): void {
    for (const connection of this.#open) connection.disconnect()
  }

  serve({ method, path, headers, body }: TransportRequest, sink: ResponseSink): ServedRequest {
    const connection = new MemoryConnection(sink, () => this.#open.delete(connection))
    this.#open.add(connection)
    const length = body === undefined ? {} : { 'content-length': String(body.length) }
    const parts = { method, url: path, headers: { ...headers, ...length }, socket: connection.socket, resume: () => {} }
    const raw = Object.assign(new EventEmitter(), parts)
    const request = { method, originalUrl: path, raw } as unknown as Request
    const reply = { raw: connection, request, hijack: () => {} } as unknown as Reply
    try {
      this.#handlerOf(method, path)(request, reply)
      if (body !== undefined) raw.emit('data', Buffer.from(body))
      raw.emit('end')
    } catch (error) {
      this.#responder.fail(request, reply, error)
    }
    return { resume: () => void connection.emit('drain'), hangUp: () => connection.close() }
  }

  #handlerOf(method: string, path: string): RouteHandler {
    if (this.#responder.isDraining)
      throw new QuorateError('SHUTTING_DOWN', 'This node is shutting down; retry on another node.')
    const methods = this.#handlers[routeOf(path) as RoutePath] as MethodHandlers | undefined
    const handler = methods?.[method.toLowerCase() as keyof MethodHandlers]
    if (handler !== undefined) return handler
    if (methods === undefined) throw new QuorateError('NOT_FOUND', 'Unknown path.')
    throw new QuorateError('METHOD_NOT_ALLOWED', `This path does not allow the method ${method}.`)
  }
}

/** A response with a dedicated connection. Writes go directly to the sink. */
class MemoryConnection extends EventEmitter {
  headersSent = false
  destroyed = false
  /** Emits `close` when the client disconnects. */
  readonly socket = Object.assign(new EventEmitter(), { destroyed: false })
  readonly #sink: ResponseSink
  readonly #onFinished: () => void

  constructor(sink: ResponseSink, onFinished: () => void) {
    super()
    this.#sink = sink
    this.#onFinished = onFinished
  }

  writeHead(status: number, flat: readonly string[]): this {
    this.headersSent = true
    const headers: Record<string, string> = {}
    for (let at = 0; at < flat.length; at += 2) headers[flat[at]!.toLowerCase()] = flat[at + 1]!
    if (!this.destroyed) this.#sink.onHead(status, headers)
    return this
  }

  flushHeaders(): void {}

  write(chunk: string | Uint8Array): boolean {
    return this.destroyed || this.#sink.onChunk(bytesOf(chunk))
  }

  end(chunk?: string | Uint8Array, encoding?: BufferEncoding): void {
    if (this.destroyed) return
    if (chunk !== undefined && chunk.length > 0) this.#sink.onChunk(bytesOf(chunk, encoding))
    this.#sink.onEnd()
    this.#onFinished()
  }

  /** Aborts the response from the server side. */
  destroy(): void {
    this.disconnect()
  }

  disconnect(): void {
    if (this.socket.destroyed) return
    this.#sink.onBreak()
    this.close()
  }

  close(): void {
    if (this.socket.destroyed) return
    this.socket.destroyed = true
    this.destroyed = true
    this.#onFinished()
    this.socket.emit('close')
  }
}

const bytesOf = (chunk: string | Uint8Array, encoding?: BufferEncoding): Uint8Array =>
  typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
