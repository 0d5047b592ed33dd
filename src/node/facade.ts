// The interface that a node offers to its front ends, such as HTTP. All errors are QuorateErrors. The hot path uses
// callbacks instead of promises.
import type { EncodedEntries, EntryFormat } from '../api/codec/entry-format.ts'
import type { Requester } from './admission/pool.ts'
import type { ClientCommand, KeyRange, KeyWrite, LeaseId, LockCommand, LockKind, TxnCommand } from '../api/commands.ts'
import type { CommandResult, KeyEntry } from '../api/command-results.ts'
import type { Account, AuthMode, ClusterRight, Grant, Role } from '../api/auth.ts'
import type { QuorateError } from '../api/errors.ts'
import type { RequiredPermission } from '../api/required-permissions.ts'
import type { MemberRequest, MembersAnswer } from '../api/json/members.ts'
import type { Diagnostics } from '../api/json/diagnostics.ts'
import type { ClientIdentity } from '../api/usage.ts'
import type { PurgeStatus } from '../api/json/purge.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../api/json/status.ts'
import type { ChangeMetadata } from '../api/change-metadata.ts'
import type { RevisionId } from '../kv/types.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { LogEntry } from '../raft/index.ts'
import type { RequestTiming } from './request-timing.ts'
import type { ChangedKeysPage, ChangedKeysQuery } from './state-ports.ts'

export type { RequestTiming, RequestPhase } from './request-timing.ts'
export type { ChangedKey, ChangedKeysQuery } from './state-ports.ts'

export interface NodeReadOptions {
  readonly consistency: 'linearizable' | 'stale'
  /** For `stale` reads only: fail with TOO_STALE if the state may be older than this. */
  readonly maxStaleMs: number | undefined
  /** Wait until this node has applied this revision. */
  readonly minRevision: number | undefined
  /**
   * Use etcd's semantics: revisions below the floor that `advance-revision` has set count as compacted, and retained
   * versions are not read.
   */
  readonly honorsFloor?: boolean
  /**
   * Whether a read at a revision is one of the current state, which omits expired keys, or one of the history, which
   * does not. By default, it is current if that revision is the latest.
   */
  readonly isCurrent?: boolean | undefined
  readonly timeoutMs: number
  /** A queued listing fails without reading its page if this returns true. */
  readonly isAbandoned?: (() => boolean) | undefined
  /** Clients take turns when reads have to wait. */
  readonly requester?: Requester | undefined
  /** Set for the first read of a transaction, to the number of conflicts that it has had on this key. */
  readonly conflicts?: number | undefined
  /** The lease that an inspection looks up. It may have to be read from disk first. */
  readonly lease?: LeaseId | undefined
}

/** Describes the state that served a read. */
export interface Freshness {
  /** The revision of that state. */
  readonly revision: number
  /** For `stale` reads, the maximum age of the state in whole milliseconds. Undefined if unknown. */
  readonly stalenessMs: number | undefined
}

export interface NodeReadResult extends Freshness {
  readonly entry: KeyEntry | undefined
  /** Set by a read at a revision if the key existed then, but has expired. */
  readonly isExpired?: boolean
}

export interface HistoryRequest {
  readonly range: KeyRange
  /** Return only changes before this one. If undefined, start at the latest change. */
  readonly below: RevisionId | undefined
  /** Return only changes at or after this revision. */
  readonly since: number
  readonly limit: number
  readonly wantsValues: boolean
}

export interface HistoryChange {
  readonly at: RevisionId
  readonly key: KeyString
  readonly isDeletion: boolean
  /** The value was purged: `value` is undefined and `bytes` is 0. */
  readonly isErased?: boolean | undefined
  /** Size of the value. */
  readonly bytes: number
  /** Set only with `wantsValues`, and never for a deletion. */
  readonly value: Uint8Array | undefined
  readonly contentType: string
  /** 0 for a deletion. */
  readonly createRevision: number
  readonly version: number
  readonly lease: LeaseId
  /** Undefined for changes from before cluster version 5. */
  readonly origin: ChangeMetadata | undefined
}

