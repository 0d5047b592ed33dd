// Serves etcd's v3 API on the HTTP port. The implementation is loaded on the first etcd request, so a node without etcd
// clients loads only this file.
import type { Socket } from 'node:net'
import type { Served } from '../http/connections/connections.ts'
import type { Exchange, Guest, Host, Visit } from '../http/guest.ts'
import type { Clock } from '../node/ports.ts'
import type { Connection } from './connection.ts'

/** Stands in for a gRPC connection while the implementation is loading, and delegates to it afterwards. */
class Arrival implements Served {
  lastUse = 0
  readonly isAwaited = false
  #connection: Connection | undefined
  #isDraining = false

  get isIdle(): boolean {
    return this.#connection?.isIdle ?? true
  }

  serveBy(connection: Connection): void {
    this.#connection = connection
    if (this.#isDraining) connection.drain()
  }

  drain(): void {
    this.#isDraining = true
    this.#connection?.drain()
  }
}

export function openEtcd(host: Host, clock: Clock): Guest {
  const load = async () => {
    const [{ Connection }, { serveExchange }, { Store }] = await Promise.all([
      import('./connection.ts'),
      import('./gateway.ts'),
      import('./store.ts'),
    ])
    return { Connection, serveExchange, store: new Store(host, clock) }
  }
  let loading: ReturnType<typeof load> | undefined
  return {
    connect(socket: Socket, visit: Visit): Served {
      const arrival = new Arrival()
      const begin = async (): Promise<void> => {
        const { Connection, store } = await (loading ??= load())
        if (!socket.destroyed) arrival.serveBy(new Connection(host, store, socket, visit))
      }
      begin().catch(visit.abort)
      return arrival
    },
    answer(exchange: Exchange): void {
      const begin = async (): Promise<void> => {
        const { serveExchange, store } = await (loading ??= load())
        serveExchange(host, store, exchange)
      }
      begin().catch((error: unknown) => exchange.abort(error))
    },
  }
}
