// Executes the operations of a transaction's chosen branch in order. Each operation sees the changes of the earlier
// ones. If one is rejected, the whole transaction is rejected, and the caller rolls back the buffered changes.
import type { TxnCommand, TxnGet, TxnOperation } from '../../api/commands.ts'
import type { KeyEntry, RangeResult, TxnOperationResult, TxnResult } from '../../api/command-results.ts'
import { isPointWrite } from '../../api/operations/table.ts'
import { EMPTY_BYTES } from '../../lib/bytes.ts'
import { assert, present, unreachable } from '../../lib/assert.ts'
import { executeFind } from './find.ts'
import type { KeyCommands, RejectedResult } from './key-commands.ts'
import { KV_LIMITS } from '../limits.ts'
import type { Steps } from './slices.ts'
import type { TxnPlan } from './txn-plan.ts'

/** The caller must have called `KeyWriter.begin`, so that the changes are buffered. */
export function* executeTxn(
  command: TxnCommand,
  plan: TxnPlan,
  commands: KeyCommands,
): Steps<TxnResult | RejectedResult> {
  if (plan.rejection !== undefined) return commands.rejected(plan.rejection)
  return yield* executeChosen(command, plan, commands)
}

function* executeChosen(txn: TxnCommand, plan: TxnPlan, commands: KeyCommands): Steps<TxnResult | RejectedResult> {
  const { succeeded, operations } = plan.chosen(txn)
  const results: TxnOperationResult[] = []
  for (const operation of operations) {
    const result = yield* executeOperation(operation, plan, commands)
    if (result.kind === 'refused') return result
    if (commands.keys.bufferedCount > KV_LIMITS.commandKeysMax) return commands.rejected('range-too-large')
    results.push(result)
  }
  return { kind: 'txn', revision: commands.keys.revision, succeeded, results }
}

function* executeOperation(
  operation: TxnOperation,
  plan: TxnPlan,
  commands: KeyCommands,
): Steps<TxnOperationResult | RejectedResult> {
  if (isPointWrite(operation)) return unconditional(commands.write(operation))
  switch (operation.op) {
    case 'delete-range':
      return yield* commands.deleteRange(operation.range, plan.reads.get(operation))
    case 'get':
      return executeGet(operation, plan, commands)
    case 'find':
      return yield* executeFind(operation, commands.keysIn(operation.range, plan.reads.get(operation)), commands)
    case 'txn':
      return yield* executeChosen(operation, plan, commands)
    default:
      return unreachable(operation)
  }
}

/** Operations inside a transaction cannot have conditions, because the codec rejects them. */
function unconditional<T extends { kind: string }>(result: T): Exclude<T, { kind: 'precondition-failed' }> {
  assert(result.kind !== 'precondition-failed', 'an operation inside a transaction has a condition')
  return result as Exclude<T, { kind: 'precondition-failed' }>
}

function executeGet(get: TxnGet, plan: TxnPlan, commands: KeyCommands): RangeResult | RejectedResult {
  const { keys } = commands
  const found = commands.keysIn(get.range, plan.reads.get(get))
  const revision = keys.revision
  if (get.countOnly) {
    if (found.length > KV_LIMITS.commandKeysMax) return commands.rejected('range-too-large')
    return { kind: 'range', revision, entries: [], count: found.length, isMore: false }
  }
  const entries: KeyEntry[] = []
  for (const key of found.slice(0, get.limit)) {
    const entry = keys.entry(key, present(keys.current(key), 'a key of a range'))
    entries.push(get.keysOnly ? { ...entry, value: EMPTY_BYTES } : entry)
  }
  return { kind: 'range', revision, entries, count: entries.length, isMore: found.length > entries.length }
}
