// Drives the Raft core. Each input (a message, a tick or a completed write) updates the core. At the end of the event
// loop turn, `#pump` processes the core's output: it sends messages, persists and applies entries, and confirms reads.
// It never blocks and is not reentrant.
//
// In a stream of writes, a follower on which nobody waits defers apply, because entries cost much less when they are
// applied together. It catches up before each sweep, and before anyone looks at its state (`applyDeferred`).
import {
  RaftNode,
  type ConfirmedRead,
  type LogEntry,
  type Load,
  type LogIndex,
  type Message,
  type NodeId,
  type RaftConfig,
  type RaftInit,
  type ReadId,
  type RoleChange,
  type Term,
  type StepOutcome,
  type Write,
} from '../../raft/index.ts'
import { present } from '../../lib/assert.ts'
import { asError } from '../../lib/errors.ts'
import type { Prng } from '../../lib/prng.ts'
import { type AppliedEntry, Applier } from './applier.ts'
import { DivergenceReport } from './divergence.ts'
import { ElectionTimeout } from './election-timeout.ts'
import { LIMITS } from '../limits.ts'
import { LogCompaction, type RetentionOptions } from './log-compaction.ts'
import type {
  AmnesiaFlag,
  Clock,
  ClusterConfiguration,
  DiskSpace,
  Logger,
  PeerTransport,
  RaftStorage,
  StateStorage,
} from '../ports.ts'
import { type SnapshotPort, SnapshotCoordinator } from './snapshots.ts'
import { DriverMetrics } from './driver-metrics.ts'
import { TICK_MS, Ticker } from './ticker.ts'
import { TurnScheduler } from './turn-scheduler.ts'

/** The interval of the sweep, which times out overdue requests and starts periodic work. */
export const SWEEP_MS = 50
/** An idle node sweeps once per heartbeat, but at least this often. */
const IDLE_SWEEP_MS_MAX = 100

export interface DriverDeps {
  readonly clock: Clock
  readonly log: RaftStorage
  readonly states: StateStorage
  readonly diskSpace: DiskSpace
  readonly prng: Prng
  readonly transport: PeerTransport
  readonly amnesia: AmnesiaFlag
  readonly logger: Logger
  readonly nameOf: (member: NodeId) => string
  readonly raft: RaftConfig
  readonly init: RaftInit
  readonly logRetention: RetentionOptions
  readonly responseBytesMax: number
  /** The clock of the test kit skips idle time, which is not a pause. */
  readonly skipsTime: boolean
  /** Whether this node may send snapshots of its state to other members. */
  readonly mayShareState: () => boolean
}

/** Receives events that concern the node as a whole. `onFailure` may be called before the driver is active. */
export interface DriverOwner {
  onRoleChange(change: RoleChange): void
  /** Called when a configuration entry was applied or a snapshot was installed. */
  onConfiguration(configuration: ClusterConfiguration): void
  /** Called when the latest configuration in the log has changed, before it is applied. */
  onReconfigured(): void
  /** Called periodically while the driver is active, when the node is awake anyway. `elapsedMs` excludes stalls. */
  onSweep(elapsedMs: number): void
  onFailure(error: Error): void
}

/** Receives every change to the log and the state while the driver is active. */
export interface DriverListener {
  onApplied(applied: AppliedEntry): void
  /** The applied index has changed. */
  onProgress(): void
  onReads(confirmed: readonly ConfirmedRead[], aborted: readonly ReadId[]): void
  /** A received snapshot has become the current state. */
  onInstalled(index: LogIndex): void
  /** A message from the current leader was accepted. Appends and heartbeats state where its log ends. */
  onLeaderHeard(lastIndex: LogIndex | undefined): void
  /** Entries received from the leader are about to be written to the log. */
  onReceived(entries: readonly LogEntry[]): void
  /** Whether a timeout or an expiry may be due soon, so that ticks must not be postponed. */
  readonly hasNearDeadline: boolean
  /** Whether commands are waiting to be proposed. Those that arrive later in this turn can still join them. */
  readonly hasOpenEntry: boolean
  /** One or more ticks have passed. */
  onTick(): void
  /** The turn is ending. Proposals and read index requests made now are sent with this turn's messages. */
  onTurnEnd(): void
}

