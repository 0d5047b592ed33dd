// Converts write results to JSON. A single write and an operation in a transaction produce the same fields.
import type { StepName, TxnCommand, TxnOperation } from '../../../api/commands.ts'
import type { KeyResult, TxnOperationResult, TxnResult } from '../../../api/command-results.ts'
import { assert } from '../../../lib/assert.ts'
import { entryDocument, entryOrNull } from './entry-json.ts'
import { LazyArray } from './json-chunks.ts'

/** The JSON fields for each kind of result. */
const RESULT_FIELDS: { readonly [K in KeyResult['kind']]: (result: Extract<KeyResult, { kind: K }>) => object } = {
  put: ({ isCreated }) => ({ created: isCreated }),
  deleted: ({ count }) => ({ deleted: count }),
  added: ({ value, ttlMs }) => ({ value: String(value), ttlMs }),
  touched: ({ isFound }) => ({ found: isFound }),
}

const resultFields = (result: KeyResult): object =>
  (RESULT_FIELDS[result.kind] as (result: KeyResult) => object)(result)

export const isKeyResult = (result: { readonly kind: string }): result is KeyResult =>
  Object.hasOwn(RESULT_FIELDS, result.kind)

/** Builds the response body for a single write. */
export const writeDocument = (result: KeyResult, wantsPrevious: boolean): object => ({
  ...resultFields(result),
  revision: result.revision,
  ...previousOf(result, wantsPrevious),
})

/** Returns one result for each operation in the executed branch. */
export function txnResults(command: TxnCommand, { succeeded, results }: TxnResult): object[] {
  const operations = succeeded ? command.success : command.failure
  return results.map((result, at) => stepDocument(operations[at]!, result))
}

function stepDocument(operation: TxnOperation, result: TxnOperationResult): object {
  if (result.kind === 'txn')
    return { txn: { succeeded: result.succeeded, results: txnResults(operation as TxnCommand, result) } }
  if (result.kind === 'range') return { get: rangeDocument(operation as TxnOperation & { op: 'get' }, result) }
  const wantsPrevious = 'wantsPrevious' in operation && operation.wantsPrevious
  return { [nameOf(operation)]: { ...resultFields(result), ...previousOf(result, wantsPrevious) } }
}

function nameOf({ op }: TxnOperation): StepName {
  assert(op !== 'find' && op !== 'revise', `the JSON of a transaction has no ${op}`)
  return op === 'delete-range' ? 'delete' : op
}

function rangeDocument(
  { keysOnly, countOnly }: TxnOperation & { op: 'get' },
  { count, isMore, entries }: TxnOperationResult & { kind: 'range' },
): object {
  const counted = { count, more: isMore }
  if (countOnly) return counted
  return {
    ...counted,
    entries: new LazyArray(entries, (entry) => entryDocument(entry, { keysOnly, ttlMs: entry.ttlMs })),
  }
}

/** Returns the `prev` field if it was requested. It is null if the key did not exist. */
const previousOf = (result: KeyResult, wantsPrevious: boolean): object =>
  wantsPrevious && 'previous' in result ? { prev: entryOrNull(result.previous) } : {}
