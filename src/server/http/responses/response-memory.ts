// Ties reservations of the memory budget to HTTP/1.1 requests. A reservation is opened when a request first needs one,
// and closed when the response has been flushed or the connection has closed.
import { Reservation, type MemoryBudget } from '../../budget/memory-budget.ts'
import type { HttpConnection, HttpReply } from '../exchange.ts'

export class ResponseMemory {
  readonly budget: MemoryBudget
  /** The open reservations of each connection. They share one `close` listener, however many requests are pipelined. */
  readonly #byConnection = new WeakMap<HttpConnection, Set<Reservation>>()

  constructor(budget: MemoryBudget) {
    this.budget = budget
  }

  of(reply: HttpReply): Reservation {
    const { request } = reply
    if (request.memory !== undefined) return request.memory
    const memory = new Reservation(this.budget, { disconnect: () => reply.abort() })
    request.memory = memory
    if (request.connection.destroyed) memory.close()
    else {
      const open = this.#openOn(request.connection).add(memory)
      memory.onClose(() => open.delete(memory))
    }
    return memory
  }

  /** Closes the request's reservation, if it has one. A later call of `of` opens a new one. */
  release({ request }: HttpReply): void {
    request.memory?.close()
    request.memory = undefined
  }

  /** Called when a response has ended. Bytes that the connection has not flushed yet stay charged until it does. */
  ended(reply: HttpReply): void {
    const { unsentBytes, request } = reply
    if (unsentBytes === 0 || request.connection.destroyed) return request.memory?.close()
    const memory = this.of(reply)
    memory.charge(unsentBytes - memory.bytes)
    memory.awaitClient()
    reply.onFlushed(() => memory.close())
  }

  #openOn(connection: HttpConnection): Set<Reservation> {
    const known = this.#byConnection.get(connection)
    if (known !== undefined) return known
    const open = new Set<Reservation>()
    this.#byConnection.set(connection, open)
    connection.on('close', () => {
      for (const memory of open) memory.close()
    })
    return open
  }
}
