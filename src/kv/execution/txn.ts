// Executes the operations of a transaction's chosen branch in order. Each operation sees the changes of the earlier
// ones. If one is rejected, the whole transaction is rejected, and the caller rolls back the buffered changes.
import type { FindOperation, TxnCommand, TxnGet, TxnOperation } from '../../api/commands.ts'
import type {
  DeletedResult,
  RangeResult,
  RejectedResult,
  TxnOperationResult,
  TxnResult,
} from '../../api/command-results.ts'
import { isPointWrite, isTtlRestart, visitKeys } from '../../api/operations/table.ts'
import { assert, unreachable } from '../../lib/assert.ts'
import { firstMatches } from './find.ts'
import type { KeyCommands } from './key-commands.ts'
import type { FoundKey } from './key-writer.ts'
import { KV_LIMITS } from '../limits.ts'
import { readsOfTimers, SharedReads } from './read-plan.ts'
import type { Steps } from './slices.ts'
import { isReverse, type RangeOperation, type TxnPlan } from './txn-plan.ts'

/** Entries were left out for lack of memory. Such a result is never stored or sent. */
type IncompleteResult = TxnResult & { readonly isIncomplete: true }

export class TxnExecution {
  readonly #plan: TxnPlan
  readonly #commands: KeyCommands
  #nameBytesLeft: number
  #isIncomplete = false

  /** Once the names in the result exceed `nameBytesMax`, further reads return no entries. */
  constructor(plan: TxnPlan, commands: KeyCommands, nameBytesMax: number) {
    this.#plan = plan
    this.#commands = commands
    this.#nameBytesLeft = nameBytesMax
  }

  /** The caller must have called `KeyWriter.begin` with the plan's tallies, so that the changes are buffered. */
  *execute(txn: TxnCommand): Steps<TxnResult | IncompleteResult | RejectedResult> {
    const { keys } = this.#commands
    const { succeeded, operations } = this.#plan.chosen(txn)
    const results: TxnOperationResult[] = []
    for (const operation of operations) {
      const result = yield* this.#executeOperation(operation)
      if (result.kind === 'refused') return result
      if (keys.bufferedCount > KV_LIMITS.commandKeysMax) return this.#commands.rejected('range-too-large')
      results.push(result)
    }
    const result: TxnResult = { kind: 'txn', revision: keys.revision, succeeded, results }
    return this.#isIncomplete ? { ...result, isIncomplete: true } : result
  }

  *#executeOperation(operation: TxnOperation): Steps<TxnOperationResult | RejectedResult> {
    if (isPointWrite(operation)) {
      if (this.#plan.reads.isLarge) {
        const released = new SharedReads()
        visitKeys(operation, released)
        yield released.readSet()
      }
      if (this.#commands.lacksValueHash(operation) && this.#commands.mayHaveValue(operation))
        yield { pointers: [operation.key], records: [operation.key], ranges: [] }
      const timer = isTtlRestart(operation) ? this.#commands.keys.current(operation.key)?.timer : undefined
      if (timer !== undefined) yield readsOfTimers([timer])
      return unconditional(this.#commands.write(operation))
    }
    switch (operation.op) {
      case 'delete-range':
        return yield* this.#deleteRange(operation)
      case 'get':
      case 'find':
        return yield* this.#read(operation)
      case 'txn':
        return yield* this.execute(operation)
      default:
        return unreachable(operation)
    }
  }

  *#deleteRange(operation: RangeOperation): Steps<DeletedResult | RejectedResult> {
    const { keys } = this.#commands
    const keysMax = KV_LIMITS.commandKeysMax - keys.bufferedCount
    const count = yield* this.#walk(operation, keysMax, (found) => {
      for (const { key, current } of found) this.#commands.deleteKey(key, current)
      if (this.#plan.reads.isLarge) keys.dropNames(found)
    })
    if (count > keysMax) return this.#commands.rejected('range-too-large')
    return { kind: 'deleted', revision: keys.revision, count, previous: undefined }
  }

  /** The count of a `find` includes the keys that its filters exclude. */
  *#read(read: TxnGet | FindOperation): Steps<RangeResult | RejectedResult> {
    const { reads, tallies } = this.#plan
    const isCounted = read.op === 'find' || read.countOnly
    const keysMax = isCounted ? KV_LIMITS.commandKeysMax : Infinity
    // One extra key shows whether there are more.
    let first: readonly FoundKey[] = []
    const visit = (found: readonly FoundKey[]): void => {
      if (read.op === 'find') first = firstMatches(read, [...first, ...found], read.limit + 1, reads)
      else if (!read.countOnly && first.length <= read.limit) first = [...first, ...found]
    }
    const count = tallies.get(read)?.count ?? (yield* this.#walk(read, keysMax, visit))
    if (count > keysMax) return this.#commands.rejected('range-too-large')
    this.#isIncomplete ||= this.#nameBytesLeft < 0 && first.length > 0
    const shown = this.#isIncomplete ? [] : first.slice(0, read.limit)
    for (const { key } of shown) this.#nameBytesLeft -= key.length
    const entries = shown.map((found) => reads.entryOf(found, read.keysOnly))
    const { revision } = this.#commands.keys
    return {
      kind: 'range',
      revision,
      entries,
      count: isCounted ? count : entries.length,
      isMore: first.length > read.limit,
    }
  }

  /**
   * Visits the keys of a range in consecutive runs, as the earlier operations have left them, and returns their number.
   * An overdue key is skipped, and ends its run. Stops before the run that exceeds `keysMax`. If the plan has read only
   * a part of the range, that part has all the keys that the operation needs.
   */
  *#walk(operation: RangeOperation, keysMax: number, visit: (found: readonly FoundKey[]) => void): Steps<number> {
    const { keys } = this.#commands
    const slices = this.#plan.slicesOf(operation)
    const direction = isReverse(operation) ? -1 : 1
    const order = (a: FoundKey, b: FoundKey): number => (a.key < b.key ? -direction : a.key > b.key ? direction : 0)
    const written = keys.writtenIn(operation.range).sort(order)
    let count = 0
    for (const [nth, slice] of slices.entries()) {
      if (nth > 0) yield 'pause'
      const stored = yield* this.#plan.reads.keysOf(slice)
      const due = nth === slices.length - 1 ? written : written.filter((one) => order(one, stored.at(-1)!) <= 0)
      const unchanged = stored.filter((one) => keys.isUnchanged(one))
      const found = due.length === 0 ? unchanged : [...unchanged, ...written.splice(0, due.length)].sort(order)
      for (let [from, end] = [0, 0]; from < found.length; from = ++end) {
        while (end < found.length && !this.#commands.isOverdue(found[end]!)) end++
        count += end - from
        if (count > keysMax) return count
        if (end > from) visit(found.slice(from, end))
      }
    }
    return count
  }
}

/** Operations inside a transaction cannot have conditions, because the codec rejects them. */
function unconditional<T extends { kind: string }>(result: T): Exclude<T, { kind: 'precondition-failed' }> {
  assert(result.kind !== 'precondition-failed', 'an operation inside a transaction has a condition')
  return result as Exclude<T, { kind: 'precondition-failed' }>
}
