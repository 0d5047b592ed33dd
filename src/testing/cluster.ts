// An in-memory cluster for testing applications that use Quorate. It runs the real node code without ports or files, on
// a clock that tests can advance. See docs/guides/testing.md.
import { CLUSTER_VERSION_MAX } from '../api/cluster-version.ts'
import { MAIN_STORE, STORE_LIMITS, storeMemberName } from '../api/stores.ts'
import { Client } from '../client/client.ts'
import { memoryClusters } from '../client/connection/memory-endpoints.ts'
import type { ClientOptions } from '../client/options/options.ts'
import type { Logger, MemberInfo } from '../node/ports.ts'
import { ClientNetwork, type NodeLink } from './client-network.ts'
import {
  checkOptions,
  millisecondsOf,
  type Duration,
  type LostCall,
  type TestClusterOptions,
  type Who,
} from './cluster-options.ts'
import { fakeTimers } from './fake-timers.ts'
import { VirtualClock, type LeaseSource } from './virtual-clock.ts'
import { MemberDisk, WALL_MS } from './memory-member.ts'
import { MemoryNetwork, type Delivery } from './memory-network.ts'
import { openMember, type MemberProcess } from './open-member.ts'
import { registerStores, storeNames } from './test-stores.ts'
import { randomId } from '../client/sessions/random-id.ts'

/** A connected majority elects a leader within this many milliseconds, unless there is a bug. */
const LEADER_MS_MAX = 60_000
/** This many open clusters trigger a warning, because the tests probably do not close them. */
const OPEN_CLUSTERS_WARNING = 10
const SILENT_LOGGER: Logger = { debug() {}, info() {}, warn() {}, error() {} }

let clusters = 0

/** A cluster member, running or not. */
interface TestMember {
  /** The name of its machine, such as n1. In a store other than `main`, the member's own name has a prefix. */
  readonly name: string
  readonly info: MemberInfo
  readonly disk: MemberDisk
  process: MemberProcess | undefined
  /** Whom the node has lost: its peers after `partition`, and also its clients after `isolate`. */
  cutFrom: 'nobody' | 'peers' | 'everybody'
  /** Set while the process is frozen. Holds the deliveries to and from its peers. */
  frozen: (() => void)[] | undefined
  delayMs: number
}

/** An additional store of a test cluster. It is closed together with the cluster. */
export type CreatedTestStore = Omit<TestCluster, 'createStore' | 'createShards' | 'close' | typeof Symbol.asyncDispose>

/**
 * A subset of the properties and methods of `CreatedTestStore`. Applications may implement this type, so later releases
 * add nothing to it.
 */
export type TestStore = Omit<CreatedTestStore, 'freeze' | 'thaw' | 'partition' | 'silence' | 'now'>

export class TestCluster implements AsyncDisposable {
  readonly #clock: VirtualClock
  /** All stores by port offset, with `main` first. They share this map, the clock and the client network. */
  readonly #stores: Map<number, TestCluster>
  readonly #name: string
  readonly #offset: number
  /** The names of all machines, including those that only relay this store's port. */
  readonly #machines: readonly string[]
  readonly #members: ReadonlyMap<string, TestMember>
  readonly #network: MemoryNetwork
  readonly #clientNetwork: ClientNetwork
  readonly #seed: string
  readonly #tick: TestClusterOptions['tick']
  readonly #logger: Logger
  #boots = 0
  #isClosed = false

