// The request and response bodies of /v1/stores.
import type { BackupStatus } from './status.ts'

/** Says where to reach a store or a single shard. */
export interface StoreLocation {
  /** The name of a shard ends with its index, as in `events.3`. */
  readonly name: string
  readonly id: string
  /** The store accepts clients only when it is `running`. */
  readonly phase: 'bootstrapping' | 'running'
  /** Add it to the client port of any machine to get the store's port on that machine. */
  readonly offset: number
  /** The store's port on the machine that responded. */
  readonly port: number
}

export interface ShardsLocation {
  readonly name: string
  /** Ordered by index. */
  readonly shards: readonly StoreLocation[]
}

export interface CreateStoreOptions {
  /** One, three or five machines. Defaults to the three reachable machines with the fewest stores. */
  readonly on?: readonly string[] | undefined
  /** The store's client port, or that of the first shard. Defaults to the lowest free port that no store has had. */
  readonly port?: number | undefined
  /** Creates this many stores, for `client.shards()`. */
  readonly shards?: number | undefined
}

/** `token` is the store's admin token, shared by all shards. It is null unless `main` enforces accounts. */
export type CreatedStore = (StoreLocation | ShardsLocation) & { readonly token: string | null }

/**
 * - `healthy`: the voters are the intended machines, and all of them respond.
 * - `starting`: the store is bootstrapping, or a restore is about to replace it.
 * - `moving`: the store is available, but its members are not the intended machines yet.
 * - `degraded`: the store is available, but a member is down, or a machine is not relaying its port.
 * - `unavailable`: no reachable machine leads the store.
 * - `unregistered`: the catalog lacks the store or inherited it through a restore, so it must be adopted or restored.
 */
export type StoreHealth = 'healthy' | 'starting' | 'moving' | 'degraded' | 'unavailable' | 'unregistered'

/** Fields that only the store's leader can report are null without one. */
export interface StoreStatus extends StoreLocation {
  /** The total number of shards if this store is a shard, otherwise 0. */
  readonly shards: number
  readonly health: StoreHealth
  /** The machines that should vote. */
  readonly machines: readonly string[]
  /** The machines that do vote. */
  readonly voters: readonly string[] | null
  /** The machine that leads the store. */
  readonly leader: string | null
  /** The number of additional voters that can fail without losing quorum. */
  readonly tolerance: number | null
  readonly revision: number | null
  /** The size of the leader's state on disk. */
  readonly dbBytes: number | null
  readonly clusterVersion: number | null
  readonly authMode: 'off' | 'permissive' | 'enforce' | null
  /** Null unless one of its nodes writes scheduled backups. */
  readonly backup: BackupStatus | null
  /** The processes that run the store, including those on machines that it is leaving. */
  readonly nodes: readonly {
    readonly machine: string
    readonly pid: number
    /** How much of its current or latest snapshot the node has received, if that is known. */
    readonly snapshotBytes?: number | undefined
    /** The number of log entries by which it is behind the leader, if that is known. */
    readonly lagEntries?: number | undefined
  }[]
  /** Complete sentences that say what is wrong and what to do. */
  readonly problems: readonly string[]
  /** The ids of restores that will never take effect, until their directories are deleted. Absent in release 0.4.0. */
  readonly rejectedRestores?: readonly string[]
}

export interface MachineStatus {
  readonly name: string
  /** False if the machine did not respond, or if it is an embedded node, which hosts no stores. */
  readonly available: boolean
}

export interface StoreList {
  /** The store that responded. Only `main`, whose offset is 0, lists machines and stores. */
  readonly self: { readonly name: string; readonly offset: number }
  /** False if `main` has no majority. The list then comes from the local catalog, which may be outdated. */
  readonly current: boolean
  readonly machines: readonly MachineStatus[]
  /** Ordered by name and shard index. `main` is not included. */
  readonly stores: readonly StoreStatus[]
  /** Present while machines that respond still run or relay a dropped store. */
  readonly stopping?: readonly { readonly name: string; readonly machine: string }[]
}

/** A target group for Prometheus's HTTP service discovery. */
export interface PrometheusTarget {
  readonly targets: readonly string[]
  readonly labels: { readonly store: string; readonly machine: string }
}
