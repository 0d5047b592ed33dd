// What apply does exactly at its limits. Large limits are lowered, so that every value around them can be tried.
import { afterEach, expect, test, vi } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { SINCE } from '../../src/api/replay-rules.ts'
import { encodeResult } from '../../src/api/codec/result-codec.ts'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { DeletionIndex } from '../../src/kv/history/deletion-index.ts'
import { versionsAfterDeletion } from '../../src/kv/history/retained-versions.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { sequencesOf } from '../support/combinations.ts'
import { put, Replica } from './replica.ts'

afterEach(() => vi.restoreAllMocks())

const lower = (name, value) => vi.spyOn(KV_LIMITS, name, 'get').mockReturnValue(value)
const idOf = (nth) => (nth + 1).toString(16).padStart(16, '0')

function started(version = CLUSTER_VERSION_MAX) {
  const replica = new Replica()
  replica.do({ op: 'raise-version', version })
  return replica
}

test.each(sequencesOf([0, 2, 3], 3))('an expiry of leases with %i, %i and %i keys deletes at most five', (...sizes) => {
  const replica = started()
  for (const [nth, size] of sizes.entries()) {
    replica.do({ op: 'lease-grant', lease: idOf(nth), ttlMs: 1_000 })
    for (let key = 0; key < size; key++) replica.do(put(`${nth}/${key}`, '', { lease: idOf(nth) }))
  }
  lower('commandKeysMax', 5)
  const leases = sizes.map((_, nth) => idOf(nth))
  const [{ count }] = replica.entry([{ op: 'expire', leases, sessions: [] }], 1_000)
  expect(count).toBe(sizes.filter((_, nth) => sizes.slice(0, nth + 1).reduce((a, b) => a + b) <= 5).length)
})

test('an idempotency key stores a result of every size up to the limit, and larger ones are rejected', () => {
  const replica = started()
  const stored = []
  for (let bytes = KV_LIMITS.resultBytesMax - 60; bytes <= KV_LIMITS.resultBytesMax; bytes++) {
    replica.do(put('a', 'x'.repeat(bytes)))
    const dedup = { kind: 'key', key: `key ${bytes}`, fingerprint: idOf(0) }
    const result = replica.do(put('a', '', { wantsPrevious: true, dedup }))
    if (result.kind === 'put') stored.push(encodeResult(result).length)
    else expect(result.reason).toBe('result-too-large')
  }
  expect(Math.max(...stored)).toBe(KV_LIMITS.resultBytesMax)
})

test.each([
  ['version', 0],
  ['createRevision', 0],
  ['modRevision', 0],
  ['value', Buffer.of()],
])('only a comparison of values counts towards the bytes that a transaction reads: %s', (target, operand) => {
  const replica = started()
  for (const key of ['a/1', 'a/2']) replica.do(put(key, 'x'.repeat(1_000)))
  lower('txnReadBytesMax', 1_500)
  for (const ranges of [[rangeOfPrefix('a/')], [rangeOfKey('a/1'), rangeOfKey('a/2')]]) {
    const compares = ranges.map((range) => ({ range, target, operator: '>', operand }))
    const result = replica.do({ op: 'txn', compares, success: [], failure: [] })
    expect(result.reason ?? result.succeeded).toBe(target === 'value' ? 'result-too-large' : true)
  }
})

test.each([-1, 0, 1])('a full store extends a TTL from the version with reserves on: %i', (offset) => {
  const replica = started(SINCE.leaseReserves + offset)
  replica.do(put('a', '', { ttlMs: 1_000 }))
  lower('leasesMax', 1)
  const results = ['a', 'b'].map((key) => replica.do(put(key, '', { ttlMs: 2_000 })))
  expect(results.map(({ kind, reason }) => reason ?? kind)).toEqual([
    offset < 0 ? 'too-many-leases' : 'put',
    'too-many-leases',
  ])
})

test('only the key of a granted lease counts as that of a lock waiter', () => {
  const replica = started()
  replica.do({ op: 'lease-grant', lease: idOf(0), ttlMs: 1_000 })
  replica.entry([put('granted', '', { lease: idOf(0) }), put('ttl', '', { ttlMs: 1_000 }), put('plain', '')])
  const keys = ['granted', 'ttl', 'plain', 'missing']
  expect(keys.filter((key) => replica.coordination.hasGrantedLease(key))).toEqual(['granted'])
})

test.each([9, 10, 11])('a compaction at %i forgets only the deletions that were lost up to there', (revision) => {
  const index = new DeletionIndex(CLUSTER_VERSION_MAX)
  index.noteLost('lost', 5, 10)
  index.addWeight('retained', 1)
  index.forget(revision, false)
  expect(index.groups.map(({ prefix }) => prefix)).toEqual([...(revision < 10 ? ['lost\0'] : []), 'retained\0'])
})

const pointerAt = (revision) => ({ at: { revision, sub: 0 }, weight: 1, sinceS: 100, changes: 1 })

test.each([-1, 0])('a key is short-lived only if it has no earlier versions: %i s from the limit', (offset) => {
  const context = { weight: 0, nowS: 100 + KV_LIMITS.shortLivedS + offset }
  const first = versionsAfterDeletion(undefined, pointerAt(2), 3, context)
  const second = versionsAfterDeletion(first.retained, pointerAt(4), 5, context)
  expect([first.isShortLived, second.isShortLived]).toEqual([offset < 0, false])
})
