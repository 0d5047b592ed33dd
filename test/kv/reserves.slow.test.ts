// From cluster version 6, locks and elections keep working when other traffic has exhausted a shared limit.
import { describe, expect, test } from 'vitest'
import { SINCE } from '../../src/api/replay-rules.ts'
import type { Command, LockCommand, LockKind } from '../../src/api/commands.ts'
import { LeaseQuota } from '../../src/kv/tables/lease-quota.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { deletion, put, Replica } from './replica.ts'

const id = (number: number): string => number.toString(16).padStart(16, '0')
const many = (count: number, make: (at: number) => Command): Command[] =>
  Array.from({ length: count }, (_, at) => make(at))
const grant = (number: number, ttlMs: number): Command => ({ op: 'lease-grant', lease: id(number), ttlMs })
const lock = (kind: LockKind, number: number, name = 'l'): LockCommand => {
  const value = Buffer.alloc(0)
  return { op: 'lock', kind, name, lease: id(number), ttlMs: 100, waitMs: 50, owner: '', value }
}
const raise = (version: number): Command => ({ op: 'raise-version', version })
const outcomes = (replica: Replica, commands: Command[]): string[] =>
  replica.entry(commands).map((result) => (result.kind === 'refused' ? result.reason : result.kind))
const byKey = (key: string) => ({ dedup: { kind: 'key', key, fingerprint: id(1) } as const })

describe('reserves', () => {
  test('keys with a TTL leave room for locks, elections and granted leases, up to their reserves', () => {
    const replica = new Replica()
    replica.do(raise(SINCE.leaseReserves - 1))
    replica.entry(many(KV_LIMITS.leasesMax, (at) => put(`rate/${at}`, '', { ttlMs: 50 })))
    const commands = [
      lock('lock', 1),
      lock('election', 2),
      grant(3, 60_000),
      grant(4, 600_000),
      put('rate/0', '', { ttlMs: 60 }),
      put('rate/new', '', { ttlMs: 60 }),
    ]
    expect(outcomes(replica, commands)).toEqual(commands.map(() => 'too-many-leases'))
    replica.do(raise(SINCE.leaseReserves))
    expect(outcomes(replica, commands)).toEqual(['lock', 'lock', 'lease', 'lease', 'put', 'too-many-leases'])

    replica.entry(many(KV_LIMITS.reservedLeases - 1, (at) => lock('lock', 10 + at, `l${at}`)))
    replica.restart()
    const unlock: Command = { op: 'unlock', kind: 'lock', name: 'l', token: 1 }
    const next = [lock('lock', 5, 'x'), lock('election', 6, 'x'), grant(7, 10_000), unlock, lock('lock', 5, 'x')]
    expect(outcomes(replica, next)).toEqual(['too-many-leases', 'lock', 'lease', 'unlocked', 'lock'])
  })

  test('an expired lock is released before a backlog of keys that expired earlier', () => {
    const replica = new Replica()
    replica.entry([...many(3 * KV_LIMITS.expireMax, (at) => put(`k${at}`, '', { ttlMs: 50 })), lock('lock', 1)])
    const { leases } = replica.coordination.due(100)!
    expect([leases.length, leases.at(-1)]).toEqual([KV_LIMITS.expireMax, id(1)])
  })

  test('idempotency keys leave room for locks and fenced writes', () => {
    const replica = new Replica()
    replica.do(raise(SINCE.leaseReserves - 1))
    replica.entry(many(KV_LIMITS.idempotencyKeysMax, (at) => deletion('k', byKey(`u${at}`))))
    const commands = [
      { ...lock('lock', 1), ...byKey('a') },
      put('k', '', { fence: { lock: 'l', token: 1 }, ...byKey('b') }),
      put('k', '', byKey('c')),
    ]
    expect(outcomes(replica, commands)).toEqual(commands.map(() => 'too-many-idempotency-keys'))
    replica.do(raise(SINCE.leaseReserves))
    expect(outcomes(replica, commands)).toEqual(['lock', 'put', 'too-many-idempotency-keys'])
  })

  test.each([
    ['number', 'k', KV_LIMITS.attachedKeysMax, true],
    ['bytes', 'k'.repeat(4_096), KV_LIMITS.attachedBytesMax / 4_096, false],
  ])('the %s of attached keys leaves room for the keys of short leases', (_what, key, count, admitsFirst) => {
    const quota = new LeaseQuota()
    for (let at = 0; at < count; at++) quota.countKey('long', key, 1)
    expect(quota.admitsKey('long', false, SINCE.leaseReserves)).toBe(false)
    expect(quota.admitsKey('long', true, SINCE.leaseReserves)).toBe(admitsFirst)
    expect(quota.admitsKey('short', false, SINCE.leaseReserves)).toBe(true)
    expect(quota.admitsKey('short', true, SINCE.leaseReserves - 1)).toBe(!admitsFirst)
    quota.countKey('long', key, -1)
    expect(quota.admitsKey('long', false, SINCE.leaseReserves)).toBe(true)
  })
})

test('the token of a leader is a fence from cluster version 6 on; that of a candidate or a former leader is not', () => {
  const replica = new Replica()
  replica.entry([raise(5), lock('election', 1), lock('election', 2), lock('lock', 3)])
  const writes = [1, 2, 3].map((token) => put('k', '', { fence: { lock: 'l', token } }))
  expect(outcomes(replica, writes)).toEqual(['fenced', 'fenced', 'put'])
  replica.do(raise(6))
  expect(outcomes(replica, writes)).toEqual(['put', 'fenced', 'put'])
  expect(outcomes(replica, [put('k', '', { fence: { lock: 'other', token: 1 } })])).toEqual(['fenced'])
  replica.do({ op: 'unlock', kind: 'election', name: 'l', token: 1 })
  expect(outcomes(replica, writes)).toEqual(['fenced', 'put', 'put'])
})
