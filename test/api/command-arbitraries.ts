// @ts-nocheck
// Generates random commands from the fields in the operation table, so that every randomized test covers new operations
// automatically.
import * as fc from 'fast-check'
import { KEY_OPERATIONS } from '../../src/api/operations/key-operations.ts'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { OPERATIONS } from '../../src/api/operations/table.ts'

const isAllowed = (codec) => (command) => {
  try {
    codec.check(command)
    return true
  } catch {
    return false
  }
}

const withoutAbsent = (command) =>
  Object.fromEntries(Object.entries(command).filter(([, value]) => value !== undefined))

const branches = (operation) => ({
  success: fc.array(operation, { maxLength: 5 }),
  failure: fc.array(operation, { maxLength: 3 }),
})

/**
 * Returns an arbitrary for each operation. `samples` supplies values by field name, or by operation and field, such as
 * 'lock.value'. An undefined value omits the field. Combinations that clients may not send are filtered out.
 */
export function commandArbitraries(samples) {
  const valuesOf = (op, field) => {
    const found = samples[`${op}.${field}`] ?? samples[field]
    if (found === undefined)
      throw new Error(
        `Operation ${op} has a field "${field}" that random commands do not know: add it to SAMPLES in command-codec-samples.ts and test/kv/command-samples.ts`,
      )
    return found
  }

  const made = (op, isInside, more = {}) => {
    const { codec } = OPERATIONS[op]
    const parts = { op: fc.constant(op) }
    for (const [field, { isOuter }] of Object.entries(codec.fields)) {
      if (isInside && isOuter) continue
      parts[field] = more[field] ?? valuesOf(op, field)
    }
    if (!isInside && 'dedup' in codec.fields) parts.annotation = valuesOf(op, 'annotation')
    if (isInside && 'condition' in codec.fields) parts.condition = fc.constant(NO_CONDITION)
    return fc.record(parts).map(withoutAbsent).filter(isAllowed(codec))
  }

  const steps = Object.keys(KEY_OPERATIONS).filter((op) => op !== 'txn' && KEY_OPERATIONS[op].usage !== 'alone')
  const { operation } = fc.letrec((tie) => ({
    operation: fc.oneof(
      { maxDepth: 2, withCrossShrink: true },
      ...steps.map((op) => made(op, true)),
      made('txn', true, branches(tie('operation'))),
    ),
  }))
  const alone = Object.keys(OPERATIONS).filter(
    (op) => OPERATIONS[op].usage !== 'inside' && op !== 'auth' && op !== 'catalog',
  )
  return Object.fromEntries(alone.map((op) => [op, made(op, false, op === 'txn' ? branches(operation) : {})]))
}

/** Mixes all operations in `table` according to `weights`. The default weight is 1. */
export const mixOf = (table, weights) =>
  fc.oneof(...Object.entries(table).map(([op, arbitrary]) => ({ weight: weights[op] ?? 1, arbitrary })))
