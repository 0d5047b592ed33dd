// The types of commands, which the state machine executes. HTTP server, node, state machine and client share them.
// command-codec.ts has their encoding.
import type { KeyString } from '../lib/bytes.ts'
import type { AuthChange } from './auth.ts'
import type { Remark } from './origin.ts'

/** A positive int64 as 16 lower-case hexadecimal digits. The empty string means no lease. */
export type LeaseId = string

/** 16 lower-case hexadecimal digits. */
export type SessionId = string

/** A half-open range of keys in byte order. Without `to` it has no end. A single key is [key, key + '\0'). */
export interface KeyRange {
  readonly from: KeyString
  readonly to: KeyString | undefined
}

/** The condition of a write, on the key's modRevision, which is 0 for an absent key. */
export type Condition =
  | { readonly kind: 'none' }
  | { readonly kind: 'revision'; readonly revision: number }
  | { readonly kind: 'exists' }
  /** A well-formed entity tag that is not a revision. It never holds. */
  | { readonly kind: 'never' }

export const NO_CONDITION: Condition = { kind: 'none' }

/** The write is rejected unless the token holds the lock or, from cluster version 6, leads the election of that name. */
export interface Fence {
  readonly lock: KeyString
  readonly token: number
}

/** Identifies a write, so that a repeat is not applied again (§6.3 of the Raft dissertation). */
export type Once =
  | {
      readonly kind: 'session'
      readonly session: SessionId
      /** From 1. Writes may arrive in any order. */
      readonly sequence: number
      /** The client has the results of all lower sequence numbers and will not repeat them. */
      readonly acknowledgedBelow: number
    }
  | {
      readonly kind: 'key'
      /** The Idempotency-Key. One code unit a byte. */
      readonly key: string
      /** A hash of method, target, conditions and body: 16 hexadecimal digits. */
      readonly fingerprint: string
    }

/** What the repeatable commands of clients share. */
interface Repeatable {
  readonly once?: Once
  readonly remark?: Remark
}

export interface PutCommand extends Repeatable {
  readonly op: 'put'
  readonly key: KeyString
  readonly value: Uint8Array
  /** The empty string means application/octet-stream. At most 255 bytes, one code unit a byte. */
  readonly contentType: string
  readonly condition: Condition
  /** Whether the result has the replaced entry. */
  readonly wantsPrevious: boolean
  /** The key is deleted when this lease ends. Excludes `ttlMs`. */
  readonly lease?: LeaseId
  /** The key is deleted after this time. It gets its own lease. */
  readonly ttlMs?: number
  readonly fence?: Fence
}

export interface DeleteCommand extends Repeatable {
  readonly op: 'delete'
  readonly key: KeyString
  readonly condition: Condition
  readonly wantsPrevious: boolean
  readonly fence?: Fence
}

/** Deletes all keys of a range in one revision. */
export interface DeleteRangeCommand extends Repeatable {
  readonly op: 'delete-range'
  readonly range: KeyRange
  readonly fence?: Fence
}

/** Adds to a decimal int64. An absent key counts as 0. Content type and lease of the key stay. */
export interface AddCommand extends Repeatable {
  readonly op: 'add'
  readonly key: KeyString
  readonly by: bigint
  readonly condition: Condition
  readonly fence?: Fence
}

/** Appends to a value, which is empty when the key is absent. It keeps content type and lease, and answers as a put. */
export interface AppendCommand extends Repeatable {
  readonly op: 'append'
  readonly key: KeyString
  readonly value: Uint8Array
  readonly condition: Condition
  readonly fence?: Fence
}

export type CompareOperator = '=' | '!=' | '<' | '>'

/** The comparison must hold for every key of the range. A range without keys counts as one absent key. */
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

/** A read inside a transaction, with an order and filters. Its result counts all keys of the range. */
export interface FindOperation {
  readonly op: 'find'
  readonly range: KeyRange
  readonly order: 'key' | 'version' | 'createRevision' | 'modRevision' | 'value'
  readonly descending: boolean
  /** Only keys that were created, and changed, at these revisions. 0: no bound. */
  readonly createdFrom: number
  readonly createdTo: number
  readonly modifiedFrom: number
  readonly modifiedTo: number
  /** Maximum number of entries. */
  readonly limit: number
  readonly keysOnly: boolean
}

/** Changes an existing key inside a transaction, and keeps what is not given. */
export interface ReviseOperation {
  readonly op: 'revise'
  readonly key: KeyString
  /** The content type stays with the old value, and ends with it. */
  readonly newValue?: Uint8Array
  /** The empty string means no lease. */
  readonly newLease?: LeaseId
  readonly wantsPrevious: boolean
}

/** Names of operations in the JSON of a transaction, where `delete` takes a key or a range. `find` and `revise` serve clients of etcd's API. */
export type StepName = Exclude<TxnOperation['op'], 'delete-range' | 'find' | 'revise'>

