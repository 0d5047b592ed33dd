// `testCluster` as applications use it: crashes, partitions, delays and lost responses.
import { expect, test } from 'vitest'
import { Client, ClientError } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

async function nightly(client, job) {
  await using lock = await client.lock('nightly', { ttlMs: 15_000 })
  await job(lock)
}
const never = () => new Promise(() => {})

test('keeps keys when the leader or the whole cluster crashes', async () => {
  await using cluster = await testCluster()
  const client = cluster.client()
  await client.put('greeting', 'hello')
  const killed = await cluster.kill('leader')
  expect(cluster.leader).not.toBe(killed)
  expect((await client.get('greeting')).text()).toBe('hello')
  await cluster.restart(killed)
  for (const name of ['n1', 'n2', 'n3']) await cluster.kill(name)
  for (const name of ['n1', 'n2', 'n3']) await cluster.restart(name)
  expect((await client.get('greeting')).text()).toBe('hello')
})

test('serves clients that know only its endpoints', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const client = new Client({ endpoints: cluster.endpoints })
  const watch = client.watch({ prefix: '' })
  await client.put('a', '1')
  const { value } = await watch[Symbol.asyncIterator]().next()
  expect(value.key).toBe('a')
  await client.close()
})

test('another machine takes over the nightly job', async () => {
  await using cluster = await testCluster()
  const [anna, ben] = [cluster.client(), cluster.client()]
  const ran = []
  void nightly(anna, never)
  await cluster.settled()
  void nightly(ben, async () => void ran.push('ben'))
  await cluster.advance('60s')
  expect(ran).toEqual([])
  await cluster.isolate(anna)
  await cluster.advance('20s')
  expect(ran).toEqual(['ben'])
})

test('drops the response to a write, which is applied once', async () => {
  await using cluster = await testCluster()
  const client = cluster.client()
  cluster.loseNextAnswer()
  await client.counter('visits').add(1)
  expect((await client.get('visits')).text()).toBe('1')

  const plain = cluster.client({ sessions: false })
  cluster.loseNextAnswer()
  await expect(plain.put('a', 'b')).rejects.toMatchObject({ outcome: 'unknown' })
  expect((await plain.get('a')).text()).toBe('b')
  expect(new ClientError('CLOSED', '', { outcome: 'unknown', retryable: false })).toBeInstanceOf(ClientError)
})

test('drops the response to a revert, but not to its dry run', async () => {
  await using cluster = await testCluster()
  const client = cluster.client()
  const to = `r${(await client.put('a', 'old')).revision}`
  await client.put('a', 'new')
  cluster.loseNextAnswer()
  await client.revert({ key: 'a' }, { to, dryRun: true })
  await expect(client.revert({ key: 'a' }, { to })).rejects.toMatchObject({ outcome: 'unknown' })
  expect((await client.get('a')).text()).toBe('old')
})

test('elects a new leader while the old one is isolated, and heals the partition', async () => {
  await using cluster = await testCluster()
  const client = cluster.client()
  await client.put('a', '1')
  const cut = await cluster.isolate('leader')
  await client.put('a', '2')
  const alone = new Client({
    endpoints: cluster.endpoints.filter((url) => url.includes(`//${cut}.`)),
    followAdvertised: false,
  })
  const read = alone.get('a', { timeoutMs: 1_000 }).catch((error) => error)
  await cluster.advance('2s')
  expect(await read).toMatchObject({ code: 'UNAVAILABLE' })
  await cluster.heal()
  expect((await alone.get('a')).text()).toBe('2')
})

test('delays what a slow node sends', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const client = cluster.client()
  await client.put('a', '1')
  cluster.slow('leader', '2s')
  let value
  void client.get('a').then((entry) => (value = entry.text()))
  await cluster.advance('3s')
  expect(value).toBeUndefined()
  await cluster.advance('1500ms')
  expect(value).toBe('1')
})

test('after close, calls in progress stay pending and later calls fail', async () => {
  const cluster = await testCluster()
  const client = cluster.client()
  const lock = await client.lock('a')
  const outcomes = []
  void cluster
    .client()
    .lock('a')
    .then(
      () => outcomes.push('locked'),
      () => outcomes.push('failed'),
    )
  await cluster.settled()
  await cluster.close()
  await cluster.close()
  await expect(client.get('a')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect(outcomes).toEqual([])
  expect(lock.signal.aborted).toBe(false)
  expect(() => new Client({ endpoints: cluster.endpoints })).toThrow(/is closed/)
  expect(() => cluster.client()).toThrow('this test cluster is closed')
  await expect(cluster.kill('leader')).rejects.toThrow('this test cluster is closed')
})

test('rejects invalid options and unknown nodes', async () => {
  await expect(testCluster({ nodes: 0 })).rejects.toThrow('from 1 to 7')
  await expect(testCluster({ size: 3 })).rejects.toThrow('no option size')
  await using cluster = await testCluster({ nodes: 1 })
  await expect(cluster.kill('n2')).rejects.toThrow('this cluster has n1')
  await expect(cluster.kill('follower')).rejects.toThrow('there is no follower now')
  await cluster.kill('n1')
  await expect(cluster.kill('n1')).rejects.toThrow('n1 is not running')
  expect(() => new Client({ endpoints: [...cluster.endpoints, 'http://127.0.0.1:7700'] })).toThrow('different clusters')
})
