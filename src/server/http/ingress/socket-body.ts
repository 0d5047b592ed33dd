// The body of a fast-path request that did not arrive together with its headers.
import type { Socket } from 'node:net'
import type { BodySink, BodyStream } from '../exchange.ts'

export class SocketBody implements BodyStream {
  readonly #socket: Socket
  #missingBytes: number
  /** Undefined if nobody reads the body. Its bytes are then discarded. */
  #sink: BodySink | undefined
  #isPaused = false

  constructor(socket: Socket, length: number) {
    this.#socket = socket
    this.#missingBytes = length
  }

  get missingBytes(): number {
    return this.#missingBytes
  }

  start(sink: BodySink): void {
    this.#sink = sink
  }

  /** Once the body is complete, the connection controls the socket again. */
  pause(): void {
    this.#isPaused = true
    if (this.#missingBytes > 0) this.#socket.pause()
  }

  resume(): void {
    this.#isPaused = false
    if (this.#missingBytes > 0) this.#socket.resume()
    else this.#endIfComplete()
  }

  /** `chunk` must not be longer than `missingBytes`. */
  push(chunk: Buffer): void {
    this.#missingBytes -= chunk.length
    if (chunk.length > 0) this.#sink?.onData(chunk)
    this.#endIfComplete()
  }

  /** Reports that the rest of the body will never arrive. */
  truncate(): void {
    this.#takeSink()?.onClose()
  }

  #endIfComplete(): void {
    if (this.#missingBytes === 0 && !this.#isPaused) this.#takeSink()?.onEnd()
  }

  #takeSink(): BodySink | undefined {
    const sink = this.#sink
    this.#sink = undefined
    return sink
  }
}
