// The network transport, with undici connection pools for each endpoint. Paths are passed through unchanged, because
// URL parsers remove `..` segments.
//
// The transport enforces the connection limit and queues excess requests itself, so it knows which requests were
// definitely not sent.
//
// The transport tells HostAddresses which requests got no response, and replaces its connections when that class gives
// an address up. Otherwise each retry could pick another idle connection that a firewall has silently dropped.
import type { Socket } from 'node:net'
import { buildConnector, errors, Pool, type Dispatcher } from 'undici'
import { HostAddresses, type AddressReport } from './host-addresses.ts'
import type { ExpectedStore } from './store-tracking.ts'
import { ClientTls, type Connect } from './tls.ts'
import type { TlsClientOptions } from '../options/options.ts'
import { tlsAdvice } from './tls-advice.ts'
import {
  TransportError,
  type Cancellation,
  type Transport,
  type TransportRequest,
  type TransportResponse,
  type TransportStream,
} from './transport.ts'
import { verifiedConnector } from './verified-connector.ts'

const LIMITS = {
  /**
   * Maximum connections per node in each limited pool. Pipelining is off, because one slow response would delay the
   * others.
   */
  connectionsMax: 64,
  /**
   * Maximum streams being opened to one node at a time. The node's kernel drops connections beyond its listen backlog.
   */
  openingStreamsMax: 64,
  /** The connect timeout is short, because nothing has been sent yet and another node can be tried. */
  connectMsMax: 2_000,
  /**
   * The largest response is a JSON listing page with 4 MiB of keys and values. JSON escaping can turn one byte into
   * six.
   */
  responseBytesMax: 32 * 1024 * 1024,
} as const

export class UndiciTransport implements Transport {
  readonly #allPools = new Map<string, EndpointPools>()
  readonly #tls: ClientTls
  readonly #store: ExpectedStore | undefined

  /** With `store`, connections to any other server fail before they carry a request. */
  constructor(tls: TlsClientOptions | ClientTls = {}, store?: ExpectedStore) {
    this.#store = store
    this.#tls = tls instanceof ClientTls ? tls : new ClientTls(tls)
  }

  send(request: TransportRequest): Promise<TransportResponse> {
    const pools = this.#pools(request.endpoint)
    if (request.isApart === true) return pools.apart.send(request)
    return (isBatch(request) ? pools.batches : pools.calls).send(request)
  }

  stream(request: TransportRequest): Promise<TransportStream> {
    const pools = this.#pools(request.endpoint)
    return (request.isBackground === true ? pools.background : pools.apart).stream(request)
  }

  #pools(endpoint: string): EndpointPools {
    let pools = this.#allPools.get(endpoint)
    if (pools === undefined) this.#allPools.set(endpoint, (pools = new EndpointPools(endpoint, this.#tls, this.#store)))
    return pools
  }

  async close(): Promise<void> {
    const allPools = [...this.#allPools.values()]
    this.#allPools.clear()
    await Promise.all(allPools.map((pools) => pools.close()))
  }
}

/** The path may have a gateway's prefix and a query. */
const isBatch = ({ method, path }: TransportRequest): boolean => method === 'POST' && path.includes('/v1/batch')

/** What the pools of one endpoint share. */
interface PoolTarget {
  readonly origin: string
  readonly tls: ClientTls
  readonly connect: Connect
  readonly addresses: HostAddresses
}

/** The connection pools for one endpoint. */
class EndpointPools {
  /**
   * Batches have their own connections, because a node permanently disables its fast path for a connection that has
   * carried any other kind of request.
   */
  readonly batches: SocketPool
  readonly calls: SocketPool
  readonly #target: PoolTarget
  #unlimited: SocketPool | undefined
  #background: SocketPool | undefined

