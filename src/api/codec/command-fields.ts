// Defines the encoding and the documented limits of each command field. ../FORMAT.md uses the same field names.
import { DecodeError, type ByteReader, type ByteWriter, type KeyString } from '../../lib/bytes.ts'
import { HEX_ID, LEASE_ID } from '../../lib/identifiers.ts'
import type {
  Compare,
  CompareOperator,
  Condition,
  Fence,
  FindOperation,
  KeyRange,
  LeaseId,
  LockKind,
  DedupId,
} from '../commands.ts'
import * as e from './primitives.ts'
import { bit, field, optional, outer, type LayoutField } from './layout.ts'
import { WIRE_LIMITS } from '../limits.ts'

/** Flag bits of key commands. Other commands define their own. */
export const FLAGS = {
  condition: 0b11,
  wantsPrevious: 1 << 2,
  contentType: 1 << 3,
  dedup: 1 << 4,
  lease: 1 << 5,
  ttl: 1 << 6,
  fence: 1 << 7,
} as const

/** A put cannot have both a lease and a TTL, so both flags together mean that it keeps what the key has. */
export const KEEPS_TTL = FLAGS.lease | FLAGS.ttl

// ---------------------------------------------------------------------------------------------------------- validation

export function check(claim: boolean, message: string): asserts claim {
  if (!claim) throw new DecodeError(message)
}

export const isNatural = (value: number): boolean => Number.isSafeInteger(value) && value >= 0

// This function runs for every put, so it builds the message only on failure.
function checkLength(what: string, length: number, max: number): void {
  if (length > max) throw new DecodeError(`${what} has ${length} bytes; the limit is ${max}`)
}

export function checkKey(key: KeyString): void {
  check(key.length > 0, 'the key is empty')
  checkLength('the key', key.length, WIRE_LIMITS.keyBytesMax)
}

/** A bound may be one byte longer than a key, so that a range can contain exactly one key of maximum length. */
function checkRange({ from, to }: KeyRange): void {
  checkLength('the start of the range', from.length, WIRE_LIMITS.keyBytesMax + 1)
  if (to === undefined) return
  check(to.length > 0, 'the end of the range is empty; omit it for a range without an end')
  checkLength('the end of the range', to.length, WIRE_LIMITS.keyBytesMax + 1)
}

function checkId(id: string, what: string): void {
  if (HEX_ID.test(id)) return
  throw new DecodeError(`the ${what} must be 16 lower-case hexadecimal digits, not ${JSON.stringify(id)}`)
}

function checkLease(lease: string): void {
  checkId(lease, 'lease id')
  check(LEASE_ID.test(lease), `the lease id must be a positive 64-bit integer, not ${lease}`)
}

function checkTtl(ttlMs: number, max: number): void {
  const isAllowed = Number.isSafeInteger(ttlMs) && ttlMs > 0 && ttlMs <= max
  if (!isAllowed) throw new DecodeError(`the time to live must be from 1 to ${max} ms, not ${ttlMs}`)
}

function checkToken(token: number): void {
  check(isNatural(token) && token > 0, `the fencing token must be a positive integer, not ${token}`)
}

function checkLockName(name: KeyString): void {
  check(name.length > 0, 'the name of the lock is empty')
  checkLength('the name of the lock', name.length, WIRE_LIMITS.lockNameBytesMax)
}

function checkDedupId(dedup: DedupId): void {
  if (dedup.kind === 'session') {
    const { sequence, acknowledgedBelow } = dedup
    checkId(dedup.session, 'session id')
    if (!isNatural(sequence) || sequence === 0)
      throw new DecodeError(`the sequence number must be a positive integer, not ${sequence}`)
    if (!isNatural(acknowledgedBelow) || acknowledgedBelow > sequence)
      throw new DecodeError(
        `the acknowledged sequence number must be from 0 to the sequence number ${sequence}, not ${acknowledgedBelow}`,
      )
    return
  }
  check(dedup.key.length > 0, 'the idempotency key is empty')
  checkLength('the idempotency key', dedup.key.length, WIRE_LIMITS.scopedKeyBytesMax)
  checkId(dedup.fingerprint, 'fingerprint of the request')
}

function checkFence({ lock, token }: Fence): void {
  checkLockName(lock)
  checkToken(token)
}

// -------------------------------------------------------------------------------------------------------------- fields

const number = (what: string, checkNumber?: (value: number) => void): LayoutField<number> =>
  field<number>(
    (writer, value) => void writer.varint(e.natural(value, what)),
    (reader) => reader.varint(),
    checkNumber,
  )

