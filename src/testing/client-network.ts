// The simulated network between the clients and the nodes of a test cluster. The port of an endpoint selects the store.
import { decodeBatchRequest } from '../api/codec/batch-codec.ts'
import { memoryClusters } from '../client/network/memory-endpoints.ts'
import type { MemoryPorts } from '../client/network/memory-endpoints.ts'
import type { ClientClock, RoutineTimer, TransportRequest } from '../client/network/transport.ts'
import type { MemoryServer } from '../server/embed/memory-server.ts'
import { MemoryHttp } from '../server/embed/memory-http.ts'
import type { VirtualClock, VirtualTimerOptions } from './virtual-clock.ts'

/** The link from clients to one node. */
export interface NodeLink {
  /** The node's server. Undefined while the node is down or isolated. */
  readonly server: MemoryServer | undefined
  /** One-way delay in milliseconds. */
  readonly delayMs: number
}

interface ClientLink {
  readonly transport: MemoryHttp
  isIsolated: boolean
}

/** The endpoints of `main` have the default port of HTTP. */
const MAIN_PORT = 80

export class ClientNetwork {
  /** The domain of this cluster. A node's host name is its name followed by this domain. */
  readonly #host: string
  readonly #clock: VirtualClock
  readonly #linkOf: (endpoint: string) => NodeLink | undefined
  readonly #transports = new Set<MemoryHttp>()
  readonly #clientLinks = new WeakMap<object, ClientLink>()
  #isolated: ClientLink[] = []
  /** Number of upcoming write responses to drop, by port offset. */
  readonly #responsesToDrop = new Map<number, number>()

  constructor(host: string, clock: VirtualClock, linkOf: (node: string, offset: number) => NodeLink | undefined) {
    this.#host = host
    this.#clock = clock
    this.#linkOf = (endpoint) => linkOf(nodeAt(endpoint), offsetAt(endpoint))
    memoryClusters().set(host, (client) => this.#open(client))
  }

  urlOf(node: string, offset: number): string {
    return `http://${node}.${this.#host}${offset === 0 ? '' : `:${MAIN_PORT + offset}`}`
  }

  #open(client: object): MemoryPorts {
    const transport = new MemoryHttp({
      serverAt: (endpoint) => (link.isIsolated ? undefined : this.#linkOf(endpoint)?.server),
      deliver: (endpoint, arrive) => {
        const delayMs = this.#linkOf(endpoint)?.delayMs ?? 0
        if (delayMs > 0) this.#clock.after(delayMs, arrive)
        else this.#clock.soon(arrive)
      },
      dropsResponse: (request) => this.#dropsResponse(request),
    })
    const link: ClientLink = { transport, isIsolated: false }
    this.#transports.add(transport)
    this.#clientLinks.set(client, link)
    return { transport, clock: clientClock(this.#clock, link) }
  }

  #dropsResponse(request: TransportRequest): boolean {
    if (this.#responsesToDrop.size === 0 || !writesKeys(request)) return false
    const offset = offsetAt(request.endpoint)
    const count = this.#responsesToDrop.get(offset) ?? 0
    if (count > 1) this.#responsesToDrop.set(offset, count - 1)
    else this.#responsesToDrop.delete(offset)
    return count > 0
  }

  /** Partitions a client from all nodes. */
  isolate(client: object): void {
    const link = this.#clientLinks.get(client)
    if (link === undefined) throw new TypeError('this client belongs to another cluster')
    link.isIsolated = true
    this.#isolated.push(link)
    link.transport.abortAll()
  }

  heal(): void {
    for (const link of this.#isolated) link.isIsolated = false
    this.#isolated = []
  }

  loseNextAnswer(offset: number): void {
    this.#responsesToDrop.set(offset, (this.#responsesToDrop.get(offset) ?? 0) + 1)
  }

  /** Leaves calls in progress pending forever, as if the clients' process had died. New clients are rejected. */
  close(): void {
    memoryClusters().delete(this.#host)
    for (const transport of this.#transports) transport.abandonAll()
  }
}

const nodeAt = (endpoint: string): string => new URL(endpoint).hostname.split('.', 1)[0]!
export const portOf = (endpoint: string): number => Number(new URL(endpoint).port || MAIN_PORT)
const offsetAt = (endpoint: string): number => portOf(endpoint) - MAIN_PORT

/** Adapts the cluster's clock for a client. Only the timers of calls in progress keep the process alive. */
function clientClock(clock: VirtualClock, link: ClientLink): ClientClock {
  const optionsOf = (routine: RoutineTimer | undefined): VirtualTimerOptions =>
    typeof routine === 'object'
      ? { renews: () => (link.isIsolated ? undefined : routine.renews) }
      : { isLivenessCheck: routine === 'liveness-check' }
  const inBackground: ClientClock['after'] = (delayMs, callback, routine) =>
    clock.after(delayMs, callback, optionsOf(routine))
  return {
    now: clock.now,
    after: (delayMs, callback, routine) => clock.after(delayMs, callback, { ...optionsOf(routine), isAwaited: true }),
    inBackground,
    whileHeld: inBackground,
  }
}

const KEY_WRITES: ReadonlySet<string> = new Set(['put', 'delete', 'delete-range', 'add', 'append', 'txn'])

/** True for writes to keys. Session and keep-alive requests do not count as the "next write" of a test. */
function writesKeys({ path, method, body }: TransportRequest): boolean {
  if (!path.startsWith('/v1/batch')) return method !== 'GET' && /^\/v1\/(?:kv|txn)/.test(path)
  return decodeBatchRequest(Buffer.from(body ?? [])).some(({ op }) => KEY_WRITES.has(op))
}