export interface NodeHistoryResult extends Freshness {
  /** Newest first. */
  readonly changes: readonly HistoryChange[]
  /** The `below` value for the next page. Undefined when the beginning of the history is reached. */
  readonly rest: RevisionId | undefined
  /** The history is complete from this revision. Before it, only the retained versions of each key are known. */
  readonly compactRevision: number
  /** All deletions since this revision are known, apart from those caused by lease removal. */
  readonly deletionsFrom: number
}

export type ChangedKeysResult = ChangedKeysPage &
  Freshness &
  Pick<NodeHistoryResult, 'compactRevision' | 'deletionsFrom'>

/** The revision that was current at a given wall-clock time. */
export interface RevisionAtTime {
  readonly revision: number
  /** When the revision was written, in Unix milliseconds. Undefined if that is not known. */
  readonly atMs: number | undefined
}

export interface ListRequest {
  readonly range: KeyRange
  /** Maximum number of items; 0 with `countOnly`. */
  readonly limit: number
  readonly reverse: boolean
  readonly countOnly: boolean
  /** Values and change metadata are not needed, so entries may have an empty value and no metadata. */
  readonly keysOnly?: boolean | undefined
  /** Groups keys by the first `text` after the first `offset` bytes of the key. */
  readonly separator: { readonly text: KeyString; readonly offset: number } | undefined
  /** Return only matching keys. A page may then have fewer than `limit` items. Cannot be combined with `separator`. */
  readonly matches?: ((key: KeyString) => boolean) | undefined
  /** A page that is slow to read may end early, with fewer than `limit` items or none. Streams ignore this. */
  readonly allowsPartialPage?: boolean | undefined
  /** Entries with a lease get their `expiresAtMs`, which may need further disk reads. Implies `isCurrent`. */
  readonly hasExpiries?: boolean | undefined
  /** Allows `encoded` items, which hold entries in this format. */
  readonly format?: EntryFormat | undefined
  /**
   * A past revision to read at. Fails with COMPACTED if it is compacted, and with BAD_PARAMETER if it is in the future.
   */
  readonly revision: number | undefined
}

export type ListedItem =
  | { readonly kind: 'entry'; readonly entry: KeyEntry }
  | { readonly kind: 'prefix'; readonly prefix: KeyString }
  | EncodedEntries

export interface NodeListResult extends Freshness {
  /** The revision of the items: the requested one if any, otherwise `revision`. */
  readonly listedRevision: number
  readonly items: readonly ListedItem[]
  /** The number of items or, with `countOnly`, the number of keys in the whole range. */
  readonly count: number
  /** The part of the range that has not been listed yet. */
  readonly rest: KeyRange | undefined
}

/**
 * Streams all entries of a range at one revision. `next` returns a page of bounded size, or undefined at the end. Call
 * `close` once, at any time.
 */
export interface EntryStream extends Freshness {
  readonly listedRevision: number
  next(): Promise<readonly ListedItem[] | undefined>
  /** Returns a function that rewinds the stream to its current position. */
  mark(): () => void
  close(): Promise<void>
}

/** A change to a key. For a deletion, the entry has an empty value and version 0. */
export interface NodeWatchEvent {
  readonly kind: 'put' | 'delete'
  readonly entry: KeyEntry
  /** Set only if requested. Undefined if there was no previous entry, or if it has been compacted. */
  readonly previous: KeyEntry | undefined
  /**
   * True if the previous entry was omitted because the previous values of this revision exceed `previousBytesMax` in
   * total.
   */
  readonly isPreviousOmitted?: true
}

/** The memory for the events that a watch has read but not yet delivered. */
export interface WatchMemory {
  /** Raises the amount held to `bytes`. If it returns false, the watch drops the events and calls `waitFor`. */
  tryHold(bytes: number): boolean
  /** Resolves when `bytes` are held, or when `release` is called. */
  waitFor(bytes: number): Promise<void>
  release(): void
}

