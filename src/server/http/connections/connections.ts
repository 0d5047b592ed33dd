// Tracks all client connections, on the fast path and on Node's server. It enforces the connection limit and closes the
// connections at shutdown.
import type { Server } from 'node:http'
import { createServer, Server as TcpServer, type AddressInfo, type Socket } from 'node:net'
import type { Logger } from '../../../node/ports.ts'
import type { ResourceUsage } from '../../../api/json/diagnostics.ts'
import { usageOf, type ClientIdentity } from '../../../api/usage.ts'
import { containEvents } from '../../../lib/contain.ts'
import { HTTP_LIMITS } from '../limits.ts'
import type { AcceptBurst } from './accept-burst.ts'
import { loginOf } from './certificate-login.ts'
import { containServer, type AbortConnection } from './faults.ts'
import { closeLingering } from './lingering-close.ts'
import { peekBytes, isHttp2Preface } from './protocol-detection.ts'
import { responseOf } from './tracked-response.ts'
import type { WatchConnections } from './watch-connections.ts'

/** The state of a connection, as reported by the fast path, Node's server or the protocol handler. */
export interface TrackedConnection {
  /** The server-wide sequence number of the connection's last request. */
  lastUse: number
  /** No request is in progress. */
  readonly isIdle: boolean
  /** A request has been fully received, and none of its response has been sent. */
  readonly isAwaited: boolean
  /** Called when the server shuts down. If absent, the connection closes after its next response. */
  drain?(): void
}

export interface ClientConnectionsOptions {
  readonly server: Server
  readonly log: Logger
  readonly burst: AcceptBurst
  readonly watches: WatchConnections
  /** Returns the connection limit, which changes with the system's limit and the number of connections without TLS. */
  readonly allowed: (countPlain: () => number) => number
  /** Sends OVERLOADED to a new connection and closes it. */
  readonly reject: (socket: Socket) => void
  /** Ends this many streams, such as watches. Called if closing idle connections is not enough. */
  readonly endStreams: (count: number) => void
  /** Inspects each new connection for TLS. Undefined if the server accepts only plain HTTP. */
  readonly acceptor?: ConnectionAcceptor | undefined
  /** Serves an HTTP/2 connection. If undefined, Node's server rejects it. */
  readonly serveHttp2?: ((socket: Socket) => TrackedConnection) | undefined
  /** Rejects a connection that sent no request before the timeout. */
  readonly onRequestTimeout: (socket: Socket) => void
  /** Closes an idle HTTP/1.1 connection whose client certificate has expired. */
  readonly onLoginExpired: (socket: Socket) => void
  /** Receives every exception thrown by an event listener of a connection. */
  readonly abort: AbortConnection
}

/** Distinguishes HTTPS from plain HTTP. See tls-acceptor.ts. */
export interface ConnectionAcceptor {
  /** Calls `admit` with the socket to serve: either this one, or the TLS socket that wraps it. */
  receive(socket: Socket, admit: (socket: Socket) => void): void
  /** True if the connection meets the TLS requirements. Only such connections start on the fast path. */
  isUnrestricted(socket: Socket): boolean
}

/** An error needs no handling, because it destroys the socket and `close` follows. */
const ignore = (): void => {}

class NodeHttpConnection implements TrackedConnection {
  lastUse: number
  readonly #socket: Socket

  constructor(socket: Socket, lastUse: number) {
    this.#socket = socket
    this.lastUse = lastUse
  }

