// Arbitrary commands on a small set of keys, leases, sessions and locks, so that they interact often.
import * as fc from 'fast-check'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import {
  NO_CONDITION,
  type Command,
  type Compare,
  type Condition,
  type KeyRange,
  type DedupId,
} from '../../src/api/commands.ts'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { timerId } from '../../src/kv/tables/timer-rows.ts'
import { commandArbitraries, mixOf } from '../api/command-arbitraries.ts'

export const KEYS = ['a', 'ab', 'b', 'c', '__proto__', '\xff'] as const
export const SESSIONS = ['00000000000000a1', 'ffffffffffffffff'] as const
export const LEASES = ['0000000000000001', '7fffffffffffffff', '00000000000000ff'] as const
const key = fc.constantFrom(...KEYS)
const lease = fc.constantFrom(...LEASES)
const session = fc.constantFrom(...SESSIONS)
const ttlMs = fc.oneof(fc.integer({ min: 1, max: 40 }), fc.integer({ min: 100, max: 5_000 }))
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const value = fc.constantFrom('', '1', '-7', 'x', '3\n', '9223372036854775807', 'zz').map(bytes)
const contentType = fc.constantFrom('', 'text/plain')

const rarely = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  fc.oneof({ weight: 4, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary })

const range: fc.Arbitrary<KeyRange> = fc.oneof(
  key.map(rangeOfKey),
  fc.constantFrom('', 'a', '_').map(rangeOfPrefix),
  fc.tuple(key, key).map(([from, to]) => ({ from, to })),
  key.map((from) => ({ from, to: undefined })),
)

const condition: fc.Arbitrary<Condition> = fc.oneof(
  { weight: 6, arbitrary: fc.constant(NO_CONDITION) },
  { weight: 2, arbitrary: fc.nat({ max: 20 }).map((revision): Condition => ({ kind: 'revision', revision })) },
  { weight: 1, arbitrary: fc.constant<Condition>({ kind: 'exists' }) },
  { weight: 1, arbitrary: fc.constant<Condition>({ kind: 'never' }) },
)

const operator = fc.constantFrom('=' as const, '!=' as const, '<' as const, '>' as const)
const compare: fc.Arbitrary<Compare> = fc.oneof(
  fc.record({
    range,
    operator,
    target: fc.constantFrom('version' as const, 'createRevision' as const, 'modRevision' as const),
    operand: fc.nat({ max: 9 }),
  }),
  fc.record({ range, operator, target: fc.constant('value' as const), operand: value }),
  fc.record({ range, operator, target: fc.constant('lease' as const), operand: fc.oneof(lease, fc.constant('')) }),
)

const dedup: fc.Arbitrary<DedupId> = fc.oneof(
  fc.tuple(session, fc.integer({ min: 1, max: 30 }), fc.nat({ max: 30 })).map(([session, sequence, below]): DedupId => {
    const acknowledgedBelow = Math.min(sequence, below) % 12
    return { kind: 'session', session, sequence, acknowledgedBelow }
  }),
  fc.record({
    kind: fc.constant('key' as const),
    key: fc.constantFrom('u/1', 'u/2', '__proto__'),
    fingerprint: fc.constantFrom('00000000000000f1', '00000000000000f2'),
  }),
)

/** Arbitraries by field name. */
const SAMPLES = {
  by: fc.constantFrom(1n, -1n, 9223372036854775807n),
  compares: fc.array(compare, { maxLength: 2 }),
  condition,
  contentType,
  countOnly: fc.boolean(),
  createdFrom: fc.nat({ max: 9 }),
  createdTo: fc.constantFrom(0, 0, 4, 15),
  descending: fc.boolean(),
  fence: rarely(fc.record({ lock: fc.constantFrom('l', 'm'), token: fc.integer({ min: 1, max: 4 }) })),
  key,
  keysOnly: fc.boolean(),
  kind: fc.constantFrom('lock', 'lock', 'election'),
  lease,
  leases: fc.array(lease, { maxLength: 2 }),
  limit: fc.integer({ min: 1, max: 4 }),
  'lock.lease': fc.constantFrom('00000000000000c1', '00000000000000c2', '00000000000000c3', LEASES[0]),
  'lock.value': fc.constant(bytes('')),
  max: rarely(fc.constantFrom(0n, 1n, 2n)),
  min: rarely(fc.constantFrom(-7n, 0n, 2n)),
  modifiedFrom: fc.nat({ max: 9 }),
  modifiedTo: fc.constantFrom(0, 0, 8, 20),
  mustClaim: fc.constantFrom(undefined, undefined, undefined, true),
  name: fc.constantFrom('l', 'l', 'l', 'm'),
  newLease: rarely(fc.oneof(lease, fc.constant(''))),
  newTtlMs: fc.oneof(fc.constant(undefined), fc.constant(Infinity), ttlMs),
  newValue: fc.option(value, { nil: undefined }),
  dedup: rarely(dedup),
  onlyWaiting: fc.constantFrom(undefined, true),
  order: fc.constantFrom('key', 'version', 'createRevision', 'modRevision', 'value'),
  owner: fc.constantFrom('', 'ö'),
  purgedKey: key,
  'put.lease': rarely(lease),
  'put.ttlMs': rarely(ttlMs),
  'add.ttlMs': rarely(ttlMs),
  keepsTtl: rarely(fc.constant(true)),
  range,
  annotation: rarely(fc.record({ client: fc.constant('ada'), note: fc.constantFrom('', '', 'why') })),
  reverse: fc.boolean(),
  revision: fc.nat({ max: 20 }),
  'advance-revision.revision': fc.nat({ max: 60 }),
  'begin-life.revision': fc.nat({ max: 40 }),
  session,
  sessions: fc.array(session, { maxLength: 2 }),
  keepsVersions: fc.constantFrom(undefined, true),
  token: fc.integer({ min: 1, max: 4 }),
  'begin-life.token': fc.integer({ min: 1, max: 9 }),
  ttlMs,
  value,
  version: fc.integer({ min: 2, max: CLUSTER_VERSION_MAX }),
  waitMs: fc.constantFrom(0, 1, 20, 60),
  wantsPrevious: fc.boolean(),
}

