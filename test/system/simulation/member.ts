// One member of the simulated cluster across restarts: the production node on a simulated disk. It can be started,
// killed, powered off, paused and wiped. The observer sees all of its actions, and it may stop itself only because of
// an injected fault.
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../../src/api/cluster-version.ts'
import type { GroupTag } from '../../../src/api/log-entries.ts'
import { Prng } from '../../../src/lib/prng.ts'
import type { MemberInfo, PeerHello } from '../../../src/node/ports.ts'
import type { QuorateNode } from '../../../src/node/quorate-node.ts'
import { openAmnesiaFlag } from '../../../src/storage/amnesia-flag.ts'
import { openIncarnations } from '../../../src/storage/incarnation-registry.ts'
import { openStarts } from '../../../src/storage/start-registry.ts'
import { ConcurrencyLimiter } from '../../../src/lib/concurrency-limiter.ts'
import { readSmallFile, replaceSmallFile } from '../../../src/storage/small-file.ts'
import { openTimeFile } from '../../../src/storage/time-file.ts'
import { openRaftLog } from '../../../src/storage/wal/open-raft-log.ts'
import { openSimulatedNode } from '../../../src/testing/open-node.ts'
import type { Backlog } from './backlog.ts'
import { findCluster, type Destination } from './bootstrap.ts'
import type { RaftRules } from './raft-rules.ts'
import { Disk, randomBytes, type CrashKind } from './disk.ts'
import { Host } from './host.ts'
import { nodeOptions, openStates } from './member-settings.ts'
import type { Network } from './network.ts'
import { notedLogger, observedLog, observedStates, observedTimeStore, type Watch } from './observed-ports.ts'
import type { Observer } from './observer.ts'
import { actAsPreviousRelease, PREVIOUS_VERSION_MAX } from './previous-release.ts'
import type { SimulatedTransport } from './simulated-transport.ts'
import type { Situations } from './situations.ts'
import { NEVER, type Swarm } from './swarm.ts'
import type { World } from './world.ts'

/** 2026-12-01. */
const WALL_MS = 1_796_083_200_000
/** The clocks of two members differ by so much. */
const WALL_APART_MS = 7_000

export interface MemberParts {
  readonly world: World
  readonly prng: Prng
  readonly swarm: Swarm
  readonly network: Network
  readonly observer: Observer
  readonly backlog: Backlog
  readonly conduct: RaftRules
  readonly situations: Situations
  readonly founders: readonly MemberInfo[]
  /** Kills the leader. */
  strikeLeader(): void
}

/**
 * `down`: it may be started. `dead`: it will never run again (its data are lost or damaged, or it was removed), and
 * must not.
 */
export type MemberState = 'down' | 'starting' | 'up' | 'dead'

export class Member {
  readonly index: number
  /** Its address changes when it moves to another machine. */
  info: MemberInfo
  /** Addresses that its operator has given it. */
  seedAddresses: readonly string[]
  readonly disk: Disk
  state: MemberState = 'down'
  /** When it may be started again, as a supervisor would. */
  restartAtMs = 0
  /** Its data were lost: it must be refused by the others. */
  isWiped = false
  /**
   * It runs on a copy of the directory of another process, which has started later: it must be refused by the others.
   */
  isOutdated = false
  /** It runs release 0.13.0. */
  isPrevious: boolean
  /** It applies no entry before this time. */
  applyHangsUntilMs = 0
  /** How long each entry takes to apply. */
  applyMs: number
  node: QuorateNode | undefined
  host: Host | undefined
  readonly #parts: MemberParts
  /** The highest cluster version of the release that made its directory. */
  readonly #foundedVersion: number
  #transport: SimulatedTransport | undefined
  #destination: Destination | undefined
  #boots = 0
  #isInstalling = false
  #isTruncating = false

