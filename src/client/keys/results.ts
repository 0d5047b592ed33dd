// Converts command results into the results of client calls.
import type { CommandResult, RangeResult, TxnOperationResult } from '../../api/command-results.ts'
import type { DeleteResult, PutResult } from '../connection/responses.ts'
import { unexpectedResultError } from '../errors/result-errors.ts'
import { entryOfResult, type Entry } from '../entries/entry.ts'
import type { Key } from '../entries/keys.ts'

export interface DeleteRangeResult {
  /** Number of deleted keys. */
  readonly deleted: number
  /** Store revision after the call. All keys were deleted at this revision. */
  readonly revision: number
}

export interface AddResult {
  /** The counter's new value. */
  readonly value: bigint
  /** Store revision of this write, which is also the key's new `revision`. */
  readonly revision: number
  /** Remaining TTL of the counter in milliseconds, if it has one. */
  readonly ttlMs?: number | undefined
}

/** The result of `op.range`. */
export interface RangeAnswer {
  /** Up to `limit` entries, ordered by key. */
  readonly entries: readonly Entry[]
  /** Number of `entries`. */
  readonly count: number
  /** True if the range has more than `limit` entries. */
  readonly more: boolean
}

type AnyResult = CommandResult | TxnOperationResult

export function putResult(result: AnyResult, key: Key): PutResult {
  if (result.kind !== 'put') throw unexpectedResultError('put', result)
  const { revision, isCreated, previous } = result
  return { revision, created: isCreated, previous: previous && entryOfResult(previous, key) }
}

export function deleteResult(result: AnyResult, key: Key): DeleteResult {
  if (result.kind !== 'deleted') throw unexpectedResultError('delete', result)
  const { revision, count, previous } = result
  return { deleted: count > 0, revision, previous: previous && entryOfResult(previous, key) }
}

export function deleteRangeResult(result: AnyResult): DeleteRangeResult {
  if (result.kind !== 'deleted') throw unexpectedResultError('deleteRange', result)
  return { deleted: result.count, revision: result.revision }
}

export function addResult(result: AnyResult): AddResult {
  if (result.kind !== 'added') throw unexpectedResultError('add', result)
  const { value, revision, ttlMs } = result
  return ttlMs === undefined ? { value, revision } : { value, revision, ttlMs }
}

export function touchResult(result: AnyResult): boolean {
  if (result.kind !== 'touched') throw unexpectedResultError('touch', result)
  return result.isFound
}

export const rangeResult = ({ entries, count, isMore }: RangeResult, key?: Key): RangeAnswer => ({
  entries: entries.map((entry) => entryOfResult(entry, key)),
  count,
  more: isMore,
})
