// Released cluster versions are frozen. A member of that release stops at an operation or flag that it does not know,
// and diverges if a limit differs. The values below were read from the releases: never edit them, only add a version.
// docs/internals/extending.md describes how to open a new one.
import { expect, test } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { OPERATIONS, versionNeededBy } from '../../src/api/operations/table.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'

/** Each operation's number, name, place and fields with their flag bits, by the version that introduced it. */
const RELEASED_OPERATIONS = {
  '1': [
    '1 put anywhere: dedup/16 fence/128 key condition/3 contentType/8 wantsPrevious/4 lease/32 ttlMs/64 value',
    '2 delete anywhere: dedup/16 fence/128 key condition/3 wantsPrevious/4',
    '3 compact alone: keepsVersions/1 dedup/16 revision',
    '4 delete-range anywhere: dedup/16 fence/128 range',
    '5 add anywhere: dedup/16 fence/128 key condition/3 by',
    '6 txn anywhere: dedup/16 fence/128 compares success failure',
    '7 lease-grant alone: dedup/16 lease ttlMs',
    '8 lease-keep-alive alone: dedup/16 lease',
    '9 lease-revoke alone: dedup/16 lease',
    '10 lock alone: kind/1 mustClaim/2 dedup/16 name lease ttlMs waitMs owner value',
    '11 unlock alone: kind/1 onlyWaiting/2 dedup/16 name token',
    '12 proclaim alone: dedup/16 name token value',
    '13 session-open alone: session ttlMs',
    '14 session-keep-alive alone: session',
    '15 session-close alone: session',
    '16 expire leader: leases sessions',
    '17 get inside: range limit reverse/1 keysOnly/2 countOnly/4',
    '19 raise-version leader: version',
  ],
  '2': ['20 append anywhere: dedup/16 fence/128 key condition/3 value'],
  '3': ['21 begin-life leader: revision token'],
  '4': ['22 auth alone: isFirst/1 dedup/16 changes'],
  '5': [
    '25 find inside: range order createdFrom createdTo modifiedFrom modifiedTo limit descending/1 keysOnly/2',
    '26 revise inside: key newValue/1 newLease/32 wantsPrevious/4',
  ],
  '6': [
    '27 purge alone: dedup/16 purgedKey',
    '28 advance-revision alone: dedup/16 revision',
    '29 catalog alone: catalog',
  ],
  '7': [],
  '8': ['30 lease-claim alone: lease'],
  '9': [],
  '10': ['31 expire-timers leader: leases'],
}
const RELEASED_LIMITS = {
  commandKeysMax: 50_000,
  txnKeysMax: 100_000,
  txnReadBytesMax: 4_194_304,
  leaseKeysMax: 50_000,
  attachedKeysMax: 1_000_000,
  leasesMax: 100_000,
  lockQueueMax: 1000,
  sessionsMax: 10_000,
  sessionsMaxV8: 100_000,
  moreSessionsResultBytesMax: 201_326_592,
  sessionResultsMax: 1000,
  resultBytesMax: 16_384,
  resultsBytesMax: 268_435_456,
  idempotencyKeysMax: 100_000,
  idempotencyMs: 600_000,
  accountsMax: 10_000,
  expireMax: 100,
  retainedVersionsMax: 32,
  retainedBytesMax: 536_870_912,
  versionOverheadBytes: 512,
  shortLivedS: 10,
  shortLivedBytesMax: 4_194_304,
  busyKeyChanges: 1000,
  valueBytesMaxV5: 1_048_576,
  valueBytesMax: 1_572_864,
  attachedBytesMax: 134_217_728,
  reservedLeases: 10_000,
  reservedKeyBytes: 4_194_304,
  shortLeaseMsMax: 60_000,
  reservedResultBytes: 16_777_216,
  reservedIdempotencyKeys: 10_000,
  deletionsBytesMax: 67_108_864,
  deletionsBytesMaxV9: 134_217_728,
  memoryTtlMsMax: 10_000,
}
const LATEST_RELEASED = Math.max(...Object.keys(RELEASED_OPERATIONS).map(Number))

/** A released operation may gain a flag, if a command that sets the flag needs the unreleased version. */
const isUnreleased = (op, flag) => versionNeededBy({ op, success: [], failure: [], [flag]: true }) > LATEST_RELEASED

const fieldsOf = (op, { fields }) =>
  Object.entries(fields)
    .filter(([name, { flags }]) => flags === 0 || !isUnreleased(op, name))
    .map(([name, { flags }]) => (flags === 0 ? name : `${name}/${flags}`))

const operationsOf = (version) =>
  Object.entries(OPERATIONS)
    .filter(([, { since }]) => since === version)
    .sort(([, a], [, b]) => a.number - b.number)
    .map(([name, { number, usage, codec }]) => `${number} ${name} ${usage}: ${fieldsOf(name, codec).join(' ')}`)

test.each(Object.entries(RELEASED_OPERATIONS))(
  'the operations of cluster version %s are frozen',
  (version, released) => {
    expect(operationsOf(Number(version)), `a new operation or flag needs version ${LATEST_RELEASED + 1}`).toEqual(
      released,
    )
  },
)

test('every other operation belongs to the one unreleased version', () => {
  const released = Object.values(RELEASED_OPERATIONS).flat()
  expect(Object.keys(OPERATIONS)).toHaveLength(released.length + operationsOf(LATEST_RELEASED + 1).length)
  expect(CLUSTER_VERSION_MAX).toBeLessThanOrEqual(LATEST_RELEASED + 1)
})

test('the limits of released versions are frozen', () => {
  expect(KV_LIMITS).toMatchObject(RELEASED_LIMITS)
})
