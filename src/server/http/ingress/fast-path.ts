// The fast path serves single-key requests, batches and API reads directly on the socket, bypassing Node's HTTP server
// (docs/internals/decisions/fast-lane.md). It only frames requests; the dispatcher and the handlers are the same as for
// Fastify.
// Any other route, and any unusual framing, moves the connection to Node's server permanently. HTTP/2 connections go to
// the protocol handler.
import type { Socket } from 'node:net'
import { EMPTY_BYTES } from '../../../lib/bytes.ts'
import { contained } from '../../../lib/contain.ts'
import type { Sender } from '../../callers/sender.ts'
import type { ClientConnections, TrackedConnection } from '../connections/connections.ts'
import { closeLingering } from '../connections/lingering-close.ts'
import type { BodyStream } from '../exchange.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { KEY_ROUTE } from '../parsing/target.ts'
import type { ProtocolErrors } from '../responses/protocol-errors.ts'
import type { Dispatcher } from './dispatcher.ts'
import { monitorPaused, probe } from './half-close.ts'
import { parseRequestHead, type RequestHead } from './request-head.ts'
import { SocketBody } from './socket-body.ts'
import { SocketReply, type ReplyOwner } from './socket-reply.ts'

export interface FastPathOptions {
  readonly dispatcher: Dispatcher
  readonly connections: ClientConnections
  readonly protocolErrors: ProtocolErrors
}

/** Makes the fast path the initial handler of new connections. */
export function serveOnFastPath(options: FastPathOptions): void {
  options.connections.serveWith((socket) => new FastPathConnection(options, socket))
}

/** A connection that serves one request at a time. */
class FastPathConnection implements TrackedConnection, ReplyOwner {
  readonly socket: Socket
  lastUse: number
  readonly #options: FastPathOptions
  /** The head of the latest request. */
  #head: RequestHead | undefined
  #sender: Sender | undefined
  /** The current response, until the socket has accepted it. */
  #reply: SocketReply | undefined
  /** The body that is still arriving, possibly after an error response. */
  #body: SocketBody | undefined
  #bodyTimer: NodeJS.Timeout | undefined
  /** Unprocessed bytes. They stay here only during a long poll, which keeps reading to notice a disconnect. */
  #pipelined: Buffer | undefined
  #isLongPoll = false
  #isHalfClosed = false
  /** No further request will be served. */
  #isEnding = false

  constructor(options: FastPathOptions, socket: Socket) {
    this.#options = options
    this.socket = socket
    this.lastUse = options.connections.nextUse()
    socket.setTimeout(options.connections.server.headersTimeout)
    socket.on('data', this.#onData).on('end', this.#onEnd).on('timeout', this.#onTimeout).on('close', this.#onClose)
  }

  get isIdle(): boolean {
    return this.#reply === undefined
  }

  get isAwaited(): boolean {
    return this.#reply?.headersSent === false && this.#body === undefined
  }

  get isClosing(): boolean {
    return this.#isEnding || this.#options.connections.isClosing
  }

  // ---------------------------------------------------------------------------------------------------------- requests

  readonly #onData = (bytes: Buffer): void => {
    if (this.#body !== undefined) this.#continueBody(this.#body, bytes)
    else this.#pipelined = this.#pipelined === undefined ? bytes : Buffer.concat([this.#pipelined, bytes])
    this.#advance()
  }

  /** Starts the next request if there is one and the previous one is complete. */
  #advance(): void {
    const bytes = this.#pipelined
    if (bytes === undefined || this.socket.destroyed) return
    if (this.#reply === undefined) {
      this.#pipelined = undefined
      if (!this.#isEnding) this.#begin(bytes)
    } else if (!this.#isLongPoll || bytes.length > HTTP_LIMITS.pipelinedBytesMax) {
      // The socket keeps the bytes, so that it reports a half-close only after they have been processed.
      this.#pipelined = undefined
      this.socket.pause().unshift(bytes)
      if (this.#isLongPoll) monitorPaused(this.socket, this.#reply)
    }
  }

  #begin(bytes: Buffer): void {
    const head = parseRequestHead(bytes, this.#head)
    if (head === undefined) return this.#handOver(bytes)
    const { bodyLength } = head.fields
    const missingBytes = head.length + bodyLength - bytes.length
    // Node's server runs pipelined reads concurrently, which is faster for them.
    if (missingBytes < 0) return this.#handOver(bytes)
    if (missingBytes === 0) return this.#serve(head, bodyLength === 0 ? EMPTY_BYTES : bytes.subarray(head.length))
    const body = new SocketBody(this.socket, bodyLength)
    this.#body = body
    this.#watchBody(body)
    this.#serve(head, body)
    body.push(bytes.subarray(head.length))
  }

  #serve(head: RequestHead, body: Uint8Array | BodyStream): void {
    const { dispatcher, connections } = this.#options
    const { method, target, route, fields } = head
    if (this.#head === undefined && !connections.isClosing)
      this.socket.setTimeout(connections.server.keepAliveTimeout + HTTP_LIMITS.keepAliveGraceMs)
    const lastSender = fields === this.#head?.fields ? this.#sender : undefined
    this.#head = head
    this.#isEnding = fields.isLast
    this.lastUse = connections.nextUse()
    const incoming = { method, target, route, headers: fields.headers, connection: this.socket, body }
    const request = dispatcher.receive(incoming, lastSender)
    this.#sender = request.record.activity?.sender
    this.#reply = new SocketReply(request, this)
    // A body that is still arriving would be discarded unless its handler starts now.
    if (connections.burst.isActive && body instanceof Uint8Array) this.#serveAfterBurst(this.#reply)
    else dispatcher.serve(this.#reply)
  }

  #serveAfterBurst(reply: SocketReply): void {
    const { dispatcher, connections } = this.#options
    const onError = (error: unknown): void => connections.abort(this.socket, error)
    connections.burst.hold(contained(() => dispatcher.serve(reply), onError))
  }

  #continueBody(body: SocketBody, bytes: Buffer): void {
    const { missingBytes } = body
    if (bytes.length >= missingBytes) this.#forgetBody()
    if (bytes.length > missingBytes) this.#pipelined = bytes.subarray(missingBytes)
    body.push(bytes.subarray(0, missingBytes))
  }

  #forgetBody(): SocketBody | undefined {
    const body = this.#body
    this.#body = undefined
    clearTimeout(this.#bodyTimer)
    return body
  }

  #handOver(bytes: Buffer): void {
    this.#leave()
    this.#options.connections.handOver(this.socket, bytes, this.#head === undefined)
  }

