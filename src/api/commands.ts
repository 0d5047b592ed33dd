// Types of the commands that the state machine executes. They are shared by the HTTP server, the node, the state
// machine and the client, and encoded by codec/command-codec.ts.
import type { KeyString } from '../lib/bytes.ts'
import type { AuthChange } from './auth.ts'
import type { StoreCatalog } from './stores.ts'
import type { ChangeAnnotation } from './change-metadata.ts'

/** A positive int64 as 16 lower-case hexadecimal digits. The empty string means no lease. */
export type LeaseId = string

/** 16 lower-case hexadecimal digits. */
export type SessionId = string

/** A half-open range of keys in byte order, unbounded if `to` is undefined. A single key is [key, key + '\0'). */
export interface KeyRange {
  readonly from: KeyString
  readonly to: KeyString | undefined
}

/** A write's precondition on the modRevision of its key. An absent key has modRevision 0. */
export type Condition =
  | { readonly kind: 'none' }
  | { readonly kind: 'revision'; readonly revision: number }
  | { readonly kind: 'exists' }
  /** Represents an entity tag that is well-formed but is not a revision. This condition always fails. */
  | { readonly kind: 'never' }

export const NO_CONDITION: Condition = { kind: 'none' }

/**
 * A fence makes a write conditional on a fencing token. The write is rejected unless the token holds the named lock.
 * From cluster version 6, the token may instead be the leader of the election with that name.
 */
export interface Fence {
  readonly lock: KeyString
  readonly token: number
}

/** Identifies a write so that a retry is not applied twice (Raft dissertation, §6.3). */
export type DedupId =
  | {
      readonly kind: 'session'
      readonly session: SessionId
      /** Starts at 1. Writes may arrive in any order. */
      readonly sequence: number
      /** The client has received the results of all lower sequence numbers and will not retry them. */
      readonly acknowledgedBelow: number
    }
  | {
      readonly kind: 'key'
      /** The Idempotency-Key, with one code unit per byte. */
      readonly key: string
      /** A hash of the method, target, conditions and body, as 16 hex digits. */
      readonly fingerprint: string
    }

/** Fields shared by all client commands that can be deduplicated. */
interface Retryable {
  readonly dedup?: DedupId
  readonly annotation?: ChangeAnnotation
}

export interface PutCommand extends Retryable {
  readonly op: 'put'
  readonly key: KeyString
  readonly value: Uint8Array
  /** The empty string means application/octet-stream. At most 255 bytes, with one code unit per byte. */
  readonly contentType: string
  readonly condition: Condition
  /** Whether the result includes the replaced entry. */
  readonly wantsPrevious: boolean
  /** The key is deleted when this lease expires or is revoked. Mutually exclusive with `ttlMs`. */
  readonly lease?: LeaseId
  /** The key is deleted after this time. It is attached to a private lease. */
  readonly ttlMs?: number
  /** The key must exist, and keeps its lease, if it has one. Mutually exclusive with `lease` and `ttlMs`. */
  readonly keepsTtl?: boolean
  readonly fence?: Fence
}

export interface DeleteCommand extends Retryable {
  readonly op: 'delete'
  readonly key: KeyString
  readonly condition: Condition
  readonly wantsPrevious: boolean
  readonly fence?: Fence
}

/** Deletes all keys of a range in one revision. */
export interface DeleteRangeCommand extends Retryable {
  readonly op: 'delete-range'
  readonly range: KeyRange
  readonly fence?: Fence
}

/** Adds to a decimal int64. An absent key counts as 0. The key keeps its content type and lease. */
export interface AddCommand extends Retryable {
  readonly op: 'add'
  readonly key: KeyString
  readonly by: bigint
  readonly condition: Condition
  /** Inclusive bounds on the sum. Both are checked, so front ends pass only those that `boundToward` returns. */
  readonly min?: bigint
  readonly max?: bigint
  /** The TTL that the key gets if this command creates it. */
  readonly ttlMs?: number
  readonly fence?: Fence
}

/** Restarts or replaces the TTL of a key. A missing key is a result, not a rejection. */
export interface TouchCommand extends Retryable {
  readonly op: 'touch'
  readonly key: KeyString
  readonly condition: Condition
  /** Writes the key with this TTL, or with none if it is Infinity. Otherwise the TTL restarts, without a revision. */
  readonly newTtlMs?: number
  readonly fence?: Fence
}

/**
 * Appends to a value. An absent key counts as empty. The key keeps its content type and lease. Returns a put result.
 */
export interface AppendCommand extends Retryable {
  readonly op: 'append'
  readonly key: KeyString
  readonly value: Uint8Array
  readonly condition: Condition
  readonly fence?: Fence
}

