// The handle that `startNode` returns for an embedded node. With the option `reuse`, several handles share one node.
import { Client } from '../../client/client.ts'
import { EMBEDDED_PORTS, type ClientPorts } from '../../client/open-core.ts'
import type { ClientOptions } from '../../client/options/options.ts'
import type { Transport } from '../../client/connection/transport.ts'
import type { ListeningAddress } from '../running-node.ts'

/** Owns the running node, in this thread or in a worker thread. */
export interface NodeSupervisor extends Pick<EmbeddedNode, 'httpAddress' | 'failed'> {
  /** Returns the endpoint and transport for a new client. Without a transport, the client uses TCP. */
  connect(): { readonly endpoint: string; readonly transport?: Transport }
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
   * Creates a client of this node. It uses no sockets, unless the node runs in a worker thread. It cannot open
   * additional stores.
   */
  client(options: Omit<ClientOptions, 'endpoints'> = {}): Client {
    const { endpoint: endpoints, ...parts } = this.#supervisor.connect()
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
