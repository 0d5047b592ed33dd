// Tests that a request that leaves a silent node does not go to another silent one.
import { describe, expect, test } from 'vitest'
import { Endpoints } from '../../src/client/connection/endpoints.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { seedsOr } from '../support/seed.ts'
import { scriptedWorld } from './scripted-world.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]

const JOBS = {
  get: (client) => client.get('key'),
  put: (client) => client.put('key', '1'),
  'free lock': (client) => client.withLock('lock', () => {}, { waitMs: 0 }),
  lease: (client) => client.lease({ ttlMs: 15_000 }),
  transaction: (client) => client.transaction((tx) => Promise.all([tx.get('a'), tx.get('b')])),
  listing: (client) => client.list('key')[Symbol.asyncIterator]().next(),
}

async function warm(size: number, seed: number) {
  const world = scriptedWorld({ nodes: NAMES.slice(0, size), seed })
  await world.warmUp()
  await world.pass(100)
  return world
}

const nodesOf = ({ sent }, isCheck: boolean): string[] =>
  sent.filter(({ what }) => (what === 'version') === isCheck).map(({ node }) => node)

describe.each([
  [5, ['a', 'b']],
  [7, ['a', 'b', 'c']],
])('of %i nodes, %j are silent', (size, lost) => {
  /** The other nodes respond to health checks after `checkMs`, and to anything else immediately. */
  function loseZone(world, checkMs = 2): void {
    world.sent = []
    world.react = ({ node, what }) => (lost.includes(node) ? 'silent' : what === 'version' ? checkMs : 0)
  }

  test.each([
    ['get', 375],
    ['lease', 375],
    ['listing', 500],
  ])('survey: a %s needs two attempts and %i ms, even if no node has a leader yet', async (job, ms) => {
    for (const seed of SEEDS) {
      const world = await warm(size, seed)
      loseZone(world)
      if (seed % 2 === 0) world.leaderless = NAMES
      expect(await world.time(JOBS[job](world.client))).toEqual({ ms })
      expect(nodesOf(world, false)).toHaveLength(2)
    }
  })

  test.each(SEEDS)('survey: the early hedge waits for distant nodes, seed %i', async (seed) => {
    const world = await warm(size, seed)
    loseZone(world, 450)
    expect(await world.time(JOBS.get(world.client))).toEqual({ ms: 750 })
  })

  test.each(SEEDS)('survey: it also precedes the hedge of a client that has no early one, seed %i', async (seed) => {
    const world = await warm(size, seed)
    world.react = () => 240
    await world.time(JOBS.get(world.client))
    loseZone(world)
    expect(await world.time(JOBS.get(world.client))).toEqual({ ms: 1_667 + 125 })
  })

  test('survey: concurrent calls share it', async () => {
    const world = await warm(size, 1)
    loseZone(world)
    await world.time(Promise.all(Array.from({ length: 20 }, () => JOBS.listing(world.client))))
    expect(nodesOf(world, true).toSorted()).toEqual(NAMES.slice(0, size))
  })
})

test('survey: a cluster that stays slow gets only one', async () => {
  const world = await warm(5, 1)
  world.react = ({ what }) => (what === 'version' ? 2 : 600)
  for (let count = 0; count < 10; count++) await world.time(JOBS.get(world.client))
  expect(nodesOf(world, true)).toHaveLength(4)
  expect(nodesOf(world, false)).toHaveLength(11)
})

test('survey: meanwhile, new calls still go to the leader, not to the silent follower that caused it', () => {
  let nowMs = 0
  const urls = NAMES.map((name) => `http://${name}:1`)
  const endpoints = new Endpoints(urls, new Prng(1), () => nowMs)
  for (const [at, endpoint] of endpoints.all.entries()) {
    endpoints.observe(endpoint, { name: NAMES[at], leaderName: 'a', term: 1 })
    endpoints.noteLeader(endpoint, true)
    endpoints.up(endpoint)
  }
  nowMs = 1_375
  expect(endpoints.survey(new Set([endpoints.all[1]]), 1_000)).toBe(true)
  expect(endpoints.choose('leader', new Set(), nowMs).name).toBe('a')
})

test('survey: a slow listing at a node that responds causes none', async () => {
  const world = await warm(5, 1)
  world.react = ({ what }) => (what === 'version' ? 2 : 800)
  await world.time(JOBS.listing(world.client))
  expect(nodesOf(world, true)).toEqual(['a'])
})

test('survey: if no health check gets a response, the call still hedges at its attempt timeout', async () => {
  const world = await warm(5, 1)
  world.react = ({ node, what }) => (node === 'a' || what === 'version' ? 'silent' : 0)
  expect(await world.time(JOBS.get(world.client))).toEqual({ ms: 1_667 + 125 })
})

test.each(seedsOr(2))('each job ends within 300 ms of the election after a zone is lost, seed %i', async (seed) => {
  await using cluster = await testCluster({ nodes: 5, realTime: false, seed })
  const jobs = Object.entries(JOBS).flatMap(([name, job]) =>
    Array.from({ length: name === 'free lock' ? 1 : 4 }, () => ({ name, job, client: cluster.client() })),
  )
  for (const { job, client } of jobs) for (let count = 0; count < 8; count++) await job(client)
  await cluster.advance(3_000)
  const { leader } = await jobs[0].client.status()

  await cluster.freeze(leader === 'n1' ? 'n2' : 'n1')
  const elected = cluster.freeze('leader')
  const pending = new Set(jobs)
  const running = jobs.map((each) => each.job(each.client).then(() => pending.delete(each)))
  await elected
  await cluster.advance(300)
  expect([...pending].map(({ name }) => name)).toEqual([])
  await Promise.all(running)
  await cluster.heal()
})
