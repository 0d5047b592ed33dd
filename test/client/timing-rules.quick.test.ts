// Tests each rule in src/client/README.md. A title starts with the name of its rule, and
// test/system/mutation/bugs/timing.ts checks that the test fails without that rule. The early hedge has its own file.
import { Readable } from 'node:stream'
import { describe, expect, test } from 'vitest'
import { scriptedWorld } from './scripted-world.ts'

const SEEDS = [1, 2, 3, 4, 5, 6]
const LEASE = '00000000000000aa'
const onProblem = () => {}

const gapsOf = (times: number[]): number[] => times.slice(1).map((time, at) => time - times[at])
const nodesOf = (world, what: string): string[] =>
  world.sent.filter((sent) => sent.what === what).map(({ node }) => node)

/** A request of 90 kB that is safe to retry. */
const largeRead = ({ client }) => Promise.all(Array.from({ length: 30 }, (_, at) => client.get(`${at}`.padEnd(3_000))))

/** Makes the client see one response with that latency. */
async function observe(world, latencyMs: number, call = () => world.client.get('key')): Promise<void> {
  world.react = () => latencyMs
  await world.time(call())
  world.sent = []
}

/** Opens a watch, and waits until it is stable. */
async function watching(options = {}, reconnectWindowMs = 0) {
  const world = Object.assign(scriptedWorld(options), { reconnectWindowMs })
  world.client.watch({ prefix: 'a', onProblem }).next().catch(onProblem)
  await world.pass(2_000)
  world.sent = []
  return world
}

const hedgeMs = async (world, call = () => world.client.get('key')) => {
  world.react = () => 'silent'
  await world.time(call())
  return Math.round(world.sent[1].atMs - world.sent[0].atMs)
}

const open = (world) => world.time(world.client.watch({ prefix: 'a' }).ready)

async function outage(world, reaction, ms: number): Promise<void> {
  world.react = () => reaction
  world.breakStreams()
  await world.pass(ms)
}

async function discovering(seed = 1) {
  const world = scriptedWorld({ seed, followAdvertised: 'verified' })
  await world.warmUp()
  await world.pass(2_000)
  return world
}

const checksOf = (world): number[] => world.sent.filter(({ what }) => what === 'cluster').map(({ atMs }) => atMs)

