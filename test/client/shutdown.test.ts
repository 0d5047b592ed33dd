// A graceful shutdown: what it stops, what it waits for, and what it must never release.
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { op } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { seedsOr } from '../support/seed.ts'

const CLOSED = { code: 'CLOSED', outcome: 'not-applied', retryable: false }
const LONG = { graceMs: 120_000 }

async function start(options = {}, seed = 1) {
  const cluster = await testCluster({ nodes: 1, realTime: false, seed })
  onTestFinished(() => cluster.close())
  const other = cluster.client()
  const holderOf = async (name) => (await other.lockInfo(name)).holder
  return { cluster, client: cluster.client(options), other, holderOf }
}

/** Starts a `withLock` function that waits for `resume`, and then calls `rest`. */
async function paused(client, name, rest = (_lock): unknown => undefined) {
  const [started, resumed] = [Promise.withResolvers(), Promise.withResolvers()]
  const result = client.withLock(name, async (lock) => {
    started.resolve(lock)
    await resumed.promise
    return rest(lock)
  })
  return { lock: await started.promise, resume: resumed.resolve, result }
}

/** Resolves with the leadership of a `lead` function that calls `work`. */
const leading = (client, work, options = {}) =>
  new Promise((resolve) => client.election('e').lead('', (one) => (resolve(one), work(one)), options))

const untilAborted = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve))

async function repeat(task) {
  for (;;) await task()
}

const outcomeOf = (promise) => promise.catch((error) => error)

/** Each of these waits if another client has called it before. */
const WAITERS = {
  lock: (client) => client.lock('busy'),
  withLock: (client) => client.withLock('busy', () => new Promise(() => {})),
  'lock with a signal': (client) => client.lock('busy', { signal: new AbortController().signal }),
  runOnce: (client) => client.runOnce('busy', 1, () => new Promise(() => {})),
  campaign: (client) => client.election('busy').campaign(),
  permit: (client) => client.semaphore('busy', 1).acquire(),
  writer: (client) => client.readWriteLock('busy').write(),
}

const WRITES = {
  put: (client) => client.put('k', '1'),
  noted: (client) => client.put('k', '1', { note: 'waits for the cluster version' }),
  add: (client) => client.add('k', 1),
  counter: (client) => client.counter('k').add(),
  txn: (client) => client.txn().then(op.put('k', '1')).commit(),
  txnDocument: (client) => client.txnDocument({ then: [{ put: { key: 'k', value: '1' } }] }), // oxlint-disable-line unicorn/no-thenable
  transaction: (client) => client.transaction(async (tx) => tx.put('k', (await tx.get('k'))?.text() ?? '1')),
}

test('a running function finishes with its renewals, calls, fences and nested locks', async () => {
  const { cluster, client, other, holderOf } = await start()
  const job = await paused(client, 'job', async (lock) => {
    await using _permit = await client.semaphore('s', 1).acquire()
    await client.withLock('inner', (inner) => client.put('inner', 'x', { fence: inner }))
    await client.put('outer', 'x', { fence: lock })
    return 'done'
  })
  const shutdown = client.shutdown(LONG)
  await cluster.advance('1m')
  expect([job.lock.signal.aborted, (await holderOf('job')).token]).toEqual([false, job.lock.token])
  job.resume()
  expect(await Promise.all([job.result, shutdown])).toEqual(['done', true])
  expect([await other.count(), await other.leases()]).toEqual([2, []])
  await expect(client.get('outer')).rejects.toMatchObject(CLOSED)
})

test('registrations are removed while a function is still running', async () => {
  const { cluster, client, other } = await start()
  const job = await paused(client, 'job')
  await client.keepRegistered('services/a', '').ready
  const shutdown = client.shutdown()
  await cluster.settled()
  expect(await other.get('services/a')).toBeUndefined()
  expect(() => client.keepRegistered('services/b', '')).toThrow('shutting down')
  expect(() => client.election('e').lead('', () => {})).toThrow('shutting down')
  job.resume()
  expect(await shutdown).toBe(true)
})

test.for(Object.keys(WAITERS))('a waiting and a new %s fail, and leave nothing behind', async (kind) => {
  const { cluster, client, other } = await start()
  void WAITERS[kind](other)
  const job = await paused(client, 'job')
  await cluster.settled()
  const before = await other.leases()
  const waiting = outcomeOf(WAITERS[kind](client))
  await cluster.settled()
  const shutdown = client.shutdown()
  expect(await Promise.all([waiting, outcomeOf(WAITERS[kind](client))])).toMatchObject([CLOSED, CLOSED])
  expect(await other.leases()).toHaveLength(before.length)
  job.resume()
  expect(await shutdown).toBe(true)
})