  constructor(index: number, info: MemberInfo, parts: MemberParts) {
    this.index = index
    this.#parts = parts
    this.info = info
    this.seedAddresses = parts.founders.filter((founder) => founder !== info).map(({ peer }) => peer)
    const { world, situations, swarm } = parts
    const { fromVersion } = swarm.upgrade
    const isOld = fromVersion !== undefined && parts.observer.oracle.versions.version < CLUSTER_VERSION_MIN
    this.isPrevious = isOld
    this.#foundedVersion = isOld ? fromVersion : CLUSTER_VERSION_MAX
    const slow = swarm.slowness?.machines[index]
    this.applyMs = slow?.applyMs ?? 0
    this.disk = new Disk({ world, situations, slow, settings: swarm.disk, prng: parts.prng.fork(`disk ${index}`) })
  }

  get name(): string {
    return this.info.name
  }

  get isUp(): boolean {
    return this.state === 'up'
  }

  get isFounder(): boolean {
    return this.#parts.founders.some(({ id }) => id === this.info.id)
  }

  /** It has all that it ever acknowledged, and may take part. */
  get isSound(): boolean {
    return this.state !== 'dead' && !this.isWiped && !this.disk.isDamaged
  }

  get isRegistered(): boolean {
    return this.node?.readiness().checks['registered'] === 'ok'
  }

  start(): void {
    const { world, prng, swarm, situations } = this.#parts
    const { driftPerMille, lateTimerMsMax } = swarm.process
    if (this.#boots > 0) situations.met('restart')
    this.#boots++
    const drift = driftPerMille === 0 ? 0 : prng.between(-driftPerMille, driftPerMille)
    const host = new Host({
      world,
      prng: prng.fork('lateness'),
      index: this.index,
      ratePerMille: 1_000 + drift,
      lateMsMax: this.disk.isQuiet ? 0 : lateTimerMsMax,
    })
    this.host = host
    this.state = 'starting'
    this.disk.attach(host)
    world.note('start', this.name, this.#boots)
    this.#open(host).catch((error: unknown) => {
      if (host.isAlive) this.#stopped(error)
    })
  }

