// Whatever is kept for long must own its bytes. Each case repeats an operation and keeps its result, and every process
// starts a new slab of its Buffer pool in between, as it does under a load of mostly reads.
/* oxlint-disable unicorn/no-thenable -- transactions have a member `then` */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { Client, op } from '../../../src/client/index.ts'
import { bytes, Client as EtcdClient, under } from '../../server/etcd/harness.ts'
import { heldBytes } from '../../support/memory.ts'
import { MemoryProbes } from '../../support/probed-memory.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

const REPEATS = 24
/** A client spreads some calls over the three nodes, so one of them may keep only a third of the slabs. */
const SLABS_MAX = REPEATS / 4
/** V8 stores up to 64 bytes without a buffer. */
const VALUE = 'v'.repeat(100)
const LONG = { ttlMs: 3_600_000 }

const directory = mkdtempSync(join(tmpdir(), 'quorate-probes-'))
const probes = new MemoryProbes(directory)
let cluster, leader, follower, other, etcd

beforeAll(async () => {
  cluster = await RealCluster.create({ flags: ['--election-timeout-ms', '2000'] })
  for (const node of cluster.nodes) node.start([], probes.environment)
  await cluster.whole()
  leader = await cluster.leader()
  ;[follower, other] = await cluster.followers()
  etcd = new EtcdClient(follower.url)
  await using client = new Client({ endpoints: cluster.urls })
  await until('the version is raised', async () => (await client.cluster()).clusterVersion === CLUSTER_VERSION_MAX)
  for (let nth = 0; nth < 10; nth++) await client.put(`large/${nth}`, 'x'.repeat(10_000))
  await client.put('large/', VALUE)
})
afterAll(async () => {
  etcd?.close()
  await cluster?.close()
  rmSync(directory, { recursive: true })
})

const binary = (key) => new Uint8Array([...Buffer.from(key), 0xff])
const ready = async (object) => (await object.ready, object)
const commit = (c, ...steps) =>
  c
    .txn()
    .then(...steps)
    .commit()
const first = async (items) => {
  for await (const item of items) return item
  throw new Error('there is no item')
}
const afterPut = (call) => async (c, key) => call(c, key, await c.put(key, VALUE))
/** The response is part of a much larger one. */
const besideLarge = (read) => async (c) =>
  (await Promise.all(['', 0, 1, 2, 3, 4].map((nth) => read(c, `large/${nth}`))))[0]
const queued = (c, name) => until('two calls are queued', async () => (await c.count(`${name}/`)) === 2)
const base64 = (text) => bytes(text).toString('base64')

function grpc(method, request) {
  const call = etcd.stream(method)
  call.send(request)
  onTestFinished(() => call.stream.close())
  return call
}

/** Leaves a request open until the end of the test. */
function post(path, body) {
  const ending = new AbortController()
  onTestFinished(() => ending.abort())
  const headers = { 'content-type': 'application/json' }
  const response = fetch(follower.url + path, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
    signal: ending.signal,
  })
  return response.catch((error) => expect(error.name).toBe('AbortError'))
}

async function awaitCandidate(c, name, campaign) {
  await c.election(name).campaign(VALUE, LONG)
  const { appliedIndex } = await leader.status()
  const waiting = campaign()
  await until('the candidate is queued', async () => (await leader.status()).appliedIndex > appliedIndex)
  return [waiting]
}

/** Each case gets a client and a new key, which a mirror of that client watches. */
const CLIENT_CASES = {
  put: afterPut((c, key) => c.put(key, VALUE, { prev: true, note: 'why' })),
  'put with a TTL': (c, key) => c.put(key, VALUE, LONG),
  'put of bytes': (c, key) => c.put(binary(key), binary(VALUE)),
  delete: afterPut((c, key) => c.delete(key, { prev: true })),
  deleteRange: afterPut((c, prefix) => c.deleteRange({ prefix })),
  add: (c, key) => c.add(key, 1),
  append: afterPut((c, key) => c.append(key, VALUE)),
  txn: (c, key) => commit(c, op.put(key, VALUE), op.put(binary(key), VALUE), op.range({ prefix: key })),
  transaction: (c, key) => c.transaction((tx) => (tx.put(key, VALUE), tx.get(key))),
  revert: afterPut((c, prefix, { revision }) => c.revert({ prefix }, { to: revision - 1 })),
  compact: afterPut((c, _, { revision }) => c.compact(revision)),
  'a change of accounts': (c, key) => c.auth.change({ roles: { [key.replaceAll(/\W/g, '')]: { grants: [] } } }),
  get: afterPut((c, key) => c.get(key)),
  'get of a past revision': afterPut((c, key, { revision }) => c.get(key, { revision })),
  'get in a batch': besideLarge((c, key) => c.get(key)),
  'txn in a batch': besideLarge((c, key) => commit(c, op.get(key))),
  getMany: afterPut((c, key) => c.getMany([key])),
  list: (c) => first(c.list('large/')),
  page: async (c, prefix) => (await c.put(binary(prefix), VALUE), c.page({ prefix })),
  history: afterPut((c, key) => first(c.history(key, { values: true }))),
  diff: afterPut((c, prefix, { revision }) => c.diff({ prefix }, { since: revision - 1 })),
  watch: afterPut((c, prefix, { revision }) => first(c.watch({ prefix, revision, prev: true }))),
  mirror: afterPut((c, key) => ready(c.mirror(key))),
  settings: async (c, key) => (await c.put(`${key}/a`, VALUE), c.settings(`${key}/`, { a: '' })),
  lease: async (c, key) => {
    const lease = await c.lease(LONG)
    await c.put(binary(key), VALUE, { lease })
    return [lease, await c.keepLeaseAlive(lease.id), await c.leaseInfo(lease.id)]
  },
  registration: (c, key) => ready(c.keepRegistered(key, VALUE, LONG)),
  'updated registration': async (c, key) => (await ready(c.keepRegistered(key, '', LONG))).update(VALUE),
  lock: (c, key) => c.lock(key, LONG),
  semaphore: (c, key) => c.semaphore(key, 1).acquire(LONG),
  runOnce: (c, key) => c.runOnce(key, 1, () => {}),
  leadership: async (c, key) => {
    await (await c.election(key).campaign('', LONG)).proclaim(VALUE)
    return c.election(key).leader()
  },
  'waiting candidate': (c, key) => awaitCandidate(c, key, () => c.election(key).lead(VALUE, () => {}, LONG)),
}