  get isIdle(): boolean {
    return responseOf(this.#socket) === undefined
  }

  get isAwaited(): boolean {
    const response = responseOf(this.#socket)
    return response !== undefined && response.req.complete && !response.headersSent
  }
}

/** A connection that has not yet sent its first byte or completed its TLS handshake. */
class PendingConnection implements TrackedConnection {
  lastUse: number
  readonly isIdle = true
  readonly isAwaited = false

  constructor(lastUse: number) {
    this.lastUse = lastUse
  }
}

export class ClientConnections {
  readonly server: Server
  readonly burst: AcceptBurst
  readonly watches: WatchConnections
  readonly #options: ClientConnectionsOptions
  readonly #states = new Map<Socket, TrackedConnection>()
  readonly #toNode: (socket: Socket) => void
  #serve = (socket: Socket): TrackedConnection => this.#serveUnknown(socket)
  #uses = 0
  #acceptedCount = 0
  #allowed: number
  #pendingRejections = 0
  readonly #warnedAtMs = { limit: -Infinity, backlog: -Infinity }
  #checking: NodeJS.Timeout | undefined
  #isClosing = false
  #onEmpty = (): void => {}
  /** Listeners on additional addresses. */
  readonly #listeners: TcpServer[] = []

  /** Takes over the server's new connections. */
  constructor(options: ClientConnectionsOptions) {
    const { server } = options
    this.server = server
    this.burst = options.burst
    this.watches = options.watches
    this.#options = options
    const listeners = server.listeners('connection') as ((socket: Socket) => void)[]
    this.#toNode = (socket) => {
      for (const listener of listeners) listener.call(server, socket)
    }
    containServer(server, options.abort)
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket) => this.#accept(socket))
    server.on('timeout', (socket: Socket) => this.expired(socket))
    server.once('listening', () => this.#start())
    this.#allowed = this.#readLimit()
    this.watches.resize(this.#allowed, 0)
  }

  get size(): number {
    return this.#states.size
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  get sockets(): Iterable<Socket> {
    return this.#states.keys()
  }

  usage(clientOf: (socket: Socket) => ClientIdentity): ResourceUsage {
    return usageOf(Array.from(this.#states.keys(), clientOf), this.#allowed)
  }

  /** Also accepts connections at another address, on the same port. */
  async listenAlso(host: string): Promise<void> {
    const { port } = this.server.address() as AddressInfo
    const listener = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket))
    containServer(listener, this.#options.abort)
    await new Promise<void>((resolve, reject) => {
      listener.once('error', reject)
      listener.listen({ host, port, exclusive: true, backlog: HTTP_LIMITS.backlog }, resolve)
    })
    listener.on('error', (error) => this.#onAcceptError(error))
    this.#listeners.push(listener)
  }

  /** Sets the handler for new connections. The default is Node's server. */
  serveWith(serve: (socket: Socket) => TrackedConnection): void {
    this.#serve = serve
  }

  /** Hands the connection over to Node's server permanently. */
  serveByNode(socket: Socket): TrackedConnection {
    const states = new NodeHttpConnection(socket, this.nextUse())
    if (this.#states.has(socket)) this.#states.set(socket, states)
    // Node's server calls this after a response with `Connection: close`.
    socket.destroySoon = () => closeLingering(socket, this.server.requestTimeout)
    this.#toNode(socket)
    if (this.#isClosing) socket.setTimeout(HTTP_LIMITS.closingIdleMs)
    return states
  }

  /**
   * Hands over a connection from which `bytes` have been read: to the protocol handler if it uses HTTP/2, and otherwise
   * to Node's server. Only the first bytes of a connection can start HTTP/2.
   */
  handOver(socket: Socket, bytes: Buffer, areFirstBytes: boolean): void {
    const isHttp2 = areFirstBytes && this.#options.serveHttp2 !== undefined && isHttp2Preface(bytes)
    socket.pause()
    socket.unshift(bytes)
    if (isHttp2 === true) return this.#serveHttp2(socket)
    if (isHttp2 === undefined) this.#states.set(socket, this.#serveUnknown(socket))
    else this.serveByNode(socket)
    socket.resume()
  }

  /** Detects the protocol of a connection that does not start on the fast path. */
  #serveUnknown(socket: Socket): TrackedConnection {
    const { serveHttp2, onRequestTimeout } = this.#options
    if (serveHttp2 === undefined) return this.serveByNode(socket)
    peekBytes(socket, {
      isEnough: (bytes) => isHttp2Preface(bytes) !== undefined,
      onBytes: (bytes) => {
        if (isHttp2Preface(bytes) === true) return this.#serveHttp2(socket)
        this.serveByNode(socket)
        socket.resume()
      },
      onRequestTimeout,
    })
    return new PendingConnection(this.nextUse())
  }

  #serveHttp2(socket: Socket): void {
    const states = this.#options.serveHttp2!(socket)
    states.lastUse = this.nextUse()
    this.#states.set(socket, states)
    if (this.#isClosing) states.drain?.()
  }

  /** Returns the next value for `lastUse`. Call it for every request. */
  nextUse(): number {
    return ++this.#uses
  }

  /** Called for each request on Node's server. */
  used(socket: Socket): void {
    const states = this.#states.get(socket)
    if (states !== undefined) states.lastUse = this.nextUse()
  }

  /** Logs an unexpected exception and closes its connection. */
  abort(socket: Socket, error: unknown): void {
    this.#options.abort(socket, error)
  }

  /**
   * Handles an idle timeout. During shutdown the timeout is short, so it is then ignored for a connection that is
   * waiting for the node to respond.
   */
  expired(socket: Socket): void {
    if (!this.#isClosing || this.#states.get(socket)?.isAwaited !== true) abortResponse(responseOf(socket) ?? socket)
  }

  // -------------------------------------------------------------------------------------------------- connection limit

  #start(): void {
    this.server.on('error', (error) => this.#onAcceptError(error))
    this.#checking = setInterval(() => this.#checkLimit(), HTTP_LIMITS.connectionsCheckingIntervalMs).unref()
  }

  /** The only error that a listening server reports is running out of file descriptors. */
  #onAcceptError(error: Error): void {
    this.#warnOfLimit(error)
    this.#checkLimit()
  }

  #accept(socket: Socket): void {
    this.burst.onAccept()
    this.#contain(socket)
    if (++this.#acceptedCount % HTTP_LIMITS.acceptsPerCheck === 0) this.#checkLimit()
    if (this.size >= this.#allowed) this.#makeRoom()
    if (this.size >= this.#allowed) {
      this.#reject(socket)
      return
    }
    const { isBacklogged } = this.burst
    if (isBacklogged) this.#warnOfBacklog()
    const acceptor = this.#options.acceptor ?? (isBacklogged ? this.#ifStillOpen : undefined)
    if (acceptor === undefined) return this.#admit(socket, this.#serve)
    this.#track(socket, new PendingConnection(this.nextUse()))
    this.#receive(acceptor, socket, (admitted) => {
      if (admitted !== socket) this.#states.delete(socket)
      loginOf(admitted)?.onExpiry(() => this.#closeIfIdle(admitted))
      this.#admit(admitted, acceptor.isUnrestricted(admitted) ? this.#serve : (checked) => this.#serveUnknown(checked))
    })
  }

  /** A busy connection closes after its response, and a protocol handler closes its own connections. */
  #closeIfIdle(socket: Socket): void {
    const states = this.#states.get(socket)
    if (states?.isIdle !== true || states.drain !== undefined || !socket.writable) return
    if (loginOf(socket)?.usesToken === false) this.#options.onLoginExpired(socket)
  }

  /** Serving the clients that gave up in the accept queue would keep it full. TlsAcceptor drops those that use TLS. */
  readonly #ifStillOpen: ConnectionAcceptor = {
    isUnrestricted: () => true,
    receive: (socket, admit) =>
      peekBytes(socket, {
        isEnough: () => true,
        needsOpenClient: () => true,
        onRequestTimeout: this.#options.onRequestTimeout,
        onBytes: () => {
          admit(socket)
          socket.resume()
        },
      }),
  }

  #mayWarn(topic: 'limit' | 'backlog'): boolean {
    const now = performance.now()
    if (now - this.#warnedAtMs[topic] < HTTP_LIMITS.warningIntervalMs) return false
    this.#warnedAtMs[topic] = now
    return true
  }

  #warnOfBacklog(): void {
    if (!this.#mayWarn('backlog')) return
    this.#options.log.warn(
      { connections: this.size },
      'clients connect faster than this node accepts them, so their calls may time out and their leases may expire. ' +
        'If this persists, reuse clients, start fewer at a time, or give the node more CPU',
    )
  }

  #receive(acceptor: ConnectionAcceptor, socket: Socket, admit: (socket: Socket) => void): void {
    acceptor.receive(socket, (admitted) => {
      if (admitted !== socket) this.#contain(admitted)
      admit(admitted)
    })
  }

  #contain(socket: Socket): void {
    // A socket has no other error listener while it passes from one protocol handler to the next.
    socket.on('error', ignore)
    containEvents(socket, (error) => this.abort(socket, error))
  }

  #admit(socket: Socket, serve: (socket: Socket) => TrackedConnection): void {
    this.#track(socket, serve(socket))
    if (this.#isClosing) socket.setTimeout(HTTP_LIMITS.closingIdleMs)
  }

  #track(socket: Socket, states: TrackedConnection): void {
    if (!this.#states.has(socket)) socket.on('close', () => this.#ended(socket))
    this.#states.set(socket, states)
  }

  #ended(socket: Socket): void {
    if (this.#states.delete(socket) && this.size === 0) this.#onEmpty()
  }

  #readLimit(): number {
    return Math.min(
      HTTP_LIMITS.connectionsMax,
      this.#options.allowed(() => this.#countPlain()),
    )
  }

