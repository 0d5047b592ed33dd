// The interface of a node for its edges, such as HTTP. Errors are QuorateErrors. Callbacks instead of promises, because
// this is the hot path.
import type { ClientCommand, KeyRange, LeaseId, LockCommand, LockKind } from '../api/commands.ts'
import type { CommandResult, KeyEntry } from '../api/command-results.ts'
import type { Account, AuthMode, ClusterRight, Role } from '../api/auth.ts'
import type { QuorateError } from '../api/errors.ts'
import type { Need } from '../api/needs.ts'
import type { MemberOrder, MembersAnswer } from '../api/documents/members.ts'
import type { PurgeStatus } from '../api/documents/purge.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../api/documents/status.ts'
import type { Origin } from '../api/origin.ts'
import type { RevisionId } from '../kv/types.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { Entry } from '../raft/index.ts'
import type { Course } from './course.ts'
import type { ChangedKeysPage, ChangedKeysQuery } from './state-ports.ts'

export type { Course, Stage } from './course.ts'
export type { ChangedKey, ChangedKeysQuery } from './state-ports.ts'

export interface ReadOptions {
  readonly consistency: 'linearizable' | 'stale'
  /** Only with `stale`. Answers TOO_STALE when the state may be older. Milliseconds. */
  readonly maxStaleMs: number | undefined
  /** Wait until this node has applied that revision. */
  readonly minRevision: number | undefined
  /** As in etcd: revisions below the floor of `advance-revision` are compacted, and retained versions are not read. */
  readonly honorsFloor?: boolean
  readonly timeoutMs: number
}

/** The state that a read was answered from. */
export interface Freshness {
  /** Of the state that was read. */
  readonly revision: number
  /** With `stale`: maximum age of the state in whole milliseconds; undefined when unknown. */
  readonly stalenessMs: number | undefined
}

export interface ReadAnswer extends Freshness {
  readonly entry: KeyEntry | undefined
}

export interface HistoryRequest {
  readonly range: KeyRange
  /** Only changes before this one; undefined: from the latest on. */
  readonly below: RevisionId | undefined
  /** Only changes of this revision and later ones. */
  readonly since: number
  readonly limit: number
  readonly wantsValues: boolean
}

export interface PastChange {
  readonly at: RevisionId
  readonly key: KeyString
  readonly isDeletion: boolean
  /** The value was purged: `value` is undefined and `bytes` is 0. */
  readonly isErased?: boolean | undefined
  /** Size of the value. */
  readonly bytes: number
  /** Only if wanted; deletions have none. */
  readonly value: Uint8Array | undefined
  readonly contentType: string
  /** 0 for a deletion. */
  readonly createRevision: number
  readonly version: number
  readonly lease: LeaseId
  /** Undefined for changes from before cluster version 5. */
  readonly origin: Origin | undefined
}

export interface HistoryAnswer extends Freshness {
  /** Newest first. */
  readonly changes: readonly PastChange[]
  /** Earlier changes are below this one; undefined at the beginning of the history. */
  readonly rest: RevisionId | undefined
  /** The history begins there. Of earlier changes, the last values of each key are known. */
  readonly compactRevision: number
  /** No deletion since this revision is missing, except those by the end of a lease. */
  readonly deletionsFrom: number
}

export type ChangedKeysResult = ChangedKeysPage & Freshness & Pick<HistoryAnswer, 'compactRevision' | 'deletionsFrom'>

/** The latest revision at a time of day. */
export interface Moment {
  readonly revision: number
  /** When it was written. Undefined before the first change. Milliseconds since 1970. */
  readonly atMs: number | undefined
}

export interface ListRequest {
  readonly range: KeyRange
  /** Maximum number of items; 0 with `countOnly`. */
  readonly limit: number
  readonly reverse: boolean
  readonly countOnly: boolean
  /** Values and origins are not needed: entries may have an empty value, and no origin. */
  readonly keysOnly?: boolean | undefined
  /** Groups keys by the first `text` after the first `offset` bytes of the key. */
  readonly separator: { readonly text: KeyString; readonly offset: number } | undefined
  /** Only these keys. A page may end before it has `limit` items. Not together with `separator`. */
  readonly matches?: ((key: KeyString) => boolean) | undefined
  /** A past revision. COMPACTED when its history is removed, BAD_PARAMETER when it is in the future. */
  readonly revision: number | undefined
}