export type CompareOperator = '=' | '!=' | '<' | '>'

/**
 * A comparison in a transaction, which clients create with `when`. On a range, it must hold for every key. A range
 * without keys is compared as if it were one missing key. @opaque
 */
export type Compare = {
  readonly range: KeyRange
  readonly operator: CompareOperator
} & (
  | { readonly target: 'version' | 'createRevision' | 'modRevision'; readonly operand: number }
  | { readonly target: 'value'; readonly operand: Uint8Array }
  | { readonly target: 'lease'; readonly operand: LeaseId }
)

/** A read inside a transaction. It sees the effects of the operations before it. */
export interface TxnGet {
  readonly op: 'get'
  readonly range: KeyRange
  /** Maximum number of entries. */
  readonly limit: number
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly countOnly: boolean
}

/** A sorted and filtered read inside a transaction. The count in its result covers the whole range. */
export interface FindOperation {
  readonly op: 'find'
  readonly range: KeyRange
  readonly order: 'key' | 'version' | 'createRevision' | 'modRevision' | 'value'
  readonly descending: boolean
  /** Inclusive bounds on createRevision and modRevision. 0 means unbounded. */
  readonly createdFrom: number
  readonly createdTo: number
  readonly modifiedFrom: number
  readonly modifiedTo: number
  /** Maximum number of entries. */
  readonly limit: number
  readonly keysOnly: boolean
}

/** Updates an existing key inside a transaction. Omitted fields keep their current values. */
export interface ReviseOperation {
  readonly op: 'revise'
  readonly key: KeyString
  /** Setting a new value also clears the content type. */
  readonly newValue?: Uint8Array
  /** The empty string means no lease. */
  readonly newLease?: LeaseId
  readonly wantsPrevious: boolean
}

/**
 * Operation names in the JSON form of a transaction. There, `delete` accepts a key or a range. `find` and `revise` are
 * used only by the etcd API.
 */
export type StepName = Exclude<TxnOperation['op'], 'delete-range' | 'find' | 'revise'>

/** Operations inside a transaction have no condition, fence or deduplication id. */
export type TxnOperation =
  | PutCommand
  | DeleteCommand
  | DeleteRangeCommand
  | AddCommand
  | AppendCommand
  | TouchCommand
  | TxnGet
  | FindOperation
  | ReviseOperation
  | TxnCommand

export interface TxnCommand extends Retryable {
  readonly op: 'txn'
  readonly compares: readonly Compare[]
  readonly success: readonly TxnOperation[]
  readonly failure: readonly TxnOperation[]
  readonly fence?: Fence
}

export interface LeaseGrantCommand extends Retryable {
  readonly op: 'lease-grant'
  readonly lease: LeaseId
  readonly ttlMs: number
}

export interface LeaseKeepAliveCommand extends Retryable {
  readonly op: 'lease-keep-alive'
  readonly lease: LeaseId
}

/**
 * Renews the lease of a queue entry. If the entry holds its lock, it can no longer be passed over. The result is that
 * of a `lock` command, with the entry's current token.
 */
export interface LeaseClaimCommand {
  readonly op: 'lease-claim'
  readonly lease: LeaseId
}

/** Deletes the lease and its keys, in one revision. */
export interface LeaseRevokeCommand extends Retryable {
  readonly op: 'lease-revoke'
  readonly lease: LeaseId
}

/** Locks and elections use the same mechanism in separate namespaces. */
export type LockKind = 'lock' | 'election'

/**
 * The wait time of a waiter that keeps its queue entry by renewing its lease. Every release accepts such a command, and
 * removes the entry one TTL after the last renewal.
 */
export const WAIT_WHILE_RENEWED_MS = 1

/** A waiter is silent if its lease has not been renewed for this long. The value is part of cluster version 8. */
export const WAITER_SILENCE_MS = 15_000

/** Joins the queue of a lock. The first entry in the queue holds the lock. */
export interface LockCommand extends Retryable {
  readonly op: 'lock'
  readonly kind: LockKind
  readonly name: KeyString
  /** The id of a new lease, which is granted for this queue entry. */
  readonly lease: LeaseId
  /** The TTL of the lease once the lock is held. */
  readonly ttlMs: number
  /**
   * How long to stay in the queue while another client holds the lock. With 0, the command is rejected instead of
   * queuing. With `WAIT_WHILE_RENEWED_MS`, from cluster version 7, the TTL does not restart when the lock is acquired.
   */
  readonly waitMs: number
  /**
   * The client will not use the lock before a `lease-claim` has succeeded, so the entry may be passed over while it is
   * silent. It has no effect unless the entry has to wait, and `waitMs` is `WAIT_WHILE_RENEWED_MS`.
   */
  readonly mustClaim?: boolean | undefined
  readonly owner: string
  /** The value that an elected leader proclaims. Empty for a lock. */
  readonly value: Uint8Array
}

