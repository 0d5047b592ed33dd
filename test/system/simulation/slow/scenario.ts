// The scenario of `--slow`. The usual faults are injected and healed, but the slowness stays. The cluster must then
// elect a leader, keep it, and serve. Large values, a stall that is longer than a TTL, and the leader's death follow.
import { WIRE_LIMITS } from '../../../../src/api/limits.ts'
import { present } from '../../../../src/lib/assert.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { FAST_MAX } from '../coordination-checker.ts'
import { chooseCore, healOnly } from '../healing.ts'
import { LibraryApplication } from '../library-application.ts'
import type { Member } from '../member.ts'
import type { Nemesis } from '../nemesis.ts'
import type { Workload } from '../workload.ts'
import { Holder, TTL_MS } from './holders.ts'
import { Probe, type Expectation } from './probe.ts'
import type { Slowness } from './slowness.ts'

const ELECT_WITHIN_MS = 15_000
/** Nodes need many syncs to start, and a node that was down may have to receive large values. */
const RECOVER_WITHIN_MS = 60_000
const EXPIRY_LATE_MS_MAX = 6_000
const UNREADY_WITHIN_MS = 15_000
/** The stall must be detected, and the transfer needs several syncs. */
const REPLACED_WITHIN_MS = 20_000
const LOOK_EVERY_MS = 100

const MAY_FAIL: Expectation = { timeoutMs: WIRE_LIMITS.timeoutMsDefault, measure: undefined }
const MUST_SUCCEED: Expectation = { timeoutMs: WIRE_LIMITS.timeoutMsDefault, measure: 'request' }

const isReady = ({ node }: Member): boolean => node?.readiness().ok === true

export class SlowRun {
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #nemesis: Nemesis
  readonly #prng: Prng
  readonly #slowness: Slowness
  /** The members that can reach each other. */
  #core: readonly Member[]
  #probes: readonly Probe[] = []
  #liveHolders: readonly Holder[] = []
  /** Undefined once its lease has expired. */
  #deadHolder: Holder | undefined
  #holders = 0
  /** Since when the cluster has been able to expire leases. Undefined from a stall until all nodes have caught up. */
  #recoveredAtMs: number | undefined
  #expectation = MAY_FAIL
  /** The term whose leader must stay. Undefined while a fault justifies elections. */
  #stableTerm: number | undefined
  /** When each node was last seen not ready. */
  readonly #unreadyAtMs = new Map<Member, number>()

  constructor(cluster: SimulatedCluster, workload: Workload, nemesis: Nemesis, prng: Prng) {
    this.#cluster = cluster
    this.#workload = workload
    this.#nemesis = nemesis
    this.#prng = prng
    this.#slowness = present(cluster.swarm.slowness, 'the slowness of the seed')
    this.#core = cluster.members
  }

  async run(): Promise<void> {
    const phases = [
      () => this.#form(),
      () => this.#injectFaults(),
      () => this.#recover(),
      () => this.#serve(),
      () => this.#writeLargeValues(),
      () => this.#stall(),
      () => this.#recover(),
      () => this.#awaitExpiry(),
      () => this.#loseLeader(),
      () => this.#recover(),
      () => this.#expect(MUST_SUCCEED, 3_000, () => false),
    ]
    for (const phase of phases) if (this.#cluster.world.violation === undefined) await phase()
  }

  // ---------------------------------------------------------------------------------------------------------- phases

  /** A majority is not enough to bootstrap a cluster, so the bound counts from when all members have connected. */
  async #form(): Promise<void> {
    const { world, worst, members } = this.#cluster
    // The bound does not hold while faults are injected. A lost vote, for example, costs another term.
    this.#setQuiet(true)
    await this.#await(RECOVER_WITHIN_MS, 'the members did not connect', () => this.#areConnected(members.length))
    const connectedAtMs = world.nowMs
    await this.#await(ELECT_WITHIN_MS, 'a new cluster elected no leader', () => this.#cluster.leader !== undefined)
    worst.note('first-election', world.nowMs - connectedAtMs)
    await this.#await(RECOVER_WITHIN_MS, 'a new cluster did not become ready', () => this.#core.every(isReady))
  }

