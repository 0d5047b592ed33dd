// The types of the state machine: revisions, pointers, records, and the interfaces between it, the node and the state store.
// Keys are `KeyString`s: one code unit for each byte, so that they order like bytes.
import type { Account, AuthMode, Role, TokenRecord } from '../api/auth.ts'
import type { ExpireCommand, KeyRange, LeaseId, LockKind, SessionId } from '../api/commands.ts'
import type { CommandResult } from '../api/command-results.ts'
import type { Origin } from '../api/origin.ts'
import type { Rights } from '../api/rights.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { Hash64 } from '../lib/hash.ts'
import type { Past, PastStep } from './past.ts'

/** The revision of the store: each change raises it by one. A new store has revision 1. */
export type Revision = number

/** Identifies a change. The changes of a transaction share a revision, and are numbered by `sub` from 0. */
export interface RevisionId {
  readonly revision: Revision
  readonly sub: number
}

/** A key's latest change without its value (keyspace `k`): all that the next change needs to know. */
export interface KeyPointer {
  /** The latest change. */
  readonly at: RevisionId
  readonly createRevision: Revision
  /** 1 when the key is created, plus 1 for each change since. 0 for a tombstone. */
  readonly version: number
  /** Number of the change in the key's history, including deletions: its position in the skip list. */
  readonly changes: number
  readonly isTombstone: boolean
  /** The record has neither content type nor lease, so a listing of keys need not read it. Unknown before cluster version 5. */
  readonly isPlain: boolean
  /** The changes that the skip list reaches from this one, newest first: `v & (v - 1)`, and so on. See skip-list.ts. */
  readonly skips: readonly RevisionId[]
  /** The record's share of the digest. The next change subtracts it without reading the value. Zero for a tombstone. */
  readonly digest: Hash64
  /** Cluster time of the change in seconds. Undefined for a tombstone and before cluster version 5. */
  readonly sinceS: number | undefined
  /** What the value will count in the past of its key. Undefined as `sinceS`. */
  readonly weight: number | undefined
  /** Undefined if it is empty. A tombstone has one if the deletion is retained; compaction then does not remove it. */
  readonly past: Past | undefined
}

/** A complete change (keyspace `z`). A deletion has no value. */
export interface KeyRecord {
  readonly at: RevisionId
  readonly key: KeyString
  readonly value: Uint8Array | undefined
  /** Media type. '' stands for application/octet-stream. */
  readonly contentType: string
  readonly createRevision: Revision
  readonly version: number
  /** The lease whose end deletes the key. '' for none. */
  readonly lease: string
  readonly predecessor: (RevisionId & { readonly isTombstone: boolean }) | undefined
  /** The key's change number `v & (v - 1)`, where v is the number of this change. */
  readonly skip: RevisionId | undefined
  readonly origin: Origin | undefined
  /** Undefined if the change replaces its predecessor for good, and does nothing else to the past of its key. */
  readonly pastStep: PastStep | undefined
}

export interface Change {
  readonly pointer: KeyPointer
  readonly record: KeyRecord
}

/** The two sums of the digest: of the current state, and of all changes ever made. See digest.ts. */
export interface Digest {
  readonly live: Hash64
  readonly history: Hash64
}

/** The replicated metadata (keyspace `m`). Equal on all nodes that have applied the same index. */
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
  /** The last assigned fencing token. Tokens grow over all locks and are never reused. */
  readonly lastToken: number
  readonly past: PastMarks
  /** Undefined until the first `advance-revision` command. */
  readonly advance?: RevisionAdvance | undefined
}

/** The combined effect of all `advance-revision` commands. See revision-gaps.ts. */
export interface RevisionAdvance {
  /** Lower revisions may have been issued by another store, so the etcd API reports them as compacted. */
  readonly floor: Revision
  /** Skipped revisions, which have no changes: those above `after` and up to `through`. Ascending and not adjacent. */
  readonly gaps: readonly { readonly after: Revision; readonly through: Revision }[]
}

/** What is known of the time before the compact revision. Before cluster version 5 it is nothing. */
export interface PastMarks {
  /** Values that were replaced up to this revision are forgotten. */
  readonly forgottenBelow: Revision
  /** All deletions from this revision on are known. Those by the end of a lease do not count. */
  readonly deletionsFrom: Revision
  /** The latest deletion of this kind. */
  readonly lastDeletion: Revision
  /** The weight of the pasts of all keys that were changed after `weighedFrom`. */
  readonly weight: number
  /** The revision of the store when all pasts were last forgotten, by order. 0: no value ever was. */
  readonly weighedFrom: Revision
  /** From cluster version 6, deletions are recorded here and `lastDeletion` no longer changes. Undefined if empty. */
  readonly deletions?: readonly DeletionGroup[] | undefined
}

/** The deletions of all keys with one prefix. See deletion-index.ts. */
export interface DeletionGroup {
  readonly prefix: KeyString
  /** Of the retained deletions. */
  readonly weight: number
  /** The revisions between which deletions were not retained. Both are 0 if all were. */
  readonly firstLost: Revision
  readonly lastLost: Revision
}

/**
 * The key of a row, one code unit for each byte. The first one is the keyspace: leases (`l`), sessions and idempotency keys (`s`), locks and
 * elections (`q`). The state store does not interpret the rest.
 */
