// An in-memory cluster for testing applications that use Quorate. It runs the real node code without ports or files, on
// a clock that tests can advance. See docs/testing.md.
import { CLUSTER_VERSION_MAX } from '../api/cluster-version.ts'
import { Client } from '../client/client.ts'
import { memoryClusters } from '../client/network/memory-endpoints.ts'
import type { ClientOptions } from '../client/values/options.ts'
import type { Logger, MemberInfo } from '../node/ports.ts'
import { ClientNetwork } from './client-network.ts'
import type { NodeLink } from './client-network.ts'
import { checkOptions, millisecondsOf } from './cluster-options.ts'
import type { Duration, TestClusterOptions, Who } from './cluster-options.ts'
import { fakeTimers } from './fake-timers.ts'
import { VirtualClock } from './virtual-clock.ts'
import type { LeaseSource } from './virtual-clock.ts'
import { MemberDisk } from './memory-member.ts'
import { MemoryNetwork } from './memory-network.ts'
import type { Delivery } from './memory-network.ts'
import { openMember } from './open-member.ts'
import type { MemberProcess } from './open-member.ts'

/** A connected majority elects a leader within this many milliseconds, unless there is a bug. */
const LEADER_MS_MAX = 60_000
/** This many open clusters trigger a warning, because the tests probably do not close them. */
const OPEN_CLUSTERS_WARNING = 10
const SILENT_LOGGER: Logger = { debug() {}, info() {}, warn() {}, error() {} }

let clusters = 0

/** A cluster member, running or not. */
interface TestMember {
  readonly info: MemberInfo
  readonly disk: MemberDisk
  process: MemberProcess | undefined
  isIsolated: boolean
  delayMs: number
}

export class TestCluster implements AsyncDisposable {
  readonly #clock = new VirtualClock()
  readonly #members: ReadonlyMap<string, TestMember>
  readonly #network: MemoryNetwork
  readonly #clientNetwork: ClientNetwork
  readonly #seed: string
  readonly #tick: TestClusterOptions['tick']
  readonly #logger: Logger
  #boots = 0
  #isClosed = false