  async #injectFaults(): Promise<void> {
    const cluster = this.#cluster
    const { world, swarm } = cluster
    const prng = this.#prng
    const applications = Array.from(
      { length: swarm.load.programs },
      () => new LibraryApplication(cluster, prng.fork('program'), 'p1'),
    )
    const actors = [this.#nemesis, this.#workload, ...applications]
    this.#setQuiet(false)
    for (const each of actors) each.start()
    const large = { key: 'large', bytes: this.#slowness.largeValues[0]!, timeoutMs: WIRE_LIMITS.timeoutMsDefault }
    if (prng.chance(1, 2))
      world.after(prng.below(swarm.safetyMs), () => this.#workload.putThrough(this.#any(), large, () => {}))
    await world.run(swarm.safetyMs)
    for (const each of actors) each.stop()
    this.#core = chooseCore(cluster, [], prng)
    healOnly(cluster, this.#core, prng)
    for (const { disk } of this.#core) disk.cancelDoom()
    this.#probes = this.#core.map((member) => new Probe(cluster, this.#workload, member, () => this.#expectation))
    for (const probe of this.#probes) probe.start()
  }

  /** The last election must end within the bound. It is counted from the last time that a majority connected. */
  async #recover(): Promise<void> {
    const { world, observer, worst, members } = this.#cluster
    const startMs = world.nowMs
    let [connectedAtMs, electedAtMs, term] = [startMs, startMs, observer.ledTerm]
    let caughtUpAtMs: number | undefined
    const look = (): boolean => {
      if (!this.#areConnected(Math.floor(members.length / 2) + 1)) connectedAtMs = world.nowMs
      if (observer.ledTerm !== term) [electedAtMs, term] = [world.nowMs, observer.ledTerm]
      if (this.#hasCaughtUp()) caughtUpAtMs ??= world.nowMs
      else if (this.#leader === undefined) caughtUpAtMs = undefined
      return world.nowMs - connectedAtMs >= ELECT_WITHIN_MS
    }
    await this.#await(RECOVER_WITHIN_MS, 'a majority did not stay connected', look)
    if (this.#leader === undefined)
      this.#violate(`no leader was elected within ${ELECT_WITHIN_MS} ms of a majority connecting`)
    worst.note('election', electedAtMs - connectedAtMs)
    this.#stableTerm = term
    await this.#await(RECOVER_WITHIN_MS, 'not all nodes caught up', () => this.#hasCaughtUp())
    caughtUpAtMs ??= world.nowMs
    this.#recoveredAtMs ??= caughtUpAtMs
    worst.note('catch-up', caughtUpAtMs - connectedAtMs)
  }

  /** Every request succeeds with the default timeout. A dead holder's lease expires, and no other. */
  async #serve(): Promise<void> {
    this.#liveHolders = this.#core.map(() => this.#startHolder('live'))
    await this.#grantToDeadHolder()
    await this.#awaitExpiry()
  }

  #startHolder(kind: 'live' | 'dead'): Holder {
    const holder = new Holder(this.#cluster, this.#core, this.#holders++)
    holder.start(kind)
    return holder
  }

  async #grantToDeadHolder(): Promise<void> {
    const holder = this.#startHolder('dead')
    this.#deadHolder = holder
    await this.#expect(MUST_SUCCEED, RECOVER_WITHIN_MS, () => holder.grantedAtMs !== undefined)
    if (holder.grantedAtMs === undefined) this.#violate('a lease was not granted')
  }

  async #awaitExpiry(): Promise<void> {
    await this.#expect(MUST_SUCCEED, RECOVER_WITHIN_MS, () => this.#deadHolder === undefined)
  }

  /**
   * Requests may take longer by the time that the slowest link needs to carry the values to all nodes. Each value also
   * has a log write of its own, which separates the writes of the small entries around it.
   */
  async #writeLargeValues(): Promise<void> {
    const { world, worst } = this.#cluster
    const { largeValues, machines, isUplinkShared } = this.#slowness
    const bytesPerMs = (Math.min(...machines.map(({ megabits }) => megabits)) * 1_000) / 8
    const copies = 1 + (isUplinkShared ? this.#core.length - 1 : 1)
    const transferMs = (copies * largeValues.reduce((sum, bytes) => sum + bytes)) / bytesPerMs
    const syncsMs = 2 * (largeValues.length - 1) * Math.max(...machines.map(({ syncMsMax }) => syncMsMax))
    const timeoutMs = Math.ceil(WIRE_LIMITS.timeoutMsDefault + transferMs + syncsMs)
    const expectation: Expectation = { timeoutMs, measure: 'request-behind-large-values' }
    await this.#expect(expectation, 0, () => true)
    const startMs = world.nowMs
    let pending = largeValues.length
    for (const [at, bytes] of largeValues.entries()) {
      const member = this.#any()
      this.#workload.putThrough(member, { key: `large${at}`, bytes, timeoutMs }, (reply) => {
        pending--
        worst.note('large-values', world.nowMs - startMs)
        if (reply.kind !== 'answered')
          this.#violate(`a put of ${bytes} bytes through ${member.name} failed: ${JSON.stringify(reply)}`)
      })
    }
    await this.#expect(expectation, RECOVER_WITHIN_MS, () => pending === 0 && this.#hasCaughtUp())
  }

  /** Disks or apply hang for longer than a TTL. */
  async #stall(): Promise<void> {
    const { world, situations, worst, members } = this.#cluster
    await this.#grantToDeadHolder()
    await this.#allowFailures()
    const leader = this.#leader
    if (leader === undefined) return
    const followers = this.#core.filter((member) => member !== leader)
    const blocking = this.#core.length - Math.floor(members.length / 2)
    const single = [this.#any()]
    const [part, victims] = this.#prng.pick<readonly ['disk' | 'apply', readonly Member[]]>([
      ['disk', single],
      ['disk', followers.slice(0, blocking)],
      ['disk', this.#core],
      ['apply', [leader]],
      ['apply', this.#core],
    ])
    if (victims.includes(leader) || victims.length >= blocking) this.#recoveredAtMs = undefined
    const stallMs = TTL_MS + this.#prng.between(7_000, 12_000)
    const startMs = world.nowMs
    // Retries in the log would keep a lease alive even if cluster time continued. They are needed only to leave a node.
    if (victims !== single) for (const holder of this.#liveHolders) holder.waitsUntilMs = startMs + stallMs
    situations.met(part === 'disk' ? 'hung-disk' : 'hung-apply')
    world.note('hang', part, victims.map(({ name }) => name).join(' '), stallMs)
    for (const member of victims) {
      if (part === 'disk') member.disk.hangsUntilMs = startMs + stallMs
      else member.applyHangsUntilMs = startMs + stallMs
    }
    // A leader whose apply hangs is replaced by a member that makes progress, but not by one that hangs too.
    const mustResign = part === 'apply' && victims.length === 1 && victims[0] === leader
    if (part === 'apply' && victims === this.#core) this.#stableTerm = this.#cluster.observer.ledTerm
    await this.#watch(stallMs, () => {
      if (mustResign && this.#leader === leader && world.nowMs - startMs > REPLACED_WITHIN_MS)
        this.#violate(`${leader.name} still leads ${REPLACED_WITHIN_MS} ms after its apply hung`)
      const ready = part === 'disk' ? victims.find(isReady) : undefined
      const hungMs = world.nowMs - startMs
      if (ready === undefined || hungMs >= stallMs) return false
      worst.note('ready-with-hung-disk', hungMs)
      if (hungMs > UNREADY_WITHIN_MS)
        this.#violate(`${ready.name} is ready ${UNREADY_WITHIN_MS} ms after its disk hung`)
      return false
    })
    this.#stableTerm = undefined
  }

  /** The leader restarts only if the others are no majority. */
  async #loseLeader(): Promise<void> {
    await this.#allowFailures()
    const leader = this.#leader
    if (leader === undefined) return
    const isNeeded = this.#core.length - 1 <= this.#cluster.members.length / 2
    leader.crash(this.#prng.pick(['kill', 'power']), isNeeded ? 0 : Infinity)
    if (isNeeded) return
    this.#core = this.#core.filter((member) => member !== leader)
    this.#probes.find(({ member }) => member === leader)?.stop()
  }

  // ---------------------------------------------------------------------------------------------------------- checks

  /** Waits for the requests that were sent with another expectation, and then until `isDone`. Nodes must stay ready. */
  async #expect(expectation: Expectation, ms: number, isDone: () => boolean): Promise<void> {
    const checkReadiness = (): void => {
      // A node that lags behind large values may leave the service, but not all nodes.
      const isEnough = expectation === MUST_SUCCEED ? this.#core.every(isReady) : this.#core.some(isReady)
      if (!isEnough) this.#violate('nodes are not ready in a cluster that is only slow')
    }
    await this.#switchTo(expectation)
    await this.#watch(ms, () => {
      checkReadiness()
      return isDone()
    })
  }

  async #allowFailures(): Promise<void> {
    await this.#switchTo(MAY_FAIL)
    this.#stableTerm = undefined
  }

