// The response bodies of /v1/status, /v1/cluster and the health checks.

export type NodeRole = 'leader' | 'follower' | 'candidate' | 'pre-candidate' | 'learner'

/** The state of scheduled backups. An age is null until the first such backup has been written. */
export interface BackupStatus {
  /** The age of the latest base backup (a copy of the whole state). */
  readonly baseAgeMs: number | null
  /** All writes older than this are backed up. */
  readonly logAgeMs: number | null
}

export interface NodeStatus {
  readonly name: string
  /** 16 hex digits. */
  readonly id: string
  readonly clusterId: string
  readonly role: NodeRole
  readonly term: number
  readonly leader: { readonly name: string; readonly url: string } | null
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly revision: number
  readonly logBytes: number
  readonly dbBytes: number
  readonly pid: number
  readonly version: string
  readonly uptimeMs: number
  /** Present only on the node that writes the scheduled backups. */
  readonly backup?: BackupStatus
  /** Describes the voter change in progress, as far as this node knows it. */
  readonly change?: string
}

export interface MemberStatus {
  readonly name: string
  readonly id: string
  /** The member's last known client URL, or null if unknown. */
  readonly url: string | null
  readonly peer: string
  readonly kind: 'voter' | 'learner'
  readonly role: NodeRole | null
  readonly matchIndex: number | null
  readonly lagEntries: number | null
  /** Present while the leader is sending the member a snapshot: the bytes sent so far. */
  readonly snapshotBytes?: number
  readonly reachable: boolean | null
  readonly version: string | null
  /** The highest cluster version that the member's release supports, or null if unknown. */
  readonly supports: number | null
  /**
   * Explains why a learner is not a voter, or names the replacement of a lost voter. Null for other members, and when
   * the leader was not reached.
   */
  readonly waitsFor: string | null
  /**
   * True for a caught-up learner that is promoted only when needed or on request. Null when the leader was not reached.
   */
  readonly standby: boolean | null
}

export interface ClusterStatus {
  /** Determines which operations are available. `quorate upgrade finish` raises it. */
  readonly clusterVersion: number
  readonly clusterId: string
  readonly term: number
  /** The number of additional voters that can fail without losing quorum. Null when the leader was not reached. */
  readonly tolerance: number | null
  /**
   * The last log index at which a majority had the same state. Null when the leader was not reached or has not run a
   * consistency check yet.
   */
  readonly comparedIndex: number | null
  /** Describes the mismatch if the members' states differ. */
  readonly difference: string | null
  /** Present during a voter change. Describes the old and new voters, and which members are delaying the change. */
  readonly change?: string
  /**
   * Present, and true, only while a new cluster has not raised its `clusterVersion` yet. Writes wait during that time.
   */
  readonly bootstrapping?: boolean
  readonly members: readonly MemberStatus[]
}

export interface HealthReport {
  readonly ok: boolean
  /** Maps the name of each check to 'ok' or to the reason for its failure. */
  readonly checks: Readonly<Record<string, string>>
}