/** The clients of these are not Quorate's, so only the nodes count. */
const NODE_CASES = {
  'HTTP put': (_, key) => follower.http('PUT', `/v1/kv/${key}`, VALUE),
  'waiting HTTP candidate': (c, key) =>
    awaitCandidate(c, key, () => post(`/v1/elections/${key}`, { value: VALUE, ttl: '1h', wait: '60s' })),
  'etcd put': (_, key) => etcd.call('KV/Put', { key: bytes(key), value: bytes(VALUE) }),
  'etcd watch': async (c, key) => {
    const call = grpc('Watch/Watch', { create_request: under(key) })
    await call.next()
    await Promise.all([call.next(), c.put(key, VALUE)])
  },
  'etcd keep-alive': async () =>
    grpc('Lease/LeaseKeepAlive', await etcd.call('Lease/LeaseGrant', { TTL: 3_600 })).next(),
  'etcd lock waiter': (c, key) => {
    for (let nth = 0; nth < 2; nth++) grpc('v3lockpb.Lock/Lock', { name: bytes(key) })
    return queued(c, key)
  },
  'etcd candidate and observer': async (c, key) => {
    for (let nth = 0; nth < 2; nth++) grpc('v3electionpb.Election/Campaign', { name: bytes(key), value: bytes(VALUE) })
    await queued(c, key)
    await grpc('v3electionpb.Election/Observe', { name: bytes(key) }).next()
  },
  'gateway watch': (_, key) => post('/v3/watch', { create_request: { key: base64(key) } }),
  'gateway candidate': (c, key) => {
    for (let nth = 0; nth < 2; nth++) void post('/v3/election/campaign', { name: base64(key), value: base64(VALUE) })
    return queued(c, key)
  },
}

async function bufferBytes() {
  const [ofLeader, ofFollower, ofOther] = await Promise.all(
    [leader, follower, other].map(({ pid }) => probes.measure(pid)),
  )
  heldBytes()
  return {
    leader: ofLeader.arrayBuffers,
    follower: ofFollower.arrayBuffers,
    other: ofOther.arrayBuffers,
    client: process.memoryUsage().arrayBuffers,
  }
}

it.for(Object.entries({ ...CLIENT_CASES, ...NODE_CASES }))('%s keeps no larger buffer alive', async ([name, run]) => {
  await using client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  const prefix = `${name.replaceAll(' ', '-')}/`
  const mirror = await ready(client.mirror(prefix))
  const kept = [await run(client, `${prefix}first`)]
  const before = await bufferBytes()
  for (let nth = 0; nth < REPEATS; nth++) {
    await Promise.all(cluster.nodes.map(({ pid }) => probes.useUpSlab(pid)))
    for (let part = 0; part < 3; part++) Buffer.allocUnsafe(Buffer.poolSize / 2 - 1)
    kept.push(await run(client, `${prefix}${100 + nth}`))
  }
  await mirror.refresh()
  const after = await bufferBytes()
  for (const where of ['leader', 'follower', 'other', ...(name in CLIENT_CASES ? ['client'] : [])])
    expect.soft((after[where] - before[where]) / Buffer.poolSize, where).toBeLessThan(SLABS_MAX)
  expect(kept).toHaveLength(REPEATS + 1)
})

it('an entry does not keep the text from which its key was sliced', async () => {
  await using client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  const key = 'a key that is long enough to be a slice'
  await client.put(key, VALUE)
  const [kept, before] = [[], heldBytes()]
  for (let nth = 0; nth < 40; nth++) kept.push(await client.get(`${key}\n${nth}`.padEnd(500_000).split('\n')[0]))
  expect((heldBytes() - before) / kept.length).toBeLessThan(250_000)
})
