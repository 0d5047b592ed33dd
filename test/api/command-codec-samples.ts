// Helpers for the codec tests: arbitrary commands and batches, and a simple batch encoder.
import * as fc from 'fast-check'
import { encodeCommand, encodeEntry } from '../../src/api/codec/command-codec.ts'
import {
  NO_CONDITION,
  type ClientCommand,
  type Command,
  type Compare,
  type Condition,
  type KeyRange,
  type DedupId,
} from '../../src/api/commands.ts'
import type { EntryBatch, GroupTag } from '../../src/api/log-entries.ts'
import { OPERATIONS } from '../../src/api/operations/table.ts'
import { ByteWriter, keyFromBytes } from '../../src/lib/bytes.ts'
import { commandArbitraries, mixOf } from './command-arbitraries.ts'

const latin1 = (size: { minLength: number; maxLength: number }): fc.Arbitrary<string> =>
  fc.uint8Array(size).map((bytes) => keyFromBytes(bytes))

const id = fc.uint8Array({ minLength: 8, maxLength: 8 }).map((bytes) => Buffer.from(bytes).toString('hex'))
const lease = fc.bigInt({ min: 1n, max: 2n ** 63n - 1n }).map((id) => id.toString(16).padStart(16, '0'))
const key = latin1({ minLength: 1, maxLength: 200 })
const name = latin1({ minLength: 1, maxLength: 50 })
const value = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes))
const positive = fc.maxSafeNat().filter((number) => number > 0)

const rarely = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  fc.oneof({ weight: 3, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary })

export const once: fc.Arbitrary<DedupId> = fc.oneof(
  fc.tuple(id, positive, fc.maxSafeNat()).map(([session, a, b]): DedupId => ({
    kind: 'session',
    session,
    sequence: Math.max(a, b),
    acknowledgedBelow: Math.min(a, b),
  })),
  fc.record({ kind: fc.constant('key' as const), key: latin1({ minLength: 1, maxLength: 384 }), fingerprint: id }),
)

const range: fc.Arbitrary<KeyRange> = fc.record({
  from: latin1({ minLength: 0, maxLength: 50 }),
  to: fc.oneof(fc.constant(undefined), key),
})
const operator = fc.constantFrom('=' as const, '!=' as const, '<' as const, '>' as const)
const compare: fc.Arbitrary<Compare> = fc.oneof(
  fc.record({
    range,
    operator,
    target: fc.constantFrom('version' as const, 'createRevision' as const, 'modRevision' as const),
    operand: fc.maxSafeNat(),
  }),
  fc.record({ range, operator, target: fc.constant('value' as const), operand: value }),
  fc.record({ range, operator, target: fc.constant('lease' as const), operand: fc.oneof(lease, fc.constant('')) }),
)

/** Arbitraries by field name. */
const SAMPLES = {
  by: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  compares: fc.array(compare, { maxLength: 3 }),
  condition: fc.oneof(
    fc.constant<Condition>(NO_CONDITION),
    fc.constant<Condition>({ kind: 'exists' }),
    fc.constant<Condition>({ kind: 'never' }),
    fc.maxSafeNat().map((revision): Condition => ({ kind: 'revision', revision })),
  ),
  contentType: latin1({ minLength: 0, maxLength: 255 }),
  countOnly: fc.boolean(),
  createdFrom: fc.maxSafeNat(),
  createdTo: fc.maxSafeNat(),
  descending: fc.boolean(),
  fence: rarely(fc.record({ lock: name, token: positive })),
  key,
  purgedKey: key,
  keysOnly: fc.boolean(),
  kind: fc.constantFrom('lock', 'election'),
  lease,
  leases: fc.array(id, { maxLength: 3 }),
  limit: fc.integer({ min: 1, max: 1000 }),
  'lock.value': fc.oneof(fc.constant(Buffer.alloc(0)), value),
  modifiedFrom: fc.maxSafeNat(),
  modifiedTo: fc.maxSafeNat(),
  name,
  newLease: rarely(fc.oneof(lease, fc.constant(''))),
  newValue: rarely(value),
  newTtlMs: fc.constantFrom(undefined, 1, 300_000, Infinity),
  keepsTtl: rarely(fc.constant(true)),
  min: rarely(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })),
  max: rarely(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })),
  'add.ttlMs': rarely(fc.integer({ min: 1, max: 300_000 })),
  dedup: rarely(once),
  mustClaim: fc.constantFrom(undefined, true),
  onlyWaiting: fc.constantFrom(undefined, true),
  order: fc.constantFrom('key', 'version', 'createRevision', 'modRevision', 'value'),
  keepsVersions: fc.constantFrom(undefined, true),
  owner: fc.string({ maxLength: 50, unit: 'grapheme' }),
  'put.lease': rarely(lease),
  'put.ttlMs': rarely(fc.integer({ min: 1, max: 315_360_000_000 })),
  range,
  annotation: rarely(fc.record({ client: fc.constantFrom('', 'ädä@laptop'), note: fc.constantFrom('why', '✓') })),
  reverse: fc.boolean(),
  revision: fc.maxSafeNat(),
  'advance-revision.revision': fc.integer({ min: 0, max: 1e15 }),
  'begin-life.revision': positive,
  session: id,
  sessions: fc.array(id, { maxLength: 3 }),
  token: positive,
  ttlMs: fc.integer({ min: 1, max: 86_400_000 }),
  value,
  version: positive,
  waitMs: fc.nat({ max: 86_400_000 }),
  wantsPrevious: fc.boolean(),
}

const table: Record<string, fc.Arbitrary<Command>> = commandArbitraries(SAMPLES)
const WEIGHTS = { put: 8, delete: 4, txn: 4 }

const isSingle = ([op]: [string, unknown]): boolean =>
  op !== 'txn' && OPERATIONS[op as keyof typeof OPERATIONS].usage !== 'leader'

/** Commands whose validity depends only on their own fields. */
export const singleCommand: fc.Arbitrary<ClientCommand> = mixOf(
  Object.fromEntries(Object.entries(table).filter(isSingle)),
  WEIGHTS,
)

/** Includes transactions of any shape. Most of them write some key twice. */
export const command: fc.Arbitrary<Command> = mixOf(table, WEIGHTS)

const tag: fc.Arbitrary<GroupTag> = fc.record({
  member: fc.uint8Array({ minLength: 8, maxLength: 8 }).map((bytes) => Buffer.from(bytes).toString('hex')),
  boot: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
  number: fc.maxSafeNat(),
})

export const batch: fc.Arbitrary<EntryBatch> = fc.record({
  clusterTimeMs: fc.maxSafeNat(),
  wallMs: rarely(fc.maxSafeNat()),
  groups: fc.array(fc.record({ tag, commands: fc.array(command, { minLength: 1, maxLength: 5 }) }), { maxLength: 4 }),
})

export function encodeCommands(commands: readonly Command[]): Buffer {
  const writer = new ByteWriter(1)
  for (const command of commands) encodeCommand(writer, command)
  return writer.finish()
}

export const encodeBatch = ({ clusterTimeMs, wallMs, groups }: EntryBatch): Buffer =>
  encodeEntry({
    clusterTimeMs,
    wallMs,
    groups: groups.map(({ tag, commands }) => ({ tag, body: encodeCommands(commands) })),
  })
