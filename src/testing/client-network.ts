// The simulated network between the clients and the nodes of a test cluster. The port of an endpoint selects the store.
import { decodeBatchRequest } from '../api/codec/batch-codec.ts'
import { KEY_OPERATIONS } from '../api/operations/key-operations.ts'
import { memoryClusters, type MemoryPorts } from '../client/connection/memory-endpoints.ts'
import type { ClientClock, RoutineTimer, TransportRequest } from '../client/connection/transport.ts'
import { Prng } from '../lib/prng.ts'
import { stateChangedBy } from '../server/embed/memory-server.ts'
import { MemoryHttp, type MemoryHttpServer } from '../server/embed/memory-http.ts'
import { ClientConnection, type ServingProcess } from './client-connection.ts'
import type { LostCall } from './cluster-options.ts'
import type { VirtualClock, VirtualTimerOptions } from './virtual-clock.ts'

/** The link from clients to one node. */
export interface NodeLink {
  /** Undefined while the node is down or isolated. */
  readonly process: ServingProcess | undefined
  /** One-way delay in milliseconds. */
  readonly delayMs: number
}

export interface ClientNetworkOptions {
  /** The domain of this cluster. A node's host name is its name followed by this domain. */
  readonly host: string
  readonly clock: VirtualClock
  readonly seed: string
  /** If set, the default owner of a client's locks is the client's number instead of the host name and process ID. */
  readonly numbersClients: boolean
  readonly linkOf: (node: string, offset: number) => NodeLink | undefined
}

interface ClientLink {
  readonly transport: MemoryHttp
  isIsolated: boolean
}

/** The endpoints of `main` have the default port of HTTP. */
const MAIN_PORT = 80

export class ClientNetwork {
  readonly #host: string
  readonly #clock: VirtualClock
  readonly #linkOf: (endpoint: string) => NodeLink | undefined
  readonly #transports = new Set<MemoryHttp>()
  readonly #clientLinks = new WeakMap<object, ClientLink>()
  #isolated: ClientLink[] = []
  readonly #connections = new Map<ClientConnection, { readonly client: ClientLink; readonly process: ServingProcess }>()
  /** Each item drops one response of the store with that port offset. */
  readonly #responsesToDrop: { readonly offset: number; readonly call: LostCall }[] = []

  constructor({ host, clock, seed, numbersClients, linkOf }: ClientNetworkOptions) {
    this.#host = host
    this.#clock = clock
    this.#linkOf = (endpoint) => linkOf(nodeAt(endpoint), offsetAt(endpoint))
    memoryClusters().set(host, (client) => {
      const name = `client ${this.#transports.size + 1}`
      return { ...this.#open(client), prng: new Prng(`${seed}/${name}`), ...(numbersClients && { processName: name }) }
    })
  }

  urlOf(node: string, offset: number): string {
    return `http://${node}.${this.#host}${offset === 0 ? '' : `:${MAIN_PORT + offset}`}`
  }

  #open(client: object): MemoryPorts {
    const transport = new MemoryHttp({
      serverAt: (endpoint) => this.#serverAt(endpoint, link),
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

  #serverAt(endpoint: string, client: ClientLink): MemoryHttpServer | undefined {
    const process = client.isIsolated ? undefined : this.#linkOf(endpoint)?.process
    if (process === undefined) return undefined
    return {
      serve: (request, sink) => {
        const connection: ClientConnection = new ClientConnection(process, sink, () =>
          this.#connections.delete(connection),
        )
        this.#connections.set(connection, { client, process })
        connection.send(request)
        return connection
      },
    }
  }

  #dropsResponse(request: TransportRequest): boolean {
    const at = this.#responsesToDrop.findIndex(
      ({ offset, call }) => offset === offsetAt(request.endpoint) && isCall(call, request),
    )
    if (at >= 0) this.#responsesToDrop.splice(at, 1)
    return at >= 0
  }

  #clientLinkOf(client: object): ClientLink {
    const link = this.#clientLinks.get(client)
    if (link === undefined) throw new TypeError('this client belongs to another cluster')
    return link
  }

  /** Partitions a client from all nodes. */
  isolate(client: object): void {
    const link = this.#clientLinkOf(client)
    link.isIsolated = true
    this.#isolated.push(link)
    link.transport.abortAll()
  }

  heal(): void {
    for (const link of this.#isolated) link.isIsolated = false
    this.#isolated = []
  }

  /** Whether a client is waiting on a silent connection. */
  get hasSilentConnection(): boolean {
    return [...this.#connections.keys()].some(({ isSilent }) => isSilent)
  }

  silenceClient(client: object): void {
    const link = this.#clientLinkOf(client)
    for (const [connection, ends] of this.#connections) if (ends.client === link) connection.silence()
  }

  /** Returns the open connections of a node's process. */
  connectionsOf(process: ServingProcess | undefined): ClientConnection[] {
    return [...this.#connections].filter(([, ends]) => ends.process === process).map(([connection]) => connection)
  }

  loseNextAnswer(offset: number, call: LostCall): void {
    if (!Object.hasOwn(CALLS, call))
      throw new TypeError(`loseNextAnswer takes one of ${Object.keys(CALLS).join(', ')}, not ${JSON.stringify(call)}`)
    this.#responsesToDrop.push({ offset, call })
  }

  /** Leaves calls in progress pending forever, as if the clients' process had died. New clients are rejected. */
  close(): void {
    memoryClusters().delete(this.#host)
    for (const transport of this.#transports) transport.abandonAll()
    this.#connections.clear()
  }
}

const nodeAt = (endpoint: string): string => endpoint.slice(endpoint.indexOf('//') + 2, endpoint.indexOf('.'))
export const portOf = (endpoint: string): number => Number(/:(\d+)$/.exec(endpoint)?.[1] ?? MAIN_PORT)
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
    wallMs: clock.wallMs,
    skipsIdleTime: true,
    after: (delayMs, callback, routine) => clock.after(delayMs, callback, { ...optionsOf(routine), isAwaited: true }),
    inBackground,
    whileHeld: inBackground,
  }
}

/** The batch operations of each kind of call, and what its endpoints change. Session requests belong to none. */
const CALLS: Readonly<Record<LostCall, { readonly ops: readonly string[]; readonly changes: string }>> = {
  write: { ops: Object.keys(KEY_OPERATIONS), changes: 'keys' },
  lock: { ops: ['lock', 'lease-claim', 'unlock', 'proclaim'], changes: 'locks' },
  lease: { ops: ['lease-grant', 'lease-keep-alive', 'lease-revoke'], changes: 'leases' },
}

function isCall(call: LostCall, request: TransportRequest): boolean {
  const { ops, changes } = CALLS[call]
  const body = Buffer.from(request.body ?? [])
  if (request.path.startsWith('/v1/batch')) return decodeBatchRequest(body).some(({ op }) => ops.includes(op))
  const isDryRun = request.path.startsWith('/v1/revert') && body.includes('"dryRun":true')
  return stateChangedBy(request) === changes && !isDryRun
}
