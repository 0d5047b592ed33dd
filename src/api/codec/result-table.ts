// The result table has one row for each kind of result. result-codec.ts derives the encoding from it, and a test
// compares it with the table in ../FORMAT.md.
import { DecodeError, type ByteReader, type ByteWriter } from '../../lib/bytes.ts'
import type { CommandResult, CounterState, KeyEntry, RangeResult, TxnOperationResult } from '../command-results.ts'
import * as e from './primitives.ts'
import { bit, checkDepth, field, layout, optional, type Codec, type LayoutField } from './layout.ts'
import { REJECTIONS, type RejectionReason } from '../rejections.ts'

export type AnyResult = CommandResult | RangeResult
type Of<K extends AnyResult['kind']> = Extract<AnyResult, { kind: K }>

interface ResultRow<R> {
  /** The first byte of the encoded result. Numbers are never reused. */
  readonly number: number
  /** Where the result can occur: for a top-level command (`alone`), `inside` a transaction, or `anywhere`. */
  readonly usage: 'anywhere' | 'alone' | 'inside'
  readonly codec: Codec<R>
}

const number = (what: string) =>
  field<number>(
    (writer, value) => void writer.varint(e.natural(value, what)),
    (reader) => reader.varint(),
  )
const revision = number('a revision')
const count = number('a count')
const ttlMs = number('a time to live')
const flag = bit(1)
const lease = field<string>(e.encodeId, e.decodeLease)

const encodeEntry = (writer: ByteWriter, entry: KeyEntry): void => {
  e.encodeKey(writer, entry.key)
  e.encodeEntryFields(writer, entry)
}
const decodeEntry = (reader: ByteReader): KeyEntry => ({ key: e.decodeKey(reader), ...e.decodeEntryFields(reader) })
const previous = optional(2, field<KeyEntry>(encodeEntry, decodeEntry))

/** The remaining TTL plus one, so that 0 can mean none. */
const encodeTtl = (writer: ByteWriter, ttl = -1): void => void writer.varint(e.natural(ttl + 1, 'a time to live'))
function decodeTtl(reader: ByteReader): number | undefined {
  const stored = reader.varint()
  return stored === 0 ? undefined : stored - 1
}

const HAS_TTLS = 2
const hasTtls = (all: readonly KeyEntry[]): boolean => all.some((entry) => entry.ttlMs !== undefined)
const entries: LayoutField<readonly KeyEntry[]> = {
  ...field<readonly KeyEntry[]>(
    (writer, all) => {
      e.encodeList(writer, all, encodeEntry)
      if (hasTtls(all)) for (const entry of all) encodeTtl(writer, entry.ttlMs)
    },
    (reader, flags) => {
      const all = e.decodeList(reader, decodeEntry)
      if ((flags & HAS_TTLS) === 0) return all
      for (const entry of all) Object.assign(entry, { ttlMs: decodeTtl(reader) })
      if (!hasTtls(all)) throw new DecodeError(`a list of times to live that is empty, before offset ${reader.offset}`)
      return all
    },
  ),
  flags: HAS_TTLS,
  flagsOf: (all) => (hasTtls(all) ? HAS_TTLS : 0),
}

const counter = field<CounterState>(
  (writer, { key, value, ttlMs: ttl }) => {
    e.encodeKey(writer, key)
    e.encodeInt64(writer, value)
    encodeTtl(writer, ttl)
  },
  (reader) => ({ key: e.decodeKey(reader), value: e.decodeInt64(reader), ttlMs: decodeTtl(reader) }),
)

const REASONS = Object.keys(REJECTIONS) as RejectionReason[]
const reason = field<RejectionReason>(
  (writer, name) => void writer.uint8(REJECTIONS[name].number),
  (reader) => {
    const byte = reader.uint8()
    const found = REASONS.find((name) => REJECTIONS[name].number === byte)
    if (found === undefined) throw new DecodeError(`unknown rejection reason at offset ${reader.offset - 1}`)
    return found
  },
)

const results = field<readonly TxnOperationResult[]>(
  (writer, all) => e.encodeList(writer, all, encodeAny),
  (reader, _, depth) => e.decodeList(reader, () => decodeStep(reader, depth + 1)),
)
const first = field<CommandResult>(encodeAny, (reader, _, depth) => {
  const found = decodeAny(reader, depth + 1)
  if (found.kind === 'replayed' || found.kind === 'range')
    throw new DecodeError(`a result of kind ${found.kind} cannot be replayed`)
  return found
})

