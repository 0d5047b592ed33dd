// Parses a JSON transaction: `if` becomes comparisons, and `then` and `else` become operations. Errors name the path of
// the invalid field.
// The lint rule below is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import {
  NO_CONDITION,
  type Compare,
  type CompareOperator,
  type StepName,
  type TxnCommand,
  type TxnOperation,
} from '../../../api/commands.ts'
import { areCrossed, boundToward } from '../../../api/counter-bounds.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { rangeOfKey } from '../../../api/ranges.ts'
import { fromBase64url, type KeyString } from '../../../lib/bytes.ts'
import * as field from './json-fields.ts'
import { LEASE_ID_FORM, isLeaseId } from '../../../lib/identifiers.ts'
import { JsonObjectReader } from './json-object.ts'
import { int64Of } from './query.ts'
import { checkChangedRange, EVERYTHING, rangeOf, type NamedRange } from './range-parameters.ts'

const NUMBER = { type: 'integer', minimum: 0, description: '0 for a missing key' }
/** The schema of the operand for each property that can be compared. */
const OPERANDS = {
  version: NUMBER,
  createRevision: NUMBER,
  modRevision: NUMBER,
  value: field.TEXT,
  value64: field.TEXT,
  lease: { ...field.TEXT, description: 'Empty for no lease' },
}
const TARGETS = Object.keys(OPERANDS) as (keyof typeof OPERANDS)[]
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

interface Target extends NamedRange {
  /** Undefined if the request specifies a range. */
  readonly key: KeyString | undefined
}

/** Parses the key or range that a comparison or operation applies to. */
function targetOf(document: JsonObjectReader, byDefault?: NamedRange): Target {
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
  named ??= byDefault
  if (named === undefined) throw document.error('must have a key or a range')
  return { range: named.range, prefix: named.prefix, key: undefined }
}

const TARGET: field.RequestField<Target> = {
  properties: () =>
    Object.fromEntries(['key', 'prefix', 'from', 'to'].flatMap((name) => Object.entries(field.bytesProperties(name)))),
  read: (document) => targetOf(document),
}

/** With `all`, a deletion needs no range. */
const DELETED: field.RequestField<Target> = {
  ...TARGET,
  read: (document) => targetOf(document, document.flag('all') ? EVERYTHING : undefined),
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
  if (typeof holder.value(name) === 'number')
    throw holder.error(
      'must be a string, and is compared byte by byte. To limit a counter, give add a min or a max',
      name,
    )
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
  if (!isLeaseId(text)) throw holder.error(`must be ${LEASE_ID_FORM}`, name)
  return text
}

// ---------------------------------------------------------------------------------------------------------- operations

interface JsonStep {
  readonly schema: () => field.JsonSchema
  readonly read: (document: JsonObjectReader, depth: number) => TxnOperation
}

const step = <T>(
  fields: field.RequestFields<T>,
  build: (values: T, document: JsonObjectReader) => TxnOperation,
): JsonStep => ({
  schema: () => field.schemaOf(fields),
  read: (document) => build(field.readFields(document, fields), document),
})

const VALUE = field.required(field.bytes(WIRE_LIMITS.valueBytesMax))
const CONTENT_TYPE = field.checked(
  field.text(WIRE_LIMITS.contentTypeBytesMax),
  (text) => /^[\x20-\x7e]*$/.test(text),
  'must be visible ASCII',
)
/** A number, or a string if it is too large to be represented exactly. */
const INT64 = field.custom({ anyOf: [{ type: 'integer' }, field.INT64] }, (document, name) => {
  const given = document.value(name)
  const number = int64Of(given)
  if (given === undefined || number !== undefined) return number
  throw document.error('must be a 64-bit integer, sent as a string if it exceeds 2^53', name)
})
const NEW_TTL = field.custom({ anyOf: [field.ttl.properties('ttl')['ttl'], { const: 'none' }] }, (document, name) =>
  document.value(name) === 'none' ? Infinity : field.ttl.read(document, name),
)

