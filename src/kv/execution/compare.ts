// Evaluates the comparisons of a transaction. A comparison holds if it holds for every key in its range. An empty range
// counts as one missing key, whose version and revisions are 0 and for which every value comparison fails.
import type { Compare, CompareOperator } from '../../api/commands.ts'
import { unreachable } from '../../lib/assert.ts'
import type { KeyCommands } from './key-commands.ts'
import type { FoundKey } from './key-writer.ts'
import type { TxnReads } from './txn-reads.ts'
import type { KeyPointer } from '../types.ts'

export function holdsForMissing(compare: Compare): boolean {
  switch (compare.target) {
    case 'value':
      return false
    case 'lease':
      return isOrdered(order('', compare.operand), compare.operator)
    case 'createRevision':
    case 'modRevision':
    case 'version':
    default:
      return isOrdered(order(0, compare.operand), compare.operator)
  }
}

export function holdsFor(compare: Compare, found: FoundKey, commands: KeyCommands, reads: TxnReads): boolean {
  const { key, current } = found
  const { operator } = compare
  switch (compare.target) {
    case 'value':
      return isOrdered(Buffer.compare(reads.contentOf(found).value, compare.operand), operator)
    case 'lease':
      return isOrdered(order(commands.leaseOf(key, current), compare.operand), operator)
    case 'createRevision':
    case 'modRevision':
    case 'version':
    default:
      return isOrdered(order(numberOf(current, compare.target), compare.operand), operator)
  }
}

function numberOf(current: KeyPointer, target: 'version' | 'createRevision' | 'modRevision'): number {
  switch (target) {
    case 'version':
      return current.version
    case 'createRevision':
      return current.createRevision
    case 'modRevision':
      return current.at.revision
    default:
      return unreachable(target)
  }
}

/** Lease ids have a fixed length, so they sort like numbers. The empty string (no lease) sorts first. */
function order<T extends number | string>(a: T, b: T): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}

function isOrdered(order: number, operator: CompareOperator): boolean {
  switch (operator) {
    case '=':
      return order === 0
    case '!=':
      return order !== 0
    case '<':
      return order < 0
    case '>':
      return order > 0
    default:
      return unreachable(operator)
  }
}
