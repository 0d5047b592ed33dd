// Tests that calls leave a frozen node early, and that stalls, deliberate waits and overload cost few extra requests.
import { describe, expect, test } from 'vitest'
import { Endpoints, newEndpoint } from '../../src/client/connection/endpoints.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { seedsOr } from '../support/seed.ts'
import { scriptedWorld } from './scripted-world.ts'

const JOBS = {
  get: (client) => client.get('key'),
  put: (client) => client.put('key', '1'),
  add: (client) => client.add('sum', 1),
  'free lock': (client) => client.withLock('lock', () => {}, { waitMs: 0 }),
  lease: async (client) => (await client.lease({ ttlMs: 15_000 })).revoke(),
  transaction: (client) => client.transaction(async (tx) => tx.put('a', `${(await tx.get('a'))?.version}`)),
  'transaction of two keys': (client) => client.transaction((tx) => Promise.all([tx.get('a'), tx.get('b')])),
  listing: (client) => client.list('key')[Symbol.asyncIterator]().next(),
  count: (client) => client.count({ prefix: 'key' }),
}

describe.each(seedsOr(2))('when the leader freezes, seed %i', (seed) => {
  test.each(['leader', 'first'])('with readFrom %s, each job ends within 300 ms of the election', async (readFrom) => {
    await using cluster = await testCluster({ realTime: false, seed })
    const jobs = Object.entries(JOBS).map(([name, job]) => ({ name, job, client: cluster.client({ readFrom }) }))
    for (const { job, client } of jobs) for (let count = 0; count < 6; count++) await job(client)
    const pending = new Set()
    const startAll = () =>
      Promise.all(
        jobs.map(({ name, job, client }) => (pending.add(name), job(client).then(() => pending.delete(name)))),
      )

    const elected = cluster.freeze('leader')
    const running = [startAll()]
    await elected
    await cluster.advance(300)
    expect([...pending]).toEqual([])
    // Later calls do not wait for the frozen node.
    for (const pauseMs of [0, 3_000]) {
      await cluster.advance(pauseMs)
      running.push(startAll())
      await cluster.advance(50)
      expect([...pending]).toEqual([])
    }
    await Promise.all(running)

    await cluster.heal()
    await cluster.advance(1_000)
    expect((await cluster.client().get('sum')).text()).toBe('9')
    await JOBS['free lock'](cluster.client())
  })
})

test('after a brief pause of the only node, a lock that was requested twice is granted once', async () => {
  await using cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  const client = cluster.client()
  await JOBS['free lock'](client)
  await cluster.freeze('n1')
  const locking = client.lock('lock', { waitMs: 0 })
  await cluster.advance(600)
  await cluster.heal()
  await cluster.advance(100)
  expect(await client.lockInfo('lock')).toMatchObject({ holder: { token: (await locking).token }, queue: [] })
})

test('after a brief pause of the only node, a rejected membership change has a known outcome', async () => {
  await using cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  const client = cluster.client()
  await client.cluster()
  await cluster.freeze('n1')
  const failure = client.promoteMembers(['none']).catch((error) => error)
  await cluster.advance(600)
  await cluster.heal()
  await cluster.advance(100)
  expect(await failure).toMatchObject({ code: 'MEMBER_NOT_FOUND', outcome: 'not-applied', attempts: 1 })
})

async function warm(options = {}) {
  const world = scriptedWorld(options)
  await world.warmUp()
  return world
}

const requestsOf = ({ sent }): string[] =>
  sent.map(({ what, node, atMs }) => `${atMs - sent[0].atMs} ${what} ${node === 'a' ? 'leader' : 'follower'}`)
const freezeLeader = (world) => (world.react = ({ node }) => (node === 'a' ? 'silent' : 0))
const lock = (client, options = {}) => client.lock('lock', options)

test.each([
  ['get', JOBS.get, ['0 read leader', '250 read follower', '250 version leader']],
  ['listing', JOBS.listing, ['0 kv leader', '250 version leader', '375 kv follower']],
  ['put without a session', JOBS.put, ['0 put leader']],
  ['lock without a session', lock, ['0 lock leader', '1667 lock follower']],
])('early hedge: the requests of a %s if the leader is silent', async (_, job, requests) => {
  const world = await warm()
  freezeLeader(world)
  await world.time(job(world.client))
  expect(requestsOf(world)).toEqual(requests)
})

test('early hedge: neither held renewals, slow listings nor a minute without calls delay it', async () => {
  const world = await warm()
  world.react = ({ what }) => (what === 'kv' || what === 'lease-keep-alive' ? 500 : 0)
  await world.time(world.client.lease({ ttlMs: 15_000 }))
  await world.time(JOBS.listing(world.client))
  await world.pass(60_000)
  freezeLeader(world)
  expect(await world.time(Promise.all([JOBS.get(world.client), JOBS.lease(world.client)]))).toEqual({ ms: 250 })
})

