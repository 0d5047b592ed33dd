// Parses a JSON transaction: `if` becomes comparisons, and `then` and `else` become operations. Errors name the path of
// the invalid field.
import {
  NO_CONDITION,
  type Compare,
  type CompareOperator,
  type KeyRange,
  type StepName,
  type TxnCommand,
  type TxnOperation,
} from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { rangeOfKey } from '../../../api/ranges.ts'
import { fromBase64url, type KeyString } from '../../../lib/bytes.ts'
import { JsonObjectReader } from './json-object.ts'
import { rangeOf } from './range-parameters.ts'
import { isLeaseId, LEASE_ID_FORM } from './target.ts'

const TARGETS = ['version', 'createRevision', 'modRevision', 'value', 'value64', 'lease'] as const
const OPERATORS: readonly CompareOperator[] = ['=', '!=', '<', '>']

/** `depth` is the number of enclosing transactions. */
export function txnOf(document: JsonObjectReader, depth = 0): TxnCommand {
  if (depth >= WIRE_LIMITS.txnDepthMax)
    throw document.error(`is nested more than ${WIRE_LIMITS.txnDepthMax} transactions deep`)
  const compares = document.objects('if').map(compareOf)
  const success = document.objects('then').map((item) => operationOf(item, depth))
  const failure = document.objects('else').map((item) => operationOf(item, depth))
  document.close()
  return { op: 'txn', compares, success, failure }
}

// ------------------------------------------------------------------------------------------------------------- targets

interface Target {
  readonly range: KeyRange
  /** Undefined if the request specifies a range. */
  readonly key: KeyString | undefined
}

/** Parses the key or range that a comparison or operation applies to. */
function targetOf(document: JsonObjectReader): Target {
  const key = document.keyBytes('key')
  const bounds = { prefix: document.keyBytes('prefix'), from: document.keyBytes('from'), to: document.keyBytes('to') }
  let named
  try {
    named = rangeOf(bounds)
  } catch (error) {
    throw error instanceof QuorateError ? document.error(`is not a valid range: ${error.message.slice(0, -1)}`) : error
  }
  if (key !== undefined && named !== undefined) throw document.error('can have a key or a range, not both')
  if (key === '') throw document.error('must not be empty', 'key')
  if (key !== undefined) return { range: rangeOfKey(key), key }
  if (named === undefined) throw document.error('must have a key or a range')
  return { range: named.range, key: undefined }
}

function keyOf(document: JsonObjectReader): KeyString {
  const key = document.keyBytes('key')
  if (key === undefined) throw document.error('is missing', 'key')
  if (key === '') throw document.error('must not be empty', 'key')
  return key
}

// ------------------------------------------------------------------------------------------------------------ compares

function compareOf(document: JsonObjectReader): Compare {
  const { range } = targetOf(document)
  const given = TARGETS.filter((target) => document.has(target))
  document.close()
  const target = given[0]
  if (target === undefined || given.length > 1)
    throw document.error(`must compare exactly one of: ${TARGETS.join(', ')}`)
  const { operator, holder, name } = operandOf(document, target)
  if (target === 'value' || target === 'value64')
    return { range, operator, target: 'value', operand: valueOperand(holder, name, target === 'value64') }
  if (target === 'lease') return { range, operator, target, operand: leaseOperand(holder, name) }
  return { range, operator, target, operand: holder.integer(name, 0, Number.MAX_SAFE_INTEGER) ?? 0 }
}

/** Locates the operand. A plain value implies `=`; an object maps one operator to the operand. */
function operandOf(
  document: JsonObjectReader,
  target: string,
): { operator: CompareOperator; holder: JsonObjectReader; name: string } {
  const value = document.value(target)
  if (typeof value !== 'object' || value === null) return { operator: '=', holder: document, name: target }
  const holder = new JsonObjectReader(value, document.pathOf(target))
  const given = OPERATORS.filter((operator) => holder.has(operator))
  holder.close()
  const operator = given[0]
  if (operator === undefined || given.length > 1)
    throw holder.error(`must have exactly one of these operators: ${OPERATORS.join(' ')}`)
  return { operator, holder, name: operator }
}

function valueOperand(holder: JsonObjectReader, name: string, isBase64: boolean): Uint8Array {
  const text = holder.text(name, WIRE_LIMITS.valueBytesMax * 2) ?? ''
  const bytes = isBase64 ? fromBase64url(text) : Buffer.from(text)
  if (bytes === undefined) throw holder.error('must be canonical base64url without padding', name)
  if (bytes.length > WIRE_LIMITS.valueBytesMax)
    throw holder.error(`exceeds the limit of ${WIRE_LIMITS.valueBytesMax} bytes`, name)
  return bytes
}