/** Excludes `expire`: like the leader, the tests issue it only for what has expired. */
const { expire: _, ...table }: Record<string, fc.Arbitrary<Command>> = commandArbitraries(SAMPLES)

const waiterLease = fc.constantFrom(...['c1', 'c2', 'c3', 'c4', 'c5'].map((id) => id.padStart(16, '0')))

const CROWDED = {
  lock: 16,
  put: 8,
  'lease-keep-alive': 6,
  'lease-claim': 4,
  'lease-revoke': 4,
  unlock: 4,
  txn: 2,
  add: 1,
  append: 1,
  'begin-life': 1,
}
const only = (all: object, ops: object = CROWDED): object =>
  Object.fromEntries(Object.entries(all).filter(([op]) => op in ops))

/** Crowds one lock and one key, with TTLs that outlast the silence of a waiter. */
export const crowdedCommand: fc.Arbitrary<Command> = mixOf(
  only(
    commandArbitraries({
      ...SAMPLES,
      fence: rarely(fc.record({ lock: fc.constant('l'), token: fc.integer({ min: 1, max: 9 }) })),
      key: fc.constantFrom('a', 'a', 'a', 'b'),
      kind: fc.constant('lock'),
      lease: waiterLease,
      'lock.lease': waiterLease,
      mustClaim: fc.constantFrom(undefined, true, true, true),
      name: fc.constant('l'),
      'put.ttlMs': fc.constantFrom(undefined, 60_000, 60_000, 60_000),
      token: fc.integer({ min: 1, max: 9 }),
      ttlMs: fc.constantFrom(15_000, 60_000, 600_000),
      value: fc.constantFrom('1', '1', '2\n', '2\r\n').map(bytes),
      dedup: fc.constant(undefined),
      waitMs: fc.constantFrom(0, 1, 1, 1, 1, 20_000),
    }),
  ),
  CROWDED,
)

const timerLease = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 1, max: 8 }).map(timerId) },
  { weight: 1, arbitrary: lease },
)

const TIMED = {
  put: 20,
  txn: 10,
  'lease-keep-alive': 6,
  'lease-revoke': 2,
  'lease-grant': 1,
  'lease-claim': 1,
  'expire-timers': 2,
  'delete-range': 1,
  delete: 2,
  add: 6,
  touch: 6,
  purge: 1,
  append: 2,
  lock: 1,
  'begin-life': 1,
  'session-open': 1,
}

/** Creates keys with TTLs on both sides of the limit for memory, and uses the ids of the first timers. */
export const timedCommand: fc.Arbitrary<Command> = mixOf(
  only(
    commandArbitraries({
      ...SAMPLES,
      compares: fc.array(
        fc.oneof(compare, fc.record({ range, operator, target: fc.constant('lease'), operand: timerLease })),
        { maxLength: 1 },
      ),
      fence: fc.constant(undefined),
      lease: timerLease,
      leases: fc.array(timerLease, { maxLength: 4 }),
      'lock.lease': timerLease,
      newLease: fc.option(timerLease, { nil: undefined, freq: 3 }),
      'put.lease': fc.option(timerLease, { nil: undefined, freq: 2 }),
      'put.ttlMs': fc.constantFrom(undefined, undefined, 10_000, 10_001, 30_000),
      'add.ttlMs': fc.constantFrom(undefined, 10_000, 10_001),
      newTtlMs: fc.constantFrom(undefined, undefined, Infinity, 10_000, 10_001),
      'begin-life.token': fc.integer({ min: 1, max: 50 }),
      ttlMs: fc.constant(20_000),
    }),
    TIMED,
  ),
  TIMED,
)

export const anyCommand: fc.Arbitrary<Command> = mixOf(table, {
  put: 12,
  delete: 4,
  add: 4,
  append: 4,
  txn: 10,
  'session-open': 4,
  'raise-version': 2,
  lock: 4,
  unlock: 2,
})
