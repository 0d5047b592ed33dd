// The scenario of `--bursts`. In the other seeds, each client waits for a response before its next call, so batches
// and queues stay almost empty. Here, waves of concurrent bursts fill them, while links, disks and apply lag.
import type { Prng } from '../../../../src/lib/prng.ts'
import { LIMITS } from '../../../../src/node/limits.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { healOnly } from '../healing.ts'
import type { Nemesis } from '../nemesis.ts'
import { RangeReader } from '../readers.ts'
import { SimulatedHttp } from '../simulated-http.ts'
import { NEVER, withFixedMembers, type Swarm } from '../swarm.ts'
import { ttlClients } from '../ttl-client.ts'
import { Watcher } from '../watchers.ts'
import type { Workload } from '../workload.ts'
import { Bursts } from './bursts.ts'
import { drawWaves, planBursts, type WaveKind } from './plans.ts'
import { Retrier } from './retrier.ts'
import { Wave } from './wave.ts'

/** In the first waves, the nodes and their links have no faults. Clients may still lose responses. */
const CALM_WAVES = 2
/** Writes are committed during a wave only if it lasts for several round trips. */
const SPAN_MS = 480
const PROXY_BYTES_MAX = 512
const PROGRESS_WITHIN_MS = 120_000
/** No call needs this long unless it is lost. */
const CALM_TIMEOUT_MS = 50_000

/** The nemesis' timers are never started, because they would rarely hit a burst. */
export function burstScenario(swarm: Swarm, prng: Prng, nodes: number = prng.pick([3, 5])): Swarm {
  const { network, process, disk, node, load } = swarm
  // With a short log, bursts cause snapshot transfers, and overload the leader.
  const retention =
    nodes <= 3 && prng.chance(1, 3) ? {} : { retainEntries: 10_000, retainBytes: LIMITS.unappliedBytesMax }
  return {
    ...withFixedMembers(swarm, nodes),
    clients: 0,
    keys: prng.pick([1, 3, 8]),
    network: {
      ...network,
      delayMsMean: prng.pick([0.5, 2]),
      lossPerMille: Math.min(network.lossPerMille, 20),
      lateAnswerPerMille: Math.min(network.lateAnswerPerMille, 20),
    },
    process: { ...process, crashEveryMs: NEVER, restartMsMax: 300, pauseMsMax: 300 },
    disk: { ...disk, writeMsMean: prng.pick([0.2, 1, 3]), readMsMax: prng.pick([1, 5, 15]), errorPer10000: 0 },
    node: {
      ...node,
      ...retention,
      heartbeatMs: 100,
      electionTimeoutMs: 500,
      appendBytesMax: prng.pick([2_000, 1_048_576, 1_048_576]),
      inflightMessagesMax: prng.pick([4, 64, 512]),
      segmentBytes: 262_144,
      batchBytes: prng.pick([2_000, 20_000]),
      historyRevisions: prng.pick([300, 100_000]),
    },
    load: { ...load, valueBytesMax: prng.pick([0, 20, 200]) },
  }
}

export class BurstRun {
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #nemesis: Nemesis
  readonly #prng: Prng
  /** All clients share it, and thereby the HTTP server of each node. */
  readonly #http: SimulatedHttp
  readonly #hasProxy: boolean
  readonly #retrier: Retrier
  readonly #bursts: Bursts

  constructor(cluster: SimulatedCluster, workload: Workload, nemesis: Nemesis, prng: Prng) {
    this.#cluster = cluster
    this.#workload = workload
    this.#nemesis = nemesis
    this.#prng = prng
    this.#http = new SimulatedHttp(cluster, prng.fork('http'))
    this.#hasProxy = prng.chance(1, 3)
    this.#retrier = new Retrier(cluster, prng.fork('retrier'))
    this.#bursts = new Bursts(cluster, workload, { http: this.#http, retrier: this.#retrier }, prng.fork('bursts'))
  }

