// One connection between a client and a node of a test cluster. It carries one request, buffers everything while the
// node is frozen, and can be reset or silenced.
import type { TransportRequest } from '../client/connection/transport.ts'
import type { MemoryServer, ResponseSink, ServedRequest } from '../server/embed/memory-server.ts'

/** The process at the node's end of a connection. */
export interface ServingProcess {
  readonly server: MemoryServer
  /** Calls `step` immediately, or when the process thaws, or never if it is dead. */
  run(step: () => void): void
}

export class ClientConnection implements ServedRequest {
  readonly #process: ServingProcess
  readonly #sink: ResponseSink
  readonly #onClosed: () => void
  #state: 'open' | 'silent' | 'reset' = 'open'
  #served: ServedRequest | undefined

  /** `onClosed` is called when the client no longer waits for anything on this connection. */
  constructor(process: ServingProcess, sink: ResponseSink, onClosed: () => void) {
    this.#process = process
    this.#sink = sink
    this.#onClosed = onClosed
  }

  get isSilent(): boolean {
    return this.#state === 'silent'
  }

  /** A frozen node serves the request when it thaws, even if the client has hung up by then. */
  send(request: TransportRequest): void {
    const sink = this.#sink
    const finish = (notify: () => void): void =>
      this.#pass(() => {
        this.#onClosed()
        notify()
      })
    this.#pass(() => {
      this.#served = this.#process.server.serve(request, {
        onHead: (status, headers) => this.#pass(() => sink.onHead(status, headers)),
        onChunk: (bytes) => {
          let hasRoom = true
          this.#pass(() => (hasRoom = sink.onChunk(bytes)))
          return hasRoom
        },
        onEnd: () => finish(() => sink.onEnd()),
        onBreak: () => finish(() => sink.onBreak()),
      })
    })
  }

  resume(): void {
    this.#pass(() => this.#served?.resume())
  }

  hangUp(): void {
    this.#onClosed()
    this.#pass(() => this.#served?.hangUp())
  }

  /** Drops everything in both directions from now on. Neither end learns that the other has closed. */
  silence(): void {
    this.#state = 'silent'
  }

  /** Closes the connection at both ends, unless it is silent. */
  reset(): void {
    if (this.#state !== 'open') return
    this.#state = 'reset'
    this.#onClosed()
    this.#sink.onBreak()
    this.#process.run(() => this.#served?.hangUp())
  }

  #pass(step: () => void): void {
    this.#process.run(() => {
      if (this.#state === 'open') step()
    })
  }
}
