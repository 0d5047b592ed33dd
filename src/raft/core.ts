// The state that all modules of the core share. Role-specific state is in roles.ts. The modules (election, replication,
// ...) are functions over `Core`; `RaftNode` is the interface for the driver.
import type { RaftConfig, RaftInit } from './config.ts'
import { RaftLog } from './log.ts'
import { isLearner } from './quorum.ts'
import { Outbox } from './ready.ts'
import type { FollowerRole, RoleState } from './roles.ts'
import type {
  ConfState,
  Divergence,
  LogIndex,
  NodeId,
  RaftRole,
  SnapshotMeta,
  Standing,
  Term,
  WriteId,
} from './types.ts'

/** The write that was passed to the driver and is not yet durable. */
export interface OutstandingWrite {
  readonly id: WriteId
  /** The value of `Core.voteVersion` that this write makes durable. */
  readonly voteVersion: number
  readonly snapshot: SnapshotMeta | undefined
  readonly hasEntries: boolean
  /** The number of ticks since the write started. */
  ticks: number
}

export function newFollower(leaderId: NodeId | undefined): FollowerRole {
  return {
    kind: 'follower',
    leaderId,
    matchedIndex: 0,
    reportedLastIndex: undefined,
    pendingAck: undefined,
    heardRound: undefined,
    trafficTicks: 0,
    isGrantPending: false,
    reads: new Set(),
    answeredReads: new Map(),
    snapshotRequestTicks: 0,
    fastElection: undefined,
  }
}

export class Core {
  readonly config: RaftConfig
  readonly id: NodeId
  readonly log: RaftLog
  readonly out = new Outbox()

  role: RoleState = newFollower(undefined)
  term: Term
  votedFor: NodeId | undefined
  /** Incremented when term or vote changes. `durableVoteVersion` is the version on disk. */
  voteVersion = 0
  durableVoteVersion = 0

  standing: Standing

  /** Ticks since the last message from the leader, the last granted vote or the start of the election. */
  electionTicks = 0
  /** The timeout in ticks, chosen randomly from [n, 2n) for each election, where n is `electionTimeoutTicks`. */
  electionTimeout: number
  /** The minimum election timeout on the current links. It is at least n, and the random timeout scales with it. */
  timeoutTicks: number

  write: OutstandingWrite | undefined
  lastWriteId: WriteId = 0
  /** Whether the previous write took an election timeout or longer. */
  wasWriteSlow = false
  recordedCommitIndex: LogIndex
  /** An accepted, verified snapshot whose installation is in progress or waiting for the previous write. */
  pendingSnapshot: SnapshotMeta | undefined
  isSpaceLow = false
  /** True while a client on this node is waiting for an entry to be applied. */
  isCommitAwaited = false
  /**
   * The commit index when this term began or this process started, whichever is later. Any leader of this term must
   * have the entries up to it.
   */
  termCommitIndex: LogIndex
  /**
   * True if the log was empty at startup, or once this node has asked a leader to resend a committed entry for
   * comparison (divergence.ts).
   */
  isHistoryCompared: boolean
  /** A leader whose log conflicts with this node's committed entries, and the ticks since it was detected. */
  divergence: { readonly found: Divergence; ticks: number } | undefined

  constructor(config: RaftConfig, init: RaftInit) {
    this.config = config
    this.id = config.id
    this.log = new RaftLog(init.base, init.entries, init.appliedIndex, init.confState)
    this.term = init.hardState.term
    this.votedFor = init.hardState.votedFor
    this.recordedCommitIndex = init.hardState.commitIndex
    this.standing = init.standing
    this.termCommitIndex = this.log.commitIndex
    this.isHistoryCompared = this.log.commitIndex === 0
    this.timeoutTicks = config.electionTimeoutTicks
    this.electionTimeout = this.drawElectionTimeout()
  }

  get leaderId(): NodeId | undefined {
    if (this.role.kind === 'leader') return this.id
    return this.role.kind === 'follower' ? this.role.leaderId : undefined
  }

  get roleName(): RaftRole {
    return this.role.kind === 'follower' && isLearner(this.confState, this.id) ? 'learner' : this.role.kind
  }

  /** The latest configuration in the log. */
  get confState(): ConfState {
    return this.log.configurations.latest
  }

  /** True if the current term and vote are on disk. */
  get isVoteDurable(): boolean {
    return this.durableVoteVersion === this.voteVersion
  }

  /** The number of ticks until the election timer expires. */
  get electionTicksLeft(): number {
    return Math.ceil((this.electionTimeout * this.timeoutTicks) / this.config.electionTimeoutTicks) - this.electionTicks
  }

  drawElectionTimeout(): number {
    const ticks = this.config.electionTimeoutTicks
    return ticks + this.config.prng.below(ticks)
  }

  /** Resets the election timer. */
  restartElectionTimer(): void {
    this.electionTicks = 0
    this.electionTimeout = this.drawElectionTimeout()
  }
}