export interface NodeWatchRequest {
  /** Absent for the server's own watches, which keep no values and must not wait. */
  readonly memory?: WatchMemory
  readonly requester?: Requester
  readonly range: KeyRange
  /** The first revision to deliver. If undefined, the watch starts at the current revision, as of a read index. */
  readonly fromRevision: number | undefined
  /** Deliver the current entries first, then `onSync`, then events. Mutually exclusive with `fromRevision`. */
  readonly wantsInitial: boolean
  readonly wantsPrevious: boolean
  /** Maximum total size of the previous values in one revision. Defaults to LIMITS.watchPreviousBytesMax. */
  readonly previousBytesMax?: number
  readonly only: 'put' | 'delete' | undefined
  /**
   * Deliver a large revision in parts. Otherwise, a revision that does not fit into this node's memory ends the watch
   * as if it had been compacted.
   */
  readonly acceptsParts?: boolean
  /**
   * End the watch as compacted if `fromRevision` is below the floor, even if `advance-revision` sets the floor later.
   */
  readonly honorsFloor?: boolean
  /** True if the watch belongs to a lock waiter. It may then use the capacity that is reserved for lock waiters. */
  readonly isForLock?: boolean
  /** Start at `fromRevision` only when this node's state is known to be recent, if necessary after a read index. */
  readonly needsFreshState?: boolean
  /** Also report progress while catching up, and on reaching the head. */
  readonly reportsCatchUp?: boolean
  /** Also report progress periodically while events are being delivered. */
  readonly wantsHeartbeat?: boolean
  readonly timeoutMs: number
}

/** The latest revision that a node had applied at a time on its monotonic clock. */
export interface WatchHead {
  readonly revision: number
  readonly atMs: number
}

/**
 * Receives the events of a watch, in order. The first four methods can return false to pause delivery until the
 * handle's `resume` is called. The last three methods end the watch. Nothing is delivered after one of those three, or
 * after `cancel`.
 */
export interface WatchSink {
  onInitial(items: readonly KeyEntry[]): boolean
  /** Marks the end of the initial entries. Events follow from `revision` + 1. */
  onSync(revision: number): boolean
  /**
   * Delivers the matching events of one revision. `isPartial` means that more of them follow (see `acceptsParts`).
   * Watchers without a filter share the array.
   */
  onEvents(revision: number, events: readonly NodeWatchEvent[], isPartial?: boolean): boolean
  /**
   * Reports that everything up to this revision has been delivered. Called when the watch starts, and periodically
   * while it is idle. The revision is above the head if the watch starts in the future.
   */
  onProgress(revision: number, head?: WatchHead): boolean
  onCompacted(compactRevision: number): void
  /** The sink is too slow. The watch can be resumed from this revision. */
  onLagging(revision: number): void
  onFailure(error: QuorateError): void
}

export interface WatchHandle {
  resume(): void
  /** Calls `onProgress` as soon as everything applied so far has been delivered. */
  report(): void
  /** Everything up to this revision has been delivered. Undefined before the first event could be. */
  reached?(): number | undefined
  cancel(): void
}

interface LeaseTimes {
  readonly lease: LeaseId
  /** The account that owns the lease, or ''. */
  readonly account: string
  readonly ttlMs: number
  /** This node's estimate of the time until the lease expires. Never negative. */
  readonly remainingMs: number
}

export interface NodeLeaseInfo extends LeaseTimes {
  readonly keys: readonly KeyString[]
}

/** A lease in a listing. Its keys are omitted, because all leases together may have a million. */
export interface NodeLeaseSummary extends LeaseTimes {
  readonly keyCount: number
}

export interface LockQueueEntry {
  readonly token: number
  readonly lease: LeaseId
  readonly owner: string
  readonly value: Uint8Array
}

export interface LockQueue {
  readonly holder: LockQueueEntry | undefined
  readonly queue: readonly LockQueueEntry[]
}

/** A lock or election that is currently held. */
export interface LockSummary {
  readonly kind: LockKind
  readonly name: KeyString
  readonly holder: LockQueueEntry
  /** The account of the holder, or '' if it has none or the client may not see it. */
  readonly account: string
  /** A lower bound, like each `waitedMs`. */
  readonly heldMs: number
  /** The number of waiters. */
  readonly waiting: number
  /** The first few of them. */
  readonly waiters: readonly (Omit<LockQueueEntry, 'value'> & { readonly account: string; readonly waitedMs: number })[]
  /** A lock for which the holder's process has waited for a long time. */
  readonly possiblyWaitsFor: { readonly name: KeyString; readonly waitedMs: number } | undefined
  /** This node's estimate of the time until the holder's lease expires. Never negative. */
  readonly remainingMs: number
}