  constructor(origin: string, tls: ClientTls, store: ExpectedStore | undefined) {
    const addresses = new HostAddresses(() => this.#all.forEach((pool) => pool.replaceConnections()))
    this.#target = { origin, tls, connect: connector(tls, addresses, origin, store), addresses }
    const limits = { max: LIMITS.connectionsMax, maxResponseSize: LIMITS.responseBytesMax }
    this.batches = new SocketPool(this.#target, limits)
    this.calls = new SocketPool(this.#target, limits)
  }

  /**
   * This pool limits neither connections nor response size. The client already limits the number of watches, leases and
   * lock waits, and a stream can be of any length.
   */
  get apart(): SocketPool {
    this.#unlimited ??= new SocketPool(this.#target, { max: Infinity })
    return this.#unlimited
  }

  /** An unlimited pool whose connections do not keep the process alive. */
  get background(): SocketPool {
    this.#background ??= new SocketPool(
      { ...this.#target, connect: unreferenced(this.#target.connect) },
      { max: Infinity },
    )
    return this.#background
  }

  get #all(): SocketPool[] {
    return [this.batches, this.calls, this.#unlimited, this.#background].filter((pool) => pool !== undefined)
  }

  async close(): Promise<void> {
    await Promise.all(this.#all.map((pool) => pool.close()))
  }
}

const connector = (
  tls: ClientTls,
  addresses: HostAddresses,
  origin: string,
  store: ExpectedStore | undefined,
): Connect =>
  tls.connector((secureContext) => {
    const options = { timeout: LIMITS.connectMsMax, ...(secureContext && { secureContext }) }
    // The connector returns its socket, although its type omits that. The callback would not reveal the address of a
    // node that never completes the TLS handshake.
    const connect = buildConnector({ ...options, lookup: addresses.lookup }) as (...args: Parameters<Connect>) => Socket
    const followed: Connect = (target, callback) => addresses.follow(connect(target, callback))
    return store === undefined ? followed : verifiedConnector(followed, origin, store)
  })

/** undici calls `ref` on a socket for each request, so `ref` has to be disabled. */
const unreferenced =
  (connect: Connect): Connect =>
  (target, callback) =>
    connect(target, (...result) => {
      const [error, socket] = result
      if (error === null) {
        socket.unref()
        socket.ref = () => socket
      }
      callback(...result)
    })

class SocketPool {
  readonly #target: PoolTarget
  readonly #options: Pool.Options
  /** Created on demand. */
  #pool: Pool | undefined
  /** Replaced pools that still have requests in flight. */
  readonly #draining = new Set<Pool>()
  readonly #slots: Slots
  readonly #openingStreams = new Slots(LIMITS.openingStreamsMax)
  /**
   * Total number of connections established. If the pool never had a connection during a request, the request was not
   * sent.
   */
  #connects = 0

  constructor(target: PoolTarget, limits: { readonly max: number; readonly maxResponseSize?: number }) {
    const { max, maxResponseSize } = limits
    this.#target = target
    this.#slots = new Slots(max)
    this.#options = {
      ...(max === Infinity ? {} : { connections: max }),
      pipelining: 1,
      // The client sets the deadlines.
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: target.connect,
      ...(maxResponseSize === undefined ? {} : { maxResponseSize }),
    }
  }

  async send(request: TransportRequest): Promise<TransportResponse> {
    if (!(await this.#slots.take(request.cancellation))) throw neverSent(request.endpoint)

    const pool = this.#currentPool()
    const connects = this.#connects
    const wasConnected = pool.stats.connected > 0
    const report = this.#target.addresses.begin(request)
    try {
      const response = await this.#exchange(pool, request)
      report.responded(response)
      return response
    } catch (error) {
      const isConnectFailure = this.#isConnectFailure(error)
      report.failed(isConnectFailure)
      throw transportError(error, isConnectFailure || (!wasConnected && this.#connects === connects), request.endpoint)
    }
  }

  /**
   * Only connect failures are reported as `not-sent`. Streams have no side effects, so a finer distinction is
   * unnecessary.
   */
  async stream(request: TransportRequest): Promise<TransportStream> {
    const { method, path, headers, body, cancellation, endpoint } = request
    if (!(await this.#openingStreams.take(cancellation))) throw neverSent(endpoint)
    const controller = new AbortController()
    cancellation.onCancel = () => controller.abort()
    if (cancellation.isCancelled) controller.abort()
    const { signal } = controller
    const report = this.#target.addresses.begin(request)
    try {
      const opening = this.#currentPool().request({ method, path, headers, body: body ?? null, signal })
      const response = await orAborted(opening, signal)
      const stream = response.body
      // The reader receives errors through the iterator. Without this listener, an error after the reader has stopped
      // would crash the process.
      stream.on('error', ignore)
      const { statusCode: status, headers: responseHeaders } = response
      const chunks = chunksOf(stream, endpoint, report)
      const opened = { status, headers: responseHeaders, body: chunks, close: () => void stream.destroy() }
      report.responded(opened)
      return opened
    } catch (error) {
      const isConnectFailure = this.#isConnectFailure(error)
      report.failed(isConnectFailure)
      throw transportError(error, isConnectFailure, endpoint)
    } finally {
      this.#openingStreams.release()
    }
  }

  /** Later requests use new connections. Requests in flight continue, because the node may only be slow. */
  replaceConnections(): void {
    const pool = this.#pool
    if (pool === undefined || pool.destroyed) return
    this.#pool = undefined
    this.#draining.add(pool)
    pool.close(() => this.#draining.delete(pool))
  }

  async close(): Promise<void> {
    await Promise.all([this.#currentPool(), ...this.#draining].map((pool) => pool.destroy()))
  }

  #currentPool(): Pool {
    return (this.#pool ??= new Pool(this.#target.origin, this.#options).on('connect', () => this.#connects++))
  }

  /** TLS handshake errors cannot be distinguished from later errors by their code, so ClientTls records them. */
  #isConnectFailure(error: unknown): boolean {
    return this.#target.tls.hasFailedToConnect(error) || isConnectFailure(error)
  }

  #exchange(pool: Pool, { method, path, headers, body, cancellation }: TransportRequest): Promise<TransportResponse> {
    return new Promise((resolve, reject) => {
      const exchange = new Exchange(cancellation, { resolve, reject, onDone: () => this.#slots.release() })
      pool.dispatch({ method, path, headers, body: body ?? null }, exchange)
    })
  }
}

const neverSent = (endpoint: string): TransportError =>
  new TransportError('not-sent', `no connection to ${endpoint} became available in time; nothing was sent`)

/** A FIFO semaphore. Its queue is bounded by the client's limit on calls. */
class Slots {
  readonly #max: number
  readonly #waiting = new Set<(isGranted: boolean) => void>()
  #taken = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Acquires a slot. Returns false if the request is cancelled first. */
  take(cancellation: Cancellation): boolean | Promise<boolean> {
    if (cancellation.isCancelled) return false
    if (this.#taken < this.#max) {
      this.#taken++
      return true
    }
    return new Promise((resolve) => {
      const wake = (isGranted: boolean): void => {
        cancellation.onCancel = undefined
        this.#waiting.delete(wake)
        resolve(isGranted)
      }
      cancellation.onCancel = () => wake(false)
      this.#waiting.add(wake)
    })
  }

  /** Releases a slot, handing it to the first waiter if there is one. */
  release(): void {
    const [first] = this.#waiting
    if (first === undefined) this.#taken--
    else first(true)
  }
}

interface Settle {
  resolve(response: TransportResponse): void
  reject(error: unknown): void
  /** Called when undici has finished with the request. After a cancellation, this may come later than `reject`. */
  onDone(): void
}

/**
 * Collects the response to one request. Cancellation rejects immediately, because undici only notices it once the
 * request has a socket.
 */
class Exchange implements Dispatcher.DispatchHandler {
  readonly #cancellation: Cancellation
  readonly #settle: Settle
  #controller: Dispatcher.DispatchController | undefined
  #status = 0
  #headers: TransportResponse['headers'] = {}
  readonly #chunks: Uint8Array[] = []

  constructor(cancellation: Cancellation, settle: Settle) {
    this.#cancellation = cancellation
    this.#settle = settle
    if (cancellation.isCancelled) settle.reject(CANCELLED)
    else cancellation.onCancel = () => this.#cancel()
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    if (this.#cancellation.isCancelled) controller.abort(CANCELLED)
    else this.#controller = controller
  }

  /** Also called for informational (1xx) responses. The last call wins. */
  onResponseStart(_: unknown, status: number, headers: TransportResponse['headers']): void {
    this.#status = status
    this.#headers = headers
  }

  onResponseData(_: unknown, chunk: Uint8Array): void {
    this.#chunks.push(chunk)
  }

  onResponseEnd(): void {
    this.#done()
    this.#settle.resolve({ status: this.#status, headers: this.#headers, body: joined(this.#chunks) })
  }

  onResponseError(_: unknown, error: Error): void {
    this.#done()
    this.#settle.reject(error)
  }

  #done(): void {
    this.#cancellation.onCancel = undefined
    this.#settle.onDone()
  }

  #cancel(): void {
    this.#settle.reject(CANCELLED)
    this.#controller?.abort(CANCELLED)
  }
}

const CANCELLED = new Error('the request was cancelled')

/** Concatenates the chunks into a new, unpooled buffer. */
function joined(chunks: readonly Uint8Array[]): Uint8Array {
  let size = 0
  for (const chunk of chunks) size += chunk.length
  const result = new Uint8Array(size)
  let at = 0
  for (const chunk of chunks) {
    result.set(chunk, at)
    at += chunk.length
  }
  return result
}

const ignore = (): void => {}

async function* chunksOf(
  stream: AsyncIterable<Uint8Array>,
  endpoint: string,
  report: AddressReport,
): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of stream) {
      yield chunk
      report.awaitChunk()
    }
  } catch (error) {
    report.failed(false)
    throw transportError(error, false, endpoint)
  }
}

/** Rejects as soon as the signal is aborted. undici only notices an abort once the request has a socket. */
function orAborted<T>(answer: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(CANCELLED)
    if (signal.aborted) onAbort()
    signal.addEventListener('abort', onAbort, { once: true })
    answer.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}

function transportError(error: unknown, isCertain: boolean, endpoint: string): TransportError {
  const reason = reasonOf(error)
  if (isCertain) return new TransportError('not-sent', `${endpoint} cannot be reached: ${reason}`, error)
  if (isUnreadable(error))
    return new TransportError('unreadable', `${endpoint} sent an unreadable response: ${reason}`, error)
  return new TransportError(
    'broken',
    `the connection to ${endpoint} closed before the response was complete: ${reason}`,
    error,
  )
}

/**
 * System calls that run before a connection exists. The same error codes from `read` or `write` do not prove that
 * nothing was sent.
 */
const CONNECT_CALLS: ReadonlySet<unknown> = new Set(['connect', 'getaddrinfo'])

function isConnectFailure(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.length > 0 && error.errors.every(isConnectFailure)
  const { syscall, code } = facts(error)
  return CONNECT_CALLS.has(syscall) || code === 'UND_ERR_CONNECT_TIMEOUT'
}

const isUnreadable = (error: unknown): boolean =>
  error instanceof errors.HTTPParserError || error instanceof errors.ResponseExceededMaxSizeError

/**
 * Returns a short description of the error. Connecting to a host with several addresses fails with an AggregateError
 * that has no message.
 */
function reasonOf(error: unknown): string {
  const advice = tlsAdvice(error)
  if (advice !== undefined) return advice
  if (error instanceof AggregateError && error.errors.length > 0) return reasonOf(error.errors[0])
  return error instanceof Error && error.message !== '' ? error.message : String(facts(error).code ?? error)
}

const facts = (error: unknown): { readonly code?: unknown; readonly syscall?: unknown } =>
  typeof error === 'object' && error !== null ? error : {}