describe('deadlines', () => {
  test.each([
    [0, 5_000],
    [3_000, 9_000],
  ])('idle timeout: after a latency of %i ms, a call fails after %i ms', async (latencyMs, ms) => {
    const world = scriptedWorld()
    await observe(world, latencyMs)
    world.react = () => 'silent'
    expect(await world.time(world.client.get('key'))).toMatchObject({ ms, error: { code: 'TIMEOUT' } })
  })

  test.each([
    [undefined, 30_000],
    [7_000, 7_000],
  ])('idle timeout: with timeoutMs %s, an endless response is read for %i ms', async (timeoutMs, ms) => {
    const world = scriptedWorld({ timeoutMs })
    world.react = ({ request }) => {
      for (let part = 1; part < 30; part++) world.clock.after(1_500 * part, () => request.progress.received())
      return 'silent'
    }
    expect(await world.time(world.client.get('key'))).toMatchObject({ ms, error: { attempts: 1 } })
  })

  test('idle timeout: a call waits for the first lookup', async () => {
    const world = scriptedWorld({ nodes: ['a'] })
    world.react = ({ request: { progress } }) => {
      progress.lookupStarted()
      world.clock.after(10_000, () => progress.lookupEnded(false))
      return 10_100
    }
    expect(await world.time(world.client.get('key'))).toEqual({ ms: 10_100 })
  })

  test('large request: it gets 1 s for each 300 kB', async () => {
    const world = scriptedWorld()
    world.react = () => 'silent'
    expect(await world.time(world.client.put('key', Buffer.alloc(900_000)))).toMatchObject({ ms: 8_000 })
  })

  test.each([
    ['refused', 70_000, 5_000],
    ['refused', 1_400_000, 5_000],
    ['unreachable', 70_000, 5_000],
    ['unreachable', 1_400_000, 5_000],
    ['silent', 70_000, 5_700],
  ])('large request: if nodes are %s, reads beside writes of %i bytes fail within %i ms', async (fault, bytes, ms) => {
    const world = scriptedWorld()
    world.react = () => fault
    for (let atMs = 0; atMs < 30_000; atMs += 2_000)
      world.clock.after(atMs, () => void world.client.put('key', Buffer.alloc(bytes)).catch(() => {}))
    for (let count = 0; count < 4; count++)
      expect((await world.time(world.client.get('key'))).ms).toBeLessThanOrEqual(ms)
  })

  test('large request: it prolongs nothing while a proxy resets its connections', async () => {
    const world = scriptedWorld()
    world.react = () => 'broken'
    const reads = Array.from({ length: 200 }, (_, at) => world.client.get(`${at}`.padEnd(4_000)))
    expect((await world.time(Promise.allSettled(reads))).ms).toBeLessThanOrEqual(5_000)
  })

  test('large request: a read waits behind those that have connected', async () => {
    const world = scriptedWorld()
    let linkFreeAtMs = 0
    world.react = ({ atMs, request: { body, progress } }) => {
      progress.connectStarted()
      world.clock.after(450, () => progress.connected())
      linkFreeAtMs = Math.max(linkFreeAtMs, atMs) + (body?.length ?? 0) / 300
      return linkFreeAtMs - atMs
    }
    const writes = ['a', 'b'].map((key) => world.client.put(key, Buffer.alloc(1_400_000)))
    await world.pass(100)
    expect((await world.time(Promise.all([world.client.get('key'), ...writes]))).error).toBeUndefined()
  })

  test("deadline propagation: the node's response has time to arrive", async () => {
    const world = scriptedWorld()
    await world.time(world.client.get('key'))
    await world.time(world.client.watch({ prefix: 'a' }).ready)
    expect(world.sent.map(({ timeoutMs }) => timeoutMs)).toEqual([4_750, 1_111])
  })
})

describe('slow responses', () => {
  test.each([
    [[0, 4_000], 8_000],
    [[4_000, 0], 2_000],
  ])('round-trip time: after responses in %j ms, a call hedges after %i ms', async (latencies, ms) => {
    const world = scriptedWorld()
    for (const latencyMs of latencies) await observe(world, latencyMs)
    expect(await hedgeMs(world)).toBe(ms)
  })

  test('round-trip time: it is forgotten after 30 s', async () => {
    const world = scriptedWorld()
    await observe(world, 4_000)
    await world.pass(31_000)
    expect(await hedgeMs(world)).toBe(1_667)
  })

  test("round-trip time: a node's timeout gives the next attempt more time", async () => {
    const world = scriptedWorld()
    world.react = ({ timeoutMs }) => (timeoutMs > 8_000 ? 8_000 : { afterMs: timeoutMs, code: 'TIMEOUT' })
    expect((await world.time(world.client.keepLeaseAlive(LEASE))).error).toBeUndefined()
  })
})