  /** @internal */
  constructor(options: TestClusterOptions, name = MAIN_STORE, main?: TestCluster) {
    const { nodes = 3, seed = randomId(), realTime = true, tick, logger = SILENT_LOGGER } = options
    this.#clock = main ? main.#clock : new VirtualClock(realTime ? undefined : WALL_MS)
    this.#stores = main ? main.#stores : new Map()
    this.#name = name
    this.#offset = this.#stores.size * STORE_LIMITS.offsetStep
    this.#stores.set(this.#offset, this)
    this.#seed = String(seed)
    this.#tick = tick
    this.#logger = logger
    const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`)
    this.#machines = main ? main.#machines : names
    this.#members = new Map(names.map((machine, at) => [machine, memberOf(name, machine, at + 1)]))
    this.#network = this.#newNetwork()
    this.#clientNetwork = main ? main.#clientNetwork : this.#newClientNetwork(!realTime)
  }

  #newClientNetwork(numbersClients: boolean): ClientNetwork {
    return new ClientNetwork({
      host: `c${++clusters}-${process.pid}.quorate.test`,
      clock: this.#clock,
      seed: this.#seed,
      numbersClients,
      linkOf: (machine, offset) => {
        const store = this.#stores.get(offset)
        return store && store.#linkOf(machine)
      },
    })
  }

  #newNetwork(): MemoryNetwork {
    const byId = new Map([...this.#members.values()].map((member) => [member.info.id, member]))
    const lanes = new Map<string, Delivery[]>()
    return new MemoryNetwork({
      // Deliveries between two nodes stay in order, even when the delay decreases.
      schedule: (delivery) => {
        const lane = lanes.get(`${delivery.from}/${delivery.to}`) ?? []
        lanes.set(`${delivery.from}/${delivery.to}`, lane)
        lane.push(delivery)
        const [from, to] = [byId.get(delivery.from), byId.get(delivery.to)]
        const arrive = (): void => {
          const held = from?.frozen ?? to?.frozen
          if (held === undefined) lane.shift()?.deliver()
          else held.push(arrive)
        }
        const delayMs = (from?.delayMs ?? 0) + (to?.delayMs ?? 0)
        if (delayMs > 0) this.#clock.after(delayMs, arrive)
        else this.#clock.soon(arrive)
      },
      after: (delayMs, callback) => this.#clock.after(delayMs, callback, { isCoarse: true }),
    })
  }

  /** @internal */
  async start(): Promise<void> {
    await Promise.all([...this.#members.keys()].map((name) => this.#start(name)))
    await this.#waitForLeader()
  }

  /**
   * Endpoints for clients that your application creates: `new Client({ endpoints: cluster.endpoints })`. They work only
   * in this process.
   */
  get endpoints(): string[] {
    return this.#machines.map((name) => this.#clientNetwork.urlOf(name, this.#offset))
  }

  /** The name of the leader, or undefined if no majority of the nodes agrees on one. */
  get leader(): string | undefined {
    const running = [...this.#members.values()].filter(isConnected)
    const leader = running.find(
      ({ process }) => process!.node.status().role === 'leader' && process!.node.readiness().ok,
    )
    if (leader === undefined) return undefined
    const { term } = leader.process!.node.nodeInfo()
    const isFollowing = ({ process }: TestMember): boolean => {
      const vitals = process!.node.nodeInfo()
      return vitals.term === term && vitals.leaderName === leader.info.name
    }
    return running.filter(isFollowing).length * 2 > this.#members.size ? leader.name : undefined
  }

  /**
   * Returns the time of the cluster's clock, in whole milliseconds since the Unix epoch. It includes the time that
   * `advance` has skipped. Pass it to your application in place of `Date.now`.
   */
  readonly now = (): number => Math.floor(this.#clock.wallMs())

  /** Creates a client of this cluster. */
  client(options: Omit<ClientOptions, 'endpoints'> = {}): Client {
    this.#assertOpen()
    return new Client({ ...options, endpoints: this.endpoints })
  }

  /**
   * Starts an additional store for `client.store(name)`. It shares this cluster's clock, but faults are injected into
   * each store separately. It runs on the first three nodes, or only on n1 if the cluster has fewer than three.
   */
  async createStore(name: string): Promise<CreatedTestStore> {
    return (await this.#createStores(name, undefined))[0]!
  }

  /** Starts `count` stores for `client.shards(name)`, and resolves with them in the order of their indexes. */
  createShards(name: string, count: number): Promise<CreatedTestStore[]> {
    return this.#createStores(name, { count })
  }

  async #createStores(name: string, shards: { readonly count: number } | undefined): Promise<CreatedTestStore[]> {
    this.#assertOpen()
    const names = storeNames(
      name,
      shards,
      [...this.#stores.values()].map((store) => store.#name),
    )
    if (this.leader === undefined) throw new Error('a store cannot be created while main has no leader')
    if (this.#find('leader').process!.node.authMode() === 'enforce')
      throw new Error('create the stores of a test cluster before main enforces accounts')
    const nodes = this.#machines.length < 3 ? 1 : 3
    const options = { nodes, seed: this.#seed, logger: this.#logger, ...(this.#tick && { tick: this.#tick }) }
    const stores = names.map((own) => new TestCluster(options, own, this))
    await Promise.all(stores.map((store) => store.start()))
    const machines = this.#machines.slice(0, nodes)
    const rows = stores.map((store) => ({
      name: store.#name,
      offset: store.#offset,
      machines,
      shards: shards?.count ?? 0,
    }))
    await registerStores(this.#find('leader').process!.main, rows)
    await this.settled()
    return stores
  }

  /**
   * Advances the time of the nodes, the clients and the test's fake timers, without waiting in real time. Resolves
   * after everything that became due has run, or early if the cluster is closed.
   */
  async advance(duration: Duration): Promise<void> {
    this.#assertOpen()
    const ms = millisecondsOf(duration)
    // Node timers may fire late during a long advance. This saves CPU time.
    const stepMs = ms > 2_000 ? Math.max(20, ms / 100) : 0
    await this.#clock.advance(ms, {
      until: () => this.#isClosed,
      stepMs: () => ([...this.#stores.values()].some((store) => store.#needsEveryTick()) ? 0 : stepMs),
      fakeTimers: fakeTimers(this.#tick),
      healthyLeader: () => this.#healthyLeaders(),
    })
  }

  /**
   * A leader without a majority counts cluster time until it steps down. One with a backlog of expired keys deletes
   * only some of them at each tick.
   */
  #needsEveryTick(): boolean {
    return this.#hasStrandedLeader() || this.#healthyLeader()?.hasExpiryWithin(0, new Set()) === true
  }

  /** Whether a running leader cannot reach a majority. */
  #hasStrandedLeader(): boolean {
    const members = [...this.#members.values()]
    if (members.length === 1) return false
    const hasMajority = members.filter(isConnected).length * 2 > members.length
    return members
      .filter((member) => !hasMajority || !isConnected(member))
      .some(({ process, frozen }) => frozen === undefined && process?.node.status().role === 'leader')
  }

  /** Time is shared, so it can be skipped only while every store has a healthy leader. */
  #healthyLeaders(): LeaseSource | undefined {
    const leaders = [...this.#stores.values()].map((store) => store.#healthyLeader())
    if (leaders.includes(undefined) || this.#clientNetwork.hasSilentConnection) return undefined
    return { hasExpiryWithin: (ms, renewed) => leaders.some((leader) => leader!.hasExpiryWithin(ms, renewed)) }
  }

  /** Returns the leader, or undefined if there is none or if a node may delay the requests that it accepts. */
  #healthyLeader(): LeaseSource | undefined {
    if ([...this.#members.values()].some(delaysRequests)) return undefined
    return this.#members.get(this.leader ?? '')?.process?.node
  }

  /**
   * Resolves when all pending responses and watch events, and their immediate consequences, have been delivered. Does
   * not advance time.
   */
  async settled(): Promise<void> {
    this.#assertOpen()
    await this.#clock.settled(4)
  }

  /**
   * Crashes a node, like `kill -9`, and resolves with its name. If a majority remains, the call advances time until
   * those nodes have a leader, and resolves only then.
   */
  async kill(who: Who): Promise<string> {
    const member = this.#find(who)
    if (member.process === undefined) throw new Error(`${member.name} is not running`)
    this.#stop(member)
    await this.#waitForLeader()
    return member.name
  }

  /** Restarts a node with the data on its disk. A running node is killed first. */
  async restart(name: string): Promise<void> {
    const member = this.#find(name as Who)
    this.#stop(member)
    await this.#start(member.name)
    await this.#waitForLeader()
  }

  /**
   * Partitions a node from all other nodes and clients, or a client from all nodes. For a node, resolves with its name.
   */
  async isolate<W extends Who | Client>(who: W): Promise<W extends Client ? undefined : string>
  async isolate(who: Who | Client): Promise<string | undefined> {
    if (typeof who !== 'string') {
      this.#assertOpen()
      this.#clientNetwork.isolate(who)
      await this.#clock.settled()
      return undefined
    }
    const member = this.#find(who)
    member.cutFrom = 'everybody'
    this.#setPeerLinks(member, false)
    this.#resetConnections(member)
    await this.#waitForLeader()
    return member.name
  }

  /** Partitions a node from all other nodes. Clients can still reach it. Resolves with its name. */
  async partition(who: Who): Promise<string> {
    const member = this.#find(who)
    if (member.cutFrom === 'nobody') member.cutFrom = 'peers'
    this.#setPeerLinks(member, false)
    await this.#waitForLeader()
    return member.name
  }

  /**
   * Suspends a node, like SIGSTOP. Its timers stop, and its connections stay open but silent. It still accepts new
   * connections. Resolves with its name.
   */
  async freeze(who: Who): Promise<string> {
    const member = this.#find(who)
    if (member.process === undefined) throw new Error(`${member.name} is not running`)
    member.frozen ??= []
    member.process.clock.suspend()
    await this.#waitForLeader()
    return member.name
  }

  /** Continues a frozen node, like SIGCONT. It processes what it has received, even if the client has given up. */
  async thaw(name: string): Promise<void> {
    const member = this.#find(name as Who)
    if (member.frozen === undefined) throw new Error(`${member.name} is not frozen`)
    this.#thaw(member)
    await this.#waitForLeader()
  }

  /**
   * Simulates a firewall that forgets connections: they drop all data from now on, but are not reset. For a node, this
   * affects its open connections to clients. For a client, it affects all its open connections. New connections work.
   */
  silence(who: Who | Client): void {
    this.#assertOpen()
    if (typeof who !== 'string') return this.#clientNetwork.silenceClient(who)
    for (const connection of this.#clientNetwork.connectionsOf(this.#find(who).process)) connection.silence()
  }

  /** Adds this delay to everything that a node sends or receives. */
  slow(who: Who, duration: Duration): void {
    this.#find(who).delayMs = millisecondsOf(duration)
  }

  /**
   * Ends `isolate`, `partition`, `freeze` and `slow`, but restarts no node. If a majority is running, it advances time
   * until there is a leader.
   */
  async heal(): Promise<void> {
    this.#assertOpen()
    for (const member of this.#members.values()) {
      if (member.cutFrom !== 'nobody') this.#setPeerLinks(member, true)
      member.cutFrom = 'nobody'
      member.delayMs = 0
      this.#thaw(member)
    }
    this.#clientNetwork.heal()
    await this.#waitForLeader()
  }

  /**
   * Loses one response: the node applies the next matching request from any client, but the connection drops before the
   * response is sent. `call` selects the request:
   * - `write`: a write to keys.
   * - `lock`: a request that changes a lock or election.
   * - `lease`: a request that changes a lease.
   */
  loseNextAnswer(call: LostCall = 'write'): void {
    this.#assertOpen()
    this.#clientNetwork.loseNextAnswer(this.#offset, call)
  }

  /** Stops all nodes. Calls in progress stay pending, as if the process had died; later calls fail immediately. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    const stores = [...this.#stores.values()]
    for (const store of stores) store.#isClosed = true
    await this.#clock.settled(2)
    this.#clientNetwork.close()
    for (const store of stores) for (const member of store.#members.values()) store.#stop(member)
    await this.#clock.settled()
    this.#clock.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #assertOpen(): void {
    if (this.#isClosed) throw new Error('this test cluster is closed')
  }

  #stop(member: TestMember): void {
    member.process?.kill()
    this.#resetConnections(member)
    member.process = undefined
    this.#thaw(member)
  }

  #thaw(member: TestMember): void {
    const held = member.frozen ?? []
    member.frozen = undefined
    member.process?.clock.continue()
    for (const arrive of held) this.#clock.soon(arrive)
  }

  #resetConnections({ process }: TestMember): void {
    for (const connection of this.#clientNetwork.connectionsOf(process)) connection.reset()
  }

  #setPeerLinks(member: TestMember, isUp: boolean): void {
    for (const { info } of this.#members.values())
      if (info !== member.info) this.#network.setLink(member.info.id, info.id, isUp)
  }

  #linkOf(name: string): NodeLink | undefined {
    // A machine that does not host this store relays to one that does.
    const member =
      this.#members.get(name) ??
      (this.#machines.includes(name) ? [...this.#members.values()].find(isConnected) : undefined)
    return member && { process: member.cutFrom === 'everybody' ? undefined : member.process, delayMs: member.delayMs }
  }

  #find(who: Who): TestMember {
    this.#assertOpen()
    const { leader } = this
    const matches = (member: TestMember): boolean => {
      if (who === 'follower') return isConnected(member) && member.name !== leader
      return member.name === (who === 'leader' ? leader : who)
    }
    const found = [...this.#members.values()].find(matches)
    if (found !== undefined) return found
    if (who === 'leader' || who === 'follower') throw new Error(`there is no ${who} now`)
    throw new TypeError(`there is no node ${who}: this cluster has ${[...this.#members.keys()].join(', ')}`)
  }

  async #start(name: string): Promise<void> {
    const member = this.#members.get(name)!
    member.process = await openMember({
      self: member.info,
      members: [...this.#members.values()].map(({ info }) => info),
      url: this.#clientNetwork.urlOf(name, this.#offset),
      store: this.#offset === 0 ? undefined : { name: this.#name, offset: this.#offset },
      boot: ++this.#boots,
      seed: this.#seed,
      disk: member.disk,
      network: this.#network,
      clock: this.#clock,
      logger: this.#logger,
    })
    void member.process.node.failed.then((error) =>
      process.emitWarning(`${member.info.name} of a test cluster failed: ${error.stack}`),
    )
  }

  /**
   * Advances time until all connected nodes are ready. Time does not advance if the connected nodes are not a majority.
   */
  async #waitForLeader(): Promise<void> {
    const connected = [...this.#members.values()].filter(isConnected)
    if (connected.length * 2 <= this.#members.size) return this.#clock.settled()
    const until = (): boolean => this.leader !== undefined && connected.every(isReady)
    if (!(await this.#clock.advance(LEADER_MS_MAX, { until })))
      throw new Error(`the test cluster elected no leader within ${LEADER_MS_MAX / 1_000} s of simulated time`)
  }
}

const isConnected = ({ process, cutFrom, frozen }: TestMember): boolean =>
  process !== undefined && cutFrom === 'nobody' && frozen === undefined

const delaysRequests = ({ process, cutFrom, frozen, delayMs }: TestMember): boolean =>
  delayMs > 0 || frozen !== undefined || (process !== undefined && cutFrom === 'peers')

/** Whether the node is ready and has reached the latest cluster version, so that all features are available. */
const isReady = ({ process }: TestMember): boolean =>
  process!.node.readiness().ok && process!.states.current.meta.clusterVersion === CLUSTER_VERSION_MAX

const memberOf = (store: string, name: string, number: number): TestMember => ({
  name,
  info: {
    id: number.toString(16).padStart(16, '0'),
    name: store === MAIN_STORE ? name : storeMemberName(store, name),
    peer: `${name}:7701`,
  },
  disk: new MemberDisk(number),
  process: undefined,
  cutFrom: 'nobody',
  frozen: undefined,
  delayMs: 0,
})

/** Starts an in-memory cluster, with three nodes by default. Close it with `await using` or `close()`. */
export async function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkOptions(options)
  const cluster = new TestCluster(options)
  if (memoryClusters().size === OPEN_CLUSTERS_WARNING)
    process.emitWarning(
      `${OPEN_CLUSTERS_WARNING} test clusters are open. Close each one: await using cluster = await testCluster()`,
    )
  await cluster.start()
  return cluster
}