export const RESULTS = {
  put: {
    number: 0,
    usage: 'anywhere',
    codec: layout<Of<'put'>, 'kind'>({ kind: 'put', previous: undefined }, { revision, isCreated: flag, previous }),
  },
  deleted: {
    number: 1,
    usage: 'anywhere',
    codec: layout<Of<'deleted'>, 'kind'>({ kind: 'deleted', previous: undefined }, { revision, count, previous }),
  },
  added: {
    number: 2,
    usage: 'anywhere',
    codec: layout<Of<'added'>, 'kind'>(
      { kind: 'added' },
      { revision, value: field(e.encodeInt64, e.decodeInt64), ttlMs: optional(1, ttlMs) },
    ),
  },
  touched: {
    number: 22,
    usage: 'anywhere',
    codec: layout<Of<'touched'>, 'kind'>({ kind: 'touched' }, { revision, isFound: flag }),
  },
  range: {
    number: 3,
    usage: 'inside',
    codec: layout<Of<'range'>, 'kind'>({ kind: 'range' }, { revision, isMore: flag, count, entries }),
  },
  txn: {
    number: 4,
    usage: 'anywhere',
    codec: layout<Of<'txn'>, 'kind'>({ kind: 'txn' }, { revision, succeeded: flag, results }),
  },
  'precondition-failed': {
    number: 5,
    usage: 'alone',
    codec: layout<Of<'precondition-failed'>, 'kind'>(
      { kind: 'precondition-failed' },
      { revision, currentRevision: revision },
    ),
  },
  refused: {
    number: 6,
    usage: 'alone',
    codec: layout<Of<'refused'>, 'kind'>({ kind: 'refused' }, { revision, reason, counter: optional(1, counter) }),
  },
  compacted: { number: 7, usage: 'alone', codec: layout<Of<'compacted'>, 'kind'>({ kind: 'compacted' }, { revision }) },
  purged: {
    number: 19,
    usage: 'alone',
    codec: layout<Of<'purged'>, 'kind'>(
      { kind: 'purged' },
      { revision, index: number('an index'), currentRevision: revision },
    ),
  },
  advanced: { number: 20, usage: 'alone', codec: layout<Of<'advanced'>, 'kind'>({ kind: 'advanced' }, { revision }) },
  lease: {
    number: 8,
    usage: 'alone',
    codec: layout<Of<'lease'>, 'kind'>({ kind: 'lease' }, { revision, lease, ttlMs }),
  },
  'lease-revoked': {
    number: 9,
    usage: 'alone',
    codec: layout<Of<'lease-revoked'>, 'kind'>({ kind: 'lease-revoked' }, { revision, count }),
  },
  lock: {
    number: 10,
    usage: 'alone',
    codec: layout<Of<'lock'>, 'kind'>({ kind: 'lock' }, { revision, token: number('a token'), lease, isHeld: flag }),
  },
  unlocked: {
    number: 11,
    usage: 'alone',
    codec: layout<Of<'unlocked'>, 'kind'>({ kind: 'unlocked' }, { revision, wasHeld: flag }),
  },
  proclaimed: {
    number: 12,
    usage: 'alone',
    codec: layout<Of<'proclaimed'>, 'kind'>({ kind: 'proclaimed' }, { revision }),
  },
  session: {
    number: 13,
    usage: 'alone',
    codec: layout<Of<'session'>, 'kind'>(
      { kind: 'session' },
      { revision, session: field(e.encodeId, e.decodeId), ttlMs },
    ),
  },
  'session-closed': {
    number: 14,
    usage: 'alone',
    codec: layout<Of<'session-closed'>, 'kind'>({ kind: 'session-closed' }, { revision }),
  },
  expired: {
    number: 15,
    usage: 'alone',
    codec: layout<Of<'expired'>, 'kind'>({ kind: 'expired' }, { revision, count }),
  },
  raised: {
    number: 17,
    usage: 'alone',
    codec: layout<Of<'raised'>, 'kind'>({ kind: 'raised' }, { revision, version: number('a version') }),
  },
  'auth-changed': {
    number: 18,
    usage: 'alone',
    codec: layout<Of<'auth-changed'>, 'kind'>({ kind: 'auth-changed' }, { revision }),
  },
  'catalog-changed': {
    number: 21,
    usage: 'alone',
    codec: layout<Of<'catalog-changed'>, 'kind'>({ kind: 'catalog-changed' }, { revision }),
  },
  /** The response to a retried write. It wraps the result of the original execution. */
  replayed: {
    number: 16,
    usage: 'alone',
    codec: layout<Of<'replayed'>, 'kind'>({ kind: 'replayed' }, { revision, result: first }),
  },
} as const satisfies { readonly [K in AnyResult['kind']]: ResultRow<Of<K>> }

const ROWS: (ResultRow<AnyResult> | undefined)[] = []
for (const row of Object.values(RESULTS)) ROWS[row.number] = row as unknown as ResultRow<AnyResult>

export function encodeAny(writer: ByteWriter, result: AnyResult): void {
  const { number: byte, codec } = RESULTS[result.kind] as unknown as ResultRow<AnyResult>
  codec.encode(writer.uint8(byte), result)
}

/** `depth` is the number of enclosing results. */
export function decodeAny(reader: ByteReader, depth: number): AnyResult {
  checkDepth(depth, 'results')
  const row = ROWS[reader.uint8()]
  if (row === undefined) throw new DecodeError(`unknown kind of result at offset ${reader.offset - 1}`)
  return row.codec.decode(reader, depth)
}

function decodeStep(reader: ByteReader, depth: number): TxnOperationResult {
  const found = decodeAny(reader, depth)
  if (RESULTS[found.kind].usage === 'alone')
    throw new DecodeError(`a result of kind ${found.kind} is not allowed in a transaction`)
  return found as TxnOperationResult
}
