// The faults that leave connections open, lost responses of lock and lease calls, and exact replay.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Cancellation } from '../../src/client/connection/transport.ts'
import { testCluster } from '../../src/testing/index.ts'
import { ProcessClock } from '../../src/testing/memory-member.ts'
import { VirtualClock } from '../../src/testing/virtual-clock.ts'

const startCluster = (nodes = 3) => testCluster({ nodes, seed: 1, realTime: false })
const endpointOf = (cluster, name) => cluster.endpoints.find((url) => url.includes(`//${name}.`))
const clientOf = (cluster, name) => new Client({ endpoints: endpointOf(cluster, name), followAdvertised: false })

/** Sends requests to one node without the client's retries. `owner` identifies the sender to the cluster. */
function rawClient(cluster, name) {
  const owner = {} as Client
  const { transport } = memoryPorts(cluster.endpoints, owner)
  const send = (method, path, body?) => {
    const cancellation = new Cancellation()
    const call = { state: 'pending' as unknown, cancel: () => cancellation.cancel() }
    const request = { endpoint: endpointOf(cluster, name), method, path, headers: {}, cancellation }
    transport.send({ ...request, body: body && Buffer.from(body) }).then(
      ({ status }) => (call.state = status),
      ({ kind }) => (call.state = kind),
    )
    return call
  }
  return { owner, send }
}

test('a frozen node accepts requests, and serves them when it thaws', async () => {
  await using cluster = await startCluster()
  const frozen = await cluster.freeze('follower')
  const { send } = rawClient(cluster, frozen)
  const [waiting, abandoned] = [send('GET', '/version'), send('PUT', '/v1/kv/late', 'x')]
  await cluster.advance('10s')
  abandoned.cancel()
  await cluster.settled()
  expect([waiting.state, abandoned.state]).toEqual(['pending', 'broken'])
  const reader = clientOf(cluster, cluster.leader)
  expect(await reader.get('late')).toBeUndefined()

  await cluster.thaw(frozen)
  await cluster.advance('1s')
  expect(waiting.state).toBe(200)
  expect((await reader.get('late')).text()).toBe('x')
})

test('a frozen leader is replaced, and its watches continue after a heal', async () => {
  await using cluster = await startCluster()
  const old = cluster.leader
  const mirror = clientOf(cluster, old).mirror('')
  await mirror.ready
  expect(await cluster.freeze('leader')).toBe(old)
  expect(cluster.leader).not.toBe(old)
  await clientOf(cluster, cluster.leader).put('a', '1')
  await cluster.advance('1s')
  expect(mirror.size).toBe(0)
  await cluster.heal()
  await cluster.settled()
  expect(mirror.size).toBe(1)
})

test('the timers of a frozen process run when it thaws, unless they are cancelled first', async () => {
  const shared = new VirtualClock(0)
  const clock = new ProcessClock(shared)
  const fired = []
  clock.after(10, () => {
    fired.push('first')
    second.cancel()
  })
  const second = clock.after(20, () => fired.push('second'))
  clock.suspend()
  await shared.advance(100)
  expect(fired).toEqual([])
  clock.continue()
  expect(fired).toEqual(['first'])
})

test.each(['kill', 'restart', 'isolate'])('%s resets the connections of a frozen node', async (fault) => {
  await using cluster = await startCluster()
  const frozen = await cluster.freeze('follower')
  const call = rawClient(cluster, frozen).send('PUT', '/v1/kv/late', 'x')
  await cluster.settled()
  await cluster[fault](frozen)
  expect(call.state).toBe('broken')
  if (fault === 'kill') await cluster.restart(frozen)
  await cluster.heal()
  await cluster.advance('1s')
  expect(await clientOf(cluster, frozen).get('late')).toBeUndefined()
})

test('a partitioned node still responds to clients, but falls behind', async () => {
  await using cluster = await startCluster()
  const cut = await cluster.partition('leader')
  await clientOf(cluster, cluster.leader).put('a', '1')
  const { send } = rawClient(cluster, cut)
  await cluster.advance('2s')
  const calls = [send('GET', '/version'), send('GET', '/readyz')]
  await cluster.settled()
  expect(calls.map(({ state }) => state)).toEqual([200, 503])
  await cluster.heal()
  expect((await clientOf(cluster, cut).get('a')).text()).toBe('1')
})