/** An empty string or an all-zero id means no lease. */
function leaseOperand(holder: JsonObjectReader, name: string): string {
  const text = holder.text(name, 16) ?? ''
  if (text === '' || text === '0'.repeat(16)) return ''
  return leaseIn(holder, name, text)
}

function leaseIn(document: JsonObjectReader, name: string, text: string): string {
  if (!isLeaseId(text)) throw document.error(`must be ${LEASE_ID_FORM}`, name)
  return text
}

// ---------------------------------------------------------------------------------------------------------- operations

const OPERATIONS: Readonly<Record<StepName, (document: JsonObjectReader, depth: number) => TxnOperation>> = {
  put: putOf,
  add: addOf,
  append: appendOf,
  delete: deleteOf,
  get: getOf,
  txn: (document, depth) => txnOf(document, depth + 1),
}
const NAMES = Object.keys(OPERATIONS) as StepName[]

function operationOf(document: JsonObjectReader, depth: number): TxnOperation {
  const given = NAMES.filter((name) => document.has(name))
  document.close()
  const name = given[0]
  if (name === undefined || given.length > 1)
    throw document.error(`must be exactly one of these operations: ${NAMES.join(', ')}`)
  return OPERATIONS[name](document.object(name) ?? document, depth)
}

function putOf(document: JsonObjectReader): TxnOperation {
  const key = keyOf(document)
  const value = document.bytes('value', WIRE_LIMITS.valueBytesMax)
  const contentType = document.text('contentType', WIRE_LIMITS.contentTypeBytesMax) ?? ''
  const ttlMs = document.duration('ttl', 1, WIRE_LIMITS.ttlMsMax)
  const lease = document.text('lease', 16)
  const wantsPrevious = document.flag('prev')
  document.close()
  if (value === undefined) throw document.error('is missing', 'value')
  if (!/^[\x20-\x7e]*$/.test(contentType)) throw document.error('must be visible ASCII', 'contentType')
  if (ttlMs !== undefined && lease !== undefined) throw document.error('can have lease or ttl, not both')
  return {
    op: 'put',
    key,
    value,
    contentType: contentType.toLowerCase() === 'application/octet-stream' ? '' : contentType,
    condition: NO_CONDITION,
    wantsPrevious,
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...(lease === undefined ? {} : { lease: leaseIn(document, 'lease', lease) }),
  }
}

/** `by` is a number, or a string if it is too large to be represented exactly. */
function addOf(document: JsonObjectReader): TxnOperation {
  const key = keyOf(document)
  const by = document.value('by')
  document.close()
  const isExact = typeof by === 'number' && Number.isSafeInteger(by)
  const isText = typeof by === 'string' && /^-?\d{1,19}$/.test(by)
  const summand = isExact || isText ? BigInt(by) : undefined
  if (summand === undefined || BigInt.asIntN(64, summand) !== summand)
    throw document.error('must be a 64-bit integer, sent as a string if it exceeds 2^53', 'by')
  return { op: 'add', key, by: summand, condition: NO_CONDITION }
}

function appendOf(document: JsonObjectReader): TxnOperation {
  const key = keyOf(document)
  const value = document.bytes('value', WIRE_LIMITS.valueBytesMax)
  document.close()
  if (value === undefined) throw document.error('is missing', 'value')
  return { op: 'append', key, value, condition: NO_CONDITION }
}

function deleteOf(document: JsonObjectReader): TxnOperation {
  const { key, range } = targetOf(document)
  const wantsPrevious = document.flag('prev')
  document.close()
  if (key !== undefined) return { op: 'delete', key, condition: NO_CONDITION, wantsPrevious }
  if (wantsPrevious) throw document.error('is supported only when deleting a single key', 'prev')
  return { op: 'delete-range', range }
}

function getOf(document: JsonObjectReader): TxnOperation {
  const { range } = targetOf(document)
  const limit = document.integer('limit', 1, WIRE_LIMITS.pageEntriesMax)
  const reverse = document.flag('reverse')
  const keysOnly = document.flag('keysOnly')
  const countOnly = document.flag('countOnly')
  document.close()
  if (countOnly && (keysOnly || limit !== undefined))
    throw document.error('cannot combine countOnly with limit or keysOnly')
  return {
    op: 'get',
    range,
    limit: countOnly ? 0 : (limit ?? WIRE_LIMITS.pageEntriesDefault),
    reverse,
    keysOnly,
    countOnly,
  }
}