describe('the attempts of a call', () => {
  test.each([
    [undefined, [0, 1_667, 3_334]],
    [1_200, [0, 500, 1_000]],
    [18_000, [0, 5_000, 10_000, 15_000]],
  ])('attempt timeout: with timeoutMs %s, attempts start at %j', async (timeoutMs, times) => {
    const world = scriptedWorld({ timeoutMs })
    world.react = () => 'silent'
    await world.time(world.client.get('key'))
    expect(world.timesOf('read')).toEqual(times)
    expect(new Set(nodesOf(world, 'read')).size).toBe(3)
  })

  test('attempt timeout: however slow the last node was, half of the time remains for the next', async () => {
    const world = scriptedWorld({ timeoutMs: 6_000 })
    await observe(world, 4_000)
    world.react = () => (world.sent.length === 1 ? 'silent' : 0)
    expect(await world.time(world.client.get('key'))).toEqual({ ms: 3_000 })
  })

  test.each([
    [0, 1],
    ['silent', 2],
  ])('large request: if its result is %s, the request is sent %i times', async (reaction, count) => {
    const world = scriptedWorld()
    world.react = ({ what }) => (what === 'version' ? reaction : 2_400)
    await world.time(largeRead(world))
    expect(nodesOf(world, 'read')).toHaveLength(count)
  })

  test('backoff: it follows a round of all endpoints, and grows to a second', async () => {
    const world = scriptedWorld()
    world.react = () => ({ code: 'NO_LEADER' })
    const { ms } = await world.time(world.client.get('key'))
    const gaps = gapsOf(world.timesOf('read'))
    expect(gaps.slice(0, 2)).toEqual([0, 0])
    expect(gaps[2]).toSatisfy((gap) => gap >= 10 && gap <= 20)
    expect(gaps.at(-3)).toSatisfy((gap) => gap >= 500 && gap <= 1_000)
    expect(ms).toBeLessThan(5_000)
  })

  test.each([
    [100, 2],
    [960, 1],
  ])('backoff: a pause of %i ms that the node asks for leaves time for %i attempts', async (retryAfterMs, count) => {
    const world = scriptedWorld({ timeoutMs: 1_000 })
    world.react = () => (world.sent.length === 1 ? { code: 'OVERLOADED', retryAfterMs } : 0)
    await world.time(world.client.get('key'))
    expect(world.sent).toHaveLength(count)
    expect(world.sent.at(-1).atMs).toBeGreaterThanOrEqual(count === 1 ? 0 : retryAfterMs)
  })
})

describe('the attempts of an object', () => {
  test('attempt timeout: a watch tries three nodes within its timeout', async () => {
    const world = scriptedWorld()
    world.react = () => (world.sent.length < 3 ? 'silent' : 0)
    expect(await open(world)).toEqual({ ms: 3_334 })
  })

  test('attempt timeout: it grows with the latency', async () => {
    const world = scriptedWorld()
    await observe(world, 4_000)
    expect(await open(world)).toEqual({ ms: 4_000 })
  })

  test('attempt timeout: it grows after a round of attempts', async () => {
    const world = scriptedWorld({ nodes: ['a'] })
    world.react = () => 3_000
    expect((await open(world)).error).toBeUndefined()
  })

  test('attempt timeout: it does not delay the failure to open', async () => {
    const world = scriptedWorld({ nodes: ['a'] })
    world.react = () => 'silent'
    expect(await open(world)).toMatchObject({ ms: 5_000, error: { retryable: true } })
  })

  test('heartbeat timeout: a watch reconnects 12 s after the last line', async () => {
    const world = await watching()
    world.hasHeartbeats = false
    await world.pass(11_000)
    expect(world.sent).toMatchObject([{ atMs: 12_000 }])
  })

  test.each([
    [2_000, true],
    [200, false],
  ])('backoff: if streams break after %i ms, each is replaced immediately: %s', async (everyMs, isImmediate) => {
    const world = await watching()
    for (let count = 0; count < 12; count++) {
      world.breakStreams()
      await world.pass(everyMs)
    }
    expect(world.sent.every(({ atMs }) => atMs % everyMs === 0)).toBe(isImmediate)
  })
})

