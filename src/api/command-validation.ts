// Validates every client command before it is proposed, whether it arrived as JSON, as query parameters or in a binary
// batch. Checks the documented limits and the rules that apply to a transaction as a whole.
import { DecodeError, type KeyString } from '../lib/bytes.ts'
import { check } from './codec/command-fields.ts'
import type { ClientCommand, Command, KeyRange, TxnCommand, TxnOperation } from './commands.ts'
import { WIRE_LIMITS } from './limits.ts'
import { checkAnnotation } from './change-metadata.ts'
import { operationOf, visitKeys } from './operations/table.ts'
import { isInRange, rangeOfKey } from './ranges.ts'

/** Thrown when a transaction would write the same key twice. */
export class DuplicateWriteError extends DecodeError {}

/**
 * Throws a DecodeError whose message is safe to send to the client. `operationsMax` limits a transaction together with
 * its nested transactions.
 */
export function checkClientCommand(
  command: Command,
  operationsMax: number = WIRE_LIMITS.txnOperationsMax,
): asserts command is ClientCommand {
  const { usage, codec } = operationOf(command)
  if (usage === 'leader') throw new DecodeError(`clients cannot send the operation ${command.op}`)
  codec.check(command)
  if ('annotation' in command && command.annotation !== undefined) checkAnnotation(command.annotation)
  if (command.op === 'txn')
    checkNested(command, { operations: operationsMax, compares: operationsMax, max: operationsMax }, 1)
}

// -------------------------------------------------------------------------------------------------------- transactions

/** The number of operations and comparisons that the rest of a transaction may still contain. */
interface TxnBudget {
  operations: number
  compares: number
  /** The initial value of both counters. */
  readonly max: number
}

/** The keys that a branch writes, used to detect duplicate writes. */
interface Writes {
  readonly puts: Set<KeyString>
  readonly deletes: KeyRange[]
}

function checkNested(command: TxnCommand, left: TxnBudget, depth: number): Writes[] {
  check(depth <= WIRE_LIMITS.txnDepthMax, `transactions are nested deeper than ${WIRE_LIMITS.txnDepthMax} levels`)
  left.compares -= command.compares.length
  check(left.compares >= 0, `a transaction can have at most ${left.max} comparisons`)
  return [checkBranch(command.success, left, depth), checkBranch(command.failure, left, depth)]
}

/** Both branches of a nested transaction may write the same key, because only one of them runs. */
function checkBranch(operations: readonly TxnOperation[], left: TxnBudget, depth: number): Writes {
  left.operations -= operations.length
  check(left.operations >= 0, `a transaction can have at most ${left.max} operations`)
  const all: Writes = { puts: new Set(), deletes: [] }
  for (const operation of operations) {
    const branches = writesOf(operation, left, depth)
    for (const writes of branches) checkDisjoint(all, writes)
    for (const { puts, deletes } of branches) {
      for (const key of puts) all.puts.add(key)
      all.deletes.push(...deletes)
    }
  }
  return all
}

function writesOf(operation: TxnOperation, left: TxnBudget, depth: number): Writes[] {
  const isOuter =
    ('dedup' in operation && operation.dedup !== undefined) ||
    ('fence' in operation && operation.fence !== undefined) ||
    ('annotation' in operation && operation.annotation !== undefined) ||
    ('condition' in operation && operation.condition.kind !== 'none')
  check(!isOuter, NESTED_FIELDS_MESSAGE)
  operationOf(operation).codec.check(operation)
  if (operation.op === 'txn') return checkNested(operation, left, depth + 1)
  const all: Writes = { puts: new Set(), deletes: [] }
  visitKeys(operation, {
    key: (key, { writes }) => {
      if (writes === 'value') all.puts.add(key)
      if (writes === 'deletion') all.deletes.push(rangeOfKey(key))
    },
    range: (range, { writes }) => {
      if (writes === 'deletion') all.deletes.push(range)
    },
  })
  for (const key of all.puts) if (all.deletes.some((range) => isInRange(range, key))) throw duplicateWrite(key)
  return [all]
}

const NESTED_FIELDS_MESSAGE =
  'an operation inside a transaction cannot have its own condition, fence, session, idempotency key or note'

function checkDisjoint(all: Writes, { puts, deletes }: Writes): void {
  for (const key of puts) {
    const isTwice = all.puts.has(key) || all.deletes.some((range) => isInRange(range, key))
    if (isTwice) throw duplicateWrite(key)
  }
  for (const range of deletes) for (const key of all.puts) if (isInRange(range, key)) throw duplicateWrite(key)
}

const duplicateWrite = (key: KeyString): DecodeError =>
  new DuplicateWriteError(`a transaction cannot write the key ${JSON.stringify(key)} twice`)
