// The request and response bodies of /v1/stores.
import { backupStatus, type BackupStatus } from './status.ts'
import { authMode } from './accounts.ts'
import {
  count,
  either,
  extensible,
  flag,
  list,
  object,
  oneOf,
  optional,
  orNull,
  refined,
  text,
  type Infer,
  type Shape,
} from './shape.ts'

/** Says where to reach a store or a single shard. */
export interface StoreLocation extends Infer<typeof storeLocation> {}
export const storeLocation = object({
  /** The name of a shard ends with its index, as in `events.3`. */
  name: text,
  /** Changes when the store is restored or created again. */
  id: text,
  /** The store accepts clients only when it is `running`. */
  phase: extensible(oneOf('bootstrapping', 'running')),
  /** Add it to the client port of any machine to get the store's port on that machine. */
  offset: count,
  /** The store's port on the machine that responded. */
  port: count,
})

export interface ShardsLocation extends Infer<typeof shardsLocation> {}
const shardsLocation = object({
  /** The name of the store, without a shard index. */
  name: text,
  /** Ordered by index. */
  shards: refined(list<StoreLocation>(storeLocation), { minItems: 1 }),
})

export const StoreAnswer = either<ShardsLocation, StoreLocation>(shardsLocation, storeLocation)

export interface CreateStoreOptions {
  /**
   * One, three or five machines. Defaults to the three reachable machines with the fewest stores, in different zones if
   * possible.
   */
  readonly on?: readonly string[] | undefined
  /**
   * The store's client port, or that of the first shard. Defaults to the lowest free port that no store has used
   * before.
   */
  readonly port?: number | undefined
  /** Creates a sharded store with this many shards, each a store of its own. Open it with `client.shards()`. */
  readonly shards?: number | undefined
}

interface AdminToken extends Infer<typeof adminToken> {}
const adminToken = object({
  /** The store's admin token, shared by all shards. It is null unless the auth mode of `main` is `enforce`. */
  token: orNull(text),
})

export type CreatedStore = (StoreLocation | ShardsLocation) & AdminToken
export const CreatedStoreAnswer: Shape<CreatedStore> = either(
  object({ ...shardsLocation.properties, ...adminToken.properties }),
  object({ ...storeLocation.properties, ...adminToken.properties }),
)

export const DroppedStoreAnswer = object({
  /** The store, or its shards. */
  dropped: list(text),
})

/**
 * - `healthy`: the voters are the intended machines, and all of them respond.
 * - `starting`: the store is bootstrapping, or a restore is about to replace it.
 * - `moving`: the store is available, but its members are not the intended machines yet.
 * - `degraded`: the store is available, but a member is down, or a machine is not relaying its port.
 * - `unavailable`: no reachable machine leads the store.
 * - `unregistered`: the store is missing from the catalog, or its catalog entry came from a restored backup of `main`.
 *   Adopt or restore the store.
 */
export type StoreHealth = Infer<typeof storeHealth>
const storeHealth = extensible(oneOf('healthy', 'starting', 'moving', 'degraded', 'unavailable', 'unregistered'))

interface StoreNode extends Infer<typeof storeNode> {}
const storeNode = object({
  /** The machine that runs the process. */
  machine: text,
  /** The process id on that machine. */
  pid: count,
  /** How much of its current or latest snapshot the node has received, if that is known. */
  snapshotBytes: optional<number | undefined>(count),
  /** The number of log entries by which it is behind the leader, if that is known. */
  lagEntries: optional<number | undefined>(count),
})

/** The status of a store or shard. If it has no leader, the fields that only a leader can report are null. */
export interface StoreStatus extends Infer<typeof storeStatus> {}
const storeStatus = object({
  ...storeLocation.properties,
  /** The total number of shards if this store is a shard, otherwise 0. */
  shards: count,
  /** A summary of the store's condition. `problems` has the details. */
  health: storeHealth,
  /** The machines that should vote. */
  machines: list(text),
  /** The machines that do vote. */
  voters: orNull(list(text)),
  /** The machine that leads the store. */
  leader: orNull(text),
  /** The number of additional voters that can fail without losing quorum. */
  tolerance: orNull(count),
  /** The revision on the store's leader. */
  revision: orNull(count),
  /** The size of the leader's state on disk. */
  dbBytes: orNull(count),
  /** The store's own cluster version, which follows that of `main`. */
  clusterVersion: orNull(count),
  /** Whether the store enforces permissions. */
  authMode: orNull(authMode),
  /** Null unless one of its nodes writes scheduled backups. */
  backup: orNull<BackupStatus>(backupStatus),
  /** The processes that run the store, including those on machines that it is leaving. */
  nodes: list<StoreNode>(storeNode),
  /** Complete sentences that say what is wrong and what to do. */
  problems: list(text),
  /** The ids of rejected restores, which will never take effect. Each is listed until its directories are deleted. */
  rejectedRestores: optional(list(text)),
})

export interface MachineStatus extends Infer<typeof machineStatus> {}
const machineStatus = object({
  /** The machine's member name in the store `main`. */
  name: text,
  /** False if the machine did not respond, or if it is an embedded node, which hosts no stores. */
  available: flag,
  /** The machine's last known `--zone`. Absent if it has none, or if it is unknown. */
  zone: optional(text),
})

export interface StoreList extends Infer<typeof StoresAnswer> {}
export const StoresAnswer = object({
  /** The store that responded. Only `main`, whose offset is 0, lists machines and stores. */
  self: object({ name: text, offset: count }),
  /** False if `main` has no majority. The list then comes from the local catalog, which may be outdated. */
  current: flag,
  /** The members of `main`. */
  machines: list<MachineStatus>(machineStatus),
  /** Ordered by name and shard index. `main` is not included. */
  stores: list<StoreStatus>(storeStatus),
  /** Dropped stores that a reachable machine is still running or relaying. Absent if there are none. */
  stopping: optional(list(object({ name: text, machine: text }))),
})

/** A target group for Prometheus's HTTP service discovery. */
export interface PrometheusTarget {
  readonly targets: readonly string[]
  readonly labels: { readonly store: string; readonly machine: string }
}
