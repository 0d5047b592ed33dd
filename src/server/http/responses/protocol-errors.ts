// Handles errors that never reach Fastify: malformed HTTP, request timeouts, too many connections, CONNECT, and unknown
// Expect values. The responses are ordinary problem documents, written directly to the socket if there is no response
// object.
import { overloaded } from '../../../api/overload.ts'
import { STATUS_CODES, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { LOGIN_EXPIRED } from '../connections/certificate-login.ts'
import { closeLingering } from '../connections/lingering-close.ts'
import { stayOpenAfter } from '../connections/node-internals.ts'
import { responseOf } from '../connections/tracked-response.ts'
import { ALL_METHODS } from '../exchange.ts'
import type { Responder } from './responder.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { problem, problemOf, retryHeaders, type Problem } from './problems.ts'

interface ParserError extends Error {
  readonly code?: string
  readonly reason?: string
}

/**
 * True if the parser accepts no further requests, so that the connection can stay open for pending responses. After
 * `HPE_PAUSED`, it has discarded input and would resume in the middle of a request.
 */
const stopsParser = ({ code = '' }: ParserError): boolean => code.startsWith('HPE_') && code !== 'HPE_PAUSED'

function problemForParserError(error: ParserError): Problem {
  if (error.code === 'HPE_HEADER_OVERFLOW') {
    const detail = `The request line and headers are too large; the limit is ${HTTP_LIMITS.headerBytesMax} bytes.`
    return problem('HEADERS_TOO_LARGE', detail)
  }
  // Some clients, such as curl, percent-encode non-ASCII characters in the path but not in the query.
  if (error.code === 'HPE_INVALID_URL') {
    const advice = "Percent-encode it; for a query parameter, use curl -G --data-urlencode 'prefix=...'"
    return problem('MALFORMED_HTTP', `The request target contains a character that is not allowed in URLs. ${advice}.`)
  }
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') return problem('REQUEST_TIMEOUT', TIMEOUT_DETAIL)
  if (error.code === 'HPE_INVALID_EOF_STATE') return problem('MALFORMED_HTTP', TRUNCATED_DETAIL)
  const reason = error.reason === undefined || error.reason === '' ? '' : `: ${error.reason}`
  return problem('MALFORMED_HTTP', `The request is not well-formed HTTP/1.1${reason}.`)
}

const TRUNCATED_DETAIL = 'The connection was closed before the request was complete.'
const TIMEOUT_DETAIL = 'Timed out waiting for the client to send a complete request.'

/** Listeners for the server events that Fastify does not handle. */
export class ProtocolErrors {
  readonly #responder: Responder
  /** Sockets whose error has been sent or is waiting to be sent. Further parser errors on them are ignored. */
  readonly #rejected = new WeakSet<Socket>()
  readonly #latestResponses = new WeakMap<Socket, ServerResponse>()
  /** The socket's `bytesRead` when the time limit of its latest request began. */
  readonly #readBefore = new WeakMap<Socket, number>()

  constructor(responder: Responder) {
    this.#responder = responder
  }

  /** Called for each request on Node's server. */
  track(response: ServerResponse): void {
    const { socket } = response.req
    this.#latestResponses.set(socket, response)
    this.#readBefore.set(socket, socket.bytesRead)
  }

  /** Handles the expiry of Node's time limit. A body that is still arriving gets another `timeoutMs`. */
  onExpired(error: ParserError, socket: Socket, timeoutMs: number): void {
    const response = this.#latestResponses.get(socket)
    const isUploading = response !== undefined && !response.req.complete && !response.headersSent
    if (!isUploading || socket.bytesRead - this.#readBefore.get(socket)! < HTTP_LIMITS.uploadProgressBytesMin)
      return this.onClientError(error, socket)
    this.#readBefore.set(socket, socket.bytesRead)
    setTimeout(() => response.req.complete || this.onExpired(error, socket, timeoutMs), timeoutMs).unref()
  }

  /** True if the request that is still arriving already has a response, so that an error would be a second one. */
  #hasRespondedEarly(socket: Socket): boolean {
    const response = this.#latestResponses.get(socket)
    return response !== undefined && response.headersSent && !response.req.complete
  }

  /** Implements Fastify's `clientErrorHandler`. */
  onClientError(error: ParserError, socket: Socket): void {
    if (this.#rejected.has(socket)) return
    this.#rejected.add(socket)
    const latest = this.#latestResponses.get(socket)
    if (latest !== undefined) stayOpenAfter(latest, socket)
    const respond = (): void => {
      // The last response has been sent, and the connection is already discarding its input.
      if (socket.writableEnded && stopsParser(error)) return
      const pending = pendingResponseOf(socket)
      if (error.code === 'ECONNRESET' || !socket.writable) socket.destroy()
      else if (pending !== undefined && stopsParser(error)) pending.once('finish', respond)
      else if (pending !== undefined || this.#hasRespondedEarly(socket)) socket.destroy()
      else this.#reject(socket, problemForParserError(error), [])
    }
    respond()
  }

  /** Rejects a connection that sent no complete request before the timeout. */
  onRequestTimeout(socket: Socket): void {
    this.#reject(socket, problem('REQUEST_TIMEOUT', TIMEOUT_DETAIL), [])
  }

  /**
   * Closes an idle connection whose client certificate has expired. If a request is already in flight, the client takes
   * this error as its response, and knows that it was not applied.
   */
  onLoginExpired(socket: Socket): void {
    this.#reject(socket, problem('REQUEST_TIMEOUT', LOGIN_EXPIRED), [])
    closeLingering(socket, HTTP_LIMITS.lingerMs)
  }

  /** Rejects a request whose client half-closed the connection before sending all of it. */
  onTruncatedRequest(socket: Socket): void {
    this.#reject(socket, problem('MALFORMED_HTTP', TRUNCATED_DETAIL), [])
  }

  /** Rejects a new connection that exceeds the connection limit. */
  onTooManyConnections(socket: Socket): void {
    this.#reject(socket, problemOf(overloaded('connections'), true), [])
  }

  attach(server: Server): void {
    server.on('connect', (_request: IncomingMessage, socket: Socket) => {
      const rejection = problem('METHOD_NOT_ALLOWED', 'CONNECT is not supported: this server is not a proxy.')
      this.#reject(socket, rejection, ['Allow', ALL_METHODS.join(', ')])
    })
    server.on('checkExpectation', (_request: IncomingMessage, response: ServerResponse) => {
      const rejection = problem('EXPECTATION_FAILED', 'The only supported value of Expect is 100-continue.')
      const headers = this.#headers(rejection)
      this.track(response)
      response.writeHead(rejection.status, headers).end(rejection.body)
    })
  }

  #headers(rejection: Problem): string[] {
    const headers = this.#responder.head(undefined)
    headers.push('Content-Type', 'application/problem+json', 'Cache-Control', 'no-store', ...retryHeaders(rejection))
    headers.push('Content-Length', String(Buffer.byteLength(rejection.body)))
    return headers
  }

  /**
   * Sends the error, then keeps reading briefly before closing. Closing a socket with unread data resets the
   * connection, and the client could lose the response.
   */
  #reject(socket: Socket, rejection: Problem, extra: readonly string[]): void {
    this.#rejected.add(socket)
    const headers = [...this.#headers(rejection), ...extra, 'Date', new Date().toUTCString()]
    if (!headers.includes('Connection')) headers.push('Connection', 'close')
    let text = `HTTP/1.1 ${rejection.status} ${STATUS_CODES[rejection.status]}\r\n`
    for (let i = 0; i < headers.length; i += 2) text += `${headers[i]}: ${headers[i + 1]}\r\n`
    socket.on('error', () => socket.destroy())
    socket.end(`${text}\r\n${rejection.body}`)
    socket.resume()
    const cut = setTimeout(() => socket.destroy(), HTTP_LIMITS.lingerMs).unref()
    socket.on('close', () => clearTimeout(cut))
  }
}

/**
 * Returns the response that an earlier request is still awaiting. An error for a later, malformed request must not
 * precede it: the client would take the error for that response and wrongly conclude that its write was not applied.
 */
function pendingResponseOf(socket: Socket): ServerResponse | undefined {
  const response = responseOf(socket)
  return response !== undefined && (response.headersSent || response.req.complete) ? response : undefined
}