  async #open(host: Host): Promise<void> {
    const { prng, swarm, situations } = this.#parts
    const { files } = this.disk
    const boot = prng.uint32()
    const logger = notedLogger(this.#watch(host))
    const registry = await openIncarnations(files, '/incarnations')
    const founders = this.isFounder ? this.#parts.founders : []
    const states = observedStates(
      this.#watch(host),
      await openStates(swarm, this.disk, host.clock, founders, notedLogger(this.#watch(host))),
    )
    const log = await openRaftLog({
      fileSystem: files,
      directory: '/0/log',
      votePath: '/0/vote',
      keepFrom: states.current.meta.index + 1,
      memoryBytesMax: swarm.node.retainBytes,
      segmentBytes: swarm.node.segmentBytes,
      random: (bytes) => randomBytes(prng, bytes),
      logger,
    })
    this.#parts.observer.onRecovered(this.index, log.recovered)
    this.#isTruncating = false
    const amnesia = await openAmnesiaFlag(files, '/0/amnesia')
    const timeStore = observedTimeStore(this.#watch(host), await openTimeFile(files, '/0/time', logger))
    const starts = await openStarts(files, '/starts', (bytes) => randomBytes(prng, bytes))
    const remembered = (await readSmallFile(files, '/members')) as readonly MemberInfo[] | undefined
    const transport = this.#connect(host, { boot, incarnation: registry.own, start: starts.own })
    if (!this.isFounder) this.#destination ??= await findCluster(transport, host.clock, () => this.seedAddresses)
    const members = remembered ?? this.#destination?.members ?? founders
    transport.setMembers(members)
    const identity = {
      self: this.info,
      members,
      joined: this.#destination,
      seedAddresses: this.seedAddresses,
      boot,
      pid: this.#boots,
    }
    const notes = new ConcurrencyLimiter(1)
    const node = await openSimulatedNode(nodeOptions(swarm, this.index, identity, this.#foundedVersion), {
      clock: host.clock,
      wallMs: () => WALL_MS + this.index * WALL_APART_MS + host.clock.now(),
      prng: prng.fork('node'),
      log: observedLog(this.#watch(host), log),
      states,
      transport,
      registry,
      starts,
      amnesia,
      timeStore,
      memberStore: {
        remember: (known) => notes.run(() => replaceSmallFile(files, '/members', known)),
        markRemoved: () => Promise.resolve(),
      },
      disk: this.disk,
      logger,
    })
    if (!host.isAlive) return
    if (this.isPrevious) actAsPreviousRelease(node, transport, swarm.upgrade.fromVersion!, situations)
    this.node = node
    void this.#watchFailure(host, node)
    await node.start()
    if (host.isAlive && this.state === 'starting') this.state = 'up'
  }

  #connect(host: Host, start: Pick<PeerHello, 'boot' | 'incarnation' | 'start'>): SimulatedTransport {
    const { network, swarm } = this.#parts
    const { id, name, peer } = this.info
    const identity = { id, name, ...start, url: `http://${name}`, version: '0.0.0' }
    const leaderRank = swarm.leaderRanks?.[this.index]
    const clusterVersionMax = this.isPrevious ? PREVIOUS_VERSION_MAX : CLUSTER_VERSION_MAX
    const hello = { ...identity, clusterVersionMax, foundedVersion: this.#foundedVersion, peer, leaderRank }
    const transport = network.transport(host, hello, peer)
    transport.isOutdated = this.isOutdated
    this.#transport = transport
    return transport
  }

  /** What its ports tell, and to whom. */
  #watch(host: Host): Watch {
    const { observer, backlog, conduct, situations, world, swarm } = this.#parts
    return {
      host,
      observer,
      backlog,
      conduct,
      situations,
      world,
      disk: this.disk,
      name: this.name,
      tableBytesMax: swarm.node.tableBytesMax,
      applyMs: () => Math.max(0, this.applyHangsUntilMs - world.nowMs) + this.applyMs,
      onAppending: (entry) => {
        if (this.isPrevious) return
        const isProposer = (): boolean => {
          const status = this.node?.status()
          return status?.role === 'leader' && status.term === entry.term
        }
        const isOwn = ({ boot }: GroupTag): boolean => boot === this.#transport?.self.boot || isProposer()
        observer.oracle.versions.onUpgradedAppend(this.name, entry, isOwn)
      },
      onReceiving: () => {
        // The steps of an installation are few; crashes would seldom fall between them by themselves.
        if (this.#isTargeted(1, 6)) this.#doom(30)
      },
      onTruncating: (isTruncating) => {
        this.#isTruncating = isTruncating
        if (isTruncating && this.#isTargeted(1, 4)) this.#doom(3)
      },
      onInstalling: (isInstalling) => {
        this.#isInstalling = isInstalling
        if (isInstalling && this.#isTargeted(1, 4)) this.#slowDown()
        const status = this.node?.status()
        if (isInstalling && status !== undefined && status.commitIndex > status.appliedIndex)
          situations.met('install-during-apply')
      },
    }
  }

  /** Steps that are few and short are hit on purpose: by chance, faults would seldom fall between them. */
  #isTargeted(numerator: number, denominator: number): boolean {
    const { swarm, prng } = this.#parts
    return swarm.process.crashEveryMs < NEVER && prng.chance(numerator, denominator)
  }

  #doom(writesMax: number): void {
    const { prng } = this.#parts
    this.disk.doom(prng.between(1, writesMax), () => this.crash('power', prng.between(20, 1_000)))
  }

  /** A swap that takes long: a new leader may be elected, and the log go on, before it is over. */
  #slowDown(): void {
    const { prng, world } = this.#parts
    if (this.disk.isQuiet) return
    this.disk.slowness = 100
    world.after(prng.between(100, 2_000), () => (this.disk.slowness = 1))
    if (prng.chance(1, 2)) world.after(prng.between(0, 50), () => this.#parts.strikeLeader())
  }

  async #watchFailure(host: Host, node: QuorateNode): Promise<void> {
    const error = await node.failed
    if (host.isAlive) this.#stopped(error)
  }

  // ------------------------------------------------------------------------------------------------- how lives end

  crash(kind: CrashKind, restartMs: number): void {
    const { world, situations, observer } = this.#parts
    if (this.state !== 'up' && this.state !== 'starting') return
    situations.met(kind === 'kill' ? 'crash' : 'power-loss')
    if (observer.isAppending(this.index)) situations.met('crash-during-append')
    if (this.#isInstalling) situations.met('install-cut-short')
    if (this.#isTruncating) situations.met('crash-during-truncation')
    world.note(kind, this.name)
    this.#end(kind)
    this.restartAtMs = world.nowMs + restartMs
  }

  #end(kind: CrashKind): void {
    this.host?.kill()
    if (this.#transport !== undefined) this.#parts.network.leave(this.#transport, kind === 'power')
    this.node = undefined
    this.#transport = undefined
    this.#isInstalling = false
    this.#isTruncating = false
    this.disk.crash(kind)
    this.state = 'down'
  }

  /** Starts over on an empty disk, as a member that lost its data. The others must refuse it. */
  async wipe(): Promise<void> {
    const { situations, observer, world } = this.#parts
    if (this.state !== 'down') return
    situations.met('wipe')
    world.note('wipe', this.name)
    await this.disk.exchange()
    this.isWiped = true
    observer.onWiped(this.index)
  }

  /** The disk that was lost is found, or the damaged one is repaired. */
  find(): void {
    const { situations, observer, world } = this.#parts
    situations.met('disk-found')
    world.note('disk-found', this.name)
    this.crash('kill', 0)
    if (this.isWiped) observer.onFound(this.index)
    this.disk.putBack()
    this.isWiped = false
    this.state = 'down'
  }

  /** Its directory goes to another machine. */
  moveTo(address: string, seedAddresses: readonly string[], restartMs: number): void {
    this.#parts.world.note('move', this.name, address)
    this.crash('kill', restartMs)
    this.info = { ...this.info, peer: address }
    this.seedAddresses = seedAddresses
  }

  /** It will run the other release, and stops for that if it is up. */
  changeRelease(restartMs: number): void {
    const { situations, world } = this.#parts
    this.isPrevious = !this.isPrevious
    situations.met(this.isPrevious ? 'rolled-back' : 'upgraded')
    world.note(this.isPrevious ? 'roll-back' : 'upgrade', this.name)
    this.crash('kill', restartMs)
  }

  flipBit(): void {
    if (this.state === 'down' && this.disk.flipBit()) this.#parts.world.note('bit-flip', this.name)
  }

  /** The node stopped itself, or would not start. */
  #stopped(cause: unknown): void {
    const { world, situations } = this.#parts
    const error = cause instanceof Error ? cause : new Error(String(cause))
    const { code } = error as { code?: unknown }
    world.note('stopped', this.name, error.name, { message: error.message.slice(0, 200) })
    const { hasFailed, isDamaged } = this.disk
    this.#end(hasFailed ? 'power' : 'kill')
    if ((code === 'LOST_DATA' || code === 'SET_BACK') && this.isWiped) {
      // Members that have joined do not know its incarnation, but they know its starts.
      situations.met('wipe-refused')
      this.state = 'dead'
    } else if (code === 'SET_BACK' && this.isOutdated) {
      situations.met('copy-refused')
      this.state = 'dead'
    } else if (code === 'REMOVED' && this.#parts.observer.configurations.isRemoved(this.info.id)) {
      situations.met('removed-told')
      this.state = 'dead'
    } else if (isDamaged && !hasFailed) {
      situations.met('corruption-refused')
      this.state = 'dead'
    } else if (!hasFailed) {
      world.violate(`${this.name} stopped itself without cause: ${error.stack ?? error.message}`)
    }
    this.restartAtMs = world.nowMs + 500
  }
}
