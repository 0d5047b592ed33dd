// The simulated network between the clients and the nodes of a test cluster.
import { decodeBatchRequest } from '../api/batch-codec.ts'
import { memoryClusters } from '../client/network/memory-endpoints.ts'
import type { MemoryPorts } from '../client/network/memory-endpoints.ts'
import type { ClientClock, TransportRequest } from '../client/network/transport.ts'
import type { MemoryEdge } from '../embed/memory-edge.ts'
import { MemoryHttp } from '../embed/memory-http.ts'
import type { KitClock } from './kit-clock.ts'

/** The link from clients to one node. */
export interface Line {
  /** Undefined while the node is down or isolated. */
  readonly edge: MemoryEdge | undefined
  /** One-way delay in milliseconds. */
  readonly delayMs: number
}

interface Access {
  readonly transport: MemoryHttp
  isCut: boolean
}

export class ClientLines {
  /** The domain of this cluster. A node's host name is its name followed by this domain. */
  readonly #host: string
  readonly #clock: KitClock
  readonly #lineOf: (node: string) => Line | undefined
  readonly #transports = new Set<MemoryHttp>()
  readonly #accesses = new WeakMap<object, Access>()
  #cut: Access[] = []
  /** Number of upcoming write responses to drop. */
  #losses = 0

  constructor(host: string, clock: KitClock, lineOf: (node: string) => Line | undefined) {
    this.#host = host
    this.#clock = clock
    this.#lineOf = lineOf
    memoryClusters().set(host, (client) => this.#open(client))
  }

  urlOf(node: string): string {
    return `http://${node}.${this.#host}`
  }

  #open(client: object): MemoryPorts {
    const transport = new MemoryHttp({
      edgeAt: (endpoint) => (access.isCut ? undefined : this.#lineOf(nodeAt(endpoint))?.edge),
      carry: (endpoint, arrive) => {
        const delayMs = this.#lineOf(nodeAt(endpoint))?.delayMs ?? 0
        if (delayMs > 0) this.#clock.after(delayMs, arrive)
        else this.#clock.soon(arrive)
      },
      losesAnswer: (request) => this.#losses > 0 && writesKeys(request) && this.#losses-- > 0,
    })
    const access: Access = { transport, isCut: false }
    this.#transports.add(transport)
    this.#accesses.set(client, access)
    return { transport, clock: clientClock(this.#clock) }
  }

  /** Partitions a client from all nodes. */
  isolate(client: object): void {
    const access = this.#accesses.get(client)
    if (access === undefined) throw new TypeError('this client belongs to another cluster')
    access.isCut = true
    this.#cut.push(access)
    access.transport.breakAll()
  }

  heal(): void {
    for (const access of this.#cut) access.isCut = false
    this.#cut = []
  }

  loseNextAnswer(): void {
    this.#losses++
  }

  /** Leaves calls in progress pending forever, as if the clients' process had died. New clients are rejected. */
  close(): void {
    memoryClusters().delete(this.#host)
    for (const transport of this.#transports) transport.forgetAll()
  }
}

const nodeAt = (endpoint: string): string => new URL(endpoint).hostname.split('.', 1)[0]!

/** Only the timers of calls in progress keep the process alive. */
const clientClock = (clock: KitClock): ClientClock => ({
  now: clock.now,
  after: (delayMs, callback) => clock.after(delayMs, callback, { isAwaited: true }),
  inBackground: (delayMs, callback) => clock.after(delayMs, callback),
  whileHeld: (delayMs, callback) => clock.after(delayMs, callback),
})

const KEY_WRITES: ReadonlySet<string> = new Set(['put', 'delete', 'delete-range', 'add', 'append', 'txn'])

/** True for writes to keys. Session and keep-alive requests do not count as the "next write" of a test. */
function writesKeys({ path, method, body }: TransportRequest): boolean {
  if (!path.startsWith('/v1/batch')) return method !== 'GET' && /^\/v1\/(?:kv|txn)/.test(path)
  return decodeBatchRequest(Buffer.from(body ?? [])).some(({ op }) => KEY_WRITES.has(op))
}
