// Serves etcd's v3 API on the HTTP port. The implementation is loaded on the first etcd request, so a node without etcd
// clients loads only this file.
import type { Socket } from 'node:net'
import type { TrackedConnection } from '../http/connections/connections.ts'
import type { GatewayExchange, ProtocolHandler, ProtocolHost, ProtocolConnection } from '../http/protocol-handler.ts'
import type { Clock } from '../../node/ports.ts'
import type { GrpcConnection } from './connection.ts'

/** A proxy that delegates to the gRPC connection once the gRPC implementation has loaded. */
class LazyConnection implements TrackedConnection {
  lastUse = 0
  readonly isAwaited = false
  #connection: GrpcConnection | undefined
  #isDraining = false

  get isIdle(): boolean {
    return this.#connection?.isIdle ?? true
  }

  serveBy(connection: GrpcConnection): void {
    this.#connection = connection
    if (this.#isDraining) connection.drain()
  }

  drain(): void {
    this.#isDraining = true
    this.#connection?.drain()
  }
}

export function openEtcd(host: ProtocolHost, clock: Clock): ProtocolHandler {
  const load = async () => {
    const [{ GrpcConnection }, { serveExchange }, { EtcdServer }] = await Promise.all([
      import('./connection.ts'),
      import('./gateway.ts'),
      import('./server.ts'),
    ])
    return { Connection: GrpcConnection, serveExchange, store: new EtcdServer(host, clock) }
  }
  let loading: ReturnType<typeof load> | undefined
  return {
    connect(socket: Socket, visit: ProtocolConnection): TrackedConnection {
      const connection = new LazyConnection()
      const begin = async (): Promise<void> => {
        const { Connection, store } = await (loading ??= load())
        if (!socket.destroyed) connection.serveBy(new Connection(host, store, socket, visit))
      }
      begin().catch(visit.abort)
      return connection
    },
    respond(exchange: GatewayExchange): void {
      const begin = async (): Promise<void> => {
        const { serveExchange, store } = await (loading ??= load())
        serveExchange(host, store, exchange)
      }
      begin().catch((error: unknown) => exchange.abort(error))
    },
  }
}
