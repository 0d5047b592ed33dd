// The client transport for a node in the same process. It passes requests to a `MemoryServer` without sockets.
import { TransportError } from '../client/network/transport.ts'
import type {
  Transport,
  TransportFailure,
  TransportRequest,
  TransportResponse,
  TransportStream,
} from '../client/network/transport.ts'
import type { AnswerSink, MemoryEdge, ServedRequest } from './memory-edge.ts'

/** The in-memory network between clients and nodes. */
export interface Wire {
  /** Returns undefined if no server is listening at the endpoint. */
  edgeAt(endpoint: string): MemoryEdge | undefined
  /** Schedules the delivery of a request or of part of a response. Calls `arrive` asynchronously. */
  carry(endpoint: string, arrive: () => void): void
  /** Returns true to drop the response to this successful request. */
  losesAnswer?(request: TransportRequest): boolean
}

/** The node pauses a stream when this many bytes are unread. */
const WAITING_BYTES_MAX = 1024 * 1024

export class MemoryHttp implements Transport {
  readonly #wire: Wire
  readonly #exchanges = new Set<Exchange>()

  constructor(wire: Wire) {
    this.#wire = wire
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
          exchange.carry(() => {
            if (head.status < 400 && this.#wire.losesAnswer?.(request) === true)
              exchange.fail('broken', 'the connection was lost before the answer')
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
          exchange.carry(() => resolve({ status, headers, body, close: () => exchange.abort() })),
        onChunk: (bytes) => {
          exchange.carry(() => body.arrived(bytes))
          return body.sent(bytes)
        },
        onEnd: () =>
          exchange.carry(() => {
            if (exchange.end()) body.end()
          }),
        onBreak: () => exchange.lost(),
      })
    })
  }

  /** Aborts all requests in progress. */
  breakAll(): void {
    for (const exchange of this.#exchanges) exchange.abort()
  }

  /** Leaves all requests in progress pending forever, as if the client's process had died. */
  forgetAll(): void {
    for (const exchange of this.#exchanges) exchange.end()
  }

  async close(): Promise<void> {
    this.breakAll()
  }

  #open(request: TransportRequest, reject: (error: TransportError) => void): Exchange {
    const exchange = new Exchange(this.#wire, request, {
      reject,
      leave: () => void this.#exchanges.delete(exchange),
    })
    this.#exchanges.add(exchange)
    return exchange
  }
}

interface ExchangeEnd {
  reject(error: TransportError): void
  leave(): void
}

/** One request and its response. */
class Exchange {
  readonly #wire: Wire
  readonly #request: TransportRequest
  readonly #end: ExchangeEnd
  /** Pending deliveries in FIFO order, so that later parts cannot overtake earlier ones when the delay decreases. */
  readonly #carried: (() => void)[] = []
  #served: ServedRequest | undefined
  #isOver = false

  constructor(wire: Wire, request: TransportRequest, end: ExchangeEnd) {
    this.#wire = wire
    this.#request = request
    this.#end = end
  }

  begin(sink: AnswerSink): void {
    const { cancellation, endpoint } = this.#request
    cancellation.onCancel = () => this.abort()
    if (cancellation.isCancelled) return this.abort()
    this.carry(() => {
      const edge = this.#wire.edgeAt(endpoint)
      if (edge === undefined) this.fail('not-sent', `${endpoint} cannot be reached: nobody listens there`)
      else this.#served = edge.serve(this.#request, sink)
    })
  }

  /** Schedules a delivery, which is discarded if the exchange finishes first. */
  carry(arrive: () => void): void {
    this.#carried.push(arrive)
    this.#wire.carry(this.#request.endpoint, () => {
      const next = this.#carried.shift()
      if (!this.#isOver) next?.()
    })
  }

  resume(): void {
    this.#served?.resume()
  }

  /** Marks the exchange as finished. Returns false if it already was. */
  end(): boolean {
    if (this.#isOver) return false
    this.#isOver = true
    this.#request.cancellation.onCancel = undefined
    this.#end.leave()
    return true
  }

  fail(kind: TransportFailure, message: string): void {
    if (this.end()) this.#end.reject(new TransportError(kind, message))
  }

  lost(): void {
    this.carry(() => this.fail('broken', 'the connection broke before the answer was complete'))
  }

  /** Aborts the exchange from the client side. */
  abort(): void {
    if (this.#isOver) return
    this.fail(this.#served === undefined ? 'not-sent' : 'broken', 'the request was cancelled')
    this.#served?.hangUp()
  }
}

/** The body of a streaming response, with backpressure. */
class StreamBody implements AsyncIterable<Uint8Array> {
  readonly #onRoom: () => void
  readonly #chunks: Uint8Array[] = []
  /** Bytes that the node has sent and the client has not read. */
  #waitingBytes = 0
  #isPaused = false
  #outcome: { readonly error: TransportError | undefined } | undefined
  #wake: (() => void) | undefined

  constructor(onRoom: () => void) {
    this.#onRoom = onRoom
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
    this.#onRoom()
  }
}