describe('the choice of an endpoint', () => {
  test('leader first: calls find the leader, and stay with it', async () => {
    const world = scriptedWorld()
    await world.warmUp()
    for (let count = 0; count < 8; count++) await world.time(world.client.get('key'))
    expect(new Set(nodesOf(world, 'read'))).toEqual(new Set(['a']))
  })

  test.each(SEEDS)(
    'leader first: the first calls of a client and its discovery use one node, seed %i',
    async (seed) => {
      const world = scriptedWorld({ seed, followAdvertised: 'verified' })
      await world.time(Promise.all([world.client.put('key', ''), world.client.get('key')]))
      await world.time(world.client.get('key'))
      await world.pass(3_000)
      expect(checksOf(world)).toHaveLength(1)
      expect(new Set(world.sent.map(({ node }) => node)).size).toBe(1)
      await world.time(world.client.get('key'))
      expect(world.sent.at(-1).node).toBe('a')
    },
  )

  test.each(['silent', 'refused', { code: 'NO_LEADER' }])(
    "leader first: with readFrom 'first', reads leave the first endpoint only while it is %j",
    async (fault) => {
      const world = Object.assign(scriptedWorld({ readFrom: 'first' }), { leader: 'c' })
      for (const reaction of [0, fault, fault, 0, 0]) {
        world.react = ({ node }) => (node === 'a' ? reaction : 0)
        await world.time(world.client.get('key'))
        await world.pass(5_000)
      }
      expect(nodesOf(world, 'read').join('')).toBe('aabbba')
      await open(world)
      await world.time(world.client.put('key', ''))
      expect([...nodesOf(world, 'watch'), ...nodesOf(world, 'put')]).toEqual(['a', 'c'])
    },
  )

  test.each([
    ['a watch with initial', (client) => Readable.from(client.watch({ prefix: 'a', initial: true })).toArray()],
    ['a mirror', (client) => client.mirror({ prefix: 'a' }).ready],
    ['settings', (client) => client.settings('a/', { timeout: 30 })],
  ])("leader first: with readFrom 'first', %s opens its stream at the first endpoint", async (_, start) => {
    for (const seed of SEEDS) {
      const world = scriptedWorld({ readFrom: 'first', seed })
      start(world.client).catch(() => {})
      await world.pass(100)
      expect(nodesOf(world, 'watch')).toEqual(['a'])
    }
  })

  test('home node: renewals stay at a random node, unless their lease has less than 3 s left', async () => {
    const homes = { 15_000: new Set(), 3_000: new Set() }
    for (const [ttlMs, nodes] of Object.entries(homes))
      for (const seed of SEEDS) {
        const world = scriptedWorld({ seed })
        await world.warmUp()
        await world.time(world.client.lease({ ttlMs: Number(ttlMs) }))
        await world.pass(20_000)
        expect(new Set(nodesOf(world, 'lease-keep-alive')).size).toBe(1)
        nodes.add(world.sent.at(-1).node)
      }
    expect(homes[15_000].size).toBeGreaterThan(1)
    expect([...homes[3_000]]).toEqual(['a'])
  })
})

describe('a node that the client cannot reach', () => {
  const CALLS = {
    get: ({ client }) => client.get('key'),
    'put without a session': ({ client }) => client.put('key', ''),
    'get with a short timeout': ({ client }) => client.get('key', { timeoutMs: 300 }),
    async watch({ client }) {
      await using watch = client.watch({ prefix: 'a' })
      await watch.ready
    },
  }
  const CASES = Object.keys(CALLS).flatMap((call) =>
    ['silent', 'unreachable', 'broken', 'refused'].map((fault) => [call, fault]),
  )

  test.each(CASES)('outlier ejection: only one %s goes to a node that is %s, until it is back', async (call, fault) => {
    const world = scriptedWorld()
    const callEvery = async (ms: number, count: number): Promise<number> => {
      world.sent = []
      for (let made = 0; made < count; made++) {
        await world.time(CALLS[call](world))
        await world.pass(ms)
      }
      return world.sent.filter(({ node, what }) => node === 'a' && what !== 'version').length
    }
    await world.warmUp()
    world.react = ({ node }) => (node === 'a' ? fault : 0)
    expect(await callEvery(1_000, 20)).toBe(1)
    expect(world.timesOf('version').length).toBeLessThan(15)
    world.react = () => 0
    expect(await callEvery(1_000, 20)).toBeGreaterThan(0)
  })

  test.each([
    ['get', (client, signal) => client.get('key', { signal })],
    ['put', (client, signal) => client.put('key', 'v', { signal })],
  ])('outlier ejection: a %s whose signal aborts before the hedge leaves a silent node', async (_name, call) => {
    const world = scriptedWorld()
    await world.warmUp()
    world.react = ({ node }) => (node === 'a' ? 'silent' : 0)
    const codes = []
    for (let made = 0; made < 4; made++) {
      const controller = new AbortController()
      world.clock.after(220, () => controller.abort())
      codes.push((await world.time(call(world.client, controller.signal))).error?.code)
    }
    expect(codes).toEqual(['ABORTED', undefined, undefined, undefined])
  })

  test('outlier ejection: a node that is slower than timeoutMs is not readmitted', async () => {
    const world = scriptedWorld({ timeoutMs: 400 })
    await world.warmUp()
    world.react = ({ node }) => (node === 'a' ? 600 : 0)
    for (let made = 0; made < 20; made++) {
      await world.time(world.client.get('key'))
      await world.pass(500)
    }
    expect(nodesOf(world, 'read').filter((node) => node === 'a')).toHaveLength(1)
  })

  test('outlier ejection: a node is readmitted if its gateway does not route the check', async () => {
    const world = Object.assign(scriptedWorld(), { unrouted: 'version' })
    await world.warmUp()
    for (const reaction of ['broken', 0, 0]) {
      world.react = ({ node }) => (node === 'a' ? reaction : 0)
      await world.time(world.client.get('key'))
      await world.pass(1_000)
    }
    expect(nodesOf(world, 'read').at(-1)).toBe('a')
  })

  test('outlier ejection: a call does not wait for it if no other node works', async () => {
    const world = scriptedWorld()
    await world.warmUp()
    world.react = ({ node }) => (node === 'a' ? 'silent' : 0)
    await world.time(world.client.get('key'))
    await world.pass(1_000)
    world.react = ({ node, what }) => (node !== 'a' ? 'refused' : what === 'version' ? 'silent' : 0)
    expect(await world.time(world.client.get('key'))).toEqual({ ms: 0 })
  })
})

