// One run's cluster: real nodes and backup schedulers in simulated time, their bucket, and the model.
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { BackupScheduler, type BackupSchedule, type BackupSource } from '../../../src/backup/schedule/scheduler.ts'
import { assert } from '../../../src/lib/assert.ts'
import { Prng } from '../../../src/lib/prng.ts'
import type { Logger } from '../../../src/node/ports.ts'
import type { QuorateNode } from '../../../src/node/quorate-node.ts'
import { ProcessClock, WALL_MS } from '../../../src/testing/memory-member.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { Trace } from '../simulation/trace.ts'
import { Bucket } from './bucket.ts'
import { Model } from './model.ts'

const STEP_MS = 100
const LATENCY_MS_MAX = 100

export interface Scenario {
  readonly size: number
  readonly schedule: BackupSchedule
  /** Stands in for the size limit of a log segment. */
  readonly segmentEntries: number
  /** Whether objects are lost, keys are purged, and the nodes retain few log entries. All of these cause gaps. */
  readonly isLossy: boolean
  readonly hasWrongClocks: boolean
}

export class World {
  readonly scenario: Scenario
  readonly cluster: MemoryCluster
  readonly prng: Prng
  readonly bucket = new Bucket()
  readonly model = new Model()
  readonly trace: Trace
  /** The wall-clock periods that the leaders have passed more than once. */
  readonly repeatedTimes: { readonly fromMs: number; readonly toMs: number }[] = []
  /** What the schedulers have logged as errors. They do so only when they stop permanently. */
  readonly errors: string[] = []
  /** Reads below this revision no longer return every value. */
  purgedRevision = 0
  readonly #schedulerClocks = new Map<string, ProcessClock>()
  #leaderWallMs = 0

  private constructor(scenario: Scenario, cluster: MemoryCluster, prng: Prng, trace: Trace) {
    this.scenario = scenario
    this.cluster = cluster
    this.prng = prng
    this.trace = trace
  }

  static async start(scenario: Scenario, prng: Prng, trace: Trace): Promise<World> {
    const cluster = await MemoryCluster.started(scenario.size, {
      seed: prng.uint32(),
      logRetention: { retainBytes: 1e9, retainEntries: scenario.isLossy ? 30 : 1e9 },
      settingsOf: () => ({
        heartbeatMs: 1_000,
        electionTimeoutMs: 4_000,
        upgrade: { mode: 'auto', foundedVersion: CLUSTER_VERSION_MAX },
      }),
    })
    const world = new World(scenario, cluster, prng, trace)
    await world.until(() => cluster.node('n1').nodeInfo().clusterVersion === CLUSTER_VERSION_MAX)
    for (const name of world.names) world.#startScheduler(name)
    return world
  }

  get names(): string[] {
    return this.cluster.members.map(({ name }) => name)
  }

  /** The time on the last leader's clock. */
  get wallMs(): number {
    return this.#leaderWallMs
  }

  note(kind: string, ...details: readonly (string | number)[]): void {
    this.trace.add(this.cluster.clock.now() * 1_000, kind, ...details)
  }

  pick<T>(items: readonly T[]): T {
    return items[this.prng.below(items.length)]!
  }

  crash(name: string): void {
    this.cluster.crash(name)
    this.#schedulerClocks.get(name)!.isDead = true
  }

  async restart(name: string): Promise<void> {
    await this.cluster.start(name)
    this.#startScheduler(name)
  }

  async pass(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= STEP_MS) {
      this.observeClock()
      this.cluster.clock.advance(Math.min(leftMs, STEP_MS) - 1)
      await this.cluster.step()
    }
  }

  async until(condition: () => boolean): Promise<void> {
    const { clock } = this.cluster
    for (const endMs = clock.now() + 60_000; !condition(); await this.pass(STEP_MS))
      assert(clock.now() < endMs, `still false after a minute: ${String(condition)}`)
  }

  /** Waits for a leader that all running nodes follow, and updates the model from its state. */
  async leader(): Promise<QuorateNode> {
    const { cluster } = this
    const isReady = (): boolean => cluster.leader !== undefined && cluster.node(cluster.leader).readiness().ok
    await this.until(isReady)
    this.observeClock()
    const name = cluster.leader!
    await this.model.follow(cluster.states.get(name)!.current)
    return cluster.node(name)
  }

  /** Call it before a clock changes, and whenever the leader may have changed. */
  observeClock(): void {
    const name = this.cluster.leader
    if (name === undefined) return
    const wallMs = this.#wallMsOf(name)
    if (wallMs < this.#leaderWallMs)
      this.repeatedTimes.push({ fromMs: wallMs - STEP_MS, toMs: this.#leaderWallMs + STEP_MS })
    this.#leaderWallMs = wallMs
  }

  #wallMsOf(name: string): number {
    return WALL_MS + this.cluster.clock.now() + this.cluster.disk(name).wallAheadMs
  }

  #startScheduler(name: string): void {
    const clock = new ProcessClock(this.cluster.clock)
    this.#schedulerClocks.set(name, clock)
    const latencies = new Prng(this.prng.uint32())
    const archive = new Archive(
      this.bucket.connect(() => clock.wait(latencies.below(LATENCY_MS_MAX))),
      undefined,
    )
    // Object names have random suffixes.
    const log = (_: unknown, message: string): void =>
      this.note(name, message.replaceAll(/\S+\/(base|log)-\S+/g, 'OBJECT'))
    const logger: Logger = { debug() {}, info: log, warn: log, error: (_, message) => void this.errors.push(message) }
    const dependencies = { release: '0.0.0', logger, clock, timeOfDay: () => this.#wallMsOf(name) }
    new BackupScheduler(this.#sourceOf(this.cluster.node(name)), archive, this.scenario.schedule, dependencies).start()
  }

  #sourceOf(node: QuorateNode): BackupSource {
    return {
      identity: () => node.identity(),
      claimBackupAssignment: (claim) => node.claimBackupAssignment(claim),
      summarizeState: (timeoutMs) => node.summarizeState(timeoutMs),
      copyState: (timeoutMs) => node.copyState(timeoutMs),
      lastPurgeIndex: () => node.lastPurgeIndex(),
      hasHadKeys: () => node.hasHadKeys(),
      copyLog: async (index) => {
        const copy = await node.copyLog(index)
        return typeof copy === 'object'
          ? { ...copy, entries: copy.entries.slice(0, this.scenario.segmentEntries) }
          : copy
      },
    }
  }
}
