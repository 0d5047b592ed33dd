// Tracks all long-lived responses: watches, election observers, streamed listings and long polls. It allows one per
// connection, and ends them at shutdown.
import type { FastifyRequest } from 'fastify'
import { QuorateError } from '../../../api/errors.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { microtask } from '../../../lib/microtask.ts'

type Socket = FastifyRequest['raw']['socket']

/** A registered stream. Call `leave` when it ends for any reason. */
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
   * Called for each request. If many requests are pipelined behind a stream, Node stops reading the connection and
   * cannot notice that the client has closed it. Such a connection is closed here.
   */
  arrived(request: FastifyRequest): void {
    const { socket } = request.raw
    if ((this.#counts.get(socket) ?? 0) > 0 && socket.isPaused()) socket.destroy()
  }

  /**
   * Registers a stream until `leave` is called. `onGone` is called when the client disconnects. `onDrain` is called
   * when the stream must end because of a shutdown or the connection limit.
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
