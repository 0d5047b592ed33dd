// The rules of timers that the model test does not reach: their ids, the limit on leases, and large commands.
import { beforeEach, expect, test } from 'vitest'
import { rangeOfPrefix } from '../../src/api/ranges.ts'
import { SINCE } from '../../src/api/replay-rules.ts'
import { privateLeaseId } from '../../src/kv/execution/key-commands.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { expiryRow, timerId, timerNumberOf, timerRow } from '../../src/kv/tables/timer-rows.ts'
import { deletion, put, Replica } from './replica.ts'

const DAY_MS = 86_400_000
const times = (length, create) => Array.from({ length }, (_, nth) => create(nth))
const raise = (version) => ({ op: 'raise-version', version })
const outcomes = (commands) => replica.entry(commands).map((result) => result.reason ?? result.kind)
const counts = () => ({ leases: replica.coordination.leaseCount, timers: replica.coordination.timerTotals.count })
const hex = (text) => Buffer.from(text, 'latin1').toString('hex')
const txn = (...success) => ({ op: 'txn', compares: [], success, failure: [] })

let replica
beforeEach(() => {
  replica = new Replica()
  replica.do(raise(SINCE.timers - 1))
})

test('an id is a safe integer, and never that of another private lease', () => {
  expect(timerId(7)).toBe('001800000000000e')
  for (const number of [1, 2 ** 31, 2 ** 32 + 5, Math.floor(Number.MAX_SAFE_INTEGER / 8)]) {
    expect(timerNumberOf(timerId(number))).toBe(number)
    expect(Number.isSafeInteger(Number.parseInt(timerId(number), 16))).toBe(true)
  }
  for (const id of ['', '0018000000000000', '001800000000000f', '0010000000000002', '0020000000000002'])
    expect(timerNumberOf(id), id).toBeUndefined()
  for (const id of times(100, (nth) => privateLeaseId(nth, 0))) expect(BigInt(`0x${id}`) % 2n).toBe(1n)
})

test('the rows have the documented format', () => {
  replica.do(raise(SINCE.timers))
  replica.entry([put('a', '', { ttlMs: 60_000 })], 1_000)
  expect([...replica.state.rows()].map(([row, value]) => [hex(row), value.toString('hex')])).toEqual([
    ['7345', expect.stringMatching(/^0101[0-9a-f]{16}00$/)],
    ['7465000000000000ee480000000000000001', ''],
    ['746c0000000000000001', 'e0d403c8dc030061'],
  ])
  expect(hex(timerRow(2 ** 40 + 1))).toBe('746c0000010000000001')
  expect(hex(expiryRow(2 ** 33, 3))).toBe('746500000002000000000000000000000003')
})

test('below version 10, neither a long TTL nor a restore writes a row of timers', () => {
  replica.entry([put('a', '', { ttlMs: DAY_MS }), { op: 'begin-life', revision: 900, token: 900 }], 5)
  expect([...replica.state.rows().keys()].map((row) => row.slice(0, 2))).toEqual(['lk', 'll'])
})

test('a store that is full of leases accepts every TTL from version 10, and shares timers from a reserve', () => {
  replica.entry(times(KV_LIMITS.leasesMax, (nth) => put(`old/${nth}`, '', { ttlMs: DAY_MS })))
  const puts = [put('long', '', { ttlMs: DAY_MS }), put('short', '', { ttlMs: 50 })]
  expect(outcomes(puts)).toEqual(['too-many-leases', 'too-many-leases'])
  expect(replica.coordination.excessOf(puts[0], 1, SINCE.timers - 1)).toBeDefined()
  replica.do(raise(SINCE.timers))
  expect(puts.map((one) => replica.coordination.excessOf(one, 1, SINCE.timers) !== undefined)).toEqual([false, true])
  expect(outcomes(puts)).toEqual(['put', 'put'])
  expect(counts()).toEqual({ leases: KV_LIMITS.leasesMax, timers: 2 })

  const { leasesMax, reservedLeases } = KV_LIMITS
  replica.entry(times(reservedLeases, (nth) => put(`first/${nth}`, '', { ttlMs: DAY_MS })))
  replica.entry(times(reservedLeases, (nth) => put(`second/${nth}`, '', { lease: timerId(nth + 3) })))
  expect(counts()).toEqual({ leases: leasesMax + reservedLeases, timers: 2 })
  const [kept, shared] = [put('long', 'new', { lease: timerId(1) }), put('second', '', { lease: timerId(1) })]
  expect(outcomes([kept, shared, put('third', '', { lease: timerId(3) })])).toEqual(['put', 'too-many-leases', 'put'])
  // Writing an old key again frees its lease.
  replica.do(put('old/0', '', { ttlMs: DAY_MS }))
  expect(outcomes([shared])).toEqual(['put'])
})