test.each(['node', 'client'])('the silenced connections of a %s carry neither data nor a reset', async (end) => {
  await using cluster = await startCluster(1)
  const { owner, send } = rawClient(cluster, 'n1')
  await cluster.freeze('n1')
  const old = send('GET', '/version')
  await cluster.settled()
  cluster.silence(end === 'node' ? 'n1' : owner)
  await cluster.heal()
  const fresh = send('GET', '/version')
  await cluster.advance('1s')
  await cluster.kill('n1')
  await cluster.settled()
  expect([old.state, fresh.state]).toEqual(['pending', 200])
})

test('a silenced watch misses changes until its client reconnects', async () => {
  await using cluster = await startCluster()
  const [silenced, other] = [cluster.client(), cluster.client()]
  const mirrors = [silenced.mirror(''), other.mirror('')]
  await Promise.all(mirrors.map(({ ready }) => ready))
  await cluster.settled()
  cluster.silence(silenced)
  await other.put('a', '1')
  await cluster.advance('1s')
  expect(mirrors.map(({ size }) => size)).toEqual([0, 1])
  await cluster.advance('19s')
  expect(mirrors.map(({ size }) => size)).toEqual([1, 1])
})

test.each([
  ['write', ['broken', 200, 201]],
  ['lock', [201, 'broken', 201]],
  ['lease', [201, 200, 'broken']],
])('drops one response to a %s call, after applying it', async (call, expected) => {
  await using cluster = await startCluster(1)
  const { send } = rawClient(cluster, 'n1')
  cluster.loseNextAnswer(call as never)
  const sendAll = async (name) => {
    const calls = [
      send('PUT', `/v1/kv/${name}`, 'x'),
      send('POST', `/v1/locks/${name}`, '{"ttl":"10s"}'),
      send('POST', '/v1/leases', '{"ttl":"10s"}'),
    ]
    await cluster.settled()
    return calls.map(({ state }) => state)
  }
  expect(await sendAll('a')).toEqual(expected)
  expect(await sendAll('b')).toEqual([201, 200, 201])
  const client = cluster.client()
  expect(await client.count({ prefix: '' })).toBe(2)
  expect(await client.leases()).toHaveLength(4)
})

test('drops the response that tells a waiter that it holds the lock', async () => {
  await using cluster = await startCluster(1)
  const [holder, waiter] = [cluster.client(), cluster.client()]
  const { token } = await holder.lock('a')
  let lock
  void waiter.lock('a').then((granted) => (lock = granted))
  await cluster.settled()
  cluster.loseNextAnswer('lock')
  await holder.revokeLease((await holder.lockInfo('a')).holder.lease)
  await cluster.settled()
  expect(lock).toBeUndefined()
  await cluster.advance('1s')
  expect(lock.token).toBeGreaterThan(token)
})

test('drops the response to a lease call of the client', async () => {
  await using cluster = await startCluster(1)
  const client = cluster.client()
  cluster.loseNextAnswer('lease')
  let lease
  void client.lease({ ttlMs: 10_000 }).then((granted) => (lease = granted))
  await cluster.settled()
  expect(lease).toBeUndefined()
  await cluster.advance('1s')
  expect((await client.leases()).map(({ id }) => id)).toEqual([lease.id])
})

async function run(seed, pauseMs) {
  await using cluster = await testCluster({ seed, realTime: false })
  const client = new Client({ endpoints: cluster.endpoints })
  await client.lock('a')
  await client.put('short', 'x', { ttlMs: 30 })
  await sleep(pauseMs)
  const short = await client.get('short')
  await cluster.kill('leader')
  const results = Promise.all([client.lockInfo('a'), client.leases(), client.history('short').next()])
  await cluster.advance('2s')
  return JSON.stringify([short, cluster.leader, await results])
}

test('a seed replays exactly, however much real time passes', async () => {
  const first = await run(1, 0)
  expect(first).toContain('client 1/')
  expect(await run(1, 200)).toBe(first)
  expect(await run(2, 0)).not.toBe(first)
})

test('rejects invalid faults', async () => {
  await expect(testCluster({ realTime: 'no' as never })).rejects.toThrow('realTime must be true or false')
  await using cluster = await startCluster(1)
  await using other = await startCluster(1)
  expect(() => cluster.loseNextAnswer('read' as never)).toThrow('one of write, lock, lease')
  expect(() => cluster.silence(other.client())).toThrow('another cluster')
  await expect(cluster.thaw('n1')).rejects.toThrow('n1 is not frozen')
  await cluster.kill('n1')
  await expect(cluster.freeze('n1')).rejects.toThrow('n1 is not running')
})