export const dedup: LayoutField<DedupId | undefined> = outer(
  optional(FLAGS.dedup, field<DedupId>(e.encodeDedupId, e.decodeDedupId, checkDedupId)),
)
export const fence: LayoutField<Fence | undefined> = outer(
  optional(FLAGS.fence, field<Fence>(e.encodeFence, e.decodeFence, checkFence)),
)
/** Two flag bits encode the kind of condition. Only the kind `revision` is followed by a number. */
export const condition: LayoutField<Condition> = {
  flags: FLAGS.condition,
  isOuter: true,
  form: 'optional',
  flagsOf: e.conditionFlags,
  encode: e.encodeCondition,
  decode: e.decodeCondition,
  check(given) {
    if (given.kind === 'revision' && !isNatural(given.revision))
      throw new DecodeError(`the revision of a condition must be an integer of 0 or more, not ${given.revision}`)
  },
}

export const key = field<KeyString>(e.encodeKey, e.decodeKey, checkKey)
export const value = field<Uint8Array>(
  (writer, bytes) => void e.encodeBytes(writer, bytes),
  e.decodeBytes,
  (bytes) => checkLength('the value', bytes.length, WIRE_LIMITS.valueBytesMax),
)
export const wantsPrevious = bit(FLAGS.wantsPrevious)
export const range = field<KeyRange>(e.encodeRange, e.decodeRange, checkRange)
export const int64 = (what: string): LayoutField<bigint> =>
  field<bigint>(e.encodeInt64, e.decodeInt64, (number) => {
    if (!e.isInt64(number)) throw new DecodeError(`${what} must be a 64-bit integer, not ${number}`)
  })
export const revision = number('a revision', (value) =>
  check(isNatural(value), `the revision must be an integer of 0 or more, not ${value}`),
)
export const version = number('a version')
/** Maximum number of entries to read. The layout of `get` validates it together with the other fields. */
export const limit = number('a limit')

/** The empty string means application/octet-stream and is not encoded. */
export const contentType: LayoutField<string> = {
  flags: FLAGS.contentType,
  isOuter: false,
  form: 'optional',
  flagsOf: (type) => (type === '' ? 0 : FLAGS.contentType),
  encode: e.encodeContentType,
  decode: (reader, flags) => ((flags & FLAGS.contentType) === 0 ? '' : e.decodeContentType(reader)),
  check: (type) => checkLength('the content type', type.length, WIRE_LIMITS.contentTypeBytesMax),
}

export const lease = field<LeaseId>(e.encodeId, e.decodeLease, checkLease)
export const ttl = (max: number): LayoutField<number> => number('a time to live', (ttlMs) => checkTtl(ttlMs, max))
/** The lease of a put. `undefined` and the empty string both mean no lease, and have the same encoding. */
export const leaseOfKey: LayoutField<LeaseId | undefined> = {
  ...optional(FLAGS.lease, lease),
  flagsOf: (id) => (id === undefined || id === '' ? 0 : FLAGS.lease),
  encode(writer, id) {
    if (id !== undefined && id !== '') e.encodeId(writer, id)
  },
  decode: (reader, flags) => ((flags & KEEPS_TTL) === FLAGS.lease ? e.decodeLease(reader) : undefined),
  check(id) {
    if (id !== undefined && id !== '') checkLease(id)
  },
}
/** The TTL of a put or of a new counter. Mutually exclusive with a lease. */
export const ttlOfKey: LayoutField<number | undefined> = {
  ...optional(FLAGS.ttl, ttl(WIRE_LIMITS.ttlMsMax)),
  decode: (reader, flags) => ((flags & KEEPS_TTL) === FLAGS.ttl ? reader.varint() : undefined),
}
export const keepsTtl: LayoutField<boolean | undefined> = {
  ...bit(KEEPS_TTL),
  flagsOf: (keeps) => (keeps === true ? KEEPS_TTL : 0),
  decode: (_, flags) => (flags & KEEPS_TTL) === KEEPS_TTL || undefined,
} as LayoutField<boolean | undefined>
/** Infinity is encoded as 0. */
export const newTtlMs = optional(
  FLAGS.ttl,
  field<number>(
    (writer, ttlMs) => void writer.varint(ttlMs === Infinity ? 0 : e.natural(ttlMs, 'a time to live')),
    (reader) => reader.varint() || Infinity,
    (ttlMs) => ttlMs === Infinity || checkTtl(ttlMs, WIRE_LIMITS.ttlMsMax),
  ),
)