export type RowKey = string

/** Identifies a row to the state store. Rows that may soon be removed must always be given as the same object. */
export interface StateRow {
  readonly key: RowKey
  /** Used by the state store only: the position of the row's last change. Initially -1. */
  notedAt: number
}

/** A range to fetch: the pointers of its existing keys, and with `wantsRecords` their records. */
export interface RangeRead {
  readonly range: KeyRange
  readonly reverse: boolean
  /** Maximum number of keys, from the low end or, with `reverse`, from the high end. */
  readonly keysMax: number
  readonly wantsRecords: boolean
}

/** The synchronous interface of the state store for the execution of an entry. It only returns what has been fetched before. */
export interface KvState {
  /** The pointer. Undefined if the key has no history, or if its tombstone has been removed. Throws if it was not fetched. */
  pointer(key: KeyString): KeyPointer | undefined
  /** The record of the key's latest change. Throws if it was not fetched. */
  latestRecord(key: KeyString): KeyRecord | undefined
  /**
   * The keys that existed when `read` was fetched, in its order, at most `keysMax`. Their pointers, and with `wantsRecords` their records, have
   * been fetched, too. Throws if `read`, compared by identity, was not fetched.
   */
  keysOf(read: RangeRead): readonly KeyString[]
  put(change: Change): void
  /**
   * Writes a row, or removes it if `value` is undefined. `isNew`: the state did not have the row, so it need not reach the disk if it is soon
   * removed. The caller must not change `value` afterwards.
   */
  putRow(row: StateRow, value: Uint8Array | undefined, isNew: boolean): void
}

/** Reads of commands, to be fetched before their execution. */
export interface ReadSet {
  readonly pointers: readonly KeyString[]
  readonly records: readonly KeyString[]
  readonly ranges: readonly RangeRead[]
}

/** What must happen before an execution goes on: a fetch, or a pause for other work of the node. */
export type Wanted = ReadSet | 'pause'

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

/** The effects of an entry. */
export interface Applied {
  /** The results of the commands, one list for each group. */
  readonly results: readonly (readonly CommandResult[])[]
  /** All changes, in their order. */
  readonly changes: readonly Change[]
  /** Each lock at most once. */
  readonly lockChanges: readonly LockChange[]
  readonly meta: KvMeta
}

/** The execution of one entry in steps: do what `next` returns, then call `execute`, until `next` returns undefined. Then call `finish`. */
export interface Execution {
  /** What the next commands need. Undefined after the last command. */
  next(): Wanted | undefined
  /** Executes the commands of this step. */
  execute(): void
  /** Writes the rows and returns the effects of the entry. */
  finish(): Applied
}

export interface LeaseState {
  readonly lease: LeaseId
  /** The account that it belongs to. '' for none. */
  readonly account: string
  readonly ttlMs: number
  /** The end, in cluster time. */
  readonly expiresAtMs: number
  readonly keyCount: number
  /** The keys in byte order. Each access sorts up to 50,000 of them. */
  readonly keys: readonly KeyString[]
}

/** A place in the queue of a lock. The first one is the holder's. */
export interface LockPlaceState {
  readonly token: number
  readonly lease: LeaseId
  readonly owner: string
  readonly value: Uint8Array
}

/** A lock or an election that somebody holds. */
export interface HeldLockState {
  readonly kind: LockKind
  readonly name: KeyString
  readonly holder: LockPlaceState
  /** Places behind the holder. */
  readonly waiting: number
}

/** Accounts, roles and tokens by their names and ids. */
export interface AuthState {
  readonly mode: AuthMode
  /** The last entry that took rights away. */
  readonly revision: number
  /** Grows with each change while the node runs. */
  readonly changes: number
  readonly roles: ReadonlyMap<string, Role>
  readonly accounts: ReadonlyMap<string, Account>
  readonly tokens: ReadonlyMap<string, TokenRecord>
  rightsOf(account: string): Rights
}

/** Read access of the node to leases, locks and sessions. Each entry may change them. */
export interface CoordinationState {
  lease(id: LeaseId): LeaseState | undefined
  /** The leases with an id above `after`, in the order of their ids, at most `max`. */
  leases(after?: LeaseId, max?: number): readonly LeaseState[]
  /** `queue`: the waiting places, the next holder first. */
  lock(
    kind: LockKind,
    name: KeyString,
  ): { readonly holder: LockPlaceState | undefined; readonly queue: readonly LockPlaceState[] }
  /** Locks and elections whose holders have tokens above `after`, in the order of these tokens, at most `max`. */
  heldLocks(after: number, max: number): readonly HeldLockState[]
  /** Whether the key is attached to a lease other than that of a time to live. */
  hasGrantedLease(key: KeyString): boolean
  session(id: SessionId): { readonly expiresAtMs: number } | undefined
  readonly leaseCount: number
  readonly sessionCount: number
  readonly auth: AuthState
  /** The earliest expiry of a lease or session, in cluster time. */
  readonly nextExpiryMs: number | undefined
  /** The command to expire what is due at this cluster time, up to the limits of one command. Undefined if nothing is due. */
  due(clusterTimeMs: number): ExpireCommand | undefined
}