export class NodeDriver {
  readonly raft: RaftNode
  readonly applier: Applier
  readonly measures = new DriverMetrics()
  readonly nameOf: (member: NodeId) => string
  readonly idleSweepMs: number
  readonly #deps: DriverDeps
  readonly #owner: DriverOwner
  readonly #snapshots: SnapshotCoordinator
  readonly #compaction: LogCompaction
  readonly #divergence: DivergenceReport
  readonly #turn: TurnScheduler
  readonly #ticker: Ticker
  readonly #timeout: ElectionTimeout
  #listener: DriverListener | undefined
  #isPumping = false
  #isActive = false
  #isStopped = false
  #isClearingAmnesia = false
  #hasTicked = false
  #defersApply = false
  #ticksSinceLeaderHeard = Infinity
  #sweptAtMs = -Infinity
  #nextSweepMs = -Infinity
  /** The pending log write, which `stop` waits for. */
  #writing: Promise<void> = Promise.resolve()
  #isPersisting = false
  #configurationIndex: LogIndex
  #lostConnectionAtMs = -Infinity
  /** Entries after this index are kept because they have not been backed up yet. */
  backedUpIndex: LogIndex = Infinity
  readonly dropped: Record<string, number> = {}

  constructor(deps: DriverDeps, owner: DriverOwner) {
    this.#deps = deps
    this.#owner = owner
    this.nameOf = deps.nameOf
    this.raft = new RaftNode(deps.raft, deps.init)
    this.#configurationIndex = this.raft.configurationIndex
    this.idleSweepMs = Math.min(Math.max(deps.raft.heartbeatTicks * TICK_MS, SWEEP_MS), IDLE_SWEEP_MS_MAX)
    this.#timeout = new ElectionTimeout(this.raft, deps.transport, deps.raft.electionTimeoutTicks)
    this.#turn = new TurnScheduler(
      deps.clock,
      () => this.#endTurn(),
      () => {
        this.#defersApply = this.raft.mayDeferApply
        this.#pump()
        this.#planTicks()
      },
    )
    const delays = { observe: (lateMs: number) => this.measures.onTick(lateMs, deps.clock.now()) }
    this.#ticker = new Ticker(deps.clock, delays, (count) => this.#tick(count))
    this.applier = new Applier(deps.clock, deps.states.current, {
      awaitedBytes: ({ member, boot }) =>
        member === deps.raft.id && boot === deps.raft.boot ? deps.responseBytesMax : 0,
      onApplied: (applied) => {
        this.raft.applied(applied.id.index)
        if (applied.configuration !== undefined) this.#owner.onConfiguration(applied.configuration)
        this.#events.onApplied(applied)
      },
      onProgress: () => this.#events.onProgress(),
      fail: (error) => this.fail(error),
    })
    this.#compaction = new LogCompaction(deps.logRetention)
    this.#divergence = new DivergenceReport(deps.nameOf, deps.logger)
    for (const entry of deps.init.entries) this.#compaction.onAppended(entry, entry.data.length)
    this.#snapshots = new SnapshotCoordinator(deps, this.raft, this.#snapshotPort())
    this.#watchState()
  }

  /** Starts ticking and accepting messages. From now on the listener receives events. */
  activate(listener: DriverListener): void {
    if (this.#isActive || this.#isStopped) return
    this.#listener = listener
    this.#isActive = true
    this.requestTurn()
  }

  get isActive(): boolean {
    return this.#isActive && !this.#isStopped
  }

  /** When a peer connection was last lost, on the monotonic clock. */
  get lostConnectionAtMs(): number {
    return this.#lostConnectionAtMs
  }

  /** Whether a log write is in progress. */
  get isPersisting(): boolean {
    return this.#isPersisting
  }

  /** Schedules `onTurnEnd` and a run of the Raft core for the end of this event loop turn. */
  requestTurn(): void {
    this.#turn.request()
  }

  /** Starts to apply the committed entries that have been deferred. Call it before serving a request. */
  applyDeferred(): void {
    if (!this.#defersApply) return
    this.#defersApply = false
    this.#pump()
  }

  onMessage(message: Message): void {
    // A node that is about to discard its state must not become the leader, which counts as proof that it has one.
    if (!this.isActive || this.#deps.states.isDistrusted) return
    const isReplication = message.type === 'append-entries' || message.type === 'append-entries-response'
    this.#input(() => {
      const outcome = this.raft.step(message)
      this.#noteOutcome(outcome)
      const isAccepted = outcome.kind === 'accepted'
      if (!this.#deps.skipsTime) this.#timeout.onMessage(message, isAccepted, this.#deps.clock.now())
      if (!isAccepted || message.from !== this.raft.leaderId) return
      this.#ticksSinceLeaderHeard = 0
      this.#events.onLeaderHeard('lastIndex' in message ? message.lastIndex : undefined)
    }, isReplication)
  }

  onTraffic(peer: NodeId): void {
    if (this.isActive) this.#input(() => this.raft.reportTraffic(peer))
  }

  /**
   * Reports the peer as unreachable on both connect and disconnect, because messages may have been lost with the old
   * connection.
   */
  onConnection(peer: NodeId, isUp: boolean): void {
    if (!isUp) this.#lostConnectionAtMs = this.#deps.clock.now()
    this.#timeout.onConnection(peer)
    if (this.isActive) this.#input(() => this.raft.reportUnreachable(peer))
  }

  /** Returns whether the peer was the leader that this node followed. */
  onGone(peer: NodeId): boolean {
    if (!this.isActive) return false
    let isNews = false
    this.#input(() => (isNews = this.raft.reportGone(peer)))
    return isNews
  }

  onSnapshot(from: NodeId, term: Term, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#snapshots.receive(from, term, chunks)
  }

  get isReceivingSnapshot(): boolean {
    return this.#snapshots.isReceiving
  }

  get snapshotBytes(): number {
    return this.#snapshots.receivedBytes
  }

  /** Set while this node needs a snapshot that did not fit on its disk. */
  get snapshotFault(): string | undefined {
    return this.#snapshots.space.fault
  }

  get sentSnapshotBytes(): ReadonlyMap<NodeId, number> {
    return this.#snapshots.sentBytes
  }

  /** The listener. It must not be used before `activate`. */
  get #events(): DriverListener {
    return present(this.#listener, 'the listener of an active driver')
  }

  #endTurn(): void {
    this.#ticker.catchUp()
    if (this.isActive && this.#hasTicked) this.#afterTicks()
    if (this.isActive) this.#events.onTurnEnd()
  }

  /** Processes the output of the Raft core until there is none left. */
  #pump(): void {
    if (this.#isPumping || !this.isActive) return
    this.#isPumping = true
    try {
      for (;;) {
        const ready = this.raft.takeReady(this.#defersApply)
        if (ready === undefined) return
        if (ready.roleChange !== undefined) this.#changeRole(ready.roleChange)
        if (ready.messages.length > 0) this.#deps.transport.send(ready.messages)
        if (ready.write !== undefined) this.#writing = this.#persist(ready.write)
        if (ready.committed.length > 0) this.#apply(ready.committed)
        if (ready.confirmedReads.length > 0 || ready.abortedReads.length > 0) {
          this.#events.onReads(ready.confirmedReads, ready.abortedReads)
        }
        for (const load of ready.loads) void this.#load(load)
        for (const peer of ready.snapshotsWanted) void this.#snapshots.send(peer)
        if (this.#isStopped) return
      }
    } catch (error) {
      this.fail(error)
    } finally {
      this.#isPumping = false
    }
  }

  #changeRole(change: RoleChange): void {
    this.measures.onRoleChange(change, this.#deps.clock.now())
    this.#owner.onRoleChange(change)
  }

  #apply(committed: readonly LogEntry[]): void {
    this.measures.onCommitted(committed.at(-1)!.index, this.#deps.clock.now())
    this.applier.enqueue(committed)
  }

  /** Stops this node permanently, after a failed write, a failed state database or a failed assertion. */
  fail(cause: unknown): void {
    if (this.#isStopped) return
    this.#halt()
    this.#owner.onFailure(asError(cause))
  }

  /** Stops ticks and message handling. Resolves when the pending log write has finished. */
  async stop(): Promise<void> {
    this.applyDeferred()
    this.#halt()
    await this.#writing
  }

  #halt(): void {
    this.#isStopped = true
    this.#ticker.stop()
    this.applier.stop()
    this.#snapshots.abort()
  }

  /** With `endsTurn`, the output is processed immediately if there is nothing that it could be batched with. */
  #input(change: () => void, endsTurn = false): void {
    this.#ticker.catchUp()
    if (endsTurn && !this.#events.hasOpenEntry) this.#turn.endAfter(() => this.#run(change))
    else this.#run(change)
  }

  #run(change: () => void): void {
    try {
      change()
    } catch (error) {
      this.fail(error)
    }
    this.requestTurn()
  }

  #noteOutcome(outcome: StepOutcome): void {
    if (outcome.kind !== 'dropped') return
    this.dropped[outcome.reason] = (this.dropped[outcome.reason] ?? 0) + 1
    const failure = outcome.divergence && this.#divergence.note(outcome.divergence)
    if (failure !== undefined) this.fail(failure)
  }

  #planTicks(): void {
    if (!this.isActive || this.#ticker.isNextPlanned) return
    this.#ticker.plan(Math.min(this.raft.ticksUntilDue, this.#postponedTicksMax()))
  }

  #postponedTicksMax(): number {
    if (this.#events.hasNearDeadline) return 1
    // If heartbeats wake this node for its sweeps, the timer is needed only when they stop.
    const ticks = this.idleSweepMs / TICK_MS
    return this.#ticksSinceLeaderHeard < ticks && this.#deps.raft.heartbeatTicks <= ticks ? 3 * ticks : ticks
  }

  #tick(count: number): void {
    // After a stall, the services wait for the timer, so that pending keep-alives are proposed before any expiry.
    if (!this.#ticker.isOverdue) this.#hasTicked = true
    this.#ticksSinceLeaderHeard += count
    this.#run(() => {
      for (let tick = 0; tick < count; tick++) this.raft.tick()
    })
  }

  /** Runs at the end of a turn, so that the services never run in the middle of an input. */
  #afterTicks(): void {
    this.#hasTicked = false
    this.#events.onTick()
    this.#clearAmnesia()
    const nowMs = this.#deps.clock.now()
    if (nowMs < this.#nextSweepMs) return
    // After a late sweep, the next one is due early enough that a heartbeat with some jitter does not miss it.
    this.#nextSweepMs = Math.max(this.#nextSweepMs + SWEEP_MS, nowMs + SWEEP_MS / 2)
    this.raft.reportNeededTimeout(this.#timeout.neededTicks(nowMs))
    const elapsedMs = Math.min(Math.max(nowMs - this.#sweptAtMs, SWEEP_MS), this.idleSweepMs)
    this.#sweptAtMs = nowMs
    this.applyDeferred()
    this.#owner.onSweep(elapsedMs)
  }

  /** Clears the amnesia flag once the log has caught up, so that this node can still vote after the next restart. */
  #clearAmnesia(): void {
    const { amnesia } = this.#deps
    if (!amnesia.isSet || this.#isClearingAmnesia || this.raft.standing === 'amnesiac') return
    this.#isClearingAmnesia = true
    amnesia.clear().catch((error: unknown) => this.fail(error))
  }

  /**
   * Performs one durable append. If it includes a snapshot, the state is installed before the append, and the pending
   * marker in the pointer file is cleared after it.
   */
  async #persist(write: Write): Promise<void> {
    this.#isPersisting = true
    try {
      if (this.raft.configurationIndex !== this.#configurationIndex) {
        this.#configurationIndex = this.raft.configurationIndex
        this.#owner.onReconfigured()
      }
      if (!this.raft.isLeader && write.entries.length > 0) this.#events.onReceived(write.entries)
      if (write.snapshot !== undefined) await this.#snapshots.swap(write.snapshot, this.applier)
      const startedAtMs = this.#deps.clock.now()
      this.measures.logWriteStartedAtMs = startedAtMs
      await this.#deps.log.append(write)
      this.measures.logWriteStartedAtMs = undefined
      const last = write.entries.at(-1)
      if (last !== undefined) this.measures.onLogged(last.index, startedAtMs, this.#deps.clock.now())
      if (write.snapshot !== undefined) await this.#finishInstall()
      this.#isPersisting = false
      if (this.#isStopped) return
      for (const entry of write.entries) this.#compaction.onAppended(entry, entry.data.length)
      this.#input(() => this.raft.persisted(write.id), true)
    } catch (error) {
      this.fail(error)
    }
  }

  async #finishInstall(): Promise<void> {
    await this.#snapshots.finishSwap()
    this.#compaction.reset()
    this.#watchState()
  }

  async #load(load: Load): Promise<void> {
    try {
      const slice = await this.#deps.log.read(load)
      if (this.isActive) this.#input(() => this.raft.loaded(load.peer, slice))
    } catch (error) {
      this.fail(error)
    }
  }

  #watchState(): void {
    const store = this.#deps.states.current
    store.onPersisted(() => this.#compactLog())
    store.onFailure((error) => this.fail(error))
    store.removeHistory(store.meta.compactRevision)
  }

  #compactLog(): void {
    if (!this.isActive) return
    const { log, states, logRetention } = this.#deps
    try {
      const isHeldTooLong = log.sizeBytes > logRetention.retainBytes + LIMITS.logHeldBytesMax
      const neededFrom = Math.min(this.#snapshots.neededFrom(), this.backedUpIndex)
      const target = this.#compaction.target(
        Math.min(states.current.persisted.index, isHeldTooLong ? Infinity : neededFrom),
      )
      if (target === undefined) return
      log.compactTo({ index: target.index, term: target.term, confState: this.raft.confStateAt(target.index) })
      this.#snapshots.onCompacted(target.index)
    } catch (error) {
      this.fail(error)
    }
  }

  #snapshotPort(): SnapshotPort {
    const { raft } = this
    return {
      onSwapped: (index) => {
        this.#owner.onConfiguration(this.#deps.states.current.configuration)
        this.#events.onInstalled(index)
      },
      offer: (from, term, snapshot) => {
        if (!this.isActive) return false
        let outcome: StepOutcome | undefined
        this.#input(() => {
          outcome = raft.step({ type: 'install-snapshot', from, to: raft.id, term, snapshot })
          this.#noteOutcome(outcome)
        })
        return outcome?.kind === 'accepted'
      },
      reportSent: (peer, outcome) => {
        if (this.isActive) this.#input(() => raft.reportSnapshot(peer, outcome))
      },
    }
  }
}
