// The handle that `startNode` returns for an embedded node. With the option `reuse`, several handles share one node.
import { Client } from '../../client/client.ts'
import { EMBEDDED_PORTS, type ClientPorts } from '../../client/open-core.ts'
import type { ClientOptions } from '../../client/options/options.ts'
import { systemClock } from '../../system-clock.ts'
import type { ListeningAddress } from '../running-node.ts'
import { MemoryHttp, type MemoryHttpServer } from './memory-http.ts'

/** Owns the running node, in this thread or in a worker thread. */
export interface NodeSupervisor extends Pick<EmbeddedNode, 'httpAddress' | 'failed'> {
  readonly name: string
  /** Undefined while the node cannot be reached. */
  readonly server: MemoryHttpServer | undefined
  close(): Promise<void>
}

/** Runs `cleanup`, then closes the node if this was its last handle. */
export type ReleaseNode = (cleanup: () => Promise<void>) => Promise<void>

export class EmbeddedNode implements AsyncDisposable {
  readonly #supervisor: NodeSupervisor
  readonly #release: ReleaseNode
  readonly #clients = new Set<Client>()
  #closing: Promise<void> | undefined

  /** @internal */
  constructor(supervisor: NodeSupervisor, release: ReleaseNode) {
    this.#supervisor = supervisor
    this.#release = release
  }

  /** The address for clients in other processes. Undefined without the option `listen`. */
  get httpAddress(): ListeningAddress | undefined {
    return this.#supervisor.httpAddress
  }

  /** Resolves with the cause when the node has stopped permanently, for example after a disk failure. */
  get failed(): Promise<Error> {
    return this.#supervisor.failed
  }

  /**
   * Creates a client of this node. It uses no sockets, and cannot open additional stores.
   */
  client(options: Omit<ClientOptions, 'endpoints'> = {}): Client {
    const supervisor = this.#supervisor
    const endpoints = `http://${supervisor.name}.in-this-process`
    const transport = new MemoryHttp({
      serverAt: () => supervisor.server,
      deliver: (_, arrive) => systemClock.soon(arrive),
    })
    const parts = { transport }
    EMBEDDED_PORTS.add(parts)
    const client = new TrackedClient({ followAdvertised: false, ...options, endpoints }, parts, this.#clients)
    this.#clients.add(client)
    return client
  }

  /**
   * Closes the clients created by `client()`. The node then transfers leadership, flushes its state and stops. A node
   * shared with `reuse` stops when its last user closes it. It first finishes any repair of damaged files, and rejects
   * if that fails.
   */
  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    await this.#release(async () => {
      await Promise.all([...this.#clients].map((client) => client.close()))
    })
  }
}

/** A client that removes itself from the set of open clients when it is closed. */
class TrackedClient extends Client {
  readonly #open: Set<Client>

  constructor(options: ClientOptions, ports: ClientPorts, open: Set<Client>) {
    super(options, ports)
    this.#open = open
  }

  override async close(): Promise<void> {
    await super.close()
    this.#open.delete(this)
  }
}