/** Like real nodes, those without a leader hold a request before they reject it. */
function partition(world, leaderless: string[], silent: string[] = []): void {
  world.leaderless = leaderless
  world.react = ({ node, what, timeoutMs }) => {
    if (silent.includes(node)) return 'unreachable'
    if (!leaderless.includes(node) || what === 'version') return 0
    return { code: 'NO_LEADER', afterMs: Math.min(2_000, timeoutMs / 2) }
  }
}

async function readersOf(world, count = 30): Promise<string[]> {
  world.sent = []
  for (let made = 0; made < count; made++) {
    await world.time(world.client.get('key'))
    await world.pass(100)
  }
  return nodesOf(world, 'read')
}

describe('a node without a leader', () => {
  const FIVE = ['a', 'b', 'c', 'd', 'e']
  const HEADERS = [[], ['quorate-leader'], ['quorate-node', 'quorate-leader']]

  test.each(HEADERS.map((names) => [names]))(
    'leader preference: without the headers %j, one read goes to the node, until it has a leader again',
    async (missingHeaders) => {
      const world = Object.assign(scriptedWorld({ readFrom: 'any' }), { missingHeaders })
      await readersOf(world)
      partition(world, ['b'])
      expect((await readersOf(world, 60)).filter((node) => node === 'b')).toHaveLength(1)
      expect(world.timesOf('version').length).toBeGreaterThan(1)
      expect(Math.min(...gapsOf(world.timesOf('version')))).toBeGreaterThanOrEqual(1_000)
      partition(world, [])
      expect(await readersOf(world)).toContain('b')
    },
  )

  test.each(SEEDS)('leader preference: renewals and new streams avoid the node, seed %i', async (seed) => {
    const world = scriptedWorld({ readFrom: 'any', seed })
    await world.time(world.client.lease({ ttlMs: 15_000 }))
    await world.pass(6_000)
    const home = nodesOf(world, 'lease-keep-alive')[0]
    partition(world, [home])
    await world.pass(10_000)
    world.sent = []
    for (let count = 0; count < 6; count++) await open(world)
    await world.pass(10_000)
    expect(nodesOf(world, 'lease-keep-alive')).not.toHaveLength(0)
    expect([...nodesOf(world, 'lease-keep-alive'), ...nodesOf(world, 'watch')]).not.toContain(home)
  })

  test('leader preference: if no node has a leader, stale reads use one that responds', async () => {
    const world = scriptedWorld()
    await world.warmUp()
    partition(world, ['b', 'c'], ['a'])
    expect((await world.time(world.client.get('key'))).error).toBeDefined()
    world.react = ({ node }) => (node === 'a' ? 'unreachable' : 0)
    for (let count = 0; count < 10; count++) {
      expect(await world.time(world.client.get('key', { consistency: 'stale' }))).toEqual({ ms: 0 })
      await world.pass(1_000)
    }
    expect(world.client.isConnected).toBe(true)
  })

  test.each(HEADERS.map((names) => [names]))(
    'leader preference: without the headers %j, a lapsed lease is renewed once there is a leader',
    async (missingHeaders) => {
      const world = Object.assign(scriptedWorld(), { missingHeaders })
      await readersOf(world)
      world.client.keepRegistered('key', '', { ttlMs: 3_000, onProblem })
      await world.pass(2_000)
      partition(world, ['a', 'b', 'c'])
      await world.pass(10_000)
      world.sent = []
      await world.pass(10_000)
      expect(nodesOf(world, 'lease-keep-alive')).toEqual([])
      partition(world, [])
      await world.pass(10_000)
      expect(nodesOf(world, 'lease-keep-alive')).not.toHaveLength(0)
    },
  )

  test.each(SEEDS)("survey: a new client's third attempt finds the only node that works, seed %i", async (seed) => {
    const world = scriptedWorld({ nodes: FIVE, seed })
    partition(world, ['c', 'd'], ['a', 'b'])
    expect((await world.time(world.client.get('key'))).error).toBeUndefined()
    expect(nodesOf(world, 'read').indexOf('e')).toBeLessThan(3)
  })

  test('survey: discovery causes none', async () => {
    const world = scriptedWorld({ nodes: FIVE, followAdvertised: 'verified' })
    await world.warmUp()
    world.react = ({ what }) => (what === 'cluster' ? 'silent' : 0)
    await world.pass(12_000)
    expect(checksOf(world).length).toBeGreaterThan(1)
    expect(nodesOf(world, 'version')).toEqual([])
  })

  test.each([
    ['the leader has crashed', FIVE, 'refused', 0],
    ['the leader responds just before the early hedge', FIVE, 240, 0],
    ['there are three nodes', ['a', 'b', 'c'], 'silent', 0, 1_000],
    ['the fleet is large', FIVE, 'silent', 2_000],
  ])('survey: there is none if %s', async (_, nodes, reaction, reconnectWindowMs, latencyMs = 0) => {
    const world = Object.assign(scriptedWorld({ nodes }), { reconnectWindowMs })
    await open(world)
    await world.warmUp()
    await observe(world, latencyMs)
    await world.pass(100)
    world.react = ({ node }) => (node === 'a' ? reaction : 0)
    expect((await world.time(world.client.get('key'))).error).toBeUndefined()
    expect(world.sent[0].node).toBe('a')
    expect(nodesOf(world, 'version').filter((node) => node !== 'a')).toEqual([])
  })
})

