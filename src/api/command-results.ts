// The types of results: what a command answers, equal on all nodes, also for refusals.
import type { LeaseId, SessionId } from './commands.ts'
import type { Origin } from './origin.ts'
import type { RefusalReason } from './refusals.ts'
import type { KeyString } from '../lib/bytes.ts'

/** A key with its value and metadata, as clients get it. */
export interface KeyEntry {
  readonly key: KeyString
  readonly value: Uint8Array
  readonly contentType: string
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: LeaseId
  /** Reads have it; results of writes do not. */
  readonly origin?: Origin | undefined
}

export interface PutResult {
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
}

export interface RangeResult {
  readonly kind: 'range'
  readonly revision: number
  /** With `keysOnly` their values are empty. With `countOnly` there are none. */
  readonly entries: readonly KeyEntry[]
  /** The number of keys in the range with `countOnly`, otherwise of `entries`. */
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

/** The results of writes of keys, alone and in a transaction. */
export type KeyResult = PutResult | DeletedResult | AddedResult

export type TxnOperationResult = KeyResult | RangeResult | TxnResult

/**
 * The result of a command, equal on all nodes, also for refusals. `revision` is that of the store after the command. For a compaction it is
 * the compact revision in force.
 */
export type CommandResult =
  | KeyResult
  | TxnResult
  | { readonly kind: 'precondition-failed'; readonly revision: number; readonly currentRevision: number }
  | { readonly kind: 'refused'; readonly revision: number; readonly reason: RefusalReason }
  | { readonly kind: 'compacted'; readonly revision: number }
  /** `index` is the entry of the purge, `currentRevision` the modRevision of the value that stays, or 0. */
  | { readonly kind: 'purged'; readonly revision: number; readonly index: number; readonly currentRevision: number }
  | { readonly kind: 'advanced'; readonly revision: number }
  | { readonly kind: 'lease'; readonly revision: number; readonly lease: LeaseId; readonly ttlMs: number }
  /** `count` is the number of deleted keys. */
  | { readonly kind: 'lease-revoked'; readonly revision: number; readonly count: number }
  | {
      readonly kind: 'lock'
      readonly revision: number
      /** Higher than all earlier tokens of all locks. */
      readonly token: number
      readonly lease: LeaseId
      readonly isHeld: boolean
    }
  /** `wasHeld`: the token held the lock, and did not only wait for it. */
  | { readonly kind: 'unlocked'; readonly revision: number; readonly wasHeld: boolean }
  | { readonly kind: 'proclaimed'; readonly revision: number }
  | { readonly kind: 'session'; readonly revision: number; readonly session: SessionId; readonly ttlMs: number }
  | { readonly kind: 'session-closed'; readonly revision: number }
  | { readonly kind: 'expired'; readonly revision: number; readonly count: number }
  | { readonly kind: 'auth-changed'; readonly revision: number }
  | { readonly kind: 'raised'; readonly revision: number; readonly version: number }
  /** The answer to a repeated write: the result of its first execution. */
  | { readonly kind: 'replayed'; readonly revision: number; readonly result: CommandResult }