  #leave(): void {
    const { socket } = this
    socket.off('data', this.#onData).off('end', this.#onEnd).off('timeout', this.#onTimeout).off('close', this.#onClose)
  }

  // --------------------------------------------------------------------------------------------------------- responses

  onLongPoll(): void {
    this.#isLongPoll = true
    if (this.#isHalfClosed) this.socket.destroy()
    else this.socket.resume()
  }

  onResponseSent(isLast: boolean): void {
    this.#reply = undefined
    this.#isLongPoll = false
    this.#isEnding ||= isLast
    if (this.#isEnding) {
      this.#forgetBody()?.truncate()
      return closeLingering(this.socket, this.#options.connections.server.requestTimeout)
    }
    if (this.socket.isPaused()) this.socket.resume()
    this.#advance()
  }

  // ----------------------------------------------------------------------------------------------------- socket events

  /**
   * The client has half-closed the connection. A complete request still gets its response, except a long poll. A read
   * of more than one key may run for minutes, so it continues only while the client is still there.
   */
  readonly #onEnd = (): void => {
    this.#isHalfClosed = true
    this.#isEnding = true
    if (this.#body !== undefined) {
      if (this.#abandonRequest()) this.#options.protocolErrors.onTruncatedRequest(this.socket)
    } else if (this.#isLongPoll) this.socket.destroy()
    else if (this.#reply === undefined) this.socket.end()
    else if (this.#reply.request.method === 'GET' && this.#reply.request.route !== KEY_ROUTE)
      probe(this.socket, () => this.#reply)
  }

  #watchBody(body: SocketBody): void {
    const { connections } = this.#options
    const { missingBytes } = body
    const check = (): void => {
      const isArriving = missingBytes - body.missingBytes >= HTTP_LIMITS.uploadProgressBytesMin
      if (isArriving && this.#reply?.headersSent === false) this.#watchBody(body)
      else this.#onBodyTimeout()
    }
    const onTimeout = contained(check, (error) => connections.abort(this.socket, error))
    this.#bodyTimer = setTimeout(onTimeout, connections.server.requestTimeout)
  }

  readonly #onBodyTimeout = (): void => {
    if (this.#abandonRequest()) this.#options.protocolErrors.onRequestTimeout(this.socket)
  }

  /** Abandons an incomplete request. Returns true if an error can still be sent; otherwise closes the connection. */
  #abandonRequest(): boolean {
    // A request that was rejected before its body arrived must not get a second response.
    const canRespond = this.socket.writable && (this.#head === undefined || this.#reply?.headersSent === false)
    this.#leave()
    this.#forgetBody()?.truncate()
    if (!canRespond) this.socket.destroy()
    return canRespond
  }

  /** The socket has been idle for too long. A request that is waiting for the node has its own timeout. */
  readonly #onTimeout = (): void => {
    if (this.isAwaited) return
    const { connections, protocolErrors } = this.#options
    if (this.#head !== undefined || connections.isClosing) connections.expired(this.socket)
    else if (this.#abandonRequest()) protocolErrors.onRequestTimeout(this.socket)
  }

  readonly #onClose = (): void => {
    this.#forgetBody()?.truncate()
  }
}
