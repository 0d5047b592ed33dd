// Types of command results. Every node computes the same result for a command, including rejections.
import type { LeaseId, SessionId } from './commands.ts'
import type { ChangeMetadata } from './change-metadata.ts'
import type { RejectionReason } from './rejections.ts'
import type { KeyString } from '../lib/bytes.ts'

/** A key with its value and metadata, as returned to clients. */
export interface KeyEntry {
  readonly key: KeyString
  readonly value: Uint8Array
  readonly contentType: string
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: LeaseId
  /** Set by reads, but not in the results of writes. */
  readonly origin?: ChangeMetadata | undefined
  /** The cluster time at which the key expires. Set by reads of the current state if it has a lease. */
  readonly expiresAtMs?: number | undefined
  /** The remaining time of its lease. Set by the reads of a transaction. */
  readonly ttlMs?: number | undefined
}

export interface KeyPutResult {
  readonly kind: 'put'
  readonly revision: number
  readonly isCreated: boolean
  readonly previous: KeyEntry | undefined
}

export interface DeletedResult {
  readonly kind: 'deleted'
  readonly revision: number
  readonly count: number
  readonly previous: KeyEntry | undefined
}

export interface AddedResult {
  readonly kind: 'added'
  readonly revision: number
  readonly value: bigint
  /** The remaining time of the counter's lease. */
  readonly ttlMs?: number | undefined
}

export interface TouchedResult {
  readonly kind: 'touched'
  readonly revision: number
  readonly isFound: boolean
}

/** A counter as it was when it rejected an addition. */
export interface CounterState {
  readonly key: KeyString
  readonly value: bigint
  readonly ttlMs: number | undefined
}

export interface RejectedResult {
  readonly kind: 'refused'
  readonly revision: number
  readonly reason: RejectionReason
  /** Set for `out-of-bounds`. */
  readonly counter?: CounterState | undefined
}

export interface RangeResult {
  readonly kind: 'range'
  readonly revision: number
  /** With `keysOnly`, the values are empty. With `countOnly`, the list is empty. */
  readonly entries: readonly KeyEntry[]
  /** With `countOnly`, the number of keys in the range. Otherwise the length of `entries`. */
  readonly count: number
  readonly isMore: boolean
}

export interface TxnResult {
  readonly kind: 'txn'
  readonly revision: number
  readonly succeeded: boolean
  /** One result for each operation of the executed branch. */
  readonly results: readonly TxnOperationResult[]
}

/** The result of a key write, on its own or inside a transaction. */
export type KeyResult = KeyPutResult | DeletedResult | AddedResult | TouchedResult

export type TxnOperationResult = KeyResult | RangeResult | TxnResult

/**
 * The result of a command. `revision` is the store's revision after the command, except for a compaction, where it is
 * the resulting compact revision.
 */
export type CommandResult =
  | KeyResult
  | TxnResult
  | { readonly kind: 'precondition-failed'; readonly revision: number; readonly currentRevision: number }
  | RejectedResult
  | { readonly kind: 'compacted'; readonly revision: number }
  /** `index` is the log index of the purge. `currentRevision` is the modRevision of the remaining value, or 0. */
  | { readonly kind: 'purged'; readonly revision: number; readonly index: number; readonly currentRevision: number }
  | { readonly kind: 'advanced'; readonly revision: number }
  | { readonly kind: 'lease'; readonly revision: number; readonly lease: LeaseId; readonly ttlMs: number }
  /** `count` is the number of deleted keys. */
  | { readonly kind: 'lease-revoked'; readonly revision: number; readonly count: number }
  | {
      readonly kind: 'lock'
      readonly revision: number
      /** The fencing token. It is higher than every earlier token of any lock. */
      readonly token: number
      readonly lease: LeaseId
      readonly isHeld: boolean
    }
  /** `wasHeld` is true if the token held the lock, and false if it was only waiting. */
  | { readonly kind: 'unlocked'; readonly revision: number; readonly wasHeld: boolean }
  | { readonly kind: 'proclaimed'; readonly revision: number }
  | { readonly kind: 'session'; readonly revision: number; readonly session: SessionId; readonly ttlMs: number }
  | { readonly kind: 'session-closed'; readonly revision: number }
  | { readonly kind: 'expired'; readonly revision: number; readonly count: number }
  | { readonly kind: 'auth-changed'; readonly revision: number }
  | { readonly kind: 'catalog-changed'; readonly revision: number }
  | { readonly kind: 'raised'; readonly revision: number; readonly version: number }
  /** The response to a retried write. It wraps the result of the original execution. */
  | { readonly kind: 'replayed'; readonly revision: number; readonly result: CommandResult }
