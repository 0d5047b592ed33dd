// The client transport for a node in the same process. It passes requests to a `MemoryServer` without sockets.
import {
  TransportError,
  type Transport,
  type TransportFailure,
  type TransportRequest,
  type TransportResponse,
  type TransportStream,
} from '../../client/connection/transport.ts'
import type { ResponseSink, ServedRequest } from './memory-server.ts'

export interface MemoryHttpServer {
  serve(request: TransportRequest, sink: ResponseSink): ServedRequest
}

/** The in-memory network between clients and nodes. */
export interface MemoryHttpNetwork {
  /** Returns undefined if no server is listening at the endpoint. */
  serverAt(endpoint: string): MemoryHttpServer | undefined
  /** Schedules the delivery of a request or of part of a response. Calls `arrive` asynchronously. */
  deliver(endpoint: string, arrive: () => void): void
  /** Returns true to drop the response to this successful request. */
  dropsResponse?(request: TransportRequest): boolean
}

/** The node pauses a stream when this many bytes are unread. */
const WAITING_BYTES_MAX = 1024 * 1024

export class MemoryHttp implements Transport {
  readonly #network: MemoryHttpNetwork
  readonly #exchanges = new Set<Exchange>()

  constructor(network: MemoryHttpNetwork) {
    this.#network = network
  }

  send(request: TransportRequest): Promise<TransportResponse> {
    return new Promise((resolve, reject) => {
      const chunks: Uint8Array[] = []
      let head = { status: 0, headers: {} }
      const exchange = this.#open(request, reject)
      exchange.begin({
        onHead: (status, headers) => void (head = { status, headers }),
        onChunk: (bytes) => chunks.push(bytes) > 0,
        onEnd: () =>
          exchange.deliver(() => {
            if (head.status < 400 && this.#network.dropsResponse?.(request) === true)
              exchange.fail('broken', 'the connection was lost before the response')
            else if (exchange.end())
              resolve({ ...head, body: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks) })
          }),
        onBreak: () => exchange.lost(),
      })
    })
  }

  stream(request: TransportRequest): Promise<TransportStream> {
    return new Promise((resolve, reject) => {
      const body = new StreamBody(() => exchange.resume())
      const exchange = this.#open(request, (error) => {
        reject(error)
        body.end(error)
      })
      exchange.begin({
        onHead: (status, headers) =>
          exchange.deliver(() => resolve({ status, headers, body, close: () => exchange.abort() })),
        onChunk: (bytes) => {
          exchange.deliver(() => body.arrived(bytes))
          return body.sent(bytes)
        },
        onEnd: () =>
          exchange.deliver(() => {
            if (exchange.end()) body.end()
          }),
        onBreak: () => exchange.lost(),
      })
    })
  }

  /** Aborts all requests in progress. */
  abortAll(): void {
    for (const exchange of this.#exchanges) exchange.abort()
  }

  /** Leaves all requests in progress pending forever, as if the client's process had died. */
  abandonAll(): void {
    for (const exchange of this.#exchanges) exchange.end()
  }

  async close(): Promise<void> {
    this.abortAll()
  }

  #open(request: TransportRequest, reject: (error: TransportError) => void): Exchange {
    const exchange = new Exchange(this.#network, request, {
      reject,
      leave: () => void this.#exchanges.delete(exchange),
    })
    this.#exchanges.add(exchange)
    return exchange
  }
}

interface ExchangeCallbacks {
  reject(error: TransportError): void
  leave(): void
}

/** One request and its response. */
class Exchange {
  readonly #network: MemoryHttpNetwork
  readonly #request: TransportRequest
  readonly #end: ExchangeCallbacks
  /** Pending deliveries in FIFO order, so that later parts cannot overtake earlier ones when the delay decreases. */
  readonly #inTransit: (() => void)[] = []
  #served: ServedRequest | undefined
  #isFinished = false

  constructor(network: MemoryHttpNetwork, request: TransportRequest, end: ExchangeCallbacks) {
    this.#network = network
    this.#request = request
    this.#end = end
  }

  begin(sink: ResponseSink): void {
    const { cancellation, endpoint } = this.#request
    cancellation.onCancel = () => this.abort()
    if (cancellation.isCancelled) return this.abort()
    this.deliver(() => {
      const server = this.#network.serverAt(endpoint)
      if (server === undefined) this.fail('not-sent', `${endpoint} cannot be reached: no node is listening`)
      else this.#served = server.serve(this.#request, sink)
    })
  }

  /** Schedules a delivery, which is discarded if the exchange finishes first. */
  deliver(arrive: () => void): void {
    this.#inTransit.push(arrive)
    this.#network.deliver(this.#request.endpoint, () => {
      const next = this.#inTransit.shift()
      if (!this.#isFinished) next?.()
    })
  }

  resume(): void {
    this.#served?.resume()
  }

  /** Marks the exchange as finished. Returns false if it already was. */
  end(): boolean {
    if (this.#isFinished) return false
    this.#isFinished = true
    this.#request.cancellation.onCancel = undefined
    this.#end.leave()
    return true
  }

  fail(kind: TransportFailure, message: string): void {
    if (this.end()) this.#end.reject(new TransportError(kind, message))
  }

  lost(): void {
    this.deliver(() => this.fail('broken', 'the connection closed before the response was complete'))
  }

  /** Aborts the exchange from the client side. */
  abort(): void {
    if (this.#isFinished) return
    this.fail(this.#served === undefined ? 'not-sent' : 'broken', 'the request was cancelled')
    this.#served?.hangUp()
  }
}

/** The body of a streaming response, with backpressure. */
class StreamBody implements AsyncIterable<Uint8Array> {
  readonly #onDrain: () => void
  readonly #chunks: Uint8Array[] = []
  /** Bytes that the node has sent and the client has not read. */
  #waitingBytes = 0
  #isPaused = false
  #outcome: { readonly error: TransportError | undefined } | undefined
  #wake: (() => void) | undefined

  constructor(onDrain: () => void) {
    this.#onDrain = onDrain
  }

  /** Counts bytes that the node has sent. Returns false if the node must pause. */
  sent({ length }: Uint8Array): boolean {
    this.#waitingBytes += length
    this.#isPaused = this.#waitingBytes >= WAITING_BYTES_MAX
    return !this.#isPaused
  }

  arrived(bytes: Uint8Array): void {
    this.#chunks.push(bytes)
    this.#wake?.()
  }

  end(error?: TransportError): void {
    this.#outcome ??= { error }
    this.#wake?.()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      const chunk = this.#chunks.shift()
      if (chunk !== undefined) {
        this.#read(chunk)
        yield chunk
      } else if (this.#outcome === undefined) await new Promise<void>((resolve) => (this.#wake = resolve))
      else if (this.#outcome.error === undefined) return
      else throw this.#outcome.error
    }
  }

  #read({ length }: Uint8Array): void {
    this.#waitingBytes -= length
    if (!this.#isPaused || this.#waitingBytes > WAITING_BYTES_MAX / 2) return
    this.#isPaused = false
    this.#onDrain()
  }
}