  /** A pending connection may still turn out to use TLS. */
  #countPlain(): number {
    let plain = 0
    for (const [socket, states] of this.#states)
      if (!(states instanceof PendingConnection || 'encrypted' in socket)) plain++
    return plain
  }

  #checkLimit(): void {
    this.#allowed = this.#readLimit()
    this.watches.resize(this.#allowed, this.watches.isReduced ? this.#countBusy() : 0)
    if (this.size > this.#allowed) this.#evictIdle(this.size - this.#allowed)
    // Idle connections are not enough only if the limit was lowered. The connections whose streams end here become idle
    // and are closed at the next check.
    if (this.size > this.#allowed) this.#options.endStreams(this.size - this.#allowed)
  }

  #countBusy(): number {
    let busy = 0
    for (const [socket, { isIdle }] of this.#states) if (!isIdle && !this.watches.has(socket)) busy++
    return busy
  }

  /** Watches give way only if too few connections are idle, so that a burst of calls does not affect them. */
  #makeRoom(): void {
    const sizeMax = this.#allowed - 1 - this.#extraEvictions
    this.#evictIdle(this.size + 1 - this.#allowed)
    if (this.size <= sizeMax) return
    this.watches.resize(this.#allowed, this.#countBusy())
    for (const socket of this.watches.excess(this.size - sizeMax)) this.#evict(socket as Socket)
  }

  get #extraEvictions(): number {
    return Math.floor(this.#allowed / HTTP_LIMITS.acceptsPerCheck)
  }

  #evict(socket: Socket): void {
    socket.destroy()
    this.watches.delete(socket)
    this.#ended(socket)
  }

  /**
   * Closes the connections that have been idle the longest. It closes a few extra, so that not every new connection
   * triggers a scan.
   */
  #evictIdle(count: number): void {
    this.#warnOfLimit()
    const idle = [...this.#states].filter(([, states]) => states.isIdle)
    idle.sort(([, one], [, other]) => one.lastUse - other.lastUse)
    for (const [socket] of idle.slice(0, count + this.#extraEvictions)) this.#evict(socket)
  }

  #reject(socket: Socket): void {
    // A rejected connection stays open until the client has read the error, so their number is limited too.
    if (this.#pendingRejections >= HTTP_LIMITS.rejectionsMax) {
      socket.destroy()
      return
    }
    this.#pendingRejections++
    socket.on('close', () => this.#pendingRejections--)
    const { reject, acceptor } = this.#options
    if (acceptor === undefined) reject(socket)
    else this.#receive(acceptor, socket, reject)
  }

  #warnOfLimit(error?: Error): void {
    if (!this.#mayWarn('limit')) return
    this.#options.log.warn(
      { connections: this.size, allowed: this.#allowed, ...(error === undefined ? {} : { error: String(error) }) },
      'reached the client connection limit: closing idle connections, and rejecting new ones if none is idle. ' +
        `Raise the open file limit, and with TLS the memory limit, to allow up to ${HTTP_LIMITS.connectionsMax} connections`,
    )
  }

  // ----------------------------------------------------------------------------------------------------------- closing

  /**
   * Stops accepting connections. This must finish before the first response with `Connection: close`; otherwise that
   * client could reconnect and hang on a connection that is queued but never accepted.
   */
  async stopListening(): Promise<void> {
    // Each turn of the event loop accepts one queued connection, so the queue is empty after a full turn without one.
    const untilMs = performance.now() + HTTP_LIMITS.closingIdleMs
    for (let quietTurns = 0; quietTurns < 2 && this.server.listening && performance.now() < untilMs;) {
      const accepted = this.#acceptedCount
      await new Promise((resolve) => setImmediate(resolve))
      quietTurns = this.#acceptedCount === accepted ? quietTurns + 1 : 0
    }
    for (const listener of this.#listeners.splice(0)) listener.close()
    // The HTTP server's own `close` would also close idle connections, and lose requests that are in flight.
    if (this.server.listening) TcpServer.prototype.close.call(this.server)
  }

  /**
   * Makes every connection close after its next response. Idle connections stay open briefly, because a request may be
   * in flight.
   */
  drain(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    clearInterval(this.#checking)
    for (const [socket, states] of this.#states) {
      if (states.drain === undefined)
        socket.setTimeout(states.isIdle ? HTTP_LIMITS.closingIdleMs : HTTP_LIMITS.closingStalledMs)
      else states.drain()
    }
  }

  /** Resolves when all connections have closed. Any that remain after a timeout are aborted. */
  async close(): Promise<void> {
    await this.stopListening()
    this.drain()
    if (this.size === 0) return
    const late = setTimeout(() => {
      for (const socket of this.#states.keys()) abortResponse(responseOf(socket) ?? socket)
    }, HTTP_LIMITS.closingMs)
    await new Promise<void>((resolve) => {
      this.#onEmpty = resolve
    })
    clearTimeout(late)
  }
}

/** Node's response object, or a socket that has none. */
interface AbortableResponse {
  destroy(): unknown
  readonly req?: { readonly httpVersionMinor: number }
  readonly socket?: { resetAndDestroy(): unknown } | null
}

/**
 * Aborts a response and its connection. In HTTP/1.0 a normal close marks the end of the body, so only a TCP reset tells
 * a proxy such as nginx that the response is incomplete.
 */
export function abortResponse(response: AbortableResponse): void {
  if (response.req?.httpVersionMinor === 0) response.socket?.resetAndDestroy()
  response.destroy()
}
