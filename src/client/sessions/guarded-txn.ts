// Splits a transaction into two phases. The read phase fetches every value that the result needs. The write phase
// applies the writes if those values are unchanged, and its result is small regardless of their size. The two results
// are merged into the result of the original transaction.
import type { Compare, KeyRange, TxnCommand, TxnGet, TxnOperation } from '../../api/commands.ts'
import type { RangeResult, TxnOperationResult, TxnResult } from '../../api/command-results.ts'
import type { KeyAccess } from '../../api/operations/types.ts'
import { visitKeys } from '../../api/operations/table.ts'
import { isEmptyRange, rangeOfKey, singleKeyOf } from '../../api/ranges.ts'
import { assert } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'

/**
 * Builds the read phase by replacing each write with a read of the values that it would return. Other writes are
 * omitted, so this phase needs no permission that the transaction does not need.
 */
export const readPhase = (txn: TxnCommand): TxnCommand => ({
  ...txn,
  success: txn.success.flatMap((operation) => readingOperation(operation) ?? []),
  failure: txn.failure.flatMap((operation) => readingOperation(operation) ?? []),
})

const READ = { op: 'get', limit: 1, reverse: false, keysOnly: false, countOnly: false } as const

export const readOfKey = (key: KeyString): TxnGet => ({ ...READ, range: rangeOfKey(key) })

function readingOperation(operation: TxnOperation): TxnOperation | undefined {
  if (operation.op === 'get') return operation
  if (operation.op === 'txn') return readPhase(operation)
  const [range, ...others] = rangesOf(operation, ({ reveals }) => reveals === 'entries')
  assert(others.length === 0, `${operation.op} returns entries for several keys, so it cannot be split`)
  return range && { ...READ, range }
}

/** Returns the keys and ranges of an operation whose use matches `isWanted`. */
function rangesOf(operation: TxnOperation, isWanted: (use: KeyAccess) => boolean): KeyRange[] {
  const ranges: KeyRange[] = []
  visitKeys(operation, {
    key: (key, use) => void (isWanted(use) && ranges.push(rangeOfKey(key))),
    range: (range, use) => void (isWanted(use) && ranges.push(range)),
  })
  return ranges
}

/** Returns whether the branches taken contain only reads, in which case no write phase is needed. */
export function isCompleteResult(txn: TxnCommand, { succeeded, results }: TxnResult): boolean {
  // The results have the positions of their operations up to the first write.
  return branchOf(txn, succeeded).every((operation, at) => {
    const result = results[at]!
    return (
      operation.op === 'get' || (operation.op === 'txn' && result.kind === 'txn' && isCompleteResult(operation, result))
    )
  })
}

export interface WritePhase {
  readonly command: TxnCommand
  /** Returns the result of the original transaction, or undefined if a value changed and nothing was written. */
  merge(outcome: TxnResult): TxnResult | undefined
}

/**
 * Builds the write phase. Returns undefined if comparisons cannot guarantee that the original transaction would have
 * read the same values.
 */
export function writePhase(txn: TxnCommand, seen: TxnResult): WritePhase | undefined {
  const { succeeded } = seen
  const guards: Compare[] = []
  const writes: TxnOperation[] = []
  /** For each operation in the branch, whether the read phase produced its complete result. */
  const hasResult: boolean[] = []
  const written: KeyRange[] = []
  const branch = branchOf(txn, succeeded)
  const unmatched = seen.results.values()
  const readResults = branch.map((operation) => readingOperation(operation) && unmatched.next().value)
  for (const [at, operation] of branch.entries()) {
    if (operation.op === 'txn') return undefined
    const read = valueReadOf(operation)
    if (read !== undefined) {
      const found = readResults[at]
      // If the read was truncated, changes after its last entry would go undetected.
      if (found?.kind !== 'range' || found.isMore) return undefined
      if (written.some((range) => overlap(range, read.range))) return undefined
      guards.push(...unchanged(read.range, found, seen.revision))
    }
    hasResult.push(operation.op === 'get' && read !== undefined)
    if (operation.op !== 'get' || read === undefined) writes.push(withoutPrevious(operation))
    written.push(...rangesOf(operation, (use) => use.writes !== 'nothing'))
  }
  // Only a nested transaction can express that at least one comparison fails.
  const inner: TxnCommand = { op: 'txn', compares: txn.compares, success: [], failure: writes }
  const command: TxnCommand = succeeded
    ? { ...txn, compares: [...guards, ...txn.compares], success: writes, failure: [] }
    : { ...txn, compares: guards, success: [inner], failure: [] }
  return {
    command,
    merge(outcome) {
      const done = succeeded ? outcome : outcome.results[0]
      if (!outcome.succeeded || done?.kind !== 'txn' || done.succeeded !== succeeded) return undefined
      const left = done.results.values()
      const results = readResults.map((found, at) =>
        hasResult[at]! ? found! : withPrevious(left.next().value!, found),
      )
      return { ...seen, revision: outcome.revision, results }
    },
  }
}

const branchOf = ({ success, failure }: TxnCommand, succeeded: boolean): readonly TxnOperation[] =>
  succeeded ? success : failure

/** Returns the read that fetches the values in this operation's result, if it has any. */
function valueReadOf(operation: TxnOperation): TxnGet | undefined {
  const read = readingOperation(operation)
  return read?.op === 'get' && !read.countOnly ? read : undefined
}

const withoutPrevious = (operation: TxnOperation): TxnOperation =>
  'wantsPrevious' in operation ? { ...operation, wantsPrevious: false } : operation

/** Adds the replaced entry to the result of a put or delete with `wantsPrevious`. */
function withPrevious(result: TxnOperationResult, found: TxnOperationResult | undefined): TxnOperationResult {
  if ((result.kind !== 'put' && result.kind !== 'deleted') || found?.kind !== 'range') return result
  return { ...result, previous: found.entries[0] }
}

/** Returns comparisons that succeed as long as the range contains the same entries. */
function unchanged(range: KeyRange, { entries }: RangeResult, revision: number): Compare[] {
  const single = singleKeyOf(range)
  if (single !== undefined) return [isAt(single, entries[0]?.modRevision ?? 0)]
  const sameEntries = entries.map(({ key, modRevision }) => isAt(key, modRevision))
  return [...sameEntries, { range, target: 'modRevision', operator: '<', operand: revision + 1 }]
}

const isAt = (key: KeyString, revision: number): Compare => ({
  range: rangeOfKey(key),
  target: 'modRevision',
  operator: '=',
  operand: revision,
})

const overlap = (a: KeyRange, b: KeyRange): boolean =>
  !isEmptyRange(a) && !isEmptyRange(b) && (a.to === undefined || b.from < a.to) && (b.to === undefined || a.from < b.to)
