// Types of the state machine: revisions, pointers, records, and its interfaces to the node and the state store. Keys
// are `KeyString`s, which have one code unit per byte and therefore sort like bytes.
import type { Account, AuthMode, Role, TokenRecord } from '../api/auth.ts'
import type { Command, ExpireCommand, Fence, KeyRange, LeaseId, LockKind, SessionId } from '../api/commands.ts'
import type { CommandResult } from '../api/command-results.ts'
import type { ChangeMetadata } from '../api/change-metadata.ts'
import type { GroupTag } from '../api/log-entries.ts'
import type { PermissionSet } from '../api/permission-set.ts'
import type { StoreCatalog } from '../api/stores.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { Hash64 } from '../lib/hash.ts'

/** The store's revision. It starts at 1 and increases by one with each write. */
export type Revision = number

/** Identifies a change. The changes of a transaction share a revision and are numbered by `sub`, starting at 0. */
export interface RevisionId {
  readonly revision: Revision
  readonly sub: number
}

/** A key's latest change without its value (keyspace `k`). It holds everything that the next change needs. */
export interface KeyPointer {
  /** The position of the latest change. */
  readonly at: RevisionId
  readonly createRevision: Revision
  /** 1 when the key is created, incremented by each later change. 0 for a tombstone. */
  readonly version: number
  /** The number of changes to the key, including deletions. This is the change's position in the skip list. */
  readonly changes: number
  readonly isTombstone: boolean
  /**
   * True if the record has no content type and no lease, so that a keys-only listing need not read it. Always false
   * before cluster version 5.
   */
  readonly isPlain: boolean
  /** The skip list targets of this change v, newest first, starting with `v & (v - 1)`. See history/skip-list.ts. */
  readonly skips: readonly RevisionId[]
  /**
   * The record's hash, which the next change subtracts from the digest without reading the value. Zero for a tombstone.
   */
  readonly digest: Hash64
  /** Cluster time of the change in seconds. Undefined for a tombstone and before cluster version 5. */
  readonly sinceS: number | undefined
  /** The weight of the value as a retained version. Undefined for a tombstone and before cluster version 5. */
  readonly weight: number | undefined
  /**
   * The key's retained versions, if any. A tombstone has them only if the deletion is retained. Compaction does not
   * remove such a tombstone.
   */
  readonly retained: RetainedVersions | undefined
  /** Set if the key's lease was created as a timer, even while several keys share that lease. */
  readonly timer: TimerNumber | undefined
}

/** Timers are numbered from 1 in the order of their creation. See tables/timer-rows.ts. */
export type TimerNumber = number

/** The lease of one key with a TTL, which is stored on disk. */
export interface KeyTimer {
  readonly key: KeyString
  readonly ttlMs: number
  readonly expiresAtMs: number
  /** The account that owns the lease, or ''. */
  readonly account: string
}

export interface TimerTotals {
  readonly lastNumber: TimerNumber
  readonly count: number
  /** The contribution of all timers to the digest. A node does not read their rows when it starts. */
  readonly digest: Hash64
  /** The cluster time of the latest restore at cluster version 10, or 0. */
  readonly restoredAtMs: number
}

/** A key's most recent values before the current one. See history/retained-versions.ts. */
export interface RetainedVersions {
  readonly count: number
  /** Total weight of the versions. */
  readonly weight: number
  /** The revision of the oldest version. */
  readonly from: Revision
  /** The revision that replaced the newest version. */
  readonly end: Revision
  /**
   * The encoded versions, oldest first. Each has its weight and flags, its distance from the previous version (if not
   * zero), its lifetime in revisions, and its sub-revision (if not zero).
   */
  readonly bytes: Uint8Array
}

/** The effect of a change on the retained versions of its key. */
export interface RetentionStep {
  /** Whether the value that the change replaces is retained. */
  readonly keepsReplaced: boolean
  /** The evicted versions, oldest first. */
  readonly left: readonly RevisionId[]
}

/** A complete change (keyspace `z`). A deletion has no value. */
export interface KeyRecord {
  readonly at: RevisionId
  readonly key: KeyString
  readonly value: Uint8Array | undefined
  /** The media type. The empty string means application/octet-stream. */
  readonly contentType: string
  readonly createRevision: Revision
  readonly version: number
  /** The lease that the key is attached to, or ''. */
  readonly lease: string
  readonly predecessor: (RevisionId & { readonly isTombstone: boolean }) | undefined
  /** The position of the key's change number `v & (v - 1)`, where v is the number of this change. */
  readonly skip: RevisionId | undefined
  readonly origin: ChangeMetadata | undefined
  /** Undefined if the change neither retains the value that it replaces nor evicts a version. */
  readonly retentionStep: RetentionStep | undefined
}