describe('overload', () => {
  test.each([
    ['kv', (world) => world.client.mirror('b', { waitForCluster: true, onProblem }), 125],
    ['watch', (world) => world.breakStreams(), 0],
  ])('background timeout: during congestion, a silent %s request gets 5 s', async (what, start, surveyMs) => {
    const world = await watching({ nodes: ['a', 'b', 'c', 'd', 'e'] })
    world.react = () => 'silent'
    start(world)
    await world.pass(11_000)
    expect(gapsOf(world.timesOf(what))).toSatisfy(
      (gaps) => gaps[0] === 1_667 + surveyMs && gaps.includes(5_000 + surveyMs),
    )
  })

  test('reconnect jitter: streams spread over the window, and wait that long for a response', async () => {
    const delays = []
    for (const seed of SEEDS) {
      const world = await watching({ seed }, 4_000)
      await outage(world, 3_900, 10_000)
      expect(world.sent).toHaveLength(1)
      delays.push(world.sent[0].atMs - 2_000)
    }
    expect(Math.max(...delays)).toSatisfy((ms) => ms > 2_000 && ms < 4_000)
  })

  test('reconnect jitter: a lasting failure triples the window', async () => {
    const world = await watching({}, 1_000)
    await outage(world, 'broken', 60_000)
    expect(Math.max(...gapsOf(world.timesOf('watch')))).toSatisfy((ms) => ms > 2_000 && ms < 3_000)
  })

  test('reconnect jitter: in a long outage, streams reuse idle connections', async () => {
    const world = await watching({}, 1_000)
    await outage(world, { code: 'NO_LEADER' }, 20_000)
    expect([0, -1].map((at) => world.sent.at(at).request.avoidsIdleConnection)).toEqual([true, false])
  })

  test('reconnect jitter: the retries of renewals spread over the window', async () => {
    const pauses = []
    for (const seed of SEEDS) {
      const world = await watching({ seed }, 2_000)
      await world.time(world.client.lease({ ttlMs: 15_000 }))
      world.react = () => ({ code: 'OVERLOADED' })
      await world.pass(8_000)
      pauses.push(world.timesOf('lease-keep-alive')[1])
    }
    expect(Math.max(...pauses)).toSatisfy((ms) => ms >= 1_000 && ms < 2_000)
  })

  test('background timeout: the renewal of a lapsed lease gets three reconnect windows', async () => {
    const world = await watching({}, 4_000)
    await world.time(world.client.keepRegistered('me', '', { onProblem }).ready)
    await outage(world, 'refused', 20_000)
    world.sent = []
    await outage(world, 0, 10_000)
    expect(world.sent.find(({ what }) => what === 'lease-keep-alive').timeoutMs).toBe(11_750)
  })

  test.each([
    ['call', (world) => void world.client.get('key')],
    ['stream', (world) => world.breakStreams()],
  ])('late timer: a %s looks for the response before it tries again', async (_, start) => {
    const world = await watching()
    world.react = () => 2_200
    start(world)
    await world.pass(100)
    world.block(2_000)
    await world.pass(5_000)
    expect(world.sent).toHaveLength(1)
  })
})