/** A read-only view of the leases and locks in this node's state. */
export interface CoordinationView {
  /**
   * Up to `max` leases with an id above `after`, ordered by id. Pass '' for the first page. `account`, like `matches`
   * below, is the filter for a client's permissions, which only the request context can set.
   */
  leases(after: LeaseId, max: number, account?: string): readonly NodeLeaseSummary[]
  /** The id must be the `lease` in the options of the inspection. */
  lease(id: LeaseId): NodeLeaseInfo | undefined
  lock(kind: LockKind, name: KeyString): LockQueue
  /**
   * Up to `max` locks and elections whose holder has a token above `after`, ordered by token. Pass 0 for the first
   * page.
   */
  heldLocks(after: number, max: number, matches?: (name: KeyString) => boolean): readonly LockSummary[]
}

/** The node name, revision, term and leader, which are reported with every response. */
export interface NodeInfo {
  readonly name: string
  readonly revision: number
  /** The cluster version in this node's state. */
  readonly clusterVersion: number
  readonly term: number
  readonly leaderName: string | undefined
  /** No leader is known, or none has confirmed a read for a few seconds. */
  readonly lacksLeader: boolean
  /** For a few seconds, this node has not applied the log up to any index that a leader has confirmed. */
  readonly isBehind?: boolean
  /** This node is a follower whose state is 8 seconds behind the cluster, although it may keep applying entries. */
  readonly isLagging?: boolean
  /**
   * The name of the store, and after a space its id, which changes when the store is restored or created again. The id
   * of `main` is its `life`, and is omitted while that is null.
   */
  readonly store?: string | undefined
}

/** `timing` is passed only for requests that involved replication or a read index. */
export type Done<T> = (outcome: T | QuorateError, timing?: RequestTiming) => void

/** Distinguishes this node from others that have used the same address at a different time. */
export interface ServingIdentity {
  readonly name: string
  readonly clusterId: string
  /**
   * The cluster instance id, which distinguishes clusters that were bootstrapped with the same settings. Null until the
   * cluster version enables membership changes.
   */
  readonly life: string | null
  /** The name of the store, unless it is `main`. */
  readonly store?: string | undefined
  /** The lost clusters that this cluster replaces. */
  readonly lostClusters: readonly { readonly clusterId: string; readonly members: StateSummary['members'] }[]
}

/** Summarizes the state after one log entry. */
export interface StateSummary {
  readonly term: number
  readonly index: number
  readonly revision: number
  readonly clusterVersion: number
  readonly digest: string
  readonly keys: number
  /** The members and their peer addresses. */
  readonly members: readonly { readonly name: string; readonly peer: string }[]
}

