// A keep-alive connection that carries one request at a time. A lost connection can be reopened with `open`.
import { connect, type Socket } from 'node:net'
import { ResponseParser } from './response-parser.ts'

/** Shared by all sockets. Each read is processed before the next begins, so connections need no separate buffers. */
const readBuffer = Buffer.allocUnsafe(256 * 1024)

export interface ConnectionEvents {
  /** The connection is ready for a request. */
  onIdle(connection: HttpConnection): void
  onResponse(connection: HttpConnection, status: number, sample: string): void
  /** The connection was lost. The outcome of a request in progress is unknown. */
  onLost(connection: HttpConnection, reason: string): void
}

export class HttpConnection {
  readonly #url: URL
  readonly #events: ConnectionEvents
  #reader = new ResponseParser()
  #socket: Socket | undefined

  constructor(url: string, events: ConnectionEvents) {
    this.#url = new URL(url)
    this.#events = events
  }

  open(): void {
    if (this.#socket !== undefined) return
    this.#reader = new ResponseParser()
    const socket = this.#connect()
    this.#socket = socket
    socket.once('connect', () => {
      if (this.#socket === socket) this.#events.onIdle(this)
    })
    socket.once('error', (error: NodeJS.ErrnoException) => this.#lose(socket, error.code ?? error.message))
    socket.once('close', () => this.#lose(socket, 'closed'))
  }

  #connect(): Socket {
    const socket = connect({
      host: this.#url.hostname,
      port: Number(this.#url.port),
      noDelay: true,
      onread: {
        buffer: readBuffer,
        callback: (count, bytes) => {
          this.#read(socket, Buffer.from(bytes.buffer, bytes.byteOffset, count))
          return true
        },
      },
    })
    return socket
  }

  /** Sends a complete request. The string holds the request's bytes in latin1 encoding. */
  send(request: string): void {
    this.#socket!.write(request, 'latin1')
  }

  /** Closes the connection and reports the reason. */
  abandon(reason: string): void {
    if (this.#socket !== undefined) this.#lose(this.#socket, reason)
  }

  #read(socket: Socket, bytes: Buffer): void {
    if (this.#socket !== socket) return
    let isComplete: boolean
    try {
      isComplete = this.#reader.read(bytes)
    } catch (error) {
      this.#lose(socket, String(error))
      return
    }
    if (!isComplete) return
    this.#events.onResponse(this, this.#reader.status, this.#reader.sample)
    this.#events.onIdle(this)
  }

  #lose(socket: Socket, reason: string): void {
    if (this.#socket !== socket) return
    this.#socket = undefined
    socket.destroy()
    this.#events.onLost(this, reason)
  }
}
