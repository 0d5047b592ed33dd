// The fast path parses simple single-key GET, PUT and DELETE requests and client batches directly from the socket,
// bypassing Node's HTTP server (docs/decisions/fast-lane.md). A request qualifies if it arrives within one event loop
// iteration, has a simple target, and uses only a few known headers. Any other request moves the connection to Node's
// server permanently, so validation errors, limits and all other headers are implemented only there. HTTP/2 connections
// go to the protocol handler.
import { STATUS_CODES } from 'node:http'
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import { BATCH_MEDIA_TYPE } from '../../../api/codec/batch-codec.ts'
import { ORIGINS_HEADER } from '../../../api/codec/batch-reads.ts'
import { KEY_ROUTE } from '../../../api/routes.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { contained } from '../../../lib/contain.ts'
import { executePlainBatch } from '../keys/batch.ts'
import type { ClientConnections, TrackedConnection } from '../connections/connections.ts'
import type { ResponseLike, RequestLike, Responder, FlatHeaders } from '../responses/responder.ts'
import type { ProtocolErrors } from '../responses/protocol-errors.ts'
import type { HostPolicy } from './guard.ts'
import { contentTypeOf, deleteUnconditional, putUnconditional, readUnconditional } from '../keys/keys.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { RequestRecord } from '../responses/request-meter.ts'
import type { RequestMeter, RouteCounts } from '../responses/request-meter.ts'
import { keyOf } from '../parsing/target.ts'