/** A snapshot of the state for a backup. Call `close` when it has been read or is no longer needed. */
export interface StateCopy extends StateSummary {
  /** The current cluster time. */
  readonly clusterTimeMs: number
  /** The chunks are opaque, and the receiver verifies them. */
  chunks(): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

/** A contiguous part of the log, for a backup. */
export interface LogCopy {
  /** At least one entry. All of them have been applied on this node and are therefore committed. */
  readonly entries: readonly LogEntry[]
  /**
   * The state after the last applied entry. That entry is the last element of `entries`, unless the size limit cut the
   * list short.
   */
  readonly state: StateSummary
  /** The current cluster time, which is also the time base of the entries. */
  readonly clusterTimeMs: number
}

export interface AbandonedLock {
  readonly name: KeyString
  /** The owner of its current holder, if that is known. */
  readonly holder?: string | undefined
}

/** A client's token as the node sees it. The token itself never leaves the front end. */
export interface TokenCredentials {
  readonly tokenId: string
  /** SHA-256 of the token, in hex. */
  readonly hash: string
}

/** A client's connection. Admission identifies the client by this object. */
export interface Caller {
  readonly remoteAddress?: string | undefined
  /** The actual connection, if this object describes the sender of one request behind a proxy. */
  readonly proxyConnection?: Caller
}

/** Who a JWT says that its bearer is. */
export interface JwtIdentity {
  readonly issuer: string
  readonly subject: string | undefined
}

/** The client of a request. All fields follow this node's state, which may be stale. */
export interface CallingClient extends ClientIdentity {
  /** Like `account`, but it is also set if the token has expired. */
  readonly claimedAccount: string
  /** Its token is a stored one that has expired. */
  readonly hasExpiredToken?: boolean
  /** Set if its token is a JWT that a rule has matched, even if it has expired. */
  readonly jwtIdentity?: JwtIdentity | undefined
  /** Whether it may see what concerns other accounts. */
  readonly seesAll: boolean
  /** Why its JWT is not accepted. Undefined if it is, or if the client has sent none. */
  readonly jwtRejection?: QuorateError | undefined
  /** Whether its JWT counts as no token, because permissions are not enforced and the issuer's keys are unreadable. */
  readonly isJwtIgnored?: boolean
}

export interface MissingPermission {
  /** Empty for clients without a valid token. */
  readonly account: string
  readonly needs: RequiredPermission['kind'] | 'token'
  /** The key or lock prefix, or the cluster permission. Null if the request had no valid token. */
  readonly on: string | null
  /** The number of requests. */
  readonly count: number
  /** Time since the last such request. */
  readonly agoMs: number
}

export interface AuthReport {
  readonly mode: AuthMode
  readonly roles: readonly (Role & { readonly name: string })[]
  readonly accounts: readonly (Account & { readonly name: string })[]
  readonly tokens: readonly {
    readonly id: string
    readonly account: string
    readonly note: string
    readonly createdAtMs: number
    /** Null if the token never expires. */
    readonly expiresInMs: number | null
  }[]
  /** Requests that this node allowed in permissive mode but would deny in `enforce` mode. */
  readonly missing: readonly MissingPermission[]
}

export interface SelfReport {
  readonly mode: AuthMode
  /** Empty without a valid token. */
  readonly account: string
  readonly tokenId: string | null
  readonly roles: readonly string[]
  readonly grants?: readonly Grant[]
  /** Why the JWT is not accepted. */
  readonly reason?: string
}

/** Adds the methods that return stored values. Request handlers reach them only through the memory budget. */
export interface NodeWithValues extends NodeFacade {
  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void
  /** Calls back exactly once, possibly before it returns. */
  read(key: KeyString, options: NodeReadOptions, done: Done<NodeReadResult>): void
  /** Reads a key at a past revision. Fails with COMPACTED if that version is no longer available. */
  readAtRevision(key: KeyString, revision: number, options: NodeReadOptions, done: Done<NodeReadResult>): void
  list(request: ListRequest, options: NodeReadOptions, done: Done<NodeListResult>): void
  history(request: HistoryRequest, options: NodeReadOptions, done: Done<NodeHistoryResult>): void
  /** The keys of a range that were written or deleted after a revision, in key order. Reads no values. */
  changedKeys(query: ChangedKeysQuery, options: NodeReadOptions, done: Done<ChangedKeysResult>): void
  stream(request: ListRequest, options: NodeReadOptions, done: Done<EntryStream>): void
  watch(request: NodeWatchRequest, sink: WatchSink): WatchHandle
}

export interface NodeFacade extends NodeOperations {
  /** Calls back exactly once. A rejection by the state machine is a result, not an error. */
  write(command: Exclude<ClientCommand, KeyWrite | TxnCommand>, timeoutMs: number, done: Done<CommandResult>): void
  /** Finds the revision that was current at a wall-clock time, given in Unix milliseconds. */
  revisionAt(atMs: number, options: NodeReadOptions, done: Done<Freshness & RevisionAtTime>): void
  /** Reads leases and locks. `callback` runs once the read is confirmed, and must be synchronous. */
  inspect<T>(
    options: NodeReadOptions,
    callback: (facts: CoordinationView) => T,
    done: Done<Freshness & { readonly found: T }>,
  ): void
  /**
   * Queues for a lock and waits until it is acquired. If `waitMs` elapses first, the request leaves the queue and the
   * result is `locked`.
   */
  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>): { abandon(): void }
  /**
   * Reports the current holder asynchronously, and again whenever the holder or its value changes. The holder is
   * undefined while the lock is free. `onFailure` ends the observation. Throws OVERLOADED.
   */
  observe(
    kind: LockKind,
    name: KeyString,
    onHolder: (holder: LockQueueEntry | undefined, revision: number) => void,
    onFailure: (error: QuorateError) => void,
  ): {
    cancel(): void
  }
  /**
   * Rejects unless the caller has this cluster permission. Without an argument, any valid account is allowed. Use it to
   * protect resources outside this interface, such as metrics. Also call it before the synchronous methods, because
   * they recognize only the tokens that this node has already applied.
   */
  admit(right?: ClusterRight): Promise<void>
  /** Rejects unless the caller may write all keys of these ranges. Writes nothing. */
  admitWrites(ranges: readonly KeyRange[]): Promise<void>
  client(): CallingClient
  /** Visits every lease and watch. */
  diagnostics(): Diagnostics
  /** Describes the caller's own account. */
  self(): Promise<SelfReport>
  /** Records in the audit log that the front end has denied this caller. */
  refused(error: QuorateError): void
  /**
   * Checks permissions for data that the protocol adapter shares between clients. Throws if the client lacks one of
   * them in this node's state. Otherwise calls `onDenied` if one is revoked later, and returns a function that ends the
   * monitoring.
   */
  guard(required: readonly RequiredPermission[], onDenied: (error: QuorateError) => void): () => void
}