/** The JSON fields of each operation, and the command that they stand for. */
const STEPS: Readonly<Record<StepName, JsonStep>> = {
  put: step(
    {
      key: field.key,
      value: VALUE,
      contentType: CONTENT_TYPE,
      ttl: field.ttl,
      lease: field.leaseId,
      keepTtl: field.flag,
      prev: field.flag,
    },
    ({ key, value, contentType = '', ttl, lease, keepTtl, prev }, document) => {
      if (ttl !== undefined && lease !== undefined) throw document.error('can have lease or ttl, not both')
      if (keepTtl && (ttl ?? lease) !== undefined) throw document.error('cannot combine keepTtl with lease or ttl')
      return {
        op: 'put',
        key,
        value,
        contentType: contentType.toLowerCase() === 'application/octet-stream' ? '' : contentType,
        condition: NO_CONDITION,
        wantsPrevious: prev,
        ...(ttl === undefined ? {} : { ttlMs: ttl }),
        ...(lease === undefined ? {} : { lease }),
        ...(keepTtl ? { keepsTtl: true } : {}),
      }
    },
  ),
  add: step(
    { key: field.key, by: field.required(INT64), min: INT64, max: INT64, ttl: field.ttl },
    ({ key, by, min, max, ttl }, document) => {
      if (areCrossed(min, max)) throw document.error('must not exceed max', 'min')
      const lifetime = ttl === undefined ? {} : { ttlMs: ttl }
      return { op: 'add', key, by, condition: NO_CONDITION, ...boundToward(by, min, max), ...lifetime }
    },
  ),
  touch: step({ key: field.key, ttl: NEW_TTL }, ({ key, ttl }) => ({
    op: 'touch',
    key,
    condition: NO_CONDITION,
    ...(ttl === undefined ? {} : { newTtlMs: ttl }),
  })),
  append: step({ key: field.key, value: VALUE }, ({ key, value }) => ({
    op: 'append',
    key,
    value,
    condition: NO_CONDITION,
  })),
  delete: step({ target: DELETED, all: field.flag, prev: field.flag }, ({ target, all, prev }, document) => {
    const { key } = target
    if (key !== undefined) return { op: 'delete', key, condition: NO_CONDITION, wantsPrevious: prev }
    if (prev) throw document.error('is supported only when deleting a single key', 'prev')
    return { op: 'delete-range', range: checkChangedRange(target, all) }
  }),
  get: step(
    {
      target: TARGET,
      limit: field.integer(1, WIRE_LIMITS.pageEntriesMax),
      reverse: field.flag,
      keysOnly: field.flag,
      countOnly: field.flag,
    },
    ({ target: { range }, limit: given, reverse, keysOnly, countOnly }, document) => {
      if (countOnly && (keysOnly || given !== undefined))
        throw document.error('cannot combine countOnly with limit or keysOnly')
      const limit = countOnly ? 0 : (given ?? WIRE_LIMITS.pageEntriesDefault)
      return { op: 'get', range, limit, reverse, keysOnly, countOnly }
    },
  ),
  txn: { schema: () => field.ref('TxnRequest'), read: (document, depth) => txnOf(document, depth + 1) },
}
const NAMES = Object.keys(STEPS) as StepName[]

function operationOf(document: JsonObjectReader, depth: number): TxnOperation {
  const given = NAMES.filter((name) => document.has(name))
  document.close()
  const name = given[0]
  if (name === undefined || given.length > 1)
    throw document.error(`must be exactly one of these operations: ${NAMES.join(', ')}`)
  return STEPS[name].read(document.object(name) ?? document, depth)
}

// -------------------------------------------------------------------------------------------------------------- schema

const objectOf = (properties: object): field.JsonSchema => ({ type: 'object', properties, additionalProperties: false })

const exactlyOneOf = <Name extends string>(names: readonly Name[], schemaOf: (name: Name) => field.JsonSchema) => ({
  ...objectOf(Object.fromEntries(names.map((name) => [name, schemaOf(name)]))),
  minProperties: 1,
  maxProperties: 1,
})

export function txnSchema(): field.JsonSchema {
  const compared = { ...TARGET.properties('') }
  for (const name of TARGETS)
    compared[name] = { anyOf: [OPERANDS[name], exactlyOneOf(OPERATORS, () => OPERANDS[name])] }
  const description = 'A key or a range, and exactly one property to compare. An operand without an operator means ='
  const items = exactlyOneOf(NAMES, (name) => STEPS[name].schema())
  const branch = { type: 'array', items, maxItems: WIRE_LIMITS.txnOperationsMax }
  return objectOf({ if: { type: 'array', items: { ...objectOf(compared), description } }, then: branch, else: branch })
}
