// All client connections, on the fast lane and on Node's server: enforces their maximum number and closes them when the server shuts down.
import type { Server, ServerResponse } from 'node:http'
import { createServer, Server as TcpServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import type { FastifyBaseLogger } from 'fastify'
import { containEvents } from '../../lib/contain.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { containServer } from './faults.ts'
import type { Abort } from './faults.ts'
import { awaitBytes, speaksHttp2 } from './first-bytes.ts'

/** The state of a connection, from the fast lane, from Node's server or from the guest. */
export interface Served {
  /** Number of its last request, in the order of all requests of the server. */
  lastUse: number
  /** No request is in progress. */
  readonly isIdle: boolean
  /** A request has arrived completely, and none of its answer has been sent. */
  readonly isAwaited: boolean
  /** The server shuts down. Without it the connection ends with its next answer. */
  drain?(): void
}

export interface ConnectionOptions {
  readonly server: Server
  readonly log: FastifyBaseLogger
  /** The maximum number of connections. Called repeatedly, because the limit of the operating system can change. */
  readonly allowed: () => number
  /** Answers a new connection with OVERLOADED and closes it. */
  readonly refuse: (socket: Socket) => void
  /** Ends this number of streams, such as watches, if closing idle connections is not enough. */
  readonly endStreams: (count: number) => void
  /** Looks at each new connection before it is served. Undefined: there is only plain HTTP. */
  readonly entrance?: Entrance | undefined
  /** Serves a connection that begins with HTTP/2. Undefined: Node's server refuses it. */
  readonly serveHttp2?: ((socket: Socket) => Served) | undefined
  /** Answers a client that sends nothing. */
  readonly onSilence: (socket: Socket) => void
  /** Receives every exception from an event of a connection. */
  readonly abort: Abort
}

/** Tells https from plain HTTP. See first-byte.ts. */
export interface Entrance {
  /** Calls `admit` with the connection to serve: this one, or the encrypted one that it carries. */
  receive(socket: Socket, admit: (socket: Socket) => void): void
  /** Otherwise each of its requests needs a check, which the fast lane does not make. */
  mayAskAll(socket: Socket): boolean
}

/** Node's response in progress on a connection. */
export function responseOf(socket: Socket): ServerResponse | undefined {
  const { _httpMessage: response } = socket as Socket & { readonly _httpMessage?: ServerResponse | null }
  return response ?? undefined
}

/** An error destroys the socket, and `close` follows. */
const ignore = (): void => {}

class ServedByNode implements Served {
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

/** A connection that has not sent its first byte, or not finished its TLS handshake. */
class Arriving implements Served {
  lastUse: number
  readonly isIdle = true
  readonly isAwaited = false

  constructor(lastUse: number) {
    this.lastUse = lastUse
  }
}

export class Connections {
  readonly server: Server
  readonly #options: ConnectionOptions
  readonly #served = new Map<Socket, Served>()
  readonly #toNode: (socket: Socket) => void
  #serve = (socket: Socket): Served => this.#serveUnknown(socket)
  #uses = 0
  #arrivals = 0
  #allowed: number
  #refusals = 0
  #warnedAtMs = -Infinity
  #checking: NodeJS.Timeout | undefined
  #isClosing = false
  #onEmpty = (): void => {}
  /** Servers for further addresses. */
  readonly #listeners: TcpServer[] = []

  /** Takes over the server's new connections. */
  constructor(options: ConnectionOptions) {
    const { server } = options
    this.server = server
    this.#options = options
    const listeners = server.listeners('connection') as ((socket: Socket) => void)[]
    this.#toNode = (socket) => {
      for (const listener of listeners) listener.call(server, socket)
    }
    containServer(server, options.abort)
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket) => this.#arrived(socket))
    server.on('timeout', (socket: Socket) => this.expired(socket))
    server.once('listening', () => this.#start())
    this.#allowed = this.#askAllowed()
  }

  get size(): number {
    return this.#served.size
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** Also accepts connections at another address, on the same port. */
  async listenAlso(host: string): Promise<void> {
    const { port } = this.server.address() as AddressInfo
    const listener = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#arrived(socket))
    containServer(listener, this.#options.abort)
    await new Promise<void>((resolve, reject) => {
      listener.once('error', reject)
      listener.listen({ host, port }, resolve)
    })
    listener.on('error', (error) => this.#onAcceptError(error))
    this.#listeners.push(listener)
  }

  /** Sets the handler for new connections. The default is Node's server. */
  serveWith(serve: (socket: Socket) => Served): void {
    this.#serve = serve
  }

  /** Hands the connection over to Node's server, for good. */
  serveByNode(socket: Socket): Served {
    const served = new ServedByNode(socket, this.nextUse())
    if (this.#served.has(socket)) this.#served.set(socket, served)
    this.#toNode(socket)
    if (this.#isClosing) socket.setTimeout(HTTP_LIMITS.closingIdleMs)
    return served
  }

  /** Hands over a connection of which `bytes` were read, for good: to the guest if it speaks HTTP/2, otherwise to Node's server. */
  handOver(socket: Socket, bytes: Buffer): void {
    const isHttp2 = this.#options.serveHttp2 === undefined ? false : speaksHttp2(bytes)
    socket.pause()
    socket.unshift(bytes)
    if (isHttp2 === true) return this.#serveHttp2(socket)
    if (isHttp2 === undefined) this.#served.set(socket, this.#serveUnknown(socket))
    else this.serveByNode(socket)
    socket.resume()
  }

  /** For a connection without the fast lane, which would see what it speaks. */
  #serveUnknown(socket: Socket): Served {
    const { serveHttp2, onSilence } = this.#options
    if (serveHttp2 === undefined) return this.serveByNode(socket)
    awaitBytes(socket, {
      isEnough: (bytes) => speaksHttp2(bytes) !== undefined,
      onBytes: (bytes) => {
        if (speaksHttp2(bytes) === true) return this.#serveHttp2(socket)
        this.serveByNode(socket)
        socket.resume()
      },
      onSilence,
    })
    return new Arriving(this.nextUse())
  }

  #serveHttp2(socket: Socket): void {
    const served = this.#options.serveHttp2!(socket)
    served.lastUse = this.nextUse()
    this.#served.set(socket, served)
    if (this.#isClosing) served.drain?.()
  }

  /** Call it for each request, to update `lastUse`. */
  nextUse(): number {
    return ++this.#uses
  }

  /** Called for each request on Node's server. */
  used(socket: Socket): void {
    const served = this.#served.get(socket)
    if (served !== undefined) served.lastUse = this.nextUse()
  }

  /** Logs an unexpected exception and closes its connection. */
  abort(socket: Socket, error: unknown): void {
    this.#options.abort(socket, error)
  }

  /** Called after the idle timeout. It is short while the server closes, so a connection that waits for the node's answer is spared then. */
  expired(socket: Socket): void {
    if (!this.#isClosing || this.#served.get(socket)?.isAwaited !== true) breakOff(responseOf(socket) ?? socket)
  }

  // ------------------------------------------------------------------------------------------------------ maximum number

  #start(): void {
    this.server.on('error', (error) => this.#onAcceptError(error))
    this.#checking = setInterval(() => this.#checkLimit(), HTTP_LIMITS.connectionsCheckingIntervalMs).unref()
  }

  /** A listening server reports only one kind of error: the process has no file descriptor left for a new connection. */
  #onAcceptError(error: Error): void {
    this.#warn(error)
    this.#checkLimit()
  }

  #arrived(socket: Socket): void {
    this.#contain(socket)
    if (++this.#arrivals % HTTP_LIMITS.arrivalsPerCheck === 0) this.#checkLimit()
    if (this.size >= this.#allowed) this.#makeRoom(this.size + 1 - this.#allowed)
    if (this.size >= this.#allowed) {
      this.#refuse(socket)
      return
    }
    const { entrance } = this.#options
    if (entrance === undefined) return this.#admit(socket, this.#serve)
    this.#hold(socket, new Arriving(this.nextUse()))
    this.#receive(entrance, socket, (admitted) => {
      if (admitted !== socket) this.#served.delete(socket)
      this.#admit(admitted, entrance.mayAskAll(admitted) ? this.#serve : (checked) => this.#serveUnknown(checked))
    })
  }

  #receive(entrance: Entrance, socket: Socket, admit: (socket: Socket) => void): void {
    entrance.receive(socket, (admitted) => {
      if (admitted !== socket) this.#contain(admitted)
      admit(admitted)
    })
  }

  #contain(socket: Socket): void {
    // A socket has no other error listener while it passes from one protocol handler to the next.
    socket.on('error', ignore)
    containEvents(socket, (error) => this.abort(socket, error))
  }

  #admit(socket: Socket, serve: (socket: Socket) => Served): void {
    this.#hold(socket, serve(socket))
    if (this.#isClosing) socket.setTimeout(HTTP_LIMITS.closingIdleMs)
  }

  #hold(socket: Socket, served: Served): void {
    if (!this.#served.has(socket)) socket.on('close', () => this.#ended(socket))
    this.#served.set(socket, served)
  }

  #ended(socket: Socket): void {
    if (this.#served.delete(socket) && this.size === 0) this.#onEmpty()
  }

  #askAllowed(): number {
    return Math.min(HTTP_LIMITS.connectionsMax, this.#options.allowed())
  }

  #checkLimit(): void {
    this.#allowed = this.#askAllowed()
    if (this.size > this.#allowed) this.#makeRoom(this.size - this.#allowed)
    // This happens only if the limit was lowered. Connections whose streams end here become idle and are closed at the next check.
    if (this.size > this.#allowed) this.#options.endStreams(this.size - this.#allowed)
  }

  /** Closes the connections that have been idle for longest. Closes some more than needed, so that not every new connection has to. */
  #makeRoom(count: number): void {
    this.#warn()
    const idle = [...this.#served].filter(([, served]) => served.isIdle)
    idle.sort(([, one], [, other]) => one.lastUse - other.lastUse)
    for (const [socket] of idle.slice(0, count + Math.floor(this.#allowed / HTTP_LIMITS.arrivalsPerCheck))) {
      socket.destroy()
      this.#ended(socket)
    }
  }

  #refuse(socket: Socket): void {
    // Each refusal keeps its connection open until the client has read it.
    if (this.#refusals >= HTTP_LIMITS.refusalsMax) {
      socket.destroy()
      return
    }
    this.#refusals++
    socket.on('close', () => this.#refusals--)
    const { refuse, entrance } = this.#options
    if (entrance === undefined) refuse(socket)
    else this.#receive(entrance, socket, refuse)
  }

  #warn(error?: Error): void {
    const now = performance.now()
    if (now - this.#warnedAtMs < HTTP_LIMITS.crowdedLogMs) return
    this.#warnedAtMs = now
    this.#options.log.warn(
      { connections: this.size, allowed: this.#allowed, ...(error === undefined ? {} : { error: String(error) }) },
      'clients have the maximum number of connections: idle ones are closed, and new ones are refused if none is idle. ' +
        `A higher limit of open files allows up to ${HTTP_LIMITS.connectionsMax}`,
    )
  }

  // ------------------------------------------------------------------------------------------------------------------ closing

  /**
   * Stops accepting connections. Must finish before the first answer with `Connection: close`: its client reconnects, and would wait for an
   * answer on a connection that is queued but never accepted.
   */
  async stopListening(): Promise<void> {
    // One full turn of the event loop accepts all queued connections.
    for (let turn = 0; turn < 2 && this.server.listening; turn++) await new Promise((resolve) => setImmediate(resolve))
    for (const listener of this.#listeners.splice(0)) listener.close()
    // `close` of the HTTP server would also close idle connections, and lose requests that are already on their way.
    if (this.server.listening) TcpServer.prototype.close.call(this.server)
  }

  /**
   * Makes each connection end with its next answer. Idle ones stay open for a moment, because a request may already be on its way.
   */
  drain(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    clearInterval(this.#checking)
    for (const [socket, served] of this.#served) {
      if (served.drain === undefined)
        socket.setTimeout(served.isIdle ? HTTP_LIMITS.closingIdleMs : HTTP_LIMITS.closingStalledMs)
      else served.drain()
    }
  }

  /** Resolves when all connections have ended. Breaks them off after a time limit. */
  async close(): Promise<void> {
    await this.stopListening()
    this.drain()
    if (this.size === 0) return
    const late = setTimeout(() => {
      for (const socket of this.#served.keys()) breakOff(responseOf(socket) ?? socket)
    }, HTTP_LIMITS.closingMs)
    await new Promise<void>((resolve) => {
      this.#onEmpty = resolve
    })
    clearTimeout(late)
  }
}

/** An answer in progress: Node's response, or one of the fast lane, which supports only HTTP/1.1. */
export interface Breakable {
  destroy(): unknown
  readonly req?: { readonly httpVersionMinor: number }
  readonly socket?: { resetAndDestroy(): unknown } | null
}

/**
 * Aborts an answer and its connection. Over HTTP/1.0 the end of the connection is the end of a stream, so only a reset tells a proxy, such
 * as nginx, that the answer is incomplete.
 */
export function breakOff(response: Breakable): void {
  if (response.req?.httpVersionMinor === 0) response.socket?.resetAndDestroy()
  response.destroy()
}
