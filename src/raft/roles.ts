// The roles of a node (§3.3, §9.6) as tagged variants, each with the state that only this role needs. Each change of
// role creates a new object, so no state of an earlier term remains.
import type { LeaderReads } from './reads.ts'
import type { PeerProgress } from './progress.ts'
import type { LogIndex, NodeId, ReadId } from './types.ts'

/** The acknowledgement that waits for the disk. One is enough: a later one includes the earlier ones. */
export interface PendingAck {
  matchIndex: LogIndex
  readRound: number
  /** The index that was acknowledged last, or was already durable. Only a higher one is sent. */
  sentIndex: LogIndex
}

/**
 * Set when the leader's process is reported gone: the node campaigns before its election timeout, a few times. After
 * that it waits for the timeout.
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
   * The first `lastIndex` that this leader reported. A node that lost entries has them all again when it holds this
   * index.
   */
  reportedLastIndex: LogIndex | undefined
  pendingAck: PendingAck | undefined
  /** The read round in the leader's last heartbeat. */
  heardRound: number | undefined
  /** A vote was granted; the response waits for the disk. */
  isGrantPending: boolean
  /** Read requests sent to the leader and not confirmed. */
  readonly reads: Set<ReadId>
  /** The leader's responses to some of `reads`, held until its log is known to contain all entries committed here. */
  readonly answeredReads: Map<ReadId, LogIndex>
  /** On a node without usable state: ticks until it requests a snapshot again. */
  snapshotRequestTicks: number
  /** Set while the leader is reported gone and not heard from again. */
  fastElection: FastElection | undefined
}

export interface PreCandidateRole {
  readonly kind: 'pre-candidate'
  readonly votes: Map<NodeId, boolean>
  /** Set when the node campaigns before its election timeout. */
  readonly fastElection: FastElection | undefined
}

export interface CandidateRole {
  readonly kind: 'candidate'
  readonly votes: Map<NodeId, boolean>
  readonly isTransfer: boolean
  /** Vote requests were sent: term, own vote and log are durable. */
  isRequested: boolean
}

export interface Transfer {
  readonly to: NodeId
  elapsedTicks: number
  isSent: boolean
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
  /** Set on each tick: send the commit index to followers that lack it. */
  isNewsDue: boolean
  quorumCheckTicks: number
  /** The disk is stalled, and a transfer to a peer was started. */
  isHandingOver: boolean
}

export type RoleState = FollowerRole | PreCandidateRole | CandidateRole | LeaderRole