test('a nested waiter keeps its position for as long as its function runs', async () => {
  const { cluster, client, other } = await start()
  const [first] = [await other.lock('first'), await other.lock('second')]
  let forgotten: Promise<unknown>
  const job = client.withLock('job', () => {
    forgotten = outcomeOf(client.lock('second'))
    return client.withLock('first', () => 'nested')
  })
  await cluster.settled()
  const shutdown = client.shutdown()
  await cluster.settled()
  await first.release()
  expect(await Promise.all([job, shutdown, forgotten])).toMatchObject(['nested', true, CLOSED])
})

test('other locks, permits and leases are renewed during the wait, and then expire', async () => {
  const { cluster, client, other } = await start()
  const held = [
    await client.lock('lock'),
    await client.election('e').campaign(),
    await client.semaphore('s', 1).acquire(),
    await client.lease({ ttlMs: 15_000 }),
  ]
  const job = await paused(client, 'job')
  const shutdown = client.shutdown(LONG)
  await cluster.advance('1m')
  expect(held.filter(({ signal }) => signal.aborted)).toEqual([])
  job.resume()
  expect(await shutdown).toBe(true)
  expect(held.filter(({ signal }) => !signal.aborted)).toEqual([])
  expect(await other.leases()).toHaveLength(held.length)
  await cluster.advance('20s')
  expect(await other.leases()).toEqual([])
})

describe.for([{}, { graceMs: 1_000 }])('a leader with %j', (options) => {
  test('is signalled, and resigns when its function has returned', async () => {
    const { cluster, client, other } = await start()
    const [resumed, onProblem] = [Promise.withResolvers(), vi.fn()]
    const work = (fence) => resumed.promise.then(() => client.put('last', 'x', { fence }))
    const leadership = await leading(client, work, { ...options, onProblem })
    const shutdown = client.shutdown(LONG)
    expect(leadership.signal.aborted).toBe(true)
    await cluster.advance('1m')
    resumed.resolve()
    expect(await shutdown).toBe(true)
    expect([await other.count(), await other.election('e').leader()]).toEqual([1, undefined])
    expect(onProblem).not.toHaveBeenCalled()
  })

  test('does not resign if its function outlasts the time', async () => {
    const { cluster, client, other } = await start()
    const { token } = await leading(client, () => new Promise(() => {}), options)
    const shutdown = client.shutdown({ graceMs: 5_000 })
    await cluster.advance('6s')
    expect(await shutdown).toBe(false)
    expect(await other.election('e').leader()).toMatchObject({ token })
  })

  test.for([true, false])('whose function returned earlier waits for withLock, which returns: %s', async (returns) => {
    const { cluster, client, other } = await start()
    const fence = await leading(client, () => {}, options)
    const job = await paused(client, 'job', () => client.put('k', 'x', { fence }))
    const shutdown = client.shutdown()
    await cluster.advance('3s')
    if (returns) job.resume()
    await cluster.advance('5s')
    expect([await shutdown, await other.count()]).toEqual([returns, Number(returns)])
    expect((await other.election('e').leader())?.token).toBe(returns ? undefined : fence.token)
  })

  test.for(['main', 'orders'])('whose function returns on its signal waits for withLock in %s', async (store) => {
    const { cluster, client, other } = await start()
    await cluster.createStore('orders')
    const fence = await leading(client, untilAborted, options)
    const worker = store === 'main' ? client : await client.store(store)
    const job = await paused(worker, 'job', () => client.put('k', 'x', { fence }))
    const shutdown = client.shutdown()
    await cluster.advance('3s')
    job.resume()
    expect([await shutdown, await other.count(), await other.election('e').leader()]).toEqual([true, 1, undefined])
  })

  test('resigns if its function fails', async () => {
    const { client, other } = await start()
    const [failure, onProblem] = [Promise.withResolvers(), vi.fn()]
    await leading(client, () => failure.promise, { ...options, onProblem })
    const shutdown = client.shutdown()
    failure.reject(new Error('failed'))
    expect([await shutdown, await other.election('e').leader()]).toEqual([true, undefined])
    expect(onProblem).toHaveBeenCalledOnce()
  })
})

test.for([
  ['the time is up', (cluster) => cluster.advance('8s')],
  ['the client is closed', (_cluster, client) => client.close()],
])('when %s, a running function is signalled and keeps its lock', async ([, end]) => {
  const { cluster, client, holderOf } = await start()
  const job = await paused(client, 'job')
  const shutdowns = Promise.all([client.shutdown(), client.shutdown(LONG)])
  await end(cluster, client)
  expect([await shutdowns, job.lock.signal.aborted]).toEqual([[false, false], true])
  expect(await holderOf('job')).toMatchObject({ token: job.lock.token })
})

