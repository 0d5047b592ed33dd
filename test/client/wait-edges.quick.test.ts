// The moments at which leases, waiters and registrations meet a limit, a late response or a removal by someone else.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { decodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { testCluster } from '../../src/testing/index.ts'
import { scriptedWorld } from './scripted-world.ts'

function observed(promise) {
  const seen = { outcome: 'waiting' }
  promise.then(
    () => (seen.outcome = 'acquired'),
    ({ code }) => (seen.outcome = code),
  )
  return seen
}

describe('in a queue', () => {
  let cluster
  let holder
  let waiter
  beforeEach(async () => {
    cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
    holder = cluster.client()
    waiter = cluster.client()
  })
  afterEach(() => cluster.close())

  it.each([370, 4_999, 5_001, 12_345])('a waiter gives up after its waitMs of %i', async (waitMs) => {
    await holder.lock('l')
    const seen = observed(waiter.lock('l', { waitMs }))
    await cluster.advance(waitMs - 20)
    expect(seen.outcome).toBe('waiting')
    await cluster.advance(300)
    expect([seen.outcome, (await holder.lockInfo('l')).queue]).toEqual(['LOCKED', []])
  })

  it.each([
    ['lock', (client) => client.lock('l'), 'acquired'],
    ['election', (client) => client.election('l').campaign('me'), 'acquired'],
    ['semaphore', (client) => client.semaphore('l', 1).acquire(), 'LEASE_NOT_FOUND'],
  ])('a waiter for a %s whose lease is revoked ends with the right outcome', async (_, acquire, outcome) => {
    const held = await acquire(holder)
    const idsOf = async () => (await holder.leases()).map(({ lease, id = lease }) => id)
    const [own] = await idsOf()
    const seen = observed(acquire(waiter))
    await cluster.advance('1s')
    await holder.revokeLease((await idsOf()).find((id) => id !== own))
    await cluster.advance('6s')
    await (held.release ?? held.resign).call(held)
    await cluster.advance('1s')
    expect(seen.outcome).toBe(outcome)
  })
})

const commandsOf = (world, what) =>
  world.sent.filter((sent) => sent.what === what).map(({ request }) => decodeBatchRequest(request.body))

it.each([
  ['succeeds', 0, 13_500],
  ['times out', 'silent', 1_500],
  ['finds no lease', { code: 'LEASE_NOT_FOUND' }, 6_500],
])('a slow grant returns its lease if the following renewal %s', async (_, reaction, remainingMs) => {
  const world = scriptedWorld({ nodes: ['a'] })
  // The first response shows that the cluster is slow, which extends the timeout of the grant.
  world.react = () => 2_500
  await world.time(world.client.put('key', ''))
  world.react = ({ what }) => (what === 'lease-grant' ? 7_000 : what === 'lease-keep-alive' ? reaction : 0)
  const granting = world.client.lease({ ttlMs: 15_000, timeoutMs: 12_000 })
  expect((await world.time(granting)).error).toBeUndefined()
  expect((await granting).remainingMs).toBeCloseTo(remainingMs, -2)
})

it('a retried renewal omits the leases that were given up meanwhile', async () => {
  const world = scriptedWorld()
  const granting = Promise.all([1, 2, 3].map(() => world.client.lease({ ttlMs: 15_000 })))
  await world.time(granting)
  const [first, second, third] = await granting
  world.react = () => ({ afterMs: 900, code: 'NO_LEADER' })
  await world.pass(4_700)
  second.abandon('it is no longer needed')
  await world.pass(1_000)
  expect(commandsOf(world, 'lease-keep-alive').map((commands) => commands.map(({ lease }) => lease))).toEqual([
    [first.id, second.id, third.id],
    [first.id, third.id],
  ])
})

it.each([
  ['its lease has lapsed', (world) => world.block(14_000)],
  ['the store was restored', (world) => (world.store = 'main 0000000000000002')],
])('at a node that does not report keys, a registration writes again only after %s', async (_, fault) => {
  const world = scriptedWorld()
  const registration = world.client.keepRegistered('me', 'up', { onProblem() {} })
  await world.time(registration.ready)
  world.sent = []
  const othersThanRenewals = () => world.sent.filter(({ what }) => !['lease-keep-alive', 'version'].includes(what))
  await world.pass(60_000)
  expect(othersThanRenewals()).toEqual([])
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  fault(world)
  await world.pass(6_000)
  expect(othersThanRenewals()).not.toEqual([])
})