const HEADERS_END = '\r\n\r\n'
const KEY_LINE = /^(GET|PUT|DELETE) (\/v1\/kv\/[\w/.~:@!$&'()*+,;=-]+) HTTP\/1\.1$/
const BATCH_LINE = /^(POST) (\/v1\/batch(?:\?timeout=\d{1,7}ms)?) HTTP\/1\.1$/
const HEADER = /^([\w-]+):[ \t]*([\x20-\x7e]*?)[ \t]*$/
const LENGTH = /^(?:0|[1-9]\d{0,6})$/

/** If more than this many body bytes are still missing, the request is left to Node's server. */
const BUFFERED_BYTES_MAX = 65_536

/** Headers that do not affect the response. */
const IGNORED_HEADERS = new Set([
  'user-agent',
  'accept',
  'accept-encoding',
  'accept-language',
  'sec-fetch-mode',
  'tracestate',
])

/** Headers that the responder and the handlers read. */
const RESPONDER_HEADERS = new Set(['content-type', 'authorization', 'traceparent', ORIGINS_HEADER])

/** A parsed header block. */
interface HeaderBlock {
  readonly block: string
  /** Only the headers that are read later. */
  readonly headers: IncomingHttpHeaders
  readonly length: number | undefined
  readonly contentType: string
}

export interface FastPathOptions {
  readonly connections: ClientConnections
  readonly responder: Responder
  readonly hosts: HostPolicy
  readonly meter: RequestMeter
  readonly protocolErrors: ProtocolErrors
}

/** Makes the fast path the initial handler of new connections. */
export function serveOnFastPath(options: FastPathOptions): void {
  const fastPath = new FastPath(options)
  options.connections.serveWith((socket) => new FastPathConnection(fastPath, socket))
}

class FastPath {
  readonly responder: Responder
  readonly connections: ClientConnections
  readonly protocolErrors: ProtocolErrors
  readonly meter: RequestMeter
  readonly counts: Readonly<Record<string, RouteCounts>>
  readonly #hosts: HostPolicy
  #dateText = ''
  #dateAtMs = 0

  constructor({ connections, responder, hosts, meter, protocolErrors }: FastPathOptions) {
    this.meter = meter
    this.counts = {
      GET: meter.countsOf(KEY_ROUTE, 'GET'),
      PUT: meter.countsOf(KEY_ROUTE, 'PUT'),
      DELETE: meter.countsOf(KEY_ROUTE, 'DELETE'),
      POST: meter.countsOf('/v1/batch', 'POST'),
    }
    this.responder = responder
    this.connections = connections
    this.protocolErrors = protocolErrors
    this.#hosts = hosts
  }

  /** Parses a header block. Returns undefined if Node's server must handle the request. */
  read(block: string): HeaderBlock | undefined {
    let host: string | undefined
    const headers: IncomingHttpHeaders = {}
    for (const line of block.split('\r\n')) {
      const [, name = '', value = ''] = HEADER.exec(line) ?? []
      const known = name.toLowerCase()
      if (known === 'host' && host === undefined) host = value
      else if (known === 'content-length' && headers[known] === undefined && LENGTH.test(value)) headers[known] = value
      else if (RESPONDER_HEADERS.has(known) && headers[known] === undefined) headers[known] = value
      else if (!IGNORED_HEADERS.has(known) && !(known === 'connection' && value.toLowerCase() === 'keep-alive'))
        return undefined
    }
    if (host === undefined) return undefined
    try {
      this.#hosts.checkHost(host)
      const { 'content-length': length } = headers
      const size = length === undefined ? undefined : Number(length)
      return { block, headers, length: size, contentType: contentTypeOf(headers) }
    } catch {
      // Let Node's server reject the request.
      return undefined
    }
  }

  /** Returns the final headers that Node's server would add, followed by the blank line. */
  ending(isClosing: boolean): string {
    const now = Date.now()
    if (now - this.#dateAtMs >= 1_000) {
      this.#dateAtMs = now - (now % 1_000)
      this.#dateText = `Date: ${new Date(now).toUTCString()}\r\n`
    }
    return this.#dateText + (isClosing ? CLOSE : KEEP_ALIVE)
  }
}

const CLOSE = 'Connection: close\r\n\r\n'
const KEEP_ALIVE = `Connection: keep-alive\r\nKeep-Alive: timeout=${HTTP_LIMITS.keepAliveTimeoutMs / 1_000}\r\n\r\n`

/**
 * A connection that serves one request at a time. To avoid allocations, it also acts as the request and response
 * objects.
 */
class FastPathConnection implements RequestLike, ResponseLike, TrackedConnection {
  readonly #fastPath: FastPath
  readonly #socket: Socket
  readonly record: RequestRecord
  memory: Reservation | undefined
  method = ''
  #headerBlock: HeaderBlock | undefined
  lastUse: number
  #isBusy = false
  /** The response has been written, but the socket has not flushed all of it. */
  #isSending = false
  #isClosing = false
  /** Bytes that arrived while a request was in progress. */
  #waiting: Buffer | undefined
  /** A request whose body is incomplete. */
  #part: Buffer | undefined
  #head = ''
  headersSent = false

  constructor(fastPath: FastPath, socket: Socket) {
    this.#fastPath = fastPath
    this.#socket = socket
    this.record = new RequestRecord(fastPath.meter)
    this.lastUse = fastPath.connections.nextUse()
    socket.setTimeout(fastPath.connections.server.headersTimeout)
    socket.on('data', this.#onData)
    socket.on('end', this.#onEnd)
    socket.on('timeout', this.#onTimeout)
    socket.on('error', this.#onError)
  }

  get isIdle(): boolean {
    return !this.#isBusy
  }

  get isAwaited(): boolean {
    return this.#isBusy && !this.#isSending
  }

  // ---------------------------------------------------------------------------------------------------------- requests

  readonly #onData = (bytes: Buffer): void => {
    // Ignore requests that arrive after the final response.
    if (this.#isClosing && !this.#isBusy) return
    if (!this.#isBusy) {
      const part = this.#part
      this.#part = undefined
      return this.#take(part === undefined ? bytes : Buffer.concat([part, bytes]))
    }
    this.#waiting = this.#waiting === undefined ? bytes : Buffer.concat([this.#waiting, bytes])
    this.#socket.pause()
  }

  #take(bytes: Buffer): void {
    const headEnd = bytes.indexOf(HEADERS_END)
    if (headEnd === -1 || headEnd > HTTP_LIMITS.headerBytesMax || this.#fastPath.responder.isDraining)
      return this.#handOver(bytes)
    const head = bytes.toString('latin1', 0, headEnd)
    const lineEnd = head.indexOf('\r\n')
    const firstLine = lineEnd === -1 ? head : head.slice(0, lineEnd)
    const line = KEY_LINE.exec(firstLine) ?? BATCH_LINE.exec(firstLine)
    const block = head.slice(lineEnd + 2)
    // Clients usually send identical headers, so reuse the parsed block.
    const headerBlock = this.#headerBlock?.block === block ? this.#headerBlock : this.#fastPath.read(block)
    if (line === null || headerBlock === undefined) return this.#handOver(bytes)
    const [, method, target] = line as unknown as [string, string, string]
    const hasBody = method === 'PUT' || method === 'POST'
    const missing = headEnd + HEADERS_END.length + (headerBlock.length ?? 0) - bytes.length
    const isOfType = method !== 'POST' || headerBlock.contentType === BATCH_MEDIA_TYPE
    if (!isOfType || hasBody !== (headerBlock.length !== undefined)) return this.#handOver(bytes)
    if (missing > 0 && missing <= BUFFERED_BYTES_MAX) return this.#awaitRest(bytes)
    if (missing !== 0) return this.#handOver(bytes)
    const { responder, connections } = this.#fastPath
    if (this.#headerBlock === undefined) this.#socket.setTimeout(connections.server.keepAliveTimeout)
    this.#headerBlock = headerBlock
    this.method = method
    this.#isBusy = true
    this.lastUse = connections.nextUse()
    this.record.begin(this.#fastPath.counts[method]!, target, headerBlock.headers['traceparent'] as string | undefined)
    responder.guarded(this, this, () => {
      const body = bytes.subarray(headEnd + HEADERS_END.length)
      if (method === 'POST') return executePlainBatch(responder, this, this, target, body)
      const key = keyOf(target)
      if (method === 'GET') readUnconditional(responder, this, this, key)
      else if (method === 'DELETE') deleteUnconditional(responder, this, this, key)
      else putUnconditional(responder, this, this, { key, value: body, contentType: headerBlock.contentType })
    })
  }

  /**
   * Waits until the end of this event loop iteration for the rest of the body. TLS delivers 16 KiB at a time, so data
   * that arrived together can be split into several chunks.
   */
  #awaitRest(bytes: Buffer): void {
    this.#part = bytes
    const giveUp = (): void => {
      if (this.#part !== bytes || this.#socket.destroyed) return
      this.#part = undefined
      this.#handOver(bytes)
    }
    setImmediate(contained(giveUp, (error) => this.#fastPath.responder.abort(this.#socket, error)))
  }

  #handOver(bytes: Buffer): void {
    this.#leave()
    this.#fastPath.connections.handOver(this.#socket, bytes)
  }

  #leave(): void {
    const socket = this.#socket
    socket.removeListener('data', this.#onData)
    socket.removeListener('end', this.#onEnd)
    socket.removeListener('timeout', this.#onTimeout)
    socket.removeListener('error', this.#onError)
  }

  // --------------------------------------------------------------------------------------------------------- responses

  get headers(): IncomingHttpHeaders {
    return this.#headerBlock?.headers ?? {}
  }

  get raw(): this {
    return this
  }

  get request(): this {
    return this
  }

  get socket(): Socket {
    return this.#socket
  }

  hijack(): void {}

  get destroyed(): boolean {
    return this.#socket.destroyed
  }

  destroy(): void {
    this.#socket.destroy()
  }

  writeHead(status: number, headers: FlatHeaders): void {
    this.headersSent = true
    this.#isClosing ||= this.#fastPath.connections.isClosing
    let text = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n`
    for (let at = 0; at < headers.length; at += 2) {
      if (headers[at] === 'Connection') this.#isClosing = true
      else text += `${headers[at]}: ${headers[at + 1]}\r\n`
    }
    this.#head = text + this.#fastPath.ending(this.#isClosing)
  }

  /** Writes one chunk of a streamed response. */
  write(chunk: Uint8Array): boolean {
    if (this.#head !== '') this.#socket.write(this.#head, 'latin1')
    this.#head = ''
    this.#isSending = true
    return this.#socket.write(chunk)
  }

  once(event: 'drain' | 'finish', listener: () => void): void {
    if (event === 'drain') this.#socket.once('drain', listener)
    else if (this.#socket.writableEnded) this.#socket.once('finish', listener)
    else this.#socket.write('', listener)
  }

  end(body: string | Uint8Array = '', _encoding?: 'latin1'): void {
    const socket = this.#socket
    let isTaken: boolean
    this.#isSending = false
    if (typeof body === 'string') isTaken = socket.write(this.#head + body, 'latin1')
    else {
      socket.cork()
      socket.write(this.#head, 'latin1')
      isTaken = socket.write(body)
      socket.uncork()
    }
    // Do not start the next request until the socket has accepted this response.
    if (isTaken || socket.destroyed) {
      this.#onResponseSent()
      return
    }
    this.#isSending = true
    socket.once('drain', () => {
      this.#isSending = false
      this.#onResponseSent()
    })
  }

  #onResponseSent(): void {
    this.headersSent = false
    this.#isBusy = false
    if (this.#isClosing) {
      this.#socket.end()
      return
    }
    const bytes = this.#waiting
    if (bytes === undefined) return
    this.#waiting = undefined
    this.#socket.resume()
    this.#take(bytes)
  }

  // ----------------------------------------------------------------------------------------------------- socket events

  /** The client has half-closed the connection. A request in progress still gets its response. */
  readonly #onEnd = (): void => {
    if (this.#part !== undefined) {
      this.#part = undefined
      this.#leave()
      this.#fastPath.protocolErrors.onTruncatedRequest(this.#socket)
      return
    }
    this.#isClosing = true
    if (!this.#isBusy) this.#socket.end()
  }

  /** The socket has been idle for too long. A request that is waiting for the node has its own timeout. */
  readonly #onTimeout = (): void => {
    if (this.isAwaited) return
    const { connections, protocolErrors } = this.#fastPath
    if (this.#headerBlock !== undefined || connections.isClosing) {
      connections.expired(this.#socket)
      return
    }
    this.#leave()
    protocolErrors.onRequestTimeout(this.#socket)
  }

  readonly #onError = (): void => {
    this.#socket.destroy()
  }
}