test('a granted lease whose id could be that of a later timer needs no read of timers', () => {
  const lease = timerId(5)
  replica.entry([{ op: 'lease-grant', lease, ttlMs: DAY_MS }, put('a', '', { lease }), txn(put('b', '', { lease }))])
  expect(replica.reads.flatMap(({ timers = [] }) => timers)).toEqual([])
})

test('a renamed key keeps its timer, and takes no lease', () => {
  replica.do(raise(SINCE.timers))
  replica.do(put('old', '', { ttlMs: DAY_MS }))
  replica.do(txn(put('new', '', { lease: timerId(1) }), deletion('old')))
  expect(counts()).toEqual({ leases: 0, timers: 1 })
  replica.entry([{ op: 'expire-timers', leases: [timerId(1)] }], DAY_MS)
  expect(replica.meta.liveKeys).toBe(0)
})

test.each([
  ['a range deletion', () => ({ op: 'delete-range', range: rangeOfPrefix('k') })],
  ['an expiry', () => ({ op: 'expire-timers', leases: times(2_500, (nth) => timerId(nth + 1)) })],
])('%s removes thousands of timers in one revision, and reads them in slices', (_, command) => {
  replica.do(raise(SINCE.timers))
  replica.entry(times(2_500, (nth) => put(`k${nth}`, '', { ttlMs: DAY_MS })))
  replica.entry(times(2_500, (nth) => ({ op: 'lease-keep-alive', lease: timerId(nth + 1) })))
  const largestRead = () => Math.max(...replica.reads.map(({ timers = [] }) => timers.length))
  expect(largestRead()).toBe(1_000)
  const { revision } = replica.meta
  replica.state.unflushedMax = 700
  expect(replica.entry([command()], DAY_MS)).toMatchObject([{ count: 2_500, revision: revision + 1 }])
  expect(largestRead()).toBe(1_000)
  expect([...replica.state.rows().keys()]).toEqual(['sE'])
})

test('overwriting a key that has a timer does not count as giving a permanent key a TTL', () => {
  replica.do(raise(SINCE.timers))
  replica.entry([put('a/1', 'x', { ttlMs: DAY_MS }), put('a/1', 'y', { ttlMs: DAY_MS })])
  expect(replica.meta.retained.deletions).toBeUndefined()
  replica.entry([put('a/2', 'x'), put('a/2', 'y', { ttlMs: DAY_MS })])
  expect(replica.meta.retained.deletions).toMatchObject([{ lastLost: replica.meta.revision }])
})

test.each([
  ['a new value', { newValue: Buffer.from('y') }, false],
  ['no lease', { newLease: '' }, false],
  ['a timer', { newLease: timerId(1) }, true],
])('revising a permanent key with %s counts as giving it a TTL only if it gets one', (_, change, getsTtl) => {
  replica.do(raise(SINCE.timers))
  replica.entry([put('timed', '', { ttlMs: DAY_MS }), put('a/1', 'x')])
  replica.do(txn({ op: 'revise', key: 'a/1', wantsPrevious: false, ...change }))
  expect(replica.meta.retained.deletions !== undefined).toBe(getsTtl)
})

test('a large expiry pauses more often than a small one', () => {
  replica.do(raise(SINCE.timers))
  replica.entry(times(901, (nth) => put(`k${nth}`, '', { ttlMs: DAY_MS })))
  const pausesOf = (leases) => {
    let pauses = 0
    replica.onPause = () => pauses++
    replica.entry([{ op: 'expire-timers', leases }], DAY_MS)
    return pauses
  }
  expect(pausesOf([timerId(901)])).toBe(0)
  expect(pausesOf(times(900, (nth) => timerId(nth + 1)))).toBe(3)
})

test('a timer counts as stored on disk only while it is not in the table of leases', () => {
  replica.do(raise(SINCE.timers))
  replica.do(put('a', '', { ttlMs: DAY_MS }))
  expect(replica.coordination.timerOf(timerId(1))).toBe(1)
  replica.do(put('b', '', { lease: timerId(1) }))
  expect(replica.coordination.timerOf(timerId(1))).toBeUndefined()
})