test('it ends in time during an outage', async () => {
  const { cluster, client } = await start()
  await client.keepRegistered('k', '', { onProblem() {} }).ready
  await cluster.freeze('n1')
  const ended = vi.fn()
  void client.shutdown({ graceMs: 1_000 }).then(ended)
  await cluster.advance(3_100)
  expect(ended).toHaveBeenCalledWith(false)
})

describe.for([{}, { sessions: false }, { name: 'app', inflightMax: 1, waitingMax: 10 }])('with %j', (options) => {
  test.for(Object.keys(WRITES))('a pending %s completes, and a later one is rejected', async (kind) => {
    const { client, other } = await start(options)
    const pending = Promise.all([client.get('first'), WRITES[kind](client)])
    const shutdown = client.shutdown()
    expect(await outcomeOf(WRITES[kind](client))).toMatchObject(CLOSED)
    await pending
    expect([await shutdown, (await other.get('k')).text()]).toEqual([true, '1'])
  })
})

test('settings are written, and an invalid write that comes too late is not an unhandled rejection', async () => {
  const { client, other } = await start()
  const settings = await client.settings('s/', { n: 1 })
  const pending = settings.set({ n: 2 })
  const shutdown = client.shutdown()
  await expect(settings.set({ n: 'text' })).rejects.toMatchObject(CLOSED)
  await Promise.all([pending, shutdown])
  expect((await other.get('s/n')).text()).toBe('2')
})

test('a function can use the clients of all stores, including one that it opens', async () => {
  const { cluster, client, other } = await start()
  await Promise.all([cluster.createStore('orders'), cluster.createShards('events', 2)])
  const [shard] = (await client.shards('events')).all
  let orders
  const opened = Promise.withResolvers()
  const job = await paused(shard, 'job', async () => {
    orders = await client.store('orders')
    await opened.promise
    for (const one of [client, orders]) await one.withLock('nested', (fence) => one.put('k', 'x', { fence }))
  })
  const shutdown = client.shutdown()
  job.resume()
  await cluster.settled()
  for (const one of [client, shard, orders]) await expect(one.lock('new')).rejects.toMatchObject(CLOSED)
  opened.resolve()
  expect(await shutdown).toBe(true)
  await job.result
  expect([await other.count(), await (await other.store('orders')).count()]).toEqual([1, 1])
  await expect(orders.get('k')).rejects.toMatchObject(CLOSED)
})

test("the shutdown of a store's client joins that of its parent", async () => {
  const { cluster, client } = await start()
  await cluster.createStore('orders')
  const orders = await client.store('orders')
  const job = await paused(client, 'job', () => orders.put('k', 'x'))
  const shutdowns = Promise.all([client.shutdown(), orders.shutdown()])
  await cluster.advance('1s')
  job.resume()
  expect([await shutdowns, (await job.result).created]).toEqual([[true, true], true])
})

test("the shutdown of a store's client leaves its parent open", async () => {
  const { cluster, client } = await start()
  await cluster.createStore('orders')
  expect(await (await client.store('orders')).shutdown()).toBe(true)
  expect(await client.withLock('job', () => 'runs')).toBe('runs')
})

test.for(seedsOr(6))('at a random time, it cuts no function and no write under steady load (seed %i)', async (seed) => {
  const { cluster, client, other } = await start({}, seed)
  const prng = new Prng(seed)
  cluster.slow('n1', 5)
  let [hasBegun, started, acknowledged] = [false, 0, 0]
  const job = async (fence) => {
    expect(hasBegun).toBe(false)
    started++
    await client.withLock(`inner/${prng.below(2)}`, () => client.add('jobs', 1, { fence }))
  }
  const tasks = [
    () => client.withLock(`outer/${prng.below(2)}`, job),
    () => client.add('writes', 1).then(() => acknowledged++),
    () => client.transaction((tx) => tx.add('writes', 1)).then(() => acknowledged++),
  ]
  const loops = [...tasks, ...tasks, tasks[0]].map((task) => outcomeOf(repeat(task)))
  await cluster.advance(prng.below(300))
  hasBegun = true
  const shutdown = client.shutdown()
  await cluster.advance('1s')
  expect(await shutdown).toBe(true)
  for (const error of await Promise.all(loops)) expect(error).toMatchObject(CLOSED)
  await cluster.heal()
  const counts = [await other.counter('jobs').value(), await other.counter('writes').value()]
  expect([counts.map(Number), await other.leases()]).toEqual([[started, acknowledged], []])
})