export type ListedItem =
  | { readonly kind: 'entry'; readonly entry: KeyEntry }
  | { readonly kind: 'prefix'; readonly prefix: KeyString }

export interface ListAnswer extends Freshness {
  /** The revision of the items: the one requested, otherwise `revision`. */
  readonly listedRevision: number
  readonly items: readonly ListedItem[]
  /** Number of items; with `countOnly`, of keys in the whole range. */
  readonly count: number
  /** The part of the range that is not yet listed. */
  readonly rest: KeyRange | undefined
}

/**
 * All entries of a range at one revision. `next` returns a page of bounded size, undefined at the end. `close` once, at
 * any time.
 */
export interface EntryStream extends Freshness {
  readonly listedRevision: number
  next(): Promise<readonly ListedItem[] | undefined>
  /** Returns a function that moves the stream back to its current position. */
  mark(): () => void
  close(): Promise<void>
}

/** A change. A deletion has an entry with an empty value and version 0. */
export interface WatchEvent {
  readonly kind: 'put' | 'delete'
  readonly entry: KeyEntry
  /** Only if requested. Undefined when there was no previous entry, or it was compacted. */
  readonly previous: KeyEntry | undefined
  /** There is a previous entry, but those of this revision together exceed `previousBytesMax`. */
  readonly isPreviousOmitted?: true
}

export interface WatchRequest {
  readonly range: KeyRange
  /** First revision to deliver; undefined: from now on, determined by a read index. */
  readonly fromRevision: number | undefined
  /** Delivers the current entries first, then `onSync`, then events. Excludes `fromRevision`. */
  readonly wantsInitial: boolean
  readonly wantsPrevious: boolean
  /** Maximum size of the previous values in one revision; by default LIMITS.watchPreviousBytesMax. */
  readonly previousBytesMax?: number
  readonly only: 'put' | 'delete' | undefined
  /** The watch ends as compacted if `fromRevision` is below the floor, also when `advance-revision` sets it later. */
  readonly honorsFloor?: boolean
  /** The watch serves callers that wait for a lock, and may use the watches reserved for them. */
  readonly isForLock?: boolean
  readonly timeoutMs: number
}

/**
 * Receives the events of a watch, in order. Each of the first four methods returns false to pause delivery until
 * `resume` of the handle. Nothing follows after the last three, nor after `cancel`.
 */
export interface WatchSink {
  onInitial(items: readonly KeyEntry[]): boolean
  /** End of the initial entries. Events follow from `revision` + 1. */
  onSync(revision: number): boolean
  /** All matching events of one revision. Watchers without a filter share the array. */
  onEvents(revision: number, events: readonly WatchEvent[]): boolean
  /**
   * Everything up to this revision was delivered. Called at the start of the watch, and from time to time when idle.
   */
  onProgress(revision: number): boolean
  onCompacted(compactRevision: number): void
  /** The sink is too slow; the watch can be resumed from this revision. */
  onLagging(revision: number): void
  onFailure(error: QuorateError): void
}

export interface WatchHandle {
  resume(): void
  /** Calls `onProgress` as soon as everything that is applied by now was delivered. */
  report(): void
  cancel(): void
}

interface LeaseTimes {
  readonly lease: LeaseId
  /** The account that it belongs to. '' for none. */
  readonly account: string
  readonly ttlMs: number
  /** Time until the lease expires unless it is renewed, as estimated by this node; at least 0. */
  readonly remainingMs: number
}

export interface LeaseInfo extends LeaseTimes {
  readonly keys: readonly KeyString[]
}

/** A lease in a list of leases. Without its keys, of which there may be a million. */
export interface LeaseSummary extends LeaseTimes {
  readonly keyCount: number
}

export interface LockPlace {
  readonly token: number
  readonly lease: LeaseId
  readonly owner: string
  readonly value: Uint8Array
}

export interface LockInfo {
  readonly holder: LockPlace | undefined
  readonly queue: readonly LockPlace[]
}

/** A lock or an election that somebody holds. */
export interface HeldLock {
  readonly kind: LockKind
  readonly name: KeyString
  readonly holder: LockPlace
  /** Number of clients in its queue. */
  readonly waiting: number
  /** Time until the lease of the holder expires unless it is renewed, as estimated by this node; at least 0. */
  readonly remainingMs: number
}

