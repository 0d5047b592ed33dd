// The node as its services see it: role, state, and access to the log. Each service declares the part that it needs as
// its own port; this class satisfies all of them.
import { HISTORY_VERSION } from '../api/cluster-version.ts'
import type { ClientCommand } from '../api/commands.ts'
import type { QuorateError } from '../api/errors.ts'
import type { AuthState, CoordinationState } from '../kv/index.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { LogIndex, NodeId, ProposeOutcome, ReadId, Term } from '../raft/index.ts'
import type { Measures } from './driver/measures.ts'
import type { NodeDriver } from './driver/node-driver.ts'
import type { NodeOptions, NodePorts } from './node-options.ts'
import type { ForwardAnswer, Found, StateStore } from './ports.ts'
import { ClusterClock } from './time/cluster-clock.ts'
import { WallClock } from './time/wall-clock.ts'

/** Decides whether client writes may be proposed now. */
export interface WriteAdmission {
  readonly refusal: (command: ClientCommand) => QuorateError | undefined
  readonly isBootstrapping: () => boolean
}

export class NodeView {
  readonly clusterClock: ClusterClock
  readonly wallClock: WallClock
  /** Why a command may not be proposed by this node at present (disk space). */
  readonly refusal: (command: ClientCommand) => QuorateError | undefined
  readonly #admission: WriteAdmission
  readonly #driver: NodeDriver
  readonly #ports: NodePorts
  readonly #electionTimeoutMs: number

  constructor(
    { electionTimeoutMs, timeStepMsMax = electionTimeoutMs }: NodeOptions,
    ports: NodePorts,
    driver: NodeDriver,
    admission: WriteAdmission,
  ) {
    this.clusterClock = new ClusterClock(timeStepMsMax)
    this.wallClock = new WallClock(ports.wallMs)
    this.refusal = admission.refusal
    this.#admission = admission
    this.#driver = driver
    this.#ports = ports
    this.#electionTimeoutMs = electionTimeoutMs
  }

  get isLeader(): boolean {
    return this.#driver.raft.isLeader
  }

  get leaderId(): NodeId | undefined {
    return this.#driver.raft.leaderId
  }

  /** False without a usable state. */
  get canServe(): boolean {
    return this.#driver.raft.standing !== 'stateless' && !this.#ports.states.isDistrusted
  }

  get isPersisting(): boolean {
    return this.#driver.isPersisting
  }

  get appliedIndex(): LogIndex {
    return this.#driver.applier.appliedIndex
  }

  get store(): StateStore {
    return this.#ports.states.current
  }

  get revision(): number {
    return this.store.meta.revision
  }

  get coordination(): CoordinationState {
    return this.#driver.applier.coordination
  }

  get auth(): AuthState {
    return this.coordination.auth
  }

  get appliedTimeMs(): number {
    return this.store.meta.clusterTimeMs
  }

  /**
   * Counted up to this moment. With the time of the last tick, a lease granted after a stall would expire too early.
   */
  get clusterTimeMs(): number {
    if (this.isLeader) this.countTime()
    return this.clusterClock.timeMs
  }

  get term(): Term {
    return this.#driver.raft.term
  }

  get clusterVersion(): number {
    return this.store.meta.clusterVersion
  }

  get isBootstrapping(): boolean {
    return this.#admission.isBootstrapping()
  }

  /** For the next entry. Older releases do not know it. */
  get wallMs(): number | undefined {
    return this.clusterVersion < HISTORY_VERSION ? undefined : this.wallClock.stamp()
  }

  /** Call only while this node leads, or when it receives a message from the leader. */
  countTime(): void {
    this.clusterClock.count(this.#driver.raft.term, this.#ports.clock.now())
  }

  /**
   * How old the state may be if it was current at `freshAtMs`. 0 on a leader that was confirmed within an election
   * timeout: it has not been replaced (Raft thesis, 4.2.3 and 6.4.1). This does not hold during a handover, nor after a
   * lost connection, because then its peers may have elected another leader.
   */
  stalenessMs(freshAtMs: number | undefined): number | undefined {
    if (freshAtMs === undefined) return undefined
    const ageMs = Math.ceil(this.#ports.clock.now() - freshAtMs)
    const { raft, lostConnectionAtMs } = this.#driver
    const isConfirmed = raft.isLeader && !raft.isTransferring && ageMs < this.#electionTimeoutMs
    return isConfirmed && freshAtMs > lostConnectionAtMs ? 0 : ageMs
  }

  find(key: KeyString, done: (outcome: Found | Error) => void): void {
    this.store.read(key, done)
  }

  betweenEntries(look: (isWhole: boolean) => void): void {
    this.#driver.applier.betweenEntries(look)
  }

  requestTurn(): void {
    this.#driver.requestTurn()
  }

  requestReadIndex(id: ReadId): boolean {
    if (!this.#driver.isActive || this.#driver.raft.readIndex(id).kind !== 'accepted') return false
    this.#driver.requestTurn()
    return true
  }

  propose(data: Uint8Array): ProposeOutcome {
    return this.#driver.raft.propose(data)
  }

  onProposed(proposal: Parameters<Measures['onProposed']>[0]): void {
    this.#driver.measures.onProposed(proposal)
  }

  forward(to: NodeId, number: number, body: Uint8Array, answer: (answer: ForwardAnswer) => void, term?: Term): void {
    this.#ports.transport.forward(to, number, body, answer, term)
  }

  fail(error: unknown): void {
    this.#driver.fail(error)
  }
}
