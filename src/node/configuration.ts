// Types of the replicated cluster configuration.
import type { ConfState, NodeId } from '../raft/types.ts'

/** A member as recorded in the replicated configuration. */
export interface MemberInfo {
  readonly id: NodeId
  /** Matches [A-Za-z0-9._-]{1,64}. */
  readonly name: string
  /** host:port of the peer port. */
  readonly peer: string
}

/** The replicated configuration: the voters and learners, and the name and address of each member. */
export interface ClusterConfiguration {
  readonly confState: ConfState
  readonly members: readonly MemberInfo[]
  /** Undefined until the cluster version enables membership changes. */
  readonly membership?: MembershipState
}

/** The state that membership changes need in addition to the Raft configuration. */
export interface MembershipState {
  /**
   * The cluster instance id, 16 random hex digits. It distinguishes clusters that were bootstrapped with the same
   * settings. A restore keeps a part of it; see `successorId`. `/version` and backups call it `life`.
   */
  readonly instanceId: string
  /** Learners that are never promoted automatically. */
  readonly standbys: readonly NodeId[]
  readonly successions: readonly Replacement[]
  /** The most recently removed members, oldest first. They are never admitted again. */
  readonly removed: readonly { readonly id: NodeId; readonly name: string }[]
}

/** A lost member and the name of the member that will replace it. */
export interface Replacement {
  readonly member: NodeId
  readonly successor: string
}
