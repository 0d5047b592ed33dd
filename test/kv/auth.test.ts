// Accounts, roles, tokens and lease ownership in the state machine.
import { beforeEach, describe, expect, test } from 'vitest'
import type { AuthChange, Role } from '../../src/api/auth.ts'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { SINCE } from '../../src/api/replay-rules.ts'
import type { Command } from '../../src/api/commands.ts'
import type { CommandResult } from '../../src/api/command-results.ts'
import { timerId } from '../../src/kv/tables/timer-rows.ts'
import { put, Replica } from './replica.ts'

const LEASE = '0000000000000001'
const WEB: Role = { grants: [{ prefix: 'web/', allow: ['write', 'lock'] }], cluster: [] }
const hashOf = (digit: string): string => digit.repeat(64)
const idOf = (digit: string): string => digit.repeat(16)
const token = (account: string, digit: string, ttlMs = 0): AuthChange => ({
  kind: 'token',
  id: idOf(digit),
  token: { account, hash: hashOf(digit), note: '', createdAtMs: 0, ttlMs },
})
const noToken = (digit: string): AuthChange => ({ kind: 'token', id: idOf(digit), token: null })
const enforce: AuthChange = { kind: 'mode', mode: 'enforce' }

let replica: Replica
let nowMs: number

/** Applies a command as this account, with a current authorization stamp. */
function as(account: string, command: Command): CommandResult {
  const tag = { member: '00000000000000a1', boot: 1, number: 1 }
  const vouch = { authRevision: replica.coordination.auth.revision, accounts: [account], of: [] }
  return replica.applyBatch({ clusterTimeMs: nowMs, groups: [{ tag, authStamp: vouch, commands: [command] }] })
    .results[0]![0]!
}

const change = (...changes: AuthChange[]): CommandResult => as('admin', { op: 'auth', isFirst: false, changes })
const refused = (reason: string): object => ({ kind: 'refused', reason })

beforeEach(() => {
  replica = new Replica()
  nowMs = 0
  replica.do({ op: 'raise-version', version: CLUSTER_VERSION_MAX })
})

function begin(...more: AuthChange[]): void {
  const made = change(
    { kind: 'account', name: 'admin', account: { roles: ['admin'] } },
    token('admin', 'a'),
    { kind: 'role', name: 'web', role: WEB },
    { kind: 'account', name: 'shop', account: { roles: ['web'] } },
    { kind: 'account', name: 'guest', account: { roles: [] } },
    ...more,
  )
  expect(made).toMatchObject({ kind: 'auth-changed' })
}

describe('a permission change', () => {
  test('must leave an administrator with a non-expiring token', () => {
    begin(token('admin', 'b', 1_000), enforce)
    expect(change(noToken('a'))).toMatchObject(refused('last-admin'))
    expect(change(noToken('a'), token('admin', 'c'))).toMatchObject({ kind: 'auth-changed' })
  })

  test('drops expired tokens, so that they do not fill the table', () => {
    begin(token('shop', 'b', 1_000), token('shop', 'c', 2_000))
    nowMs = 1_000
    change(enforce)
    for (const isRestarted of [false, true]) {
      if (isRestarted) replica.restart()
      expect([...replica.coordination.auth.tokens.keys()].sort()).toEqual([idOf('a'), idOf('c')])
    }
  })
})

describe('removing a lease with keys', () => {
  const readOnly: AuthChange = {
    kind: 'role',
    name: 'web',
    role: { ...WEB, grants: [{ prefix: '', allow: ['lock'] }] },
  }
  const value = Buffer.alloc(0)
  const lock = {
    op: 'lock',
    kind: 'lock',
    name: 'web/l',
    lease: LEASE,
    ttlMs: 9_000,
    waitMs: 0,
    owner: '',
    value,
  } as const

  test.each([
    ['revoked', { op: 'lease-grant', lease: LEASE, ttlMs: 9_000 }, { op: 'lease-revoke', lease: LEASE }],
    ['released', lock, { op: 'unlock', kind: 'lock', name: 'web/l', token: 1 }],
  ] as const)('requires write permission on the keys when the lease is %s', (_, grant, end) => {
    begin(enforce)
    as('shop', grant)
    expect(as('shop', put('web/a', '', { lease: LEASE }))).toMatchObject({ kind: 'put' })
    change(readOnly)
    expect(as('shop', end)).toMatchObject(refused('foreign-lease'))
    expect(as('shop', { op: 'lease-keep-alive', lease: LEASE })).toMatchObject({ kind: 'lease' })
    change({ kind: 'role', name: 'web', role: WEB })
    expect(as('shop', end)).not.toHaveProperty('reason')
  })

  test('does not release a lock for an account that has lost the lock permission', () => {
    begin(enforce)
    as('shop', lock)
    change({ kind: 'role', name: 'web', role: { grants: [], cluster: [] } })
    expect(as('shop', { op: 'lease-revoke', lease: LEASE })).toMatchObject(refused('foreign-lease'))
    // The node does this when a caller has disconnected.
    expect(as('shop', { op: 'unlock', kind: 'lock', name: 'web/l', token: 1 })).toMatchObject({ kind: 'unlocked' })
  })
})