export interface KeyChange {
  readonly pointer: KeyPointer
  readonly record: KeyRecord
}

/** The two sums of the digest, over the current state and over all changes ever made. See digest.ts. */
export interface Digest {
  readonly live: Hash64
  readonly history: Hash64
}

/** The replicated metadata (keyspace `m`). It is the same on all nodes that have applied the same index. */
export interface KvMeta {
  readonly term: number
  readonly index: number
  readonly clusterTimeMs: number
  readonly revision: Revision
  /** The lowest revision that can be read or watched. 0 before the first compaction. */
  readonly compactRevision: Revision
  readonly clusterVersion: number
  readonly digest: Digest
  /** Number of existing keys. */
  readonly liveKeys: number
  /** The last fencing token issued. Tokens increase across all locks and are never reused. */
  readonly lastToken: number
  readonly retained: RetentionMarks
  /** Undefined until the first `advance-revision` command. */
  readonly advance?: RevisionAdvance | undefined
}

/** The combined effect of all `advance-revision` commands. See history/revision-gaps.ts. */
export interface RevisionAdvance {
  /** Lower revisions may have been issued by another store, so the etcd API reports them as compacted. */
  readonly floor: Revision
  /** The skipped revisions. Each gap covers (`after`, `through`]. Gaps are ascending and never adjacent. */
  readonly gaps: readonly { readonly after: Revision; readonly through: Revision }[]
}

/**
 * Records what is still known about revisions below the compact revision. Before cluster version 5, compaction discards
 * everything about them.
 */
export interface RetentionMarks {
  /** Versions that were replaced up to this revision have been discarded. */
  readonly forgottenBelow: Revision
  /** All deletions from this revision on are known, apart from those caused by lease removal. */
  readonly deletionsFrom: Revision
  /** The latest deletion that was not caused by lease removal. */
  readonly lastDeletion: Revision
  /** Total weight of the retained versions of all keys changed after `weighedFrom`. */
  readonly weight: number
  /**
   * The store's revision when an explicit compaction last discarded all retained versions. It is 0 if no version has
   * ever been discarded.
   */
  readonly weighedFrom: Revision
  /** From cluster version 6, deletions are recorded here and `lastDeletion` no longer changes. Undefined if empty. */
  readonly deletions?: readonly DeletionGroup[] | undefined
}

/** The deletions of all keys with one prefix. See history/deletion-index.ts. */
export interface DeletionGroup {
  readonly prefix: KeyString
  /** Total weight of the retained deletions. */
  readonly weight: number
  /** The revision range in which deletions were not retained. Both are 0 if all deletions were retained. */
  readonly firstLost: Revision
  readonly lastLost: Revision
}

/**
 * The key of a row, with one code unit per byte. The first byte is the keyspace: leases (`l`), sessions and idempotency
 * keys (`s`), locks and elections (`q`), or timers (`t`). The state store interprets only the rows of timers.
 */
export type RowKey = string

/**
 * Identifies a row to the state store. Pass the same object for every write of a row, so that the store can skip the
 * disk for rows that are removed soon.
 */
export interface StateRow {
  readonly key: RowKey
  /** Private to the state store: the position of the row's last change. Initially -1. */
  notedAt: number
}

/**
 * A row as the tables load it. If `stored` is given, it describes the row on disk, and `value` is only the part that
 * stays in memory (tables/stored-results.ts).
 */
export type LoadedRow = readonly [
  key: RowKey,
  value: Uint8Array,
  stored?: { readonly share: Hash64; readonly sizeBytes: number },
]

/** A range to prefetch: the pointers of its existing keys. */
export interface RangeRead {
  readonly range: KeyRange
  readonly reverse: boolean
  /** Maximum number of keys, from the low end or, with `reverse`, from the high end. */
  readonly keysMax: number
}

/** A range whose existing keys are counted. */
export interface CountedRange {
  readonly range: KeyRange
  /** The count stops at this number, which bounds its cost. */
  readonly keysMax: number
}