  async #switchTo(expectation: Expectation): Promise<void> {
    this.#expectation = expectation
    await this.#await(RECOVER_WITHIN_MS, 'a request did not end', () =>
      this.#probes.every(({ pending }) => pending === undefined || pending === expectation),
    )
  }

  async #await(ms: number, failure: string, isDone: () => boolean): Promise<void> {
    if (!(await this.#watch(ms, isDone))) this.#violate(`${failure} within ${ms} ms`)
  }

  /** Lets time pass until `isDone`, for at most `ms`, and checks what must hold in every phase. */
  async #watch(ms: number, isDone: () => boolean): Promise<boolean> {
    const { world } = this.#cluster
    for (const endMs = world.nowMs + ms; world.violation === undefined; await world.run(LOOK_EVERY_MS)) {
      this.#checkInvariants()
      if (isDone()) return true
      if (world.nowMs >= endMs) break
    }
    return false
  }

  #checkInvariants(): void {
    const { world, observer, worst } = this.#cluster
    const term = this.#stableTerm
    if (term !== undefined && (observer.ledTerm !== term || this.#leader === undefined))
      this.#violate(`the leader of term ${term} was deposed in a cluster that is only slow`)
    const expired = this.#liveHolders.find(({ isExpired }) => isExpired)
    if (expired !== undefined) this.#violate(`lease ${expired.lease} expired although its holder kept renewing it`)
    this.#checkDeadHolder()
    for (const { member, servedAtMs } of this.#probes) {
      if (!isReady(member)) this.#unreadyAtMs.set(member, world.nowMs)
      // Behind large values, requests are slow but the node makes progress.
      if (this.#expectation.measure === 'request-behind-large-values') continue
      const idleMs = world.nowMs - Math.max(servedAtMs, this.#unreadyAtMs.get(member) ?? 0)
      worst.note('ready-without-serving', idleMs)
      if (idleMs > UNREADY_WITHIN_MS)
        this.#violate(`${member.name} is ready, but has completed no request for ${UNREADY_WITHIN_MS} ms`)
    }
  }

  /** Cluster time may stop during a stall, so the TTL counts from the recovery if that is later than the grant. */
  #checkDeadHolder(): void {
    const { world, worst } = this.#cluster
    const holder = this.#deadHolder
    if (holder?.grantedAtMs === undefined) return
    const lateMs = world.nowMs - Math.max(holder.grantedAtMs, this.#recoveredAtMs ?? Infinity) - TTL_MS
    worst.note('late-expiry', lateMs)
    if (lateMs > EXPIRY_LATE_MS_MAX)
      this.#violate(`the lease of a dead holder still exists ${EXPIRY_LATE_MS_MAX} ms after its TTL`)
    if (!holder.isExpired) return
    this.#deadHolder = undefined
    if ((world.nowMs - holder.requestedAtMs) * FAST_MAX < TTL_MS) this.#violate('a lease expired before its TTL')
  }

  #areConnected(count: number): boolean {
    const { network } = this.#cluster
    const reaches = (from: Member, to: Member): boolean => {
      const caller = network.running(from.info.id)
      return from === to || (caller !== undefined && network.connection(caller, to.info.id)?.isBreaking === false)
    }
    const connected = (a: Member): Member[] => this.#core.filter((b) => reaches(a, b) && reaches(b, a))
    return this.#core.filter((member) => connected(member).length >= count).length >= count
  }

  /** Every node is ready, and lags only by the small writes of the last seconds. */
  #hasCaughtUp(): boolean {
    const { observer } = this.#cluster
    const { revision } = this.#cluster.observer.oracle.model
    const large = [...observer.oracle.model.live].filter(([key]) => key.startsWith('large'))
    const wanted = Math.max(0, ...large.map(([, entry]) => entry.modRevision), revision - 50)
    const isCurrent = (member: Member): boolean => isReady(member) && member.node!.nodeInfo().revision >= wanted
    return this.#leader !== undefined && this.#core.every(isCurrent)
  }

  get #leader(): Member | undefined {
    const { leader } = this.#cluster
    return leader !== undefined && this.#core.includes(leader) ? leader : undefined
  }

  #setQuiet(isQuiet: boolean): void {
    const { links, members } = this.#cluster
    links.isQuiet = isQuiet
    for (const { disk } of members) disk.isQuiet = isQuiet
  }

  #any(): Member {
    return this.#core[this.#prng.below(this.#core.length)]!
  }

  #violate(what: string): void {
    this.#cluster.world.violate(`${what}: ${this.#cluster.describe()}`)
  }
}