function beginAtVersion10(...changes) {
  replica = new Replica()
  replica.do({ op: 'raise-version', version: SINCE.keyTtls - 1 })
  begin(...changes)
}

describe('the timer of a key', () => {
  const lease = timerId(1)
  const [renew, revoke] = [
    { op: 'lease-keep-alive', lease },
    { op: 'lease-revoke', lease },
  ] as const
  const other: AuthChange = { kind: 'account', name: 'other', account: { roles: ['web'] } }

  test('can be renewed and passed on by any account that may write the key, but revoked only by its owner', () => {
    begin(other, enforce)
    as('shop', put('web/a', '', { ttlMs: 60_000 }))
    expect([as('guest', renew), as('other', revoke)]).toMatchObject([
      refused('foreign-lease'),
      refused('foreign-lease'),
    ])
    expect([as('other', renew), as('other', put('web/b', '', { lease }))]).toMatchObject([
      { kind: 'lease' },
      { kind: 'put' },
    ])
    // It is shared now.
    for (const command of [renew, put('web/c', '', { lease })])
      expect(as('other', command)).toMatchObject(refused('foreign-lease'))
  })

  test('at version 10 can be used only by its owner, while that account may write the key', () => {
    beginAtVersion10(other, enforce)
    as('shop', put('web/a', '', { ttlMs: 60_000 }))
    for (const command of [renew, revoke, put('web/b', '', { lease })])
      expect(as('other', command)).toMatchObject(refused('foreign-lease'))
    expect(as('other', put('web/a', 'kept', { lease }))).toMatchObject({ kind: 'put' })
    change({ kind: 'role', name: 'web', role: { grants: [], cluster: [] } })
    for (const command of [renew, revoke]) expect(as('shop', command)).toMatchObject(refused('foreign-lease'))
    change({ kind: 'role', name: 'web', role: WEB })
    expect(as('shop', renew)).toMatchObject({ kind: 'lease', ttlMs: 60_000 })
    expect(as('shop', revoke)).toMatchObject({ kind: 'lease-revoked', count: 1 })
  })

  test('can be renewed with permission on one key while it is shared, like any lease', () => {
    begin(enforce)
    as('shop', put('web/a', '', { ttlMs: 60_000 }))
    as('admin', put('secret', '', { lease }))
    expect(as('shop', renew)).toMatchObject({ kind: 'lease' })
  })

  test('at version 10 and without an owner belongs to the first account that renews it', () => {
    beginAtVersion10(other)
    as('', put('web/a', '', { ttlMs: 60_000 }))
    change(enforce)
    expect(as('guest', renew)).toMatchObject(refused('foreign-lease'))
    expect(as('shop', renew)).toMatchObject({ kind: 'lease' })
    replica.restart()
    expect(as('other', renew)).toMatchObject(refused('foreign-lease'))
  })
})

describe('before the upgrade is finished', () => {
  test('the rules of the previous release apply', () => {
    replica = new Replica()
    replica.do({ op: 'raise-version', version: SINCE.leaseKeyPermissions - 1 })
    begin(token('admin', 'b', 1_000), enforce)
    expect(change(noToken('a'))).toMatchObject({ kind: 'auth-changed' })
    as('shop', { op: 'lease-grant', lease: LEASE, ttlMs: 9_000 })
    as('shop', put('web/a', '', { lease: LEASE }))
    change({ kind: 'role', name: 'web', role: { grants: [], cluster: [] } })
    expect(as('shop', { op: 'lease-revoke', lease: LEASE })).toMatchObject({ kind: 'lease-revoked', count: 1 })
  })
})

describe('a lease created before accounts were enabled', () => {
  const keepAlive: Command = { op: 'lease-keep-alive', lease: LEASE }
  const revoke: Command = { op: 'lease-revoke', lease: LEASE }

  test('is claimed by an account that may write its keys, and is then denied to others', () => {
    replica.entry([{ op: 'lease-grant', lease: LEASE, ttlMs: 1_000 }, put('web/a', '', { lease: LEASE })])
    begin(enforce)
    expect(as('guest', revoke)).toMatchObject(refused('foreign-lease'))
    expect(as('guest', keepAlive)).toMatchObject(refused('foreign-lease'))
    expect(as('shop', keepAlive)).toMatchObject({ kind: 'lease' })
    expect(replica.coordination.lease(LEASE)).toMatchObject({ account: 'shop', keyCount: 1 })
    replica.entry([put('db/a', '', { lease: LEASE })])
    expect(as('shop', revoke)).toMatchObject(refused('foreign-lease'))
    expect(as('admin', revoke)).toMatchObject({ kind: 'lease-revoked', count: 2 })
  })

  test('does not release a lock for an account without the lock permission', () => {
    const value = Buffer.alloc(0)
    const lock = { op: 'lock', kind: 'lock', name: 'web/l', lease: LEASE, ttlMs: 1_000, waitMs: 0, owner: '' } as const
    replica.do({ ...lock, value })
    begin(enforce)
    expect(as('guest', revoke)).toMatchObject(refused('foreign-lease'))
    expect(as('shop', revoke)).toMatchObject({ kind: 'lease-revoked' })
  })
})