/** Leaves the queue of a lock, either as its holder or as a waiter. */
export interface UnlockCommand extends Retryable {
  readonly op: 'unlock'
  readonly kind: LockKind
  readonly name: KeyString
  readonly token: number
  /**
   * Set when the wait has timed out. If the token has acquired the lock in the meantime, the command is rejected with
   * `held`, because the client may already have been told so.
   */
  readonly onlyWaiting?: boolean
}

/** Changes the value of an election. */
export interface ProclaimCommand extends Retryable {
  readonly op: 'proclaim'
  readonly name: KeyString
  readonly token: number
  readonly value: Uint8Array
}

export interface SessionOpenCommand {
  readonly op: 'session-open'
  readonly session: SessionId
  /** The session expires after being idle for this long. */
  readonly ttlMs: number
}

export interface SessionKeepAliveCommand {
  readonly op: 'session-keep-alive'
  readonly session: SessionId
}

export interface SessionCloseCommand {
  readonly op: 'session-close'
  readonly session: SessionId
}

/** Removes the history below a revision. Proposed by the leader's retention policy or by a client. */
export interface CompactCommand extends Retryable {
  readonly op: 'compact'
  readonly revision: number
  /** Keeps the retained versions of each key readable. Otherwise they are discarded along with the history. */
  readonly keepsVersions?: boolean | undefined
}

/** Erases all earlier values of one key. It does not write the key, so the field is not named `key`. */
export interface PurgeCommand extends Retryable {
  readonly op: 'purge'
  readonly purgedKey: KeyString
}

/**
 * Raises the store's revision to `revision` unless it is already higher. Lower revisions may have been issued by
 * another store, so the etcd API reports them as compacted from then on. Keys, history and native watches are
 * unaffected. The command is idempotent.
 */
export interface AdvanceRevisionCommand extends Retryable {
  readonly op: 'advance-revision'
  readonly revision: number
}

/** Changes accounts, roles, tokens and the auth mode atomically. */
export interface AuthCommand extends Retryable {
  readonly op: 'auth'
  /** Creates the first administrator. The command is rejected if any account exists. */
  readonly isFirst: boolean
  readonly changes: readonly AuthChange[]
}

/** Replaces the catalog of stores. It is rejected unless `catalog.version` directly follows the current version. */
export interface CatalogCommand {
  readonly op: 'catalog'
  readonly catalog: StoreCatalog
}

/** Removes expired leases and sessions. The leader proposes it, and apply rechecks each expiry against cluster time. */
export interface ExpireCommand {
  readonly op: 'expire'
  readonly leases: readonly LeaseId[]
  readonly sessions: readonly SessionId[]
}

/** Deletes the keys of expired timers in one revision. The leader proposes it, and apply rechecks each expiry. */
export interface ExpireTimersCommand {
  readonly op: 'expire-timers'
  readonly leases: readonly LeaseId[]
}

/**
 * Raises the cluster version for all later commands. The leader proposes it once every member supports that version.
 */
export interface RaiseVersionCommand {
  readonly op: 'raise-version'
  readonly version: number
}

/**
 * The first command after a restore. It raises the revision and the fencing token above anything that the lost cluster
 * may have issued. It drops locks, elections, sessions and idempotency keys, and restarts the leases in memory.
 */
export interface BeginLifeCommand {
  readonly op: 'begin-life'
  readonly revision: number
  readonly token: number
}

/** A write that sets or deletes one key. */
export type KeyWrite = PutCommand | DeleteCommand

/** The commands that write the single key named by their `key` field. */
export type KeyCommand = Extract<ClientCommand, { readonly key: KeyString }>

/** The operations that write keys which they name individually. */
export type PointWrite = Exclude<TxnOperation, { readonly range: KeyRange } | TxnCommand>

/** The commands that clients may send. */
export type ClientCommand =
  | Exclude<TxnOperation, TxnGet | FindOperation | ReviseOperation>
  | LeaseGrantCommand
  | LeaseKeepAliveCommand
  | LeaseClaimCommand
  | LeaseRevokeCommand
  | LockCommand
  | UnlockCommand
  | ProclaimCommand
  | SessionOpenCommand
  | SessionKeepAliveCommand
  | SessionCloseCommand
  | CompactCommand
  | PurgeCommand
  | AdvanceRevisionCommand
  | AuthCommand
  | CatalogCommand

export type Command = ClientCommand | ExpireCommand | ExpireTimersCommand | RaiseVersionCommand | BeginLifeCommand
