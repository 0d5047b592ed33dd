// A keep-alive connection that carries one request at a time. A lost connection can be reopened with `open`.
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { connect as connectTls, createSecureContext } from 'node:tls'
import type { SecureContext } from 'node:tls'
import { ResponseParser } from './response-parser.ts'

/** Shared by all sockets. Each read is processed before the next begins, so connections need no separate buffers. */
const readBuffer = Buffer.allocUnsafe(256 * 1024)

export interface Target {
  readonly host: string
  readonly port: number
  /** CA file, for HTTPS. */
  readonly caFile?: string
}

/** Created for the first HTTPS target and then shared, because a run has only one CA. */
let secureContext: SecureContext | undefined

export interface ConnectionEvents {
  /** The connection is ready for a request. */
  onIdle(connection: HttpConnection): void
  onAnswer(connection: HttpConnection, status: number, sample: string): void
  /** The connection was lost. The outcome of a request in progress is unknown. */
  onLost(connection: HttpConnection, reason: string): void
}

export class HttpConnection {
  readonly target: Target
  readonly #events: ConnectionEvents
  #reader = new ResponseParser()
  #socket: Socket | undefined
  #isOpen = false
  isBusy = false

  constructor(target: Target, events: ConnectionEvents) {
    this.target = target
    this.#events = events
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  open(): void {
    if (this.#socket !== undefined) return
    this.#reader = new ResponseParser()
    const socket = this.target.caFile === undefined ? this.#connect() : this.#connectTls(this.target.caFile)
    this.#socket = socket
    socket.once(this.target.caFile === undefined ? 'connect' : 'secureConnect', () => {
      if (this.#socket !== socket) return
      this.#isOpen = true
      this.#events.onIdle(this)
    })
    socket.once('error', (error: NodeJS.ErrnoException) => this.#lose(socket, error.code ?? error.message))
    socket.once('close', () => this.#lose(socket, 'closed'))
  }

  #connect(): Socket {
    const socket = connect({
      ...this.target,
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

  #connectTls(caFile: string): Socket {
    secureContext ??= createSecureContext({ ca: readFileSync(caFile) })
    const socket = connectTls({ ...this.target, secureContext }).setNoDelay(true)
    return socket.on('data', (bytes: Buffer) => this.#read(socket, bytes))
  }

  /** Sends a complete request. The string holds the request's bytes in latin1 encoding. */
  send(request: string): void {
    this.isBusy = true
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
    this.isBusy = false
    this.#events.onAnswer(this, this.#reader.status, this.#reader.sample)
    this.#events.onIdle(this)
  }

  #lose(socket: Socket, reason: string): void {
    if (this.#socket !== socket) return
    this.#socket = undefined
    this.#isOpen = false
    socket.destroy()
    this.#events.onLost(this, reason)
    this.isBusy = false
  }
}
