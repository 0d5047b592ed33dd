// Tests that a client with default settings works with slow disks, links and DNS, and still fails quickly in an outage.
import { describe, expect, test } from 'vitest'
import { decodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { Prng } from '../../src/lib/prng.ts'
import { seedsOr } from '../support/seed.ts'
import { ENDPOINTS, slowWorld } from './slow-world.ts'

/** Slow starts and stalls are reported, which is not the subject here. */
const onProblem = () => {}

const LARGE = Buffer.alloc(1_400_000, 'x')

/** Returns whether the holder has kept its lease for two more TTLs. */
const keeps = async (world, holder) => {
  await world.pass(30_000)
  return !holder.signal.aborted
}

/** The first use of a new client. Each resolves with true. */
const FIRST_USES = {
  get: async (world, client) => (await world.settle(client.get('a'))) === undefined,
  getMany: async (world, client) => (await world.settle(client.getMany(['a', 'b']))).length === 2,
  add: async (world, client) => {
    await world.settle(Promise.all([client.add('n', 1), client.add('n', 1, { note: 'with a note' })]))
    await world.pass(10_000)
    return (await world.settle(client.get('n'))).text() === '2'
  },
  'a large previous value': async (world, client) => {
    await world.settle(client.put('a', LARGE))
    return (await world.settle(client.put('a', '', { prev: true }))).previous.value.length === LARGE.length
  },
  transaction: (world, client) => world.settle(client.transaction(async (keys) => (keys.put('a', '1'), true))),
  watch: async (world, client) => {
    const first = await world.settle(client.watch({ prefix: 'a', initial: true }).next())
    return first.value.kind === 'sync'
  },
  settings: async (world, client) => (await world.settle(client.settings('a/', { size: 1 }))).values.size === 1,
  lease: async (world, client) => keeps(world, await world.settle(client.lease({ ttlMs: 15_000 }))),
  lock: async (world, client) => keeps(world, await world.settle(client.lock('a', { onProblem }))),
  'lock without waiting': async (world, client) =>
    keeps(world, await world.settle(client.lock('a', { waitMs: 0, onProblem }))),
  campaign: async (world, client) =>
    keeps(world, await world.settle(client.election('a').campaign('me', { onProblem }))),
  semaphore: async (world, client) => keeps(world, await world.settle(client.semaphore('a', 1).acquire())),
  registration: async (world, client) => {
    await world.settle(client.keepRegistered('a', '1').ready)
    await world.pass(30_000)
    return (await world.node.entry('a')) !== undefined
  },
}

describe.each(seedsOr(3).map(String))('with the slowness of seed %s', (seed) => {
  test.each(Object.entries(FIRST_USES))('%s works as the first use of a client', async (name, use) => {
    const prng = new Prng(`${seed} ${name}`)
    const world = await slowWorld(seed)
    world.writeMs = () => prng.between(2_000, 4_000)
    // A new TLS connection takes three round trips of 150 ms.
    world.roundTripMs = prng.pick([0, 150, 450])
    world.bytesPerMs = 1_250
    world.resolvedAtMs = prng.pick([0, 4_000, 10_000])
    expect(await use(world, world.client({ endpoints: ENDPOINTS.slice(0, prng.between(1, 3)) }))).toBe(true)
  })
})

describe('a slow write', () => {
  test('succeeds within a timeout that is only a little longer', async () => {
    const world = await slowWorld()
    const client = world.client({ timeoutMs: 4_500 })
    await world.settle(client.put('a', '1'))
    world.writeMs = () => 4_000
    await world.settle(client.put('a', '2'))
  })

  test('is not sent twice once the client has seen that writes are slow, although reads are fast', async () => {
    const world = await slowWorld()
    world.writeMs = () => 3_000
    const client = world.client()
    for (let count = 0; count < 5; count++) await world.settle(client.put('a', '1').then(() => client.get('a')))
    expect(world.received.filter((op) => op === 'put')).toHaveLength(5)
  })

  test('gets more time after the node has reported a timeout', async () => {
    const world = await slowWorld()
    world.writeMs = () => 8_000
    await world.settle(world.client().put('a', '1'))
  })

  test('without a session is sent once', async () => {
    const world = await slowWorld()
    world.writeMs = () => 4_000
    await world.settle(world.client({ sessions: false }).put('a', '1'))
    expect(world.received).toEqual(['put'])
  })
})

describe('large writes', () => {
  test('cross a thin link once each', async () => {
    const world = await slowWorld()
    world.bytesPerMs = 1_250
    world.roundTripMs = 150
    world.writeMs = (bytes) => 2_000 + (2 * bytes) / 1_250
    const client = world.client()
    await world.settle(Promise.all(['a', 'b', 'c', 'd', 'e'].map((key) => client.put(key, LARGE))))
    expect(world.sent.filter(({ body }) => body?.length > LARGE.length)).toHaveLength(5)
  })

  test.each([100_000, LARGE.length])('survive a dropped connection to a live node: %i bytes', async (bytes) => {
    const world = await slowWorld()
    const client = world.client({ endpoints: ['http://a:1'] })
    await world.settle(client.put('a', '1'))
    const before = world.sent.length
    world.isDropped = (request) => request === world.sent[before]
    await world.settle(client.put('a', LARGE.subarray(0, bytes)))
    expect((await world.settle(client.get('a'))).value).toHaveLength(bytes)
  })

  test.each([
    [LARGE.length, 1_600],
    [100_000, 800],
  ])('of %i bytes leave a frozen node after about %i ms', async (bytes, ms) => {
    const world = await slowWorld()
    const client = world.client()
    await world.settle(client.put('a', '1'))
    const before = world.sent.length
    world.isSilent = (endpoint) => endpoint === world.sent[before]?.endpoint
    const startedMs = world.clock.now()
    await world.settle(client.put('a', LARGE.subarray(0, bytes)))
    expect(world.clock.now() - startedMs).toBeGreaterThan(ms)
    expect(world.clock.now() - startedMs).toBeLessThan(ms + 400)
  })
})

test.each([
  ['silence', {}, 5_000, (world) => (world.isSilent = () => true)],
  ['a stall', {}, 30_000, (world) => (world.isStalled = true)],
  ['a stall', { timeoutMs: 5_000 }, 5_000, (world) => (world.isStalled = true)],
  ['an endless lookup', {}, 30_000, (world) => (world.resolvedAtMs = Infinity)],
  ['an endless lookup', { timeoutMs: 5_000 }, 5_000, (world) => (world.resolvedAtMs = Infinity)],
])('during %s, a write with the options %o fails after %i ms', async (_, options, afterMs, begin) => {
  const world = await slowWorld()
  begin(world)
  await expect(world.settle(world.client(options).put('a', '1'))).rejects.toMatchObject({ retryable: true })
  expect(Math.abs(world.clock.now() - afterMs)).toBeLessThan(300)
})

test('a leadership transfer may take longer than the default timeout', async () => {
  const world = await slowWorld()
  world.node.transferLeadership = () => new Promise((resolve) => world.clock.after(7_000, resolve))
  await expect(world.settle(world.client().transferLeadership())).resolves.toBeUndefined()
})

const keepAlives = (world) =>
  world.sent.filter(({ body }) => body !== undefined && decodeBatchRequest(body)[0].op === 'lease-keep-alive').length

describe('during a stall that outlasts the TTL', () => {
  test('a registration and a waiter keep sending renewals, and keep their leases', async () => {
    const world = await slowWorld()
    const holder = await world.settle(world.client().lock('a', { ttlMs: 600_000 }))
    await world.settle(world.client().keepRegistered('me', '1', { onProblem }).ready)
    const waiting = world.client().lock('a', { onProblem })
    await world.pass(1_000)
    const leases = async () => (await world.node.leases()).map(({ lease }) => lease)
    const before = await leases()
    const { queue } = await world.settle(world.client().lockInfo('a'))
    world.isStalled = true
    await world.pass(20_000)
    for (let period = 0; period < 3; period++) {
      const sentBefore = keepAlives(world)
      await world.pass(12_000)
      expect(keepAlives(world)).toBeGreaterThanOrEqual(sentBefore + 2)
    }
    world.isStalled = false
    await world.pass(30_000)
    expect(await leases()).toEqual(before)
    await world.settle(holder.release())
    expect((await world.settle(waiting)).token).toBe(queue[0].token)
  })

  test('a holder gives up its lock in time, and does not block the next one', async () => {
    const world = await slowWorld()
    const lock = await world.settle(world.client().lock('a'))
    world.isStalled = true
    await world.pass(13_000)
    expect(lock.signal.aborted).toBe(false)
    await world.pass(600)
    expect(lock.signal.aborted).toBe(true)
    world.isStalled = false
    await world.settle(world.client().lock('a'))
  })
})
