// Registers all streams: watches, observers of elections, listings as lines, and long polls. It limits them to one for each connection and
// ends them when the server shuts down.
import type { FastifyRequest } from 'fastify'
import { QuorateError } from '../../../api/errors.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { microtask } from '../../../lib/microtask.ts'

type Socket = FastifyRequest['raw']['socket']

/** A registered stream. Call `leave` when it ends, for whatever reason. */
export interface StreamRegistration {
  leave(): void
}

export class StreamRegistry {
  /** The callbacks that end the streams, oldest first. */
  readonly #streams = new Set<() => void>()
  readonly #counts = new WeakMap<Socket, number>()

  get size(): number {
    return this.#streams.size
  }

  /**
   * Called for each request. If many requests are pipelined behind a stream, Node stops reading the connection and cannot notice that the
   * client has closed it. Such a connection is closed here.
   */
  arrived(request: FastifyRequest): void {
    const { socket } = request.raw
    if ((this.#counts.get(socket) ?? 0) > 0 && socket.isPaused()) socket.destroy()
  }

  /**
   * Registers a stream until `leave`. `onGone` is called when the client closes the connection. `onDrain` is called when the stream should
   * end, because of a shutdown or too many connections.
   */
  register(
    request: FastifyRequest,
    handlers: { readonly onGone: () => void; readonly onDrain: () => void },
  ): StreamRegistration {
    const { socket } = request.raw
    const count = this.#counts.get(socket) ?? 0
    if (count >= HTTP_LIMITS.streamsPerConnectionMax)
      throw new QuorateError('OVERLOADED', 'This connection already carries a stream; use another connection.')
    this.#counts.set(socket, count + 1)
    if (request.record !== undefined) request.record.isWaiting = true
    const { onGone, onDrain } = handlers
    let isOver = false
    const leave = (): void => {
      if (isOver) return
      isOver = true
      this.#streams.delete(onDrain)
      this.#counts.set(socket, (this.#counts.get(socket) ?? 1) - 1)
      socket.removeListener('close', gone)
    }
    const gone = (): void => {
      leave()
      onGone()
    }
    this.#streams.add(onDrain)
    // A socket that is already closed does not emit `close` again.
    if (socket.destroyed) microtask(gone)
    else socket.on('close', gone)
    return { leave }
  }

  /** Ends the `count` oldest streams, or all. */
  drain(count = Infinity): void {
    let ended = 0
    for (const end of this.#streams) {
      if (ended++ >= count) return
      end()
    }
  }
}

/** Extends the idle timeout of the connection for a request that waits for `waitMs`. */
export function allowIdle(request: FastifyRequest, waitMs: number): void {
  if (request.record !== undefined) request.record.isWaiting = true
  // The socket of an injected request has no timeout.
  const socket: Partial<Socket> = request.raw.socket
  socket.setTimeout?.(Math.max(HTTP_LIMITS.idleTimeoutMs, waitMs + HTTP_LIMITS.waitGraceMs))
}
