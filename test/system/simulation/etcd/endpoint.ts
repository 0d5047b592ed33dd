// The etcd services of one simulated process. Messages pass through the production codec, handlers and error mapping;
// only HTTP/2 is left out.
import { MemoryBudget, Reservation } from '../../../../src/server/budget/memory-budget.ts'
import type { StreamHandler } from '../../../../src/server/etcd/context.ts'
import { protobufPieces } from '../../../../src/server/etcd/large-messages.ts'
import { METHODS } from '../../../../src/server/etcd/methods.ts'
import { decode, encode } from '../../../../src/server/etcd/protobuf.ts'
import type { Encodable, ProtoMessage } from '../../../../src/server/etcd/schema.ts'
import { ETCD, type GrpcError } from '../../../../src/server/etcd/status.ts'
import { WatchQuota, EtcdServer, WATCHES_MAX } from '../../../../src/server/etcd/server.ts'
import { asStatus, monitorLeader, CallState } from '../../../../src/server/etcd/call-state.ts'
import type { ProtocolHost as Server } from '../../../../src/server/http/protocol-handler.ts'
import { assert } from '../../../../src/lib/assert.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { NodeWithValues } from '../../../../src/node/facade.ts'
import type { QuorateNode } from '../../../../src/node/quorate-node.ts'
import type { SimulatedCluster } from '../cluster.ts'
import type { Host } from '../host.ts'
import type { World } from '../world.ts'

export interface StreamEvents<A> {
  /** Returns false if the client reads too slowly. */
  onMessage(message: A): boolean
  onEnd(status: GrpcError | undefined): void
}

export interface Stream<Q> {
  send(request: Encodable<Q>): void
  drained(): void
  close(): void
}

const ENDPOINTS = new WeakMap<Host, Endpoint>()

/** The endpoint of a random member; undefined if that member is down. */
export function anyEndpoint({ members, world }: SimulatedCluster, prng: Prng): Endpoint | undefined {
  const { isUp, host, node, name } = members[prng.below(members.length)]!
  if (!isUp || host === undefined || node === undefined) return undefined
  if (!ENDPOINTS.has(host)) ENDPOINTS.set(host, new Endpoint(world, name, host, node))
  return ENDPOINTS.get(host)
}

const overWire = (message: ProtoMessage<object>, value: Encodable<object>): object =>
  decode(message, encode(message, value))

/** A response may have deferred fields. */
async function overWireInPieces(message: ProtoMessage<object>, value: Encodable<object>): Promise<object> {
  const pieces: Buffer[] = []
  for await (const piece of protobufPieces(message, value)) pieces.push(Buffer.from(piece))
  return decode(message, Buffer.concat(pieces))
}

/** Scales the node's default limit on previous values to the values of the simulation. etcd's watches set their own. */
function withSmallDefaultLimit(node: NodeWithValues): NodeWithValues {
  const watch = node.watch.bind(node)
  node.watch = (request, sink) => watch({ previousBytesMax: 8, ...request }, sink)
  return node
}

export class Endpoint {
  readonly name: string
  readonly host: Host
  readonly #world: World
  readonly #server: Server
  readonly #store: EtcdServer

  constructor(world: World, name: string, host: Host, node: QuorateNode) {
    this.name = name
    this.host = host
    this.#world = world
    this.#server = {
      node: node.unrestricted,
      budget: new MemoryBudget((delayMs, callback) => host.clock.after(delayMs, callback)),
      nodeFor: (credentials, caller) => withSmallDefaultLimit(node.nodeFor(credentials, caller)),
      measure: () => ({
        isWaiting: false,
        code: 'OK',
        timing: undefined,
        countRejection: () => {},
        markAsRead: () => {},
        responded: () => {},
      }),
      report: (error) => world.violate(`${name} has an internal error: ${(error as Error).stack}`),
    }
    this.#store = new EtcdServer(this.#server, host.clock)
  }

  /** Calls back at most once: a process that dies does not respond. */
  call(
    name: string,
    request: Encodable<object>,
    { timeoutMs, requiresLeader }: { readonly timeoutMs: number; readonly requiresLeader: boolean },
    done: (outcome: object | GrpcError) => void,
  ): void {
    const method = METHODS.get(`/etcdserverpb.${name}`)
    assert(method !== undefined && 'handle' in method, `${name} is a unary method`)
    const work = this.#work(name, requiresLeader)
    const serve = async (): Promise<void> => {
      let outcome: object
      try {
        work.checkLeader()
        const response = await method.handle(work.context(timeoutMs), overWire(method.request, request))
        outcome = await overWireInPieces(method.response, response)
      } catch (error) {
        if (!this.host.isAlive) return
        outcome = this.#status(work, error)
      } finally {
        work.context().memory.close()
      }
      if (this.host.isAlive) done(outcome)
    }
    this.host.input(() => void serve())
  }

  open<Q, A>(name: string, requiresLeader: boolean, events: StreamEvents<A>): Stream<Q> {
    const method = METHODS.get(`/etcdserverpb.${name}`)
    assert(method !== undefined && 'open' in method, `${name} is a streaming method`)
    const work = this.#work(name, requiresLeader)
    let isOver = false
    const close = (): void => {
      if (isOver) return
      isOver = true
      this.#world.after(0, () =>
        this.host.input(() => {
          stopLeaderCheck?.()
          inlet.closed()
        }),
      )
    }
    const end = (error?: unknown): void => {
      if (isOver || !this.host.isAlive) return
      close()
      events.onEnd(error === undefined ? undefined : this.#status(work, error))
    }
    const stopLeaderCheck = requiresLeader ? monitorLeader(this.#store, () => end(ETCD.noLeader())) : undefined
    const inlet: StreamHandler<object> = method.open({
      context: () => work.context(),
      send: (message) => !isOver && this.host.isAlive && events.onMessage(overWire(method.response, message) as A),
      end,
    })
    const input = (act: () => void): void =>
      this.host.input(() => {
        if (!isOver) act()
      })
    return {
      send: (request) => input(() => inlet.take(overWire(method.request, request))),
      drained: () => input(() => inlet.drained()),
      close,
    }
  }

  #work(name: string, requiresLeader: boolean): CallState {
    return new CallState({
      host: this.#server,
      store: this.#store,
      memory: new Reservation(this.#server.budget, { disconnect: () => {} }),
      watches: new WatchQuota(WATCHES_MAX),
      token: undefined,
      caller: {},
      localUrl: `http://${this.name}`,
      authority: undefined,
      measured: this.#server.measure(name, undefined),
      requiresLeader,
    })
  }

  #status(work: CallState, error: unknown): GrpcError {
    const status = asStatus(work, error)
    if (!work.requiresLeader && status.message === ETCD.noLeader().message)
      this.#world.violate(`${this.name} sends "no leader" to a caller that does not require one`)
    return status
  }
}