/** The synchronous view of the state store that apply uses. It returns only data that has been prefetched. */
export interface KvState {
  /** Returns undefined if the key has no history or its tombstone has been removed. Throws if it was not prefetched. */
  pointer(key: KeyString): KeyPointer | undefined
  /** The record of the key's latest change. Throws if it was not prefetched. */
  latestRecord(key: KeyString): KeyRecord | undefined
  /**
   * Up to `keysMax` keys that existed when `read` was prefetched, in read order. Their pointers are available too.
   * Throws if this exact `read` object was not prefetched.
   */
  keysOf(read: RangeRead): readonly KeyString[]
  /**
   * The number of keys that existed when `counted` was prefetched, or its `keysMax` if that is lower. Throws unless
   * this exact object is the latest count that was prefetched.
   */
  countOf(counted: CountedRange): number
  /** The row as it was before this entry. Undefined unless the latest prefetch of rows included it. */
  row(key: RowKey): Uint8Array | undefined
  /** The timer as it was before this entry. Throws unless the latest prefetch of timers included it. */
  timer(number: TimerNumber): KeyTimer | undefined
  /** Whether the entry has written so much that it must request a flush. */
  readonly isFull: boolean
  /** Allows the store to drop all prefetched keys and ranges. */
  release(): void
  put(change: KeyChange): void
  /**
   * Writes a row, or removes it if `value` is undefined. `isNew` means that the row was not stored before. If such a
   * row is removed before the next flush, it never has to be written to disk. The caller must not modify `value`
   * afterwards.
   */
  putRow(row: StateRow, value: Uint8Array | undefined, isNew: boolean): void
}

/** A key that exists in a snapshot. */
export interface SnapshotKey {
  readonly key: KeyString
  /** Only its revisions, version, weight and timer are those of the snapshot. The other fields may be newer. */
  readonly pointer: KeyPointer
  /** May be undefined unless it was requested. */
  readonly lease: LeaseId | undefined
}

/** The data to prefetch before the next commands are executed. */
export interface ReadSet {
  readonly pointers: readonly KeyString[]
  readonly records: readonly KeyString[]
  readonly ranges: readonly RangeRead[]
  /** Rows that existed before this entry. */
  readonly rows?: readonly RowKey[]
  readonly count?: CountedRange
  /** These need not exist. */
  readonly timers?: readonly TimerNumber[] | undefined
}

/**
 * What an execution needs before it can continue: a prefetch, a pause that lets the node do other work, or a flush of
 * its writes. After a flush, the records of the written keys must be prefetched again.
 */
export type StepRequest = ReadSet | 'pause' | 'flush'

/** The entry that is being applied. */
export interface ApplyContext {
  readonly index: number
  readonly clusterTimeMs: number
  /** The cluster version before the entry. Released rules depend on it. */
  readonly clusterVersion: number
  /** The cluster version before the command, which an earlier command of the entry may have raised. */
  readonly currentVersion: number
}

/** Term and index of an entry. */
export interface AppliedId {
  readonly term: number
  readonly index: number
}

/** A lock or election whose holder, or the holder's value, has changed. */
export interface LockChange {
  readonly kind: LockKind
  readonly name: KeyString
}

/**
 * The size of the key names that this node can return in a result of the group. It is 0 if no client of this node can
 * be waiting for the group, whose results then omit their key-value entries. A result that exceeds it has the
 * field `isIncomplete`. It never affects the state.
 */
export type AwaitedBytes = (tag: GroupTag) => number

/** The effects of an entry. */
export interface EntryEffects {
  /** The results of the commands, one list for each group. */
  readonly results: readonly (readonly CommandResult[])[]
  /** All changes, in order. */
  readonly changes: readonly KeyChange[]
  /** The size of the changes that are missing from the end of `changes`, because they were too large to hold. */
  readonly omittedBytes: number
  /** Lists each lock at most once. */
  readonly lockChanges: readonly LockChange[]
  readonly meta: KvMeta
}

/**
 * Executes one entry in steps. Perform the request that `next` returns, then call `execute`. Repeat until `next`
 * returns undefined, then call `finish`.
 */
export interface Execution {
  /** The request for the next step, or undefined after the last command. */
  next(): StepRequest | undefined
  /** Executes the commands of this step. */
  execute(): void
  /** Writes the rows and returns the effects of the entry. */
  finish(): EntryEffects
}

export interface LeaseState {
  readonly lease: LeaseId
  /** The account that owns the lease, or ''. */
  readonly account: string
  readonly ttlMs: number
  /** Expiry in cluster time. */
  readonly expiresAtMs: number
  readonly keyCount: number
  /** The keys in byte order. Each access sorts them, and there can be up to 50,000. */
  readonly keys: readonly KeyString[]
}

export type LeaseFilter = (lease: { readonly account: string; readonly isPrivate: boolean }) => boolean

/** What a lease keeps alive. */
export interface LeaseContents {
  readonly account: string
  /** Whether a write with a TTL has created it. */
  readonly isPrivate: boolean
  /** In no particular order. */
  readonly keys: Iterable<KeyString> & { readonly size: number }
  /** Its entry in the queue of a lock or an election. */
  readonly contender: { readonly name: KeyString } | undefined
}