/** Leases and locks in the state of this node. */
export interface CoordinationFacts {
  /** At most `max` leases, ordered by id, after the id `after` ('' for the first page). */
  leases(after: LeaseId, max: number): readonly LeaseSummary[]
  lease(id: LeaseId): LeaseInfo | undefined
  lock(kind: LockKind, name: KeyString): LockInfo
  /** At most `max` locks and elections, ordered by the tokens of their holders, after the token `after` (0 for the first page). */
  heldLocks(after: number, max: number): readonly HeldLock[]
}

/** Node, revision, term and leader, which every response names. */
export interface Vitals {
  readonly name: string
  readonly revision: number
  /** That of the state of this node. */
  readonly clusterVersion: number
  readonly term: number
  readonly leaderName: string | undefined
}

type Done<T> = (outcome: T | QuorateError) => void
/** `course` only for requests that took part in the work of the cluster. */
type MeasuredDone<T> = (outcome: T | QuorateError, course?: Course) => void

/** Tells a node from others that are reached at the same address at another time. */
export interface Identity {
  readonly name: string
  readonly clusterId: string
  /** Distinguishes clusters that were founded with the same settings. Null until the cluster version allows to change members. */
  readonly life: string | null
  /** Lost clusters that this one continues. */
  readonly lostClusters: readonly { readonly clusterId: string; readonly members: StateFacts['members'] }[]
}

/** The state after one entry of the log. */
export interface StateFacts {
  readonly term: number
  readonly index: number
  readonly revision: number
  readonly clusterVersion: number
  readonly digest: string
  readonly keys: number
  /** With the addresses of their peer ports. */
  readonly members: readonly { readonly name: string; readonly peer: string }[]
}

