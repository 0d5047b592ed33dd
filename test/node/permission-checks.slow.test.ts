// When a node checks the permissions for reads, renewals and listings of leases, also while its state is behind.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { PermissionSet } from '../../src/api/permission-set.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { timerId } from '../../src/kv/tables/timer-rows.ts'
import { Listings } from '../../src/node/reads/listings.ts'
import { Reads } from '../../src/node/reads/reads.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { credentialsOf, tokenFor } from '../support/tokens.ts'

const OPTIONS = { consistency: 'linearizable', timeoutMs: 5_000 }
const RANGE = { range: ALL_KEYS, limit: 10, since: 0, after: 0 }
const [LEASE, OTHER] = ['1', '2'].map((digit) => digit.repeat(16))
const value = new Uint8Array(0)
const put = (key, lease) => ({ op: 'put', key, lease, value, contentType: '', condition: NO_CONDITION })
const lock = (kind, name, lease) => ({ op: 'lock', kind, name, lease, ttlMs: 60_000, waitMs: 0, owner: '', value })
const role = (prefix, ...allow) => ({ kind: 'role', name: 'shop', role: { grants: [{ prefix, allow }], cluster: [] } })
const EVERYTHING = role('', 'read', 'write', 'lock')

let cluster
let follower
let leader

function call(account, name, method, ...args) {
  const node = cluster.node(name).nodeFor(credentialsOf(account))
  return cluster.settled(new Promise((resolve) => void node[method](...args, resolve)))
}

const asAdmin = (command) => call('admin', leader, 'write', command, 5_000)
const asShop = (command) => call('shop', follower, 'write', command, 5_000)
const change = (...changes) => asAdmin({ op: 'auth', isFirst: false, changes })

/** The follower learns of the change only during the next request. */
async function changeUnseen(...changes) {
  cluster.isHeld = ({ to }) => to === cluster.idOf(follower)
  await change(...changes)
  cluster.clock.after(50, () => cluster.release())
}

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  leader = cluster.leader
  follower = cluster.followers[0]
  const accounts = ['admin', 'shop'].flatMap((name) => [
    { kind: 'account', name, account: { roles: [name] } },
    tokenFor(name),
  ])
  await change(EVERYTHING, ...accounts, { kind: 'mode', mode: 'enforce' })
})
afterEach(() => {
  vi.restoreAllMocks()
  return cluster.close()
})

describe.each([
  ['read', Reads, ['a']],
  ['readAtRevision', Listings, ['a', 1]],
  ...['list', 'stream', 'history', 'changedKeys'].map((method) => [method, Listings, [RANGE]]),
])('%s', (method, service, args: unknown[]) => {
  const read = (options) => call('shop', follower, method, ...args, { ...OPTIONS, ...options })

  it.each(['linearizable', 'stale'])(
    'starts only with permission, which counts immediately: %s',
    async (consistency) => {
      await change(role('b', 'read'))
      const execute = vi.spyOn(service.prototype, method)
      expect(await read({ consistency })).toMatchObject({ code: 'PERMISSION_DENIED' })
      expect(execute).not.toHaveBeenCalled()
      await changeUnseen(EVERYTHING)
      expect(await read({ consistency })).not.toBeInstanceOf(Error)
      expect(execute).toHaveBeenCalledOnce()
    },
  )

  it('is denied if the node learns of a revocation during it', async () => {
    await changeUnseen(role('b', 'read'))
    expect(await read()).toMatchObject({ code: 'PERMISSION_DENIED' })
  })
})

it('the error of a read does not reveal a purged key after a revocation', async () => {
  const { revision } = await asAdmin(put('a'))
  await asAdmin(put('a'))
  await asAdmin({ op: 'purge', purgedKey: 'a' })
  const read = (consistency) => call('shop', follower, 'readAtRevision', 'a', revision, { ...OPTIONS, consistency })
  for (const consistency of ['linearizable', 'stale'])
    expect(await read(consistency)).toMatchObject({ code: 'COMPACTED' })
  cluster.isHeld = ({ to }) => to === cluster.idOf(follower)
  await cluster.advance(11_000)
  expect(await read('stale')).toMatchObject({ code: 'TOO_STALE' })
  await changeUnseen(role('b', 'read'))
  expect(await read('linearizable')).toMatchObject({ code: 'PERMISSION_DENIED' })
})

async function renew(op = 'lease-keep-alive') {
  const outcome = await asShop({ op, lease: LEASE })
  return outcome.code ?? outcome.reason ?? 'renewed'
}

const renewTimer = async () => (await asShop({ op: 'lease-keep-alive', lease: timerId(1) })).kind

async function leaseWith(keys) {
  await asShop({ op: 'lease-grant', lease: LEASE, ttlMs: 60_000 })
  for (const key of keys) await asShop(put(key, LEASE))
}