/** Operations inside a transaction have no condition, fence or `once`. */
export type TxnOperation =
  | PutCommand
  | DeleteCommand
  | DeleteRangeCommand
  | AddCommand
  | AppendCommand
  | TxnGet
  | FindOperation
  | ReviseOperation
  | TxnCommand

export interface TxnCommand extends Repeatable {
  readonly op: 'txn'
  readonly compares: readonly Compare[]
  readonly success: readonly TxnOperation[]
  readonly failure: readonly TxnOperation[]
  readonly fence?: Fence
}

export interface LeaseGrantCommand extends Repeatable {
  readonly op: 'lease-grant'
  readonly lease: LeaseId
  readonly ttlMs: number
}

export interface LeaseKeepAliveCommand extends Repeatable {
  readonly op: 'lease-keep-alive'
  readonly lease: LeaseId
}

/** Deletes the lease and its keys, in one revision. */
export interface LeaseRevokeCommand extends Repeatable {
  readonly op: 'lease-revoke'
  readonly lease: LeaseId
}

/** Locks and elections use one mechanism in two namespaces. */
export type LockKind = 'lock' | 'election'

/** Joins the queue of a lock. The first place in the queue holds the lock. */
export interface LockCommand extends Repeatable {
  readonly op: 'lock'
  readonly kind: LockKind
  readonly name: KeyString
  /** The id of a new lease, which is granted for this place in the queue. */
  readonly lease: LeaseId
  /** Time to live of the lease once the lock is held. */
  readonly ttlMs: number
  /** How long the place is kept while another client holds the lock. 0: do not queue. */
  readonly waitMs: number
  readonly owner: string
  /** The value that an elected leader proclaims. Empty for a lock. */
  readonly value: Uint8Array
}

/** Leaves the queue of a lock, as its holder or while waiting. */
export interface UnlockCommand extends Repeatable {
  readonly op: 'unlock'
  readonly kind: LockKind
  readonly name: KeyString
  readonly token: number
  /** Leaves only while waiting, after the wait time. A place that holds the lock is refused with `held`, as its client may know already. */
  readonly onlyWaiting?: boolean
}

/** Changes the value of an election. */
export interface ProclaimCommand extends Repeatable {
  readonly op: 'proclaim'
  readonly name: KeyString
  readonly token: number
  readonly value: Uint8Array
}

export interface SessionOpenCommand {
  readonly op: 'session-open'
  readonly session: SessionId
  /** The session ends if it is unused for this time. */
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
export interface CompactCommand extends Repeatable {
  readonly op: 'compact'
  readonly revision: number
  /** The last values of each key stay readable. Otherwise they are forgotten, too. */
  readonly sparesPasts?: boolean | undefined
}

/** Erases all earlier values of one key. It does not write the key, so the field is not named `key`. */
export interface PurgeCommand extends Repeatable {
  readonly op: 'purge'
  readonly purgedKey: KeyString
}

/**
 * Raises the store's revision to `revision` unless it is already higher, and reserves all lower revisions for another
 * store: the etcd API reports them as compacted. Keys, history and native watches are unaffected. Idempotent.
 */
export interface AdvanceRevisionCommand extends Repeatable {
  readonly op: 'advance-revision'
  readonly revision: number
}

/** Changes accounts, roles, tokens and the mode: all of it or nothing. */
export interface AuthCommand extends Repeatable {
  readonly op: 'auth'
  /** Refused if there is any account: for the first administrator. */
  readonly isFirst: boolean
  readonly changes: readonly AuthChange[]
}

/** Ends expired leases and sessions. Proposed by the leader; apply checks each of them again by cluster time. */
export interface ExpireCommand {
  readonly op: 'expire'
  readonly leases: readonly LeaseId[]
  readonly sessions: readonly SessionId[]
}

/** Raises the cluster version. Proposed by the leader once all members support it. It holds for the commands behind it. */
export interface RaiseVersionCommand {
  readonly op: 'raise-version'
  readonly version: number
}

/**
 * Begins a new life of a store that was restored: the first command after it. Everything that the lost cluster may have given out is
 * below the new revision and the new token. Locks, elections, sessions and idempotency keys end; leases last their full time from here.
 */
export interface BeginLifeCommand {
  readonly op: 'begin-life'
  readonly revision: number
  readonly token: number
}

/** The writes of one key that set or delete its value. */
export type KeyWrite = PutCommand | DeleteCommand

/** The commands that write one key, their `key`. */
export type KeyCommand = Extract<ClientCommand, { readonly key: KeyString }>

/** The commands that clients may send. */
export type ClientCommand =
  | PutCommand
  | DeleteCommand
  | DeleteRangeCommand
  | AddCommand
  | AppendCommand
  | TxnCommand
  | LeaseGrantCommand
  | LeaseKeepAliveCommand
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

export type Command = ClientCommand | ExpireCommand | RaiseVersionCommand | BeginLifeCommand