/** A lease id, or all zeros for no lease. */
export const maybeLease = field<LeaseId>(e.encodeMaybeLease, e.decodeMaybeLease, (id) => {
  if (id !== '') checkLease(id)
})

const ORDERS = ['key', 'version', 'createRevision', 'modRevision', 'value'] as const
export const order = field<FindOperation['order']>(
  (writer, name) => void writer.uint8(ORDERS.indexOf(name)),
  (reader) => {
    const found = ORDERS[reader.uint8()]
    if (found === undefined) throw new DecodeError(`unknown order at offset ${reader.offset - 1}`)
    return found
  },
)

export const session = field<string>(e.encodeId, e.decodeId, (id) => checkId(id, 'session id'))
export const ids = field<readonly string[]>(
  (writer, all) => e.encodeList(writer, all, e.encodeId),
  (reader) => e.decodeList(reader, e.decodeId),
)

export const lockName = field<KeyString>(e.encodeKey, e.decodeKey, checkLockName)
/** Locks and elections are separate namespaces, selected by one flag bit. */
export const lockKind: LayoutField<LockKind> = {
  ...field<LockKind>(
    () => {},
    () => 'lock',
  ),
  flags: 1,
  form: 'claim',
  flagsOf: (kind) => (kind === 'election' ? 1 : 0),
  decode: (_, flags) => ((flags & 1) === 0 ? 'lock' : 'election'),
}
const claim = (flag: number): LayoutField<boolean | undefined> => ({
  ...optional(flag, bit(flag)),
  form: 'claim',
  flagsOf: (holds) => (holds === true ? flag : 0),
})
export const onlyWaiting = claim(2)
export const mustClaim = claim(2)
export const keepsVersions = claim(1)
export const token = number('a token', checkToken)
export const waitMs = number('a wait time', (time) =>
  check(
    isNatural(time) && time <= WIRE_LIMITS.waitMsMax,
    `the wait time must be from 0 to ${WIRE_LIMITS.waitMsMax} ms, not ${time}`,
  ),
)
export const owner = field<string>(e.encodeText, e.decodeText, (text) => {
  checkLength('the owner', Buffer.byteLength(text), WIRE_LIMITS.ownerBytesMax)
  check(Buffer.from(text, 'utf8').toString('utf8') === text, 'the owner is not well-formed Unicode')
})
export const proclaimed: LayoutField<Uint8Array> = {
  ...value,
  check: (bytes) => checkLength('the value of the election', bytes.length, WIRE_LIMITS.proclaimedBytesMax),
}

// --------------------------------------------------------------------------------------------------------- comparisons

const TARGETS = ['version', 'createRevision', 'modRevision', 'value', 'lease'] as const
export const OPERATORS: readonly CompareOperator[] = ['=', '!=', '<', '>']

export const compares = field<readonly Compare[]>(
  (writer, all) => e.encodeList(writer, all, encodeCompare),
  (reader) => e.decodeList(reader, decodeCompare),
  (all) => all.forEach(checkCompare),
)

function encodeCompare(writer: ByteWriter, compare: Compare): void {
  writer.uint8(TARGETS.indexOf(compare.target)).uint8(OPERATORS.indexOf(compare.operator))
  e.encodeRange(writer, compare.range)
  if (compare.target === 'value') e.encodeBytes(writer, compare.operand)
  else if (compare.target === 'lease') e.encodeMaybeLease(writer, compare.operand)
  else writer.varint(e.natural(compare.operand, 'an operand'))
}

function decodeCompare(reader: ByteReader): Compare {
  const target = TARGETS[reader.uint8()]
  if (target === undefined) throw new DecodeError(`unknown target of a comparison at offset ${reader.offset - 1}`)
  const operator = OPERATORS[reader.uint8()]
  if (operator === undefined) throw new DecodeError(`unknown operator of a comparison at offset ${reader.offset - 1}`)
  const compared = e.decodeRange(reader)
  if (target === 'value') return { range: compared, operator, target, operand: e.decodeBytes(reader) }
  if (target === 'lease') return { range: compared, operator, target, operand: e.decodeMaybeLease(reader) }
  return { range: compared, operator, target, operand: reader.varint() }
}

function checkCompare(compare: Compare): void {
  checkRange(compare.range)
  if (compare.target === 'value')
    checkLength('the value of a comparison', compare.operand.length, WIRE_LIMITS.valueBytesMax)
  else if (compare.target !== 'lease')
    check(isNatural(compare.operand), `a revision or version must be an integer of 0 or more, not ${compare.operand}`)
  else if (compare.operand !== '') checkLease(compare.operand)
}