describe('a renewal', () => {
  it.each([
    [[], 'renewed'],
    [['a', 'b'], 'renewed'],
    [['b', 'c'], 'renewed'],
    [['a', 'c'], 'PERMISSION_DENIED'],
  ])('of the keys %j, of which only b may be written: %s', async (keys, outcome) => {
    await leaseWith(keys)
    await change(role('b', 'write'))
    expect(await renew()).toBe(outcome)
    await change({ kind: 'mode', mode: 'permissive' })
    expect(await renew()).toBe('renewed')
  })

  it.each(['lock', 'election'])('or a claim of a %s needs only the lock permission', async (kind) => {
    await asShop(lock(kind, 'a', LEASE))
    await asShop(put('a', LEASE))
    await change(role('a', 'write'))
    expect([await renew(), await renew('lease-claim')]).toEqual(['PERMISSION_DENIED', 'PERMISSION_DENIED'])
    await changeUnseen(role('a', 'lock'))
    expect([await renew(), await renew('lease-claim')]).toEqual(['renewed', 'renewed'])
  })

  it.each([
    ['its own lock', () => asShop(lock('lock', 'a', LEASE)), [{ needs: 'lock', on: 'a' }]],
    ['its own election', () => asShop(lock('election', 'a', LEASE)), [{ needs: 'lock', on: 'a' }]],
    ['a permitted lock', () => asShop(lock('lock', 'b', LEASE)), []],
    ['keys that it may not write', () => leaseWith(['a']), [{ needs: 'write', on: 'a' }]],
    ['keys of which it may write one', () => leaseWith(['a', 'b']), []],
    ["another account's lock", () => asAdmin(lock('lock', 'b', LEASE)), [{ needs: 'cluster', on: 'admin' }]],
    ['an unowned lock', () => call('nobody', leader, 'write', lock('lock', 'a', LEASE), 5_000), [{ needs: 'lock' }]],
  ])('of %s succeeds in permissive mode, which reports it if enforcing rejects it', async (_, create, missing) => {
    await change({ kind: 'mode', mode: 'permissive' })
    await create()
    await change(role('b', 'write', 'lock'))
    expect(await renew()).toBe('renewed')
    const report = cluster.node(follower).nodeFor(credentialsOf('admin')).permissions()
    expect(report.missing).toMatchObject(missing.map((row) => ({ account: 'shop', count: 1, ...row })))
    await change({ kind: 'mode', mode: 'enforce' })
    expect((await renew()) === 'renewed').toBe(missing.length === 0)
  })

  it.each([
    ['a key that it may not write', () => asShop({ ...put('a'), ttlMs: 60_000 }), [{ needs: 'write', on: 'a' }]],
    ['a key that it may write', () => asShop({ ...put('b'), ttlMs: 60_000 }), []],
    ["another account's key", () => asAdmin({ ...put('b'), ttlMs: 60_000 }), []],
    [
      "another account's key that it may not write",
      () => asAdmin({ ...put('a'), ttlMs: 60_000 }),
      [{ needs: 'write', on: 'a' }],
    ],
  ])('of the timer of %s is reported in the same way', async (_, create, missing) => {
    await cluster.settled(cluster.node(leader).raiseClusterVersion(undefined, []))
    await change({ kind: 'mode', mode: 'permissive' })
    await create()
    await change(role('b', 'write'))
    expect(await renewTimer()).toBe('lease')
    const report = cluster.node(follower).nodeFor(credentialsOf('admin')).permissions()
    expect(report.missing).toMatchObject(missing.map((row) => ({ account: 'shop', count: 1, ...row })))
    await change({ kind: 'mode', mode: 'enforce' })
    expect(await renewTimer()).toBe(missing.length === 0 ? 'lease' : 'refused')
  })

  it('is proposed if its denial cannot be confirmed', async () => {
    await leaseWith(['a'])
    await change(role('b', 'write'))
    cluster.isHeld = ({ to }) => to === cluster.idOf(follower)
    cluster.clock.after(2_700, () => cluster.release())
    expect(await renew()).toBe('renewed')
  })

  it.each([EVERYTHING, role('', 'read')])('does not visit every key: %#', async (changed) => {
    await leaseWith('abcdefghij')
    await change(changed)
    const checks = vi.spyOn(PermissionSet.prototype, 'allows')
    await renew()
    expect(checks.mock.calls.length).toBeLessThan(5)
  })
})

it('pages of leases and locks skip those that the account may not see', async () => {
  await asAdmin(lock('lock', 'a', LEASE))
  await asShop(lock('lock', 'b', OTHER))
  await change(role('b', 'lock'))
  const { found } = await call('shop', follower, 'inspect', OPTIONS, (view) => [
    view.leases('', 1),
    view.heldLocks(0, 1),
    view.lease(LEASE),
  ])
  expect(found).toMatchObject([[{ lease: OTHER }], [{ name: 'b' }], undefined])
})