/** The status and the administration of a node and its cluster. */
export interface NodeOperations {
  nodeInfo(): NodeInfo
  /**
   * The estimated time until the lease expires, or undefined if it does not exist. A lease that is stored on disk needs
   * the `expiresAtMs` of its entry.
   */
  leaseTtlMs(lease: LeaseId, expiresAtMs?: number): number | undefined
  /** Whether an existing lease has a key. Call it when a write has completed, so that no entry is partly applied. */
  leaseHasKeys(lease: LeaseId): boolean
  /** Whether the transactions that read this key first take turns at this node. */
  isContended(key: KeyString): boolean
  /** The lock whose queue a waiter would leave with this command, if any. */
  abandonedLockOf(command: ClientCommand): AbandonedLock | undefined
  /** Digest of the live state at `appliedIndex`. */
  digest(): {
    readonly digest: string
    readonly appliedIndex: number
    readonly revision: number
    readonly version: number
  }
  identity(): ServingIdentity
  /** Returns a snapshot that includes every write acknowledged before the call. Rejects with a QuorateError. */
  copyState(timeoutMs: number): Promise<StateCopy>
  status(): NodeStatus
  /**
   * The leader's view of the cluster. Without a leader, this node's view, with null for unknown values. Rejects with a
   * QuorateError.
   */
  cluster(): Promise<ClusterStatus>
  /**
   * Raises the cluster version to `to`, by default the highest that the leader supports. Resolves with the resulting
   * version. Rejects with a QuorateError.
   */
  raiseClusterVersion(to: number | undefined, without: readonly string[]): Promise<number>
  /** Executes a membership request. Rejects with a QuorateError. */
  changeMembers(order: MemberRequest, timeoutMs: number): Promise<MembersAnswer>
  /** Transfers leadership to the named member, or to the most up-to-date one. Rejects with a QuorateError. */
  transferLeadership(to: string | undefined): Promise<void>
  /** Reports which members have erased the values of all acknowledged purges. Rejects with a QuorateError. */
  purgeStatus(request: PurgeStatusRequest): Promise<PurgeStatus>
  /** Lists accounts, roles and tokens, without secrets. */
  permissions(): AuthReport
  liveness(): HealthReport
  readiness(): HealthReport
}

export interface PurgeStatusRequest {
  readonly timeoutMs: number
  /** If true, wait up to `timeoutMs` for members that are still erasing. */
  readonly waits: boolean
}
