// The network transport, with undici connection pools for each endpoint. Paths are passed through unchanged, because
// URL parsers remove `..` segments.
//
// The transport enforces the connection limit and queues excess requests itself, so it knows which requests were
// definitely not sent.
//
// A load balancer or a NAT may silently drop all idle connections at once. When a request is overdue, its pool
// therefore replaces its connections, or the retry could pick another dead one. If the whole address is silent,
// HostAddresses gives it up, and all pools of the endpoint do so.
import type { Socket } from 'node:net'
import { buildConnector, errors, Pool, type Dispatcher } from 'undici'
import { HostAddresses, type AddressReport } from './host-addresses.ts'
import { clearTimeout, now, setTimeout } from './real-timers.ts'
import type { ExpectedStore } from './store-tracking.ts'
import { ClientTls, type Connect } from './tls.ts'
import type { TlsClientOptions } from '../options/options.ts'
import { tlsAdvice } from './tls-advice.ts'
import {
  TransportError,
  type Cancellation,
  type RequestProgress,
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
  /**
   * The connect timeout starts short, because nothing has been sent yet and another node can be tried. It doubles each
   * time that it expires. It does not include the DNS lookup.
   */
  connectMsMin: 2_000,
  connectMsMax: 16_000,
  /** A pool that has had no response for this long counts as idle. */
  idleMs: 1_000,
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
    const addresses = new HostAddresses(origin, () => this.#all.forEach((pool) => pool.replaceConnections()))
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

function connector(
  tls: ClientTls,
  addresses: HostAddresses,
  origin: string,
  store: ExpectedStore | undefined,
): Connect {
  let timeoutMs: number = LIMITS.connectMsMin
  return tls.connector((secureContext) => {
    const options = { timeout: 0, lookup: addresses.lookup, ...(secureContext && { secureContext }) }
    // The connector returns its socket, although its type omits that. The callback would not reveal the address of a
    // node that never completes the TLS handshake.
    const connect = buildConnector(options) as (...args: Parameters<Connect>) => Socket
    const timed: Connect = (target, callback) => {
      const [startedMs, limitMs] = [now(), timeoutMs]
      const socket = connect(target, (...result) => {
        clearTimeout(timer)
        if (result[0] === null) timeoutMs = Math.max(LIMITS.connectMsMin, 2 * (now() - startedMs))
        callback(...result)
      })
      const timer = setTimeout(() => {
        timeoutMs = Math.min(LIMITS.connectMsMax, 2 * limitMs)
        socket.destroy(new errors.ConnectTimeoutError(`no connection within ${Math.round(limitMs)} ms`))
      }, limitMs).unref()
      addresses.follow(socket)
    }
    const resolved: Connect = (target, callback) =>
      addresses.resolve((error) => (error === undefined ? timed(target, callback) : callback(error, null)))
    return store === undefined ? resolved : verifiedConnector(resolved, origin, store)
  })
}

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
  readonly #max: number
  /** Replaced with the pool, so that requests on dead connections cannot block their own retries. */
  #slots: Slots
  /** When the current pool last had a response. Infinity before the first one. */
  #respondedAtMs = Infinity
  readonly #openingStreams = new Slots(LIMITS.openingStreamsMax)
  /**
   * Total number of connections established. If the pool never had a connection during a request, the request was not
   * sent.
   */
  #connects = 0

  constructor(target: PoolTarget, limits: { readonly max: number; readonly maxResponseSize?: number }) {
    const { max, maxResponseSize } = limits
    this.#target = target
    this.#max = max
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
    this.#replaceIfIdle(request)
    const slots = this.#slots
    if (!(await slots.take(request.cancellation))) throw this.#neverSent(request.endpoint)

    const pool = this.#currentPool()
    const connects = this.#connects
    const wasConnected = pool.stats.connected > 0
    const report = this.#begin(pool, request)
    try {
      const response = await exchange(pool, slots, request)
      if (pool === this.#pool) this.#respondedAtMs = now()
      report.responded(response)
      return response
    } catch (error) {
      const isConnectFailure = this.#isConnectFailure(error)
      report.failed(isConnectFailure)
      throw this.#error(error, isConnectFailure || (!wasConnected && this.#connects === connects), request.endpoint)
    }
  }

  /**
   * Only connect failures are reported as `not-sent`. Streams have no side effects, so a finer distinction is
   * unnecessary.
   */
  async stream(request: TransportRequest): Promise<TransportStream> {
    const { method, path, headers, body, cancellation, endpoint } = request
    if (!(await this.#openingStreams.take(cancellation))) throw this.#neverSent(endpoint)
    const controller = new AbortController()
    cancellation.onCancel = () => controller.abort()
    if (cancellation.isCancelled) controller.abort()
    const { signal } = controller
    this.#replaceIfIdle(request)
    const pool = this.#currentPool()
    const report = this.#begin(pool, request)
    try {
      const opening = pool.request({ method, path, headers, body: body ?? null, signal })
      const response = await orAborted(opening, signal)
      if (pool === this.#pool) this.#respondedAtMs = now()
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
      throw this.#error(error, isConnectFailure, endpoint)
    } finally {
      this.#openingStreams.release()
    }
  }

  /** Later requests use new connections. Requests in flight continue, because the node may only be slow. */
  replaceConnections(): void {
    const pool = this.#pool
    if (pool === undefined || pool.destroyed || !this.#target.addresses.isResolvable) return
    this.#pool = undefined
    this.#slots = new Slots(this.#max)
    this.#respondedAtMs = Infinity
    this.#draining.add(pool)
    pool.close(() => this.#draining.delete(pool))
  }

  async close(): Promise<void> {
    await Promise.all([this.#currentPool(), ...this.#draining].map((pool) => pool.destroy()))
  }

  #replaceIfIdle({ avoidsIdleConnection }: TransportRequest): void {
    if (avoidsIdleConnection === true && now() - this.#respondedAtMs > LIMITS.idleMs) this.replaceConnections()
  }

  #currentPool(): Pool {
    return (this.#pool ??= new Pool(this.#target.origin, this.#options).on('connect', () => this.#connects++))
  }

  /** TLS handshake errors cannot be distinguished from later errors by their code, so ClientTls records them. */
  #isConnectFailure(error: unknown): boolean {
    return this.#target.tls.hasFailedToConnect(error) || isConnectFailure(error)
  }

  #begin(pool: Pool, request: TransportRequest): AddressReport {
    const report = this.#target.addresses.begin(request)
    if (request.progress !== undefined)
      request.progress.onOverdue = () => {
        report.overdue()
        if (pool === this.#pool) this.replaceConnections()
      }
    return report
  }

  #neverSent(endpoint: string): TransportError {
    const reason = this.#target.addresses.slowLookup ?? 'nothing was sent'
    return new TransportError('not-sent', `no connection to ${endpoint} became available in time; ${reason}`)
  }

  #error(error: unknown, isUnsent: boolean, endpoint: string): TransportError {
    const isWaitingForDns = error === CANCELLED && this.#target.addresses.slowLookup !== undefined
    return isWaitingForDns ? this.#neverSent(endpoint) : transportError(error, isUnsent, endpoint)
  }
}

function exchange(pool: Pool, slots: Slots, request: TransportRequest): Promise<TransportResponse> {
  const { method, path, headers, body, cancellation, progress } = request
  return new Promise((resolve, reject) => {
    const handler = new Exchange(cancellation, progress, { resolve, reject, onDone: () => slots.release() })
    pool.dispatch({ method, path, headers, body: body ?? null }, handler)
  })
}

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
  readonly #progress: RequestProgress | undefined
  readonly #settle: Settle
  #controller: Dispatcher.DispatchController | undefined
  #status = 0
  #headers: TransportResponse['headers'] = {}
  readonly #chunks: Uint8Array[] = []

  constructor(cancellation: Cancellation, progress: RequestProgress | undefined, settle: Settle) {
    this.#progress = progress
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
    // The first chunk is usually the whole response, which may be an error.
    if (this.#chunks.push(chunk) > 1) this.#progress?.received()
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
  if (error instanceof Error && facts(error).syscall === 'getaddrinfo') return `the DNS lookup failed: ${error.message}`
  if (error instanceof AggregateError && error.errors.length > 0) return reasonOf(error.errors[0])
  return error instanceof Error && error.message !== '' ? error.message : String(facts(error).code ?? error)
}

const facts = (error: unknown): { readonly code?: unknown; readonly syscall?: unknown } =>
  typeof error === 'object' && error !== null ? error : {}