describe('discovery', () => {
  test('discovery: a check follows the first response, and then about once a minute', async () => {
    const world = await discovering()
    await world.pass(200_000)
    expect(checksOf(world)[0]).toBe(1_000)
    expect(gapsOf(checksOf(world))).toSatisfy(
      (gaps) => gaps.length >= 3 && gaps.every((ms) => ms >= 48_000 && ms <= 60_000),
    )
  })

  test.each([
    [['a'], 30_000],
    [['a', 'b'], 5_000],
  ])('discovery: after a failure of %j, clients check within %i ms', async (failed, withinMs) => {
    const delays = []
    for (const seed of SEEDS) {
      const world = await discovering(seed)
      world.react = ({ node }) => (failed.includes(node) ? 'refused' : 0)
      for (let count = 0; count < 8; count++) await world.time(world.client.get('key'))
      await world.pass(30_000)
      delays.push(checksOf(world)[1] - 2_000)
    }
    expect(Math.max(...delays)).toSatisfy((ms) => ms > withinMs / 3 && ms <= withinMs)
  })

  test('discovery deferral: a fleet that is starting takes up to a minute', async () => {
    const firsts = []
    for (const seed of SEEDS) {
      const world = scriptedWorld({ seed, followAdvertised: 'verified' })
      world.react = () => (world.sent.length < 3 ? 'silent' : 0)
      await world.time(world.client.get('key'))
      await world.pass(60_000)
      firsts.push(checksOf(world)[0])
    }
    expect(Math.max(...firsts)).toBeGreaterThan(20_000)
  })

  test('discovery deferral: there is no check while every endpoint is silent', async () => {
    const world = await discovering()
    world.react = () => 'silent'
    for (let count = 0; count < 20; count++) await world.time(world.client.get('key'))
    expect(checksOf(world)).toEqual([1_000])
  })

  test('discovery: a check asks each node once, 5 s apart', async () => {
    const world = scriptedWorld({ followAdvertised: 'verified' })
    await world.warmUp()
    world.react = () => 'silent'
    await world.pass(15_000)
    expect(checksOf(world)).toEqual([1_000, 6_000, 11_000])
  })
})
