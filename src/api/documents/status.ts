// The bodies of /v1/status, /v1/cluster and the health checks.

export type NodeRole = 'leader' | 'follower' | 'candidate' | 'pre-candidate' | 'learner'

/** Scheduled backups. Ages are null until there is something. */
export interface BackupStatus {
  /** The age of the last copy of the whole state. */
  readonly baseAgeMs: number | null
  /** All writes that are older are in the backups. */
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
  /** Only on the node that writes the scheduled backups. */
  readonly backup?: BackupStatus
  /** What this node knows of a change of voters that is under way, in words. */
  readonly change?: string
}

export interface MemberStatus {
  readonly name: string
  readonly id: string
  /** Where clients reach it, or did before it was down. Null where that is not known. */
  readonly url: string | null
  readonly peer: string
  readonly kind: 'voter' | 'learner'
  readonly role: NodeRole | null
  readonly matchIndex: number | null
  readonly lagEntries: number | null
  readonly reachable: boolean | null
  readonly version: string | null
  /** The highest cluster version that its release supports; null where that is not known. */
  readonly supports: number | null
  /** Why a learner is no voter, or who will take the place of a lost voter, in words. Null for others, and where the leader was not asked. */
  readonly waitsFor: string | null
  /** A learner that has all data, and becomes a voter only when it is needed or ordered to. Null where the leader was not asked. */
  readonly standby: boolean | null
}

export interface ClusterStatus {
  /** Decides which operations there are. `quorate upgrade finish` raises it. */
  readonly clusterVersion: number
  readonly clusterId: string
  readonly term: number
  /** How many more voters may fail before nothing can be written. Null where the leader was not asked. */
  readonly tolerance: number | null
  /** The last entry after which a majority held the same state. Null where the leader was not asked, or has not compared yet. */
  readonly comparedIndex: number | null
  /** What is wrong if members hold different states, in words. */
  readonly difference: string | null
  /** Only while the voters change: from whom to whom, and who holds that up, in words. */
  readonly change?: string
  /** Present, and true, only while a new cluster has yet to raise its `clusterVersion`. Writes wait until it has. */
  readonly bootstrapping?: boolean
  readonly members: readonly MemberStatus[]
}

export interface HealthReport {
  readonly ok: boolean
  /** The checks by name: 'ok' or the reason for a failure. */
  readonly checks: Readonly<Record<string, string>>
}