  /** @internal */
  constructor({ nodes = 3, seed = Math.random(), tick, logger = SILENT_LOGGER }: TestClusterOptions) {
    this.#seed = String(seed)
    this.#tick = tick
    this.#logger = logger
    const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`)
    this.#members = new Map(names.map((name, at) => [name, memberOf(name, at + 1)]))
    this.#network = this.#newNetwork()
    const host = `c${++clusters}-${process.pid}.quorate.test`
    this.#clientNetwork = new ClientNetwork(host, this.#clock, (name) => this.#linkOf(name))
  }

  #newNetwork(): MemoryNetwork {
    const delayOf = (id: string): number => [...this.#members.values()].find(({ info }) => info.id === id)?.delayMs ?? 0
    const lanes = new Map<string, Delivery[]>()
    return new MemoryNetwork({
      // Deliveries between two nodes stay in order, even when the delay decreases.
      schedule: (delivery) => {
        const lane = lanes.get(`${delivery.from}/${delivery.to}`) ?? []
        lanes.set(`${delivery.from}/${delivery.to}`, lane)
        lane.push(delivery)
        const arrive = (): void => lane.shift()?.deliver()
        const delayMs = delayOf(delivery.from) + delayOf(delivery.to)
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
    return [...this.#members.keys()].map((name) => this.#clientNetwork.urlOf(name))
  }

  /** The name of the leader, or undefined if no leader is followed by a majority. */
  get leader(): string | undefined {
    const running = [...this.#members.values()].filter((member) => member.process !== undefined && !member.isIsolated)
    const leader = running.find(
      ({ process }) => process!.node.status().role === 'leader' && process!.node.readiness().ok,
    )
    if (leader === undefined) return undefined
    const { term } = leader.process!.node.nodeInfo()
    const isFollowing = ({ process }: TestMember): boolean => {
      const vitals = process!.node.nodeInfo()
      return vitals.term === term && vitals.leaderName === leader.info.name
    }
    return running.filter(isFollowing).length * 2 > this.#members.size ? leader.info.name : undefined
  }

  /** Creates a client of this cluster. */
  client(options: Omit<ClientOptions, 'endpoints'> = {}): Client {
    this.#assertOpen()
    return new Client({ ...options, endpoints: this.endpoints })
  }

  /**
   * Advances the time of the nodes, the clients and the test's fake timers, without waiting in real time. Resolves
   * after everything that became due has run, or early if the cluster is closed.
   */
  async advance(duration: Duration): Promise<void> {
    this.#assertOpen()
    const ms = millisecondsOf(duration)
    // Node timers may fire late during a long advance. This saves CPU time and does not change the outcome.
    const stepMs = ms > 2_000 ? Math.max(20, ms / 100) : 0
    await this.#clock.advance(ms, {
      until: () => this.#isClosed,
      stepMs,
      fakeTimers: fakeTimers(this.#tick),
      healthyLeader: () => this.#healthyLeader(),
    })
  }

  /** Returns the leader, or undefined if there is none or if any node has been slowed. */
  #healthyLeader(): LeaseSource | undefined {
    if ([...this.#members.values()].some(({ delayMs }) => delayMs > 0)) return undefined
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

  /** Crashes a node, like `kill -9`. Resolves with its name once the remaining majority has a leader. */
  async kill(who: Who): Promise<string> {
    const member = this.#find(who)
    if (member.process === undefined) throw new Error(`${member.info.name} is not running`)
    member.process.kill()
    member.process = undefined
    await this.#waitForLeader()
    return member.info.name
  }

  /** Restarts a node with the data on its disk. A running node is killed first. */
  async restart(name: string): Promise<void> {
    const member = this.#find(name as Who)
    member.process?.kill()
    member.process = undefined
    await this.#start(member.info.name)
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
    member.isIsolated = true
    for (const { info } of this.#members.values())
      if (info !== member.info) this.#network.setLink(member.info.id, info.id, false)
    member.process?.server.kill()
    await this.#waitForLeader()
    return member.info.name
  }

  /** Adds this delay to everything that a node sends or receives. */
  slow(who: Who, duration: Duration): void {
    this.#find(who).delayMs = millisecondsOf(duration)
  }

  /** Reverts `isolate` and `slow`. Resolves when there is a leader. */
  async heal(): Promise<void> {
    this.#assertOpen()
    const members = [...this.#members.values()]
    for (const member of members) {
      if (member.isIsolated)
        for (const { info } of members) if (info !== member.info) this.#network.setLink(member.info.id, info.id, true)
      Object.assign(member, { isIsolated: false, delayMs: 0 })
    }
    this.#clientNetwork.heal()
    await this.#waitForLeader()
  }

  /** Applies the next write to keys, from any client, but drops the connection before the response is sent. */
  loseNextAnswer(): void {
    this.#assertOpen()
    this.#clientNetwork.loseNextAnswer()
  }

  /** Stops all nodes. Calls in progress stay pending, as if the process had died; later calls fail immediately. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await this.#clock.settled(2)
    this.#clientNetwork.close()
    for (const member of this.#members.values()) {
      member.process?.kill()
      member.process = undefined
    }
    await this.#clock.settled()
    this.#clock.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #assertOpen(): void {
    if (this.#isClosed) throw new Error('this test cluster is closed')
  }

  #linkOf(name: string): NodeLink | undefined {
    const member = this.#members.get(name)
    return member && { server: member.isIsolated ? undefined : member.process?.server, delayMs: member.delayMs }
  }

  #find(who: Who): TestMember {
    this.#assertOpen()
    const { leader } = this
    const matches = ({ info, process, isIsolated: isCut }: TestMember): boolean => {
      if (who === 'follower') return process !== undefined && !isCut && info.name !== leader
      return info.name === (who === 'leader' ? leader : who)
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
      url: this.#clientNetwork.urlOf(name),
      boot: ++this.#boots,
      seed: this.#seed,
      disk: member.disk,
      network: this.#network,
      clock: this.#clock,
      logger: this.#logger,
    })
    void member.process.node.failed.then((error) =>
      process.emitWarning(`${name} of a test cluster failed: ${error.stack}`),
    )
  }

  /**
   * Advances time until all connected nodes are ready. Time does not advance if the connected nodes are not a majority.
   */
  async #waitForLeader(): Promise<void> {
    const connected = [...this.#members.values()].filter((member) => member.process !== undefined && !member.isIsolated)
    if (connected.length * 2 <= this.#members.size) return this.#clock.settled()
    const until = (): boolean => this.leader !== undefined && connected.every(isReady)
    if (!(await this.#clock.advance(LEADER_MS_MAX, { until })))
      throw new Error(`the test cluster elected no leader within ${LEADER_MS_MAX / 1_000} s of simulated time`)
  }
}

/** Whether the node is ready and has reached the latest cluster version, so that all features are available. */
const isReady = ({ process }: TestMember): boolean =>
  process!.node.readiness().ok && process!.states.current.meta.clusterVersion === CLUSTER_VERSION_MAX

const memberOf = (name: string, number: number): TestMember => ({
  info: { id: number.toString(16).padStart(16, '0'), name, peer: `${name}:7701` },
  disk: new MemberDisk(number),
  process: undefined,
  isIsolated: false,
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
