// One `expire` command names at most `expireMax` leases and sessions together, and the next one continues.
import { expect, test } from 'vitest'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { sequencesOf } from '../support/combinations.ts'
import { Replica } from './replica.ts'

const MAX = KV_LIMITS.expireMax
const idsOf = (count) => Array.from({ length: count }, (_, at) => (at + 1).toString(16).padStart(16, '0'))

test.each(sequencesOf([0, 1, MAX - 1, MAX, MAX + 1], 2))('%i leases and %i sessions', (leases, sessions) => {
  const replica = new Replica()
  replica.entry([
    ...idsOf(leases).map((lease) => ({ op: 'lease-grant', lease, ttlMs: 1_000 })),
    ...idsOf(sessions).map((session) => ({ op: 'session-open', session, ttlMs: 1_000 })),
  ])
  expect(replica.coordination.due(999)).toBeUndefined()
  for (let left = leases + sessions; left > 0; left -= MAX) {
    const due = replica.coordination.due(1_000)
    expect(due.leases.length + due.sessions.length).toBe(Math.min(left, MAX))
    replica.entry([due], 1_000)
  }
  expect(replica.coordination.due(1_000)).toBeUndefined()
})

test.each([
  ['lease', 'lease-grant', 'lease-keep-alive', 'lease-revoke'],
  ['session', 'session-open', 'session-keep-alive', 'session-close'],
])('a proposed expiry spares a %s that was renewed since, and skips one that has ended', (name, open, renew, end) => {
  const replica = new Replica()
  const [expired, renewed, ended] = idsOf(3)
  replica.entry(idsOf(3).map((id) => ({ op: open, [name]: id, ttlMs: 1_000 })))
  const due = replica.coordination.due(1_000)
  replica.entry(
    [
      { op: renew, [name]: renewed },
      { op: end, [name]: ended },
    ],
    1,
  )
  expect(replica.entry([due], 1_000)).toMatchObject([{ kind: 'expired', count: 1 }])
  const renewals = replica.entry([expired, renewed].map((id) => ({ op: renew, [name]: id })))
  expect(renewals.map(({ kind }) => kind)).toEqual(['refused', name])
})