/** Call `close` when it was read, or is not needed any more. */
export interface StateCopy extends StateFacts {
  /** Cluster time now. */
  readonly clusterTimeMs: number
  /** Opaque, and checked by the receiver. */
  chunks(): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

/** A part of the log. */
export interface LogCopy {
  /** At least one. Applied on this node, and therefore committed. */
  readonly entries: readonly Entry[]
  /** As of the last applied entry, which is the last of `entries` unless there are too many for one part. */
  readonly state: StateFacts
  /** Cluster time now. The stamps of entries are in cluster time. */
  readonly clusterTimeMs: number
}

/** What a client presents. The token itself stays at the edge. */
export interface Credentials {
  readonly tokenId: string
  /** SHA-256 of the token, in hexadecimal digits. */
  readonly hash: string
}

/** The connection of a client. */
export interface Caller {
  readonly remoteAddress?: string | undefined
}

export interface MissingRight {
  /** '' for clients without a valid token. */
  readonly account: string
  readonly needs: Need['kind'] | 'token'
  /** The prefix of the keys or locks, or the right on the cluster. Null for `token`. */
  readonly on: string | null
  /** Requests. */
  readonly count: number
  /** Time since the last one. */
  readonly agoMs: number
}

export interface Permissions {
  readonly mode: AuthMode
  readonly roles: readonly (Role & { readonly name: string })[]
  readonly accounts: readonly (Account & { readonly name: string })[]
  readonly tokens: readonly {
    readonly id: string
    readonly account: string
    readonly note: string
    readonly createdAtMs: number
    /** Null: never. */
    readonly expiresInMs: number | null
  }[]
  /** What this node let pass in permissive mode, and would refuse. */
  readonly missing: readonly MissingRight[]
}

export interface SelfReport {
  readonly mode: AuthMode
  /** '' without a valid token. */
  readonly account: string
  readonly tokenId: string | null
  readonly roles: readonly string[]
}

export interface NodeFacade {
  vitals(): Vitals
  /** Calls back exactly once. A refusal by the state machine is a result, not an error. */
  write(command: ClientCommand, timeoutMs: number, done: MeasuredDone<CommandResult>): void
  /** Calls back exactly once, possibly before it returns. */
  read(key: KeyString, options: ReadOptions, done: MeasuredDone<ReadAnswer>): void
  /** The key at a past revision. COMPACTED if that is no longer known. */
  readPast(key: KeyString, revision: number, options: ReadOptions, done: Done<ReadAnswer>): void
  list(request: ListRequest, options: ReadOptions, done: Done<ListAnswer>): void
  history(request: HistoryRequest, options: ReadOptions, done: Done<HistoryAnswer>): void
  /** The keys of a range that were written or deleted after a revision, in key order. Reads no values. */
  changedKeys(query: ChangedKeysQuery, options: ReadOptions, done: Done<ChangedKeysResult>): void
  /** The revision that was current at a time of day, in milliseconds since 1970. */
  revisionAt(atMs: number, options: ReadOptions, done: Done<Freshness & Moment>): void
  stream(request: ListRequest, options: ReadOptions, done: Done<EntryStream>): void
  /** Reads leases and locks. `look` is called once the read is confirmed, and must be synchronous. */
  inspect<T>(
    options: ReadOptions,
    look: (facts: CoordinationFacts) => T,
    done: Done<Freshness & { readonly found: T }>,
  ): void
  /** Estimated time until the lease expires; undefined when it does not exist. Milliseconds. */
  leaseTtlMs(lease: LeaseId): number | undefined
  watch(request: WatchRequest, sink: WatchSink): WatchHandle
  /**
   * Queues for a lock and waits until it is held. After `waitMs` the place in the queue is released and the result is
   * `locked`.
   */
  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>): { abandon(): void }
  /**
   * Calls back with the current holder, but not before this returns, and again whenever the holder or its value
   * changes; undefined when nobody holds the lock. `onFailure` ends it. Throws OVERLOADED.
   */
  observe(
    kind: LockKind,
    name: KeyString,
    onHolder: (holder: LockPlace | undefined, revision: number) => void,
    onFailure: (error: QuorateError) => void,
  ): {
    cancel(): void
  }
  /** Digest of the live state at `appliedIndex`. */
  digest(): {
    readonly digest: string
    readonly appliedIndex: number
    readonly revision: number
    readonly version: number
  }
  identity(): Identity
  /** A copy with everything that was acknowledged before the call. Rejects with a QuorateError. */
  copyState(timeoutMs: number): Promise<StateCopy>
  status(): NodeStatus
  /**
   * The leader's view of the cluster. Without a leader, this node's view, with null for unknown values. Rejects with a
   * QuorateError.
   */
  cluster(): Promise<ClusterStatus>
  /** Raises the cluster version, unless told as far as the leader can; resolves with the one that holds then. Rejects with a QuorateError. */
  raiseClusterVersion(to: number | undefined, without: readonly string[]): Promise<number>
  /** Carries out an order about members. Rejects with a QuorateError. */
  changeMembers(order: MemberOrder, timeoutMs: number): Promise<MembersAnswer>
  /** Transfers leadership to the named member, or to the most up-to-date one. Rejects with a QuorateError. */
  transferLeadership(to: string | undefined): Promise<void>
  /** Which members have erased the values of all acknowledged purges. Rejects with a QuorateError. */
  purgeStatus(request: PurgeStatusRequest): Promise<PurgeStatus>
  /** Accounts, roles and tokens, without anything that is secret. */
  permissions(): Permissions
  /**
   * Rejects if the caller lacks the right, or without one: an account. For what is not of this interface, such as metrics, and before the
   * methods that answer at once: they know only tokens that have reached this node.
   */
  admit(right?: ClusterRight): Promise<void>
  /** Rejects unless the caller may write all keys of these ranges. Writes nothing. */
  admitWrites(ranges: readonly KeyRange[]): Promise<void>
  /** Who the caller is. */
  self(): Promise<SelfReport>
  /** The edge does not let this caller in: for the audit trail. Only of a node for one client. */
  refused?(error: QuorateError): void
  /**
   * Checks permissions for data that the protocol adapter shares between clients. Throws if this node's state denies
   * one of them. Otherwise calls `onDenied` when one is revoked, until the returned function is called. Absent on a
   * node that does not check permissions.
   */
  guard?(needs: readonly Need[], onDenied: (error: QuorateError) => void): () => void
  liveness(): HealthReport
  readiness(): HealthReport
}

export interface PurgeStatusRequest {
  readonly timeoutMs: number
  /** Waits up to `timeoutMs` while a member is erasing. */
  readonly waits: boolean
}
