// Ties reservations of the memory budget to HTTP/1.1 requests. A reservation is opened when a request first needs one,
// and closed when the response has been flushed or the connection has closed.
import { Reservation } from '../../budget/memory-budget.ts'
import type { MemoryBudget } from '../../budget/memory-budget.ts'
import { abortResponse } from '../connections/connections.ts'
import type { AbortableResponse } from '../connections/connections.ts'

/** The parts of a socket that this module uses. In-memory connections lack the optional members. */
export interface SocketLike {
  readonly remoteAddress?: string | undefined
  readonly destroyed?: boolean
  readonly writableLength?: number
  once?(event: 'close', listener: () => void): unknown
}

/** A response, with its request. */
export interface MeteredResponse {
  readonly request: { memory?: Reservation | undefined; readonly raw: { readonly socket?: SocketLike | null } }
  readonly raw: AbortableResponse & {
    readonly writableLength?: number
    once?(event: 'finish' | 'drain', listener: () => void): unknown
  }
}

export class ResponseMemory {
  readonly budget: MemoryBudget
  /** The open reservations of each socket. They share one `close` listener, however many requests are pipelined. */
  readonly #bySocket = new WeakMap<SocketLike, Set<Reservation>>()

  constructor(budget: MemoryBudget) {
    this.budget = budget
  }

  of({ request, raw }: MeteredResponse): Reservation {
    if (request.memory !== undefined) return request.memory
    const { socket } = request.raw
    const memory = new Reservation(this.budget, { disconnect: () => abortResponse(raw) })
    request.memory = memory
    if (socket?.destroyed === true) memory.close()
    else if (socket !== undefined && socket !== null) {
      const open = this.#openOn(socket).add(memory)
      memory.onClose(() => open.delete(memory))
    }
    return memory
  }

  /** Detaches the reservation from its request, because the fast path reuses one request object for a connection. */
  detach({ request }: MeteredResponse): Reservation | undefined {
    const { memory } = request
    if (memory !== undefined) request.memory = undefined
    return memory
  }

  /**
   * Called when a response has ended, with its detached reservation. Bytes that the socket has not flushed yet stay
   * charged until it does.
   */
  ended(exchange: MeteredResponse, memory: Reservation | undefined): void {
    const { raw, request } = exchange
    const { socket } = request.raw
    const unsent = raw.writableLength ?? socket?.writableLength ?? 0
    if (unsent === 0 || socket?.destroyed === true) return memory?.close()
    const held = memory ?? this.#openDetached(exchange)
    held.charge(unsent - held.bytes)
    held.awaitClient()
    raw.once?.('finish', () => held.close())
  }

  #openDetached({ request, raw }: MeteredResponse): Reservation {
    return this.of({ request: { raw: request.raw }, raw })
  }

  #openOn(socket: SocketLike): Set<Reservation> {
    const known = this.#bySocket.get(socket)
    if (known !== undefined) return known
    const open = new Set<Reservation>()
    this.#bySocket.set(socket, open)
    socket.once?.('close', () => {
      for (const memory of open) memory.close()
    })
    return open
  }
}