  async run(): Promise<void> {
    const cluster = this.#cluster
    const { links, members, observer } = cluster
    links.isQuiet = true
    await this.#awaitReady()
    this.#retrier.open()
    await this.#expect('a session opens', () => this.#retrier.isIdle)
    const watchers = ['w1', 'w2'].map((name) => new Watcher(cluster, this.#prng.fork(name), name))
    const reader = new RangeReader(cluster, this.#prng.fork('reader'), 'r1')
    const ttlUsers = ttlClients(cluster, this.#workload, this.#prng)
    for (const each of [...watchers, reader, ...ttlUsers]) each.start()
    if (ttlUsers.length > 0) cluster.backlog.start(this.#prng.fork('backlog'), cluster.swarm.ttls.backlogEveryMs)
    const kinds = drawWaves(this.#prng)
    for (const [at, kind] of kinds.entries()) {
      // Clients remember a proxy's limit, which would keep their batches small in all later waves.
      if (this.#hasProxy && at === kinds.length - 1) this.#http.bodyBytesMax = PROXY_BYTES_MAX
      await this.#wave(kind, { hasFaults: at >= CALM_WAVES })
    }
    await this.#wave('hot key', { hasFaults: true })
    this.#http.strayMsMax = 4 * SPAN_MS
    await this.#wave('holders', { hasFaults: true })
    this.#http.strayMsMax = 0

    this.#nemesis.stop()
    healOnly(cluster, members, this.#prng)
    for (const { disk } of members) disk.cancelDoom()
    for (const each of [reader, ...ttlUsers]) each.stop()
    cluster.backlog.stop()
    for (const watcher of watchers) watcher.move(members)
    await this.#awaitReady()
    this.#retrier.retryAll()
    await this.#expect('all retries return a result', () => this.#retrier.isIdle)
    const last = observer.revisionMax
    await this.#expect(`all watches reach revision ${last}`, () => watchers.every((each) => each.hasReached(last)))
  }

  async #wave(kind: WaveKind, { hasFaults }: { hasFaults: boolean }): Promise<void> {
    const { world, links, members, swarm } = this.#cluster
    if (world.violation !== undefined) return
    const prng = this.#prng
    const timeoutMs = hasFaults ? prng.pick([1_000, 3_000]) : CALM_TIMEOUT_MS
    const wave = new Wave(this.#cluster, { spanMs: SPAN_MS, timeoutMs, hasFaults })
    world.note('wave', kind, hasFaults ? 'with faults' : 'calm')
    this.#lag(prng.pick([10, 40, 80, 80]))
    if (hasFaults) this.#injectFaults()
    this.#bursts.start(wave, planBursts(kind, prng))
    await this.#expect('all calls of a wave end', () => wave.isOver)
    // OVERLOADED fails a direct call, and a write that the library then retries may be overtaken.
    if (swarm.node.retainBytes >= LIMITS.unappliedBytesMax) {
      wave.checkCallOrder()
      if (!hasFaults) wave.checkSuccess()
    }
    links.mendAll()
    await this.#expect('a member leads', () => members.some(({ node }) => node?.status().role === 'leader'))
  }

  /** Delays keep calls in progress, and let the nodes' states differ for long enough that a stale read shows. */
  #lag(lagMs: number): void {
    const { world, links, members } = this.#cluster
    const prng = this.#prng
    const anyLagMs = (): number => (prng.chance(1, 4) ? 0 : prng.between(lagMs / 2, lagMs))
    for (const member of members) {
      for (const { info } of members) links.lag(member.info.id, info.id, anyLagMs())
      member.disk.slowness = prng.pick([1, 1, 1, 5])
      // A node that applies entries as soon as they are committed would hide a read index that is too low.
      member.applyMs = prng.pick([0, 0, lagMs / 4, lagMs])
      world.after(SPAN_MS + lagMs, () => (member.applyMs = 0))
      if (prng.chance(1, 6))
        world.after(prng.between(0, SPAN_MS / 2), () => (member.applyHangsUntilMs = world.nowMs + SPAN_MS / 2))
    }
    this.#http.lagMsMax = prng.pick([0, lagMs / 10, lagMs])
    this.#http.brokenPerMille = prng.pick([0, 100, 250])
    this.#http.lateMs = prng.pick([SPAN_MS / 4, SPAN_MS])
  }

  #injectFaults(): void {
    const { world, links } = this.#cluster
    links.isQuiet = false
    for (let faults = this.#prng.pick([0, 1, 1, 2]); faults > 0; faults--)
      world.after(this.#prng.between(0, SPAN_MS), () => this.#nemesis.strike())
  }

  async #awaitReady(): Promise<void> {
    const { members, observer } = this.#cluster
    await this.#expect('all members register', () => members.every(({ isRegistered }) => isRegistered))
    const write = this.#workload.mustWrite('k0', 2_000)
    await this.#expect('a write succeeds', () => write.isDone)
    await this.#expect('all members catch up', () =>
      members.every(({ isUp, index }) => isUp && observer.appliedIndex(index) === observer.appliedMax),
    )
  }

  async #expect(what: string, isDone: () => boolean): Promise<void> {
    const cluster = this.#cluster
    if (!(await cluster.world.run(PROGRESS_WITHIN_MS, isDone)))
      cluster.world.violate(`expected that ${what} within ${PROGRESS_WITHIN_MS} simulated ms: ${cluster.describe()}`)
  }
}