/** An entry in a lock's queue. The first entry is the holder. */
export interface QueueEntryState {
  readonly token: number
  readonly lease: LeaseId
  readonly owner: string
  readonly value: Uint8Array
}

/** A lock or election that is currently held. */
export interface HeldLockState {
  readonly kind: LockKind
  readonly name: KeyString
  readonly holder: QueueEntryState
  /** The number of waiters. */
  readonly waiting: number
}

/** A queue entry as it is stored. It must not be kept, because it changes in place. */
export interface LiveQueueEntry extends Omit<QueueEntryState, 'lease'> {
  readonly kind: LockKind
  readonly name: KeyString
  readonly lease: { readonly id: LeaseId; readonly account: string }
}

/** Accounts and roles by name, and tokens by id. */
export interface AuthState {
  readonly mode: AuthMode
  /** The log index of the latest change that revoked permissions. */
  readonly revision: number
  /** A local counter that increases with each change. It is not replicated. */
  readonly changes: number
  readonly roles: ReadonlyMap<string, Role>
  readonly accounts: ReadonlyMap<string, Account>
  readonly tokens: ReadonlyMap<string, TokenRecord>
  permissionsOf(account: string): PermissionSet
  /** The first expiry of a token after this cluster time. */
  nextExpiryAfter(timeMs: number): number | undefined
}

/** The node's read-only view of leases, locks and sessions. Any entry may change them. */
export interface CoordinationState {
  lease(id: LeaseId): LeaseState | undefined
  allLeases(): Iterable<LeaseContents>
  leaseContents(id: LeaseId): LeaseContents | undefined
  /** Up to `max` leases with an id above `after`, ordered by id. Timers are never included. */
  leases(after?: LeaseId, max?: number, filter?: LeaseFilter): readonly LeaseState[]
  /** The timer to read from the state store for this id. Undefined if the lease is in memory, or cannot exist. */
  timerOf(id: LeaseId): TimerNumber | undefined
  readonly timerTotals: TimerTotals
  /** `queue` lists the waiters, starting with the next holder. Those that were passed over come last. */
  lock(
    kind: LockKind,
    name: KeyString,
  ): { readonly holder: QueueEntryState | undefined; readonly queue: readonly QueueEntryState[] }
  /** Up to `max` locks and elections whose holder has a token above `after`, ordered by that token. */
  heldLocks(after: number, max: number, matches?: (name: KeyString) => boolean): readonly HeldLockState[]
  /**
   * Whether the key is attached to a lease that a client was granted, as opposed to the private lease that implements a
   * key's TTL.
   */
  hasGrantedLease(key: KeyString): boolean
  /** Whether the lease belongs to the holder of a lock or an election, and that holder has claimed its turn. */
  holdsLock(id: LeaseId): boolean
  /** The holder and the waiters of one lock or election, without those that were passed over. Nothing is copied. */
  liveQueue(kind: LockKind, name: KeyString): readonly LiveQueueEntry[]
  /** The same for all that are held, in any order. */
  liveQueues(): Iterable<readonly LiveQueueEntry[]>
  liveEntryOf(lease: LeaseId): LiveQueueEntry | undefined
  /** Whether the fence's token holds its lock or election. */
  isHeld(fence: Fence, clusterVersion: number): boolean
  session(
    id: SessionId,
  ): { readonly expiresAtMs: number; readonly ttlMs: number; readonly acknowledgedBelow: number } | undefined
  readonly leaseCount: number
  readonly sessionCount: number
  idempotencyKeyCount(clusterTimeMs: number): number
  readonly auth: AuthState
  readonly catalog: StoreCatalog
  /** The earliest expiry of a lease, a session or an unclaimed turn, in cluster time. */
  readonly nextExpiryMs: number | undefined
  /**
   * Builds an `expire` command for the leases and sessions that have expired by this cluster time, up to the limits of
   * one command. Returns undefined if nothing has expired.
   */
  due(clusterTimeMs: number): ExpireCommand | undefined
  /** If the tables take more than `bytesMax` of memory and the command would enlarge them, names what fills them. */
  excessOf(command: Command, bytesMax: number, clusterVersion: number): string | undefined
  /** Whether another session fits, if the tables may use `bytesMax` of memory. */
  hasMemoryForSession(bytesMax: number): boolean
  hasStoredResult(command: Command, clusterTimeMs: number): boolean
  /**
   * The stored result of a retry that must not enter the log again, because it may contain a purged value. This may be
   * called in the middle of an entry.
   */
  resultOfPurgedRetry(command: Command, clusterTimeMs: number): CommandResult | undefined
}
