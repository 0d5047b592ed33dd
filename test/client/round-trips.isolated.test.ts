// Counts the serial client round trips, peer round trips and syncs of common jobs, and compares them with the table in
// the manual. A count is the simulated time that a job takes if only that kind of step takes any time.
import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Client, op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { openMemoryRaftLog } from '../../src/testing/memory-raft-log.ts'

const STEP_MS = 40
const KINDS = ['client', 'peer', 'sync']

let cluster
let slowKind

/** The test kit has one delay for all links of a node and none for its disk, so these use its private members. */
function makeSlow(kind) {
  slowKind = kind
  // A message has the delays of its sender and its receiver.
  for (const name of ['n1', 'n2', 'n3']) cluster.slow(name, kind === 'peer' ? STEP_MS / 4 : 0)
}

beforeAll(async () => {
  cluster = await testCluster({ nodes: 3, realTime: false, seed: 1 })
  const linkOf = cluster.$linkOf.bind(cluster)
  cluster.$linkOf = (name) => ({ ...linkOf(name), delayMs: slowKind === 'client' ? STEP_MS / 2 : 0 })
  const log = Object.getPrototypeOf(openMemoryRaftLog())
  const { append } = log
  log.append = async function (write) {
    await append.call(this, write)
    if (slowKind === 'sync') await new Promise((resolve) => cluster.$clock.after(STEP_MS, resolve))
  }
  await using client = clientOf('leader')
  await settle(Promise.all(Array.from({ length: 10_000 }, (_, at) => client.put(`many/${at}`, 'v'.repeat(100)))))
})
afterAll(() => cluster.close())

function clientOf(role) {
  const endpoints = cluster.endpoints.find((url) => url.includes(`//${cluster.leader}.`) === (role === 'leader'))
  return new Client({ endpoints, followAdvertised: false })
}

/** Advances the time until the promise settles. */
async function settle(promise) {
  let isSettled = false
  void Promise.allSettled([promise]).then(() => (isSettled = true))
  expect(await cluster.$clock.advance(10_000, { until: () => isSettled })).toBe(true)
  return promise
}

const drain = async (entries) => {
  let count = 0
  for await (const _ of entries) count++
  expect(count).toBe(10_000)
}
const KEYS = ['a', 'b', 'c']
const call = (run) => (client, name) => () => run(client, name)
const update = (read) =>
  call((client) => client.transaction(async (tx) => (await read(tx), tx.put('a', ''), tx.add('n'))))
const handover = (acquire, release) => async (client, name) => {
  const held = await acquire(client, name)
  const next = acquire(client, name)
  return () => Promise.all([next, release(held)])
}

/** Each prepares a job, and returns the function that is measured. `name` is unique. */
const JOBS = {
  '`get`': call((client) => client.get('a')),
  "`get` with `consistency: 'stale'`": call((client) => client.get('a', { consistency: 'stale' })),
  '`getMany` of three keys': call((client) => client.getMany(KEYS)),
  '`put`': call((client) => client.put('a', '')),
  '`put` with `ttlMs`': call((client, name) => client.put(name, '', { ttlMs: 600_000 })),
  '`put` with a condition': call((client, name) => client.put(name, '', { ifAbsent: true })),
  'three `put` calls together': call((client) => Promise.all(KEYS.map((key) => client.put(key, '')))),
  'the first `put` of a client': (_client, _name, unused) => () => unused.put('a', ''),
  '`delete`': call((client) => client.delete('warm')),
  '`add`': call((client) => client.add('n')),
  '`txn` that writes': call((client, name) => client.txn().if(when(name).isAbsent).then(op.put(name, '')).commit()),
  '`transaction` that reads one key and writes': update((tx) => tx.get('a')),
  '`transaction` that reads three keys together and writes': update((tx) =>
    Promise.all(KEYS.map((key) => tx.get(key))),
  ),
  '`transaction` that reads three keys in sequence and writes': update(async (tx) => {
    for (const key of KEYS) await tx.get(key)
  }),
  '`lease`': call((client) => client.lease({ ttlMs: 60_000 })),
  '`keepRegistered`, until it is ready': call((client, name) => client.keepRegistered(name, '').ready),
  'acquiring and releasing a free lock': call((client, name) => client.withLock(name, () => {})),
  'handing a lock over to a waiter': handover(
    (client, name) => client.lock(name),
    (lock) => lock.release(),
  ),
  'handing leadership over to a candidate': handover(
    (client, name) => client.election(name).campaign('me'),
    (leadership) => leadership.resign(),
  ),
  'a `put`, until a watch delivers it': async (client, name) => {
    const watcher = client.watch({ key: name })
    const event = watcher.next()
    await watcher.ready
    return () => Promise.all([event, client.put(name, '')])
  },
  'loading `settings`': call((client) => client.settings('app/', { size: 1 })),
  '`refresh` of settings or a mirror': async (client, name) => {
    const mirror = client.mirror('many/1')
    await mirror.ready
    await client.put(name, '')
    return () => mirror.refresh()
  },
  'loading a `mirror` of 10,000 keys': call((client) => client.mirror('many/').ready),
  '`list` of 10,000 keys': call((client) => drain(client.list('many/'))),
  '`list` of 10,000 keys with `pageSize: 10_000`': call((client) => drain(client.list('many/', { pageSize: 10_000 }))),
  '`scan` of 10,000 keys': call((client) => drain(client.scan({ prefix: 'many/' }))),
}

async function countSteps(job, role, kind) {
  await using client = clientOf(role)
  await using unused = clientOf(role)
  await settle(client.put('warm', ''))
  const run = await settle(JOBS[job](client, `${job} ${role} ${kind}`, unused))
  await cluster.advance(4 * STEP_MS)
  makeSlow(kind)
  const startMs = cluster.$clock.now()
  await settle(run()).finally(() => makeSlow(undefined))
  const steps = Math.round((cluster.$clock.now() - startMs) / STEP_MS)
  await settle(Promise.all([client.close(), unused.close()]))
  return steps
}

/** The manual lists the jobs with equal counts in one row. */
const ROWS = [...readFileSync('docs/reference/latency.md', 'utf8').matchAll(/^\| (.*?) (\|.* \d+ \|)$/gm)].flatMap(
  ([, jobs, counts]) => jobs.split('; ').map((job) => `| ${job} ${counts}`),
)

test.each(Object.keys(JOBS))('the manual has the counts of %s', async (job) => {
  const cells = []
  for (const role of ['leader', 'follower']) {
    const counts = []
    for (const kind of KINDS) counts.push(await countSteps(job, role, kind))
    cells.push(counts.join(' / '))
  }
  expect(`| ${job} | ${cells.join(' | ')} |`).toBe(ROWS.find((row) => row.startsWith(`| ${job} |`)))
})

test('the manual lists no other job', () => {
  expect(ROWS).toHaveLength(Object.keys(JOBS).length)
})
