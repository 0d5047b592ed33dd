// A client's short first session, and the change to the next one, in simulated time.
import { expect, test } from 'vitest'
import { decodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Cancellation } from '../../src/client/connection/transport.ts'
import { Client, TransportError } from '../../src/client/index.ts'
import { SESSION } from '../../src/client/sessions/session.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { seedsOr } from '../support/seed.ts'

/** A client whose batches are recorded. While `network.delayMs` returns a number, they fail and arrive that late. */
function observedClient(cluster) {
  const { endpoints } = cluster
  const ports = memoryPorts(endpoints, {})!
  const network = { sent: [], delayMs: (_commands) => undefined }
  const send = (request) => {
    if (!request.path.startsWith('/v1/batch')) return ports.transport.send(request)
    const commands = decodeBatchRequest(Buffer.from(request.body))
    network.sent.push(...commands)
    const delayMs = network.delayMs(commands)
    if (delayMs === undefined) return ports.transport.send(request)
    const late = { ...request, body: Buffer.from(request.body), cancellation: new Cancellation() }
    if (delayMs < Infinity) ports.clock.after(delayMs, () => void ports.transport.send(late))
    return Promise.reject(new TransportError('broken', 'the connection broke'))
  }
  const transport = { send, close: () => ports.transport.close() }
  const sessionCommands = () =>
    network.sent.filter(({ op }) => op.startsWith('session-')).map(({ op, ttlMs }) => ttlMs ?? op)
  return { client: new Client({ endpoints }, { ...ports, transport }), network, sessionCommands }
}

const start = (seed = 'sessions') => testCluster({ nodes: 1, seed, realTime: false })

test.each([
  ['writes', (client) => client.put('k', 'v', { timeoutMs: 60_000 })],
  ['takes a lock', (client) => client.lock('l').then((lock) => lock.release())],
  ['registers', (client) => client.keepRegistered('k', 'v').ready],
])('a client that %s once occupies only a short session, and does not close it after its expiry', async (_, use) => {
  await using cluster = await start()
  const { client, sessionCommands } = observedClient(cluster)
  await use(client)
  await cluster.advance(SESSION.firstTtlMs + 1_000)
  await client.close()
  expect(sessionCommands()).toEqual([SESSION.firstTtlMs])
})

test('a session that takes no more writes is still closed with its client', async () => {
  await using cluster = await start()
  const { client, sessionCommands } = observedClient(cluster)
  await client.put('k', 'v')
  await cluster.advance(SESSION.firstTtlMs - 1_000)
  await client.close()
  expect(sessionCommands()).toEqual([SESSION.firstTtlMs, 'session-close'])
})

test.each([1_000, 30_000, 100_000])('a client that writes every %i ms changes its session once', async (pauseMs) => {
  await using cluster = await start()
  const { client, sessionCommands } = observedClient(cluster)
  for (let count = 1; count <= 20; count++) {
    expect((await client.add('n', 1)).value).toBe(BigInt(count))
    await cluster.advance(pauseMs)
  }
  expect(sessionCommands()).toEqual([SESSION.firstTtlMs, 'session-close', SESSION.ttlMs])
})

test('a write that has timed out cannot overwrite a write of the next session', async () => {
  await using cluster = await start()
  const { client, network } = observedClient(cluster)
  await client.put('k', 'first')
  network.delayMs = () => 30_000
  const late = client.put('k', 'late').catch(({ outcome }) => outcome)
  await cluster.advance(20_000)
  expect(await late).toBe('unknown')
  network.delayMs = () => undefined
  await client.put('k', 'last')
  await cluster.advance(20_000)
  expect((await client.get('k'))!.text()).toBe('last')
})

test('a write that is being retried keeps its session, and does not delay writes to other keys', async () => {
  await using cluster = await start()
  const { client, network, sessionCommands } = observedClient(cluster)
  network.delayMs = ([{ op }]) => (op === 'add' ? Infinity : undefined)
  const slow = client.add('n', 1, { timeoutMs: 60_000 })
  await cluster.advance(50_000)
  await client.put('other', 'v')
  network.delayMs = () => undefined
  await cluster.advance(5_000)
  expect((await slow).value).toBe(1n)
  expect(sessionCommands()).toEqual([SESSION.firstTtlMs, 'session-keep-alive'])
})

/** Appends numbers to a key through outages and pauses. Resolves with the result or error of each write. */
async function appendUnderFaults(cluster, prng, key) {
  const { client, network } = observedClient(cluster)
  const { clock } = memoryPorts(cluster.endpoints, {})!
  const outcomes = [client.append(key, '0 ')]
  await outcomes[0]
  for (let step = 0; step < 5; step++) {
    const lossPercent = prng.pick([0, 50, 100])
    network.delayMs = () => (prng.chance(lossPercent, 100) ? prng.pick([Infinity, prng.below(60_000)]) : undefined)
    for (let left = prng.between(1, 2); left > 0; left--) {
      const options = { timeoutMs: prng.pick([undefined, 1_000, 60_000]) }
      outcomes.push(client.append(key, `${outcomes.length} `, options).catch((error) => error))
    }
    await new Promise((resolve) => clock.after(prng.pick([100, 11_000, 13_000, 40_000, 85_000]), resolve))
  }
  return Promise.all(outcomes)
}

test.each(seedsOr(2))('outages and pauses never expire, repeat or reorder a write in seed %s', async (seed) => {
  const prng = new Prng(`session change/${seed}`)
  await using cluster = await start(String(seed))
  const keys = Array.from({ length: 40 }, (_, nth) => `log/${nth}`)
  const runs = keys.map((key) => appendUnderFaults(cluster, prng.fork(key), key))
  for (let passedS = 0; passedS < 500; passedS += 10) await cluster.advance(10_000)
  for (const [at, key] of keys.entries()) {
    const applied = (await cluster.client().get(key))!.text().match(/\d+/g)!.map(Number)
    expect(applied, key).toEqual([...new Set(applied)].toSorted((a, b) => a - b))
    for (const [nth, { code, outcome }] of (await runs[at]).entries()) {
      expect(code, key).not.toBe('SESSION_EXPIRED')
      if (outcome !== 'unknown') expect(applied.includes(nth), `write ${nth} to ${key}`).toBe(code === undefined)
    }
  }
})
