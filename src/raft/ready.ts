// The outputs of the core: the Ready, the outcomes of inputs, and the status. The outbox collects the next Ready.
import type { Message } from './messages.ts'
import type {
  ConfirmedRead,
  Divergence,
  LogEntry,
  EntryId,
  Load,
  LogIndex,
  NodeId,
  ReadId,
  RaftRole,
  RoleChange,
  Standing,
  Term,
  Write,
} from './types.ts'

/**
 * The work that the driver must perform. Messages may be sent in parallel with the write, because any message that
 * depends on the write is in a later Ready.
 */
export interface Ready {
  readonly messages: readonly Message[]
  /**
   * The data to write to the log. At most one write is outstanding, so the next one appears only after `persisted` is
   * called.
   */
  readonly write: Write | undefined
  /** The entries to apply, in order. All of them are durable on this node. */
  readonly committed: readonly LogEntry[]
  readonly confirmedReads: readonly ConfirmedRead[]
  /** Reads that failed because the leader changed or too many are pending. The driver may retry them. */
  readonly abortedReads: readonly ReadId[]
  readonly loads: readonly Load[]
  /** Peers that need a snapshot. Call `reportSnapshot` after each transfer. */
  readonly snapshotsWanted: readonly NodeId[]
  readonly roleChange: RoleChange | undefined
}

/**
 * The reason why a message had no effect. The driver counts each reason. None of them indicates an error on this node.
 */
export type DropReason =
  /** The recipient is another node, or the sender is this node. */
  | 'misaddressed'
  | 'stale-term'
  /** The message is inconsistent, for example because entries are out of order or an index is beyond the log. */
  | 'malformed'
  /** A vote or pre-vote was requested while the leader is alive (§4.2.3). */
  | 'leader-alive'
  /** A pre-vote was requested while this node is still persisting its term or vote. */
  | 'vote-pending'
  /** The node does not expect this message in its current role. */
  | 'unexpected'
  | 'not-a-member'
  /** The message violates Raft: a second leader in one term, or entries that conflict with committed ones. */
  | 'contradiction'
  /** Too many entries are waiting to be applied, or too many reads are pending. */
  | 'overloaded'
  /** The node may not campaign: it is not a voter, its state or log is incomplete, or a write is overdue. */
  | 'not-promotable'
  /** The log already covers the snapshot. The driver deletes the received state. */
  | 'snapshot-needless'
  | 'snapshot-pending'
  /** The snapshot ends before the entries in memory. A newer one is needed. */
  | 'snapshot-too-old'
  /** The response belongs to a request from before the last restart. */
  | 'stale-boot'

export type StepOutcome =
  | { readonly kind: 'accepted' }
  | {
      readonly kind: 'dropped'
      readonly reason: DropReason
      /**
       * The sender's log conflicts with this node's committed entries. If `isLasting` is set, a majority follows the
       * sender, so this node must stop.
       */
      readonly divergence?: Divergence & { readonly isLasting: boolean }
    }

export type ProposeOutcome =
  | { readonly kind: 'accepted'; readonly id: EntryId }
  | { readonly kind: 'dropped'; readonly reason: 'not-leader' | 'transferring' | 'overloaded' }

export type ConfigurationOutcome =
  | { readonly kind: 'accepted'; readonly id: EntryId }
  | {
      readonly kind: 'dropped'
      /**
       * - `change-in-flight`: the latest configuration is not committed.
       * - `outdated`: the proposal was derived from an older configuration.
       * - `no-commit-in-term`: the leader has not committed an entry in its term.
       * - `unsafe`: voters may change only through a joint configuration.
       */
      readonly reason: 'not-leader' | 'transferring' | 'change-in-flight' | 'outdated' | 'no-commit-in-term' | 'unsafe'
    }

export type ReadIndexOutcome =
  | { readonly kind: 'accepted' }
  | { readonly kind: 'dropped'; readonly reason: 'no-leader' | 'stateless' | 'not-member' }

export type TransferOutcome =
  | { readonly kind: 'accepted'; readonly to: NodeId }
  | {
      readonly kind: 'dropped'
      /** `transferring`: a transfer to another node is in progress. `no-target`: no other voter is active. */
      readonly reason: 'not-leader' | 'not-voter' | 'self' | 'transferring' | 'no-target'
    }

export interface PeerStatus {
  readonly id: NodeId
  readonly kind: 'probe' | 'replicate' | 'snapshot'
  readonly matchIndex: LogIndex
  readonly nextIndex: LogIndex
  /** True if the peer has responded within the last election timeout. */
  readonly isActive: boolean
  readonly isSpaceLow: boolean
  /** Ticks since the peer's last response, or Infinity if it has never responded. */
  readonly silentTicks: number
  /** True if the peer recently requested a snapshot. It cannot lead, even if it holds the whole log. */
  readonly isStateless: boolean
  /** The latest round that the peer has acknowledged, for liveness probes. */
  readonly ackedRound: number
}

export interface RaftStatus {
  readonly id: NodeId
  readonly term: Term
  readonly role: RaftRole
  readonly leaderId: NodeId | undefined
  readonly votedFor: NodeId | undefined
  readonly standing: Standing
  readonly commitIndex: LogIndex
  readonly persistedIndex: LogIndex
  readonly appliedIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly isTransferring: boolean
  /** On the leader, the other members sorted by id, including recently removed ones. Empty on other nodes. */
  readonly peers: readonly PeerStatus[]
}

export const ACCEPTED: StepOutcome = { kind: 'accepted' }

export const dropped = (reason: DropReason): StepOutcome => ({ kind: 'dropped', reason })

const NONE: readonly never[] = []

/** Collects the work caused by inputs until the driver takes it. */
export class Outbox {
  #messages: Message[] = []
  #confirmedReads: ConfirmedRead[] = []
  #abortedReads: ReadId[] = []
  #loads: Load[] = []
  #snapshotsWanted: NodeId[] = []

  send(message: Message): void {
    this.#messages.push(message)
  }

  confirmRead(id: ReadId, index: LogIndex): void {
    this.#confirmedReads.push({ id, index })
  }

  abortRead(id: ReadId): void {
    this.#abortedReads.push(id)
  }

  load(load: Load): void {
    this.#loads.push(load)
  }

  wantSnapshot(peer: NodeId): void {
    this.#snapshotsWanted.push(peer)
  }

  /** Returns a Ready with the collected work and the given parts, or undefined if there is no work. */
  take(
    write: Write | undefined,
    committed: readonly LogEntry[] | undefined,
    roleChange: RoleChange | undefined,
  ): Ready | undefined {
    const isIdle =
      this.#messages.length === 0 &&
      write === undefined &&
      committed === undefined &&
      roleChange === undefined &&
      this.#confirmedReads.length === 0 &&
      this.#abortedReads.length === 0 &&
      this.#loads.length === 0 &&
      this.#snapshotsWanted.length === 0
    if (isIdle) return undefined
    const ready: Ready = {
      messages: this.#messages,
      write,
      committed: committed ?? NONE,
      confirmedReads: this.#confirmedReads,
      abortedReads: this.#abortedReads,
      loads: this.#loads,
      snapshotsWanted: this.#snapshotsWanted,
      roleChange,
    }
    this.#messages = []
    this.#confirmedReads = []
    this.#abortedReads = []
    this.#loads = []
    this.#snapshotsWanted = []
    return ready
  }
}
