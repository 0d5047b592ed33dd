// Writes a fast-path response to the socket, with the same bytes that Node's server would send.
import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { asBuffer } from '../../../lib/bytes.ts'
import type { FlatHeaders, HttpReply, HttpRequest } from '../exchange.ts'
import { HTTP_LIMITS } from '../limits.ts'

/** The connection on which a reply is written. */
export interface ReplyOwner {
  readonly socket: Socket
  /** The connection closes after the current response. */
  readonly isClosing: boolean
  /** The response waits for an event, such as a change of its key. */
  onLongPoll(): void
  /** The socket has accepted the whole response. `isLast` is true if the response has `Connection: close`. */
  onResponseSent(isLast: boolean): void
}

// A concatenated string is a tree of its pieces, and a write visits each of them. To keep that tree small, every header
// starts with the preceding line break, and reused text is built with `join`, which returns a single piece.
const STATUS_LINES = new Map(
  Object.entries(STATUS_CODES).map(([code, reason]) => [Number(code), ['HTTP/1.1', code, reason].join(' ')]),
)
const CLOSE = '\r\nConnection: close\r\n'
const KEEP_ALIVE_S = HTTP_LIMITS.keepAliveTimeoutMs / 1_000
const KEEP_ALIVE = ['\r\nConnection: keep-alive\r\nKeep-Alive: timeout=', KEEP_ALIVE_S, '\r\n'].join('')

/** Up to this size, copying a body behind its head is cheaper than passing two chunks through the stream. */
const JOINED_BYTES_MAX = 1_024

/** Header names are constants in the handlers, so this map stays small. */
const labels = new Map<string, string>()

function labelOf(name: string): string {
  let label = labels.get(name)
  if (label === undefined) labels.set(name, (label = ['\r\n', name, ': '].join('')))
  return label
}

let dateLine = ''
let dateSecond = 0

function currentDateLine(): string {
  const second = Math.floor(Date.now() / 1_000)
  if (second !== dateSecond) {
    dateSecond = second
    dateLine = [labelOf('Date'), new Date(second * 1_000).toUTCString()].join('')
  }
  return dateLine
}

export class SocketReply implements HttpReply {
  readonly request: HttpRequest
  headersSent = false
  readonly #owner: ReplyOwner
  readonly #socket: Socket
  #presetHeaders: FlatHeaders | undefined
  /** The head of a streamed response, until it is written. */
  #head = ''
  #isChunked = false
  #isLast = false

  constructor(request: HttpRequest, owner: ReplyOwner) {
    this.request = request
    this.#owner = owner
    this.#socket = owner.socket
  }

  get destroyed(): boolean {
    return this.#socket.destroyed
  }

  /** The fast path serves one request at a time. */
  get isQueued(): boolean {
    return false
  }

  get unsentBytes(): number {
    return this.#socket.writableLength
  }

  get chunkedSocket(): Socket | undefined {
    return this.#isChunked && this.#socket.writable ? this.#socket : undefined
  }

  setHeader(name: string, value: string): void {
    this.#presetHeaders = [...(this.#presetHeaders ?? []), name, value]
  }

  send(status: number, headers: FlatHeaders, body: string | Uint8Array | undefined = ''): void {
    const socket = this.#socket
    const head = `${this.#headLines(status, headers)}\r\n`
    if (typeof body === 'string') socket.write(head + body, 'latin1')
    else if (body.length <= JOINED_BYTES_MAX) socket.write(head + asBuffer(body).toString('latin1'), 'latin1')
    else {
      socket.cork()
      socket.write(head, 'latin1')
      socket.write(body)
      socket.uncork()
    }
    this.#finish()
  }

  writeHead(status: number, headers: FlatHeaders): void {
    this.#isChunked = !headers.some((name, at) => at % 2 === 0 && name === 'Content-Length')
    this.#head = `${this.#headLines(status, headers)}${this.#isChunked ? 'Transfer-Encoding: chunked\r\n' : ''}\r\n`
  }

  flushHeaders(): void {
    if (this.#head !== '') this.#socket.write(this.#head, 'latin1')
    this.#head = ''
  }

  write(chunk: string | Uint8Array): boolean {
    const socket = this.#socket
    // An empty chunk would end a chunked body.
    if (chunk.length === 0) return !socket.writableNeedDrain
    socket.cork()
    this.flushHeaders()
    if (this.#isChunked) socket.write(`${Buffer.byteLength(chunk).toString(16)}\r\n`, 'latin1')
    socket.write(chunk)
    if (this.#isChunked) socket.write('\r\n', 'latin1')
    socket.uncork()
    // A large write sets `writableNeedDrain` even if the operating system has taken all of it.
    return socket.writableLength === 0 || !socket.writableNeedDrain
  }

  once(event: 'drain', listener: () => void): void {
    this.#socket.once(event, listener)
  }

  end(text = ''): void {
    this.write(text)
    this.flushHeaders()
    if (this.#isChunked) this.#socket.write('0\r\n\r\n', 'latin1')
    this.#finish()
  }

  onFlushed(listener: () => void): void {
    if (this.#socket.writableEnded) this.#socket.once('finish', listener)
    else this.#socket.write('', listener)
  }

  /** The connection ignores its idle timeout while it waits for a response, so the duration is not needed. */
  allowIdle(): void {
    this.#owner.onLongPoll()
  }

  abort(): void {
    this.#socket.destroy()
  }

  /** Returns the status line and the headers, including those that Node's server would add. */
  #headLines(status: number, own: FlatHeaders): string {
    this.headersSent = true
    const headers = this.#presetHeaders === undefined ? own : [...this.#presetHeaders, ...own]
    let text = STATUS_LINES.get(status) ?? `HTTP/1.1 ${status} `
    for (let at = 0; at < headers.length; at += 2) {
      // The only value that handlers give this header is `close`.
      if (headers[at] === 'Connection') this.#isLast = true
      text += labelOf(headers[at]!) + headers[at + 1]!
    }
    text += currentDateLine()
    if (this.#isLast) return `${text}\r\n`
    this.#isLast = this.#owner.isClosing
    return text + (this.#isLast ? CLOSE : KEEP_ALIVE)
  }

  /** The next request does not start until the socket has accepted this response. */
  #finish(): void {
    if (this.#socket.writableNeedDrain) this.#socket.once('drain', () => this.#owner.onResponseSent(this.#isLast))
    else this.#owner.onResponseSent(this.#isLast)
  }
}
