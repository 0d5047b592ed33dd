// The roles of a node (§3.3, §9.6) as tagged variants, each with the state that only this role needs. Each change of
// role creates a new object, so no state of an earlier term remains.
import type { LeaderReads } from './leader-reads.ts'
import type { PeerProgress } from './progress.ts'
import type { LogIndex, NodeId, ReadId } from './types.ts'

/**
 * An acknowledgement that is waiting for entries to become durable. Only one is needed, because a later acknowledgement
 * covers all earlier ones.
 */
export interface PendingAck {
  matchIndex: LogIndex
  readRound: number
  /** The last index that was acknowledged or was already durable. Only a higher index is acknowledged. */
  sentIndex: LogIndex
}

/**
 * Set when the leader's process is reported as exited. The node then makes a few attempts to campaign before its
 * election timeout. If they fail, it waits for the timeout.
 */
export interface FastElection {
  /** Ticks until the next attempt. */
  ticks: number
  attemptsLeft: number
}

/** A follower or a learner, depending on the configuration. */
export interface FollowerRole {
  readonly kind: 'follower'
  leaderId: NodeId | undefined
  /** The log is known to equal the leader's up to this index. */
  matchedIndex: LogIndex
  /**
   * The first `lastIndex` that this leader reported. A node that lost entries has recovered all of them once its log
   * reaches this index.
   */
  reportedLastIndex: LogIndex | undefined
  pendingAck: PendingAck | undefined
  /** The read round in the leader's last heartbeat. */
  heardRound: number | undefined
  /** The ticks for which only traffic from the leader has held the election timer, without a whole message. */
  trafficTicks: number
  /** True if a vote was granted but the response must wait until the vote is durable. */
  isGrantPending: boolean
  /** Read requests sent to the leader and not confirmed. */
  readonly reads: Set<ReadId>
  /**
   * The leader's responses to some of `reads`. They are held until the leader's log is known to contain all entries
   * committed on this node.
   */
  readonly answeredReads: Map<ReadId, LogIndex>
  /** The ticks until a node without a usable state requests a snapshot again. */
  snapshotRequestTicks: number
  /** Set when the leader's process is reported as exited, and cleared if the leader is heard from again. */
  fastElection: FastElection | undefined
}

export interface PreCandidateRole {
  readonly kind: 'pre-candidate'
  readonly votes: Map<NodeId, boolean>
  /** Set when the node campaigns before its election timeout. */
  readonly fastElection: FastElection | undefined
  /** The value of `Core.electionTicks` before the pre-vote began. */
  readonly waitedTicks: number
  hasRepeated: boolean
  /** The votes of this node's undecided election in the current term. It still wins if the missing ones arrive late. */
  readonly electionVotes: Map<NodeId, boolean> | undefined
}

export interface CandidateRole {
  readonly kind: 'candidate'
  readonly votes: Map<NodeId, boolean>
  readonly isTransfer: boolean
  /**
   * True once the vote requests have been sent, which happens after the term, the node's own vote and the log are
   * durable.
   */
  isRequested: boolean
}

export interface Transfer {
  readonly to: NodeId
  /** Ticks since the transfer started, or since the target was told to campaign. */
  elapsedTicks: number
  /** Set when the target is told to campaign. If it acknowledges this read round, it has remained a follower. */
  sentInRound: number | undefined
}

export interface LeaderRole {
  readonly kind: 'leader'
  /** All other members, sorted by id. A removed member stays for a while (reconfiguration.ts). */
  peers: Map<NodeId, PeerProgress>
  /** The index of this term's no-op. Only entries from this index on are committed by counting copies (§3.6.2). */
  readonly termStartIndex: LogIndex
  readonly reads: LeaderReads
  transfer: Transfer | undefined
  heartbeatTicks: number
  isHeartbeatDue: boolean
  /** Set on each tick, so that the commit index is sent to followers that do not have it yet. */
  isNewsDue: boolean
  quorumCheckTicks: number
  /** Ticks for which the pending write has been durable on another voter. */
  outpacedTicks: number
  /** True if a leadership transfer was started because the disk is stalled. */
  isHandingOver: boolean
}

export type RoleState = FollowerRole | PreCandidateRole | CandidateRole | LeaderRole
