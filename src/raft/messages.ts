// The messages between nodes: one tagged type each. Every message has its sender, its recipient and the sender's term.
// The transport checks the types of the fields, `step` their consistency.
import type { Boot, ConfState, LogEntry, EntryId, LogIndex, NodeId, ReadId, SnapshotMeta, Term } from './types.ts'

interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
}

/** Replication (§3.5). Its response also acknowledges the read round (§6.4). */
export interface AppendEntries extends Envelope {
  readonly type: 'append-entries'
  readonly prev: EntryId
  readonly entries: readonly LogEntry[]
  readonly commitIndex: LogIndex
  readonly readRound: number
  /** The leader's last index. A node that lost entries must reach it before it may vote again. */
  readonly lastIndex: LogIndex
}

export interface AppendEntriesResponse extends Envelope {
  readonly type: 'append-entries-response'
  readonly readRound: number
  /** Accepted: all entries up to `matchIndex` are durable here and equal the leader's. */
  readonly result:
    | { readonly kind: 'accepted'; readonly matchIndex: LogIndex }
    /**
     * `index` is the rejected prev index. It is 0 if no append was rejected and the follower is asking for a probe,
     * because this process has not yet seen its log match the leader's. `hint` suggests where to continue, and is never
     * evidence of a match.
     */
    | { readonly kind: 'rejected'; readonly index: LogIndex; readonly hint: EntryId }
  readonly isSpaceLow: boolean
  /**
   * A client on this node is waiting for an entry to be applied, so the leader should send a new commit index
   * immediately.
   */
  readonly isCommitAwaited: boolean
}

/** Proves leadership, and carries the commit index and a read round. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  /** min(leader's commit index, the peer's match index): safe to adopt without a log check. */
  readonly commitIndex: LogIndex
  readonly readRound: number
  readonly lastIndex: LogIndex
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'heartbeat-response'
  readonly readRound: number
  /** Free disk space is below the reserve. The leader rejects writes that add data when too few voters have space. */
  readonly isSpaceLow: boolean
}

/**
 * Asks whether the recipient would vote for the sender in `term`, the term it would campaign in. Changes no term
 * (§9.6).
 */
export interface RequestPreVote extends Envelope {
  readonly type: 'request-pre-vote'
  readonly last: EntryId
}

/** In a grant, `term` is the proposed term. In a rejection, it is the sender's current term. */
export interface RequestPreVoteResponse extends Envelope {
  readonly type: 'request-pre-vote-response'
  readonly isGranted: boolean
}

/** Asks for a vote in `term` (§3.4). */
export interface RequestVote extends Envelope {
  readonly type: 'request-vote'
  readonly last: EntryId
  /** The leader transferred leadership to this candidate (§3.10), so leader stickiness does not apply. */
  readonly isTransfer: boolean
}

export interface RequestVoteResponse extends Envelope {
  readonly type: 'request-vote-response'
  readonly isGranted: boolean
}

/** Created by the receiving driver when the streamed state is verified on its disk. Never sent between nodes. */
export interface InstallSnapshot extends Envelope {
  readonly type: 'install-snapshot'
  readonly snapshot: SnapshotMeta
}

/** A node without usable state asks the leader for a snapshot, regardless of its match index. */
export interface RequestSnapshot extends Envelope {
  readonly type: 'request-snapshot'
}

/** Tells the recipient to campaign immediately (§3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeout-now'
}

/** A follower asks for a read index (§6.4). `id` is unique within the follower's `boot`. */
export interface ReadIndexRequest extends Envelope {
  readonly type: 'read-index'
  readonly id: ReadId
  readonly boot: Boot
}

export interface ReadIndexResponse extends Envelope {
  readonly type: 'read-index-response'
  readonly id: ReadId
  readonly boot: Boot
  readonly index: LogIndex
}

export type Message =
  | AppendEntries
  | AppendEntriesResponse
  | Heartbeat
  | HeartbeatResponse
  | RequestPreVote
  | RequestPreVoteResponse
  | RequestVote
  | RequestVoteResponse
  | InstallSnapshot
  | RequestSnapshot
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse

export type MessageType = Message['type']

/** The configuration in the metadata of a snapshot. */
export type { ConfState }