test.each([
  ['listing', 'kv', 10],
  // Concurrent transactions would share a batch, which waits for no turn.
  ['transaction of two keys', 'read', 1],
])('early hedge: a slow %s is not sent again, and all share one health check', async (job, request, length) => {
  const world = await warm()
  world.react = ({ what }) => (what === 'version' ? 1 : 800)
  await world.time(Promise.all(Array.from({ length }, () => JOBS[job](world.client))))
  expect(requestsOf(world)).toEqual([...Array(length).fill(`0 ${request} leader`), '250 version leader'])
})

test.each([
  ['leader', 1],
  ['follower', -1],
])('early hedge: a stall costs one copy and does not eject the leader, if the %s responds first', async (_, lagMs) => {
  const world = await warm()
  world.react = ({ what, node, atMs }) =>
    what === 'version' ? 0 : Math.max(0, 900 + (node === 'a' ? 0 : lagMs) - atMs)
  for (let count = 0; count < 2; count++) {
    await world.time(JOBS.get(world.client))
    await world.pass(1)
  }
  expect(world.sent.filter(({ what }) => what === 'read').map(({ node }) => node === 'a')).toEqual([true, false, true])
})

test('early hedge: a call does not return to the frozen leader during a long election', async () => {
  const world = await warm()
  world.react = ({ node, atMs }) =>
    node === 'a' ? 'silent' : atMs > 2_200 ? 4_200 - atMs : { afterMs: 2_000, code: 'NO_LEADER' }
  expect(await world.time(JOBS.get(world.client))).toEqual({ ms: 4_200 })
})

test.each([
  ['slow', 400],
  ['too slow for the timeout', 'silent'],
])('early hedge: if the cluster stays %s, only the first call has one', async (_, reaction) => {
  const world = await warm({ timeoutMs: 480 })
  world.react = () => reaction
  for (let count = 0; count < 10; count++) await world.time(JOBS.get(world.client))
  expect(world.timesOf('read')).toHaveLength(11)
})

test('early hedge: the clients of a large fleet have none', async () => {
  const world = Object.assign(await warm(), { reconnectWindowMs: 2_000 })
  await world.time(world.client.watch({ prefix: 'a' }).ready)
  freezeLeader(world)
  expect(await world.time(JOBS.get(world.client))).toEqual({ ms: 1_667 })
})

test('early hedge: a busy process looks for the response first', async () => {
  const world = await warm()
  world.react = () => 700
  const reading = JOBS.get(world.client)
  await world.pass(10)
  world.block(600)
  await world.time(reading)
  expect(world.sent).toHaveLength(1)
})

test('early hedge: an advertised address that stays silent is given up', async () => {
  const world = await warm({ endpoints: ['http://b:1'], followAdvertised: 'verified' })
  await world.pass(2_000)
  expect(world.client.endpoints).toContain('http://a:1')
  freezeLeader(world)
  await world.time(JOBS.get(world.client))
  await world.pass(2_000)
  expect(world.client.endpoints).not.toContain('http://a:1')
})

test.each([
  [{ name: 'a', storeId: 'one' }, true],
  [{ name: 'b', storeId: 'one' }, false],
  [{ name: 'a', storeId: 'two' }, false],
])('if %o responds to the health check of an advertised address, it is kept: %s', (node, isKept) => {
  const endpoints = new Endpoints(['http://b:1'], new Prng(1), () => 0)
  const advertised = newEndpoint('http://a:1', { name: 'a', isProvisional: true })
  const headers = { name: 'a', leaderName: 'a', term: 1, storeId: 'one' }
  endpoints.add(advertised)
  endpoints.observe(advertised, headers)
  endpoints.suspect(advertised)
  endpoints.passedCheck(advertised, { ...headers, ...node }, true)
  expect(endpoints.all.includes(advertised)).toBe(isKept)
})

test('an advertised address that has not failed passes a health check although a proxy hides its node', () => {
  const endpoints = new Endpoints(['http://b:1'], new Prng(1), () => 0)
  const advertised = newEndpoint('http://a:1', { name: 'a', isProvisional: true })
  endpoints.add(advertised)
  endpoints.noteLeader(advertised, false)
  endpoints.passedCheck(advertised, undefined, true)
  expect(advertised.mayLackLeader).toBe(false)
})

test.each([
  [{}, [false, true]],
  [{ waitMs: 0, timeoutMs: 500 }, [true]],
])('a lock with %o avoids idle connections only if it cannot lose an attempt', async (options, avoided) => {
  const world = await warm()
  world.react = ({ request }) => (request.avoidsIdleConnection ? 0 : 'silent')
  expect((await world.time(lock(world.client, options))).error).toBeUndefined()
  expect(world.sent.map(({ request }) => request.avoidsIdleConnection)).toEqual(avoided)
})
