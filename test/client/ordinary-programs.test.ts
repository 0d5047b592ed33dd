// The client's guards must not reject ordinary, correct application code, wherever it is called. Each program runs with
// concurrent callers: alone, in a transaction, under a lock, and in both. A new guard must pass this file unchanged.
// misuse.quick.test.ts tests the opposite error.
import { EventEmitter } from 'node:events'
import { Keyv } from 'keyv'
import { createStorage } from 'unstorage'
import { beforeEach, describe, expect, it } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../src/client/adapters/unstorage.ts'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

const CALLERS = [0, 1, 2, 3, 4, 5]

let cluster
let observer
beforeEach(async () => {
  cluster = await testCluster({ nodes: 3, seed: 1 })
  observer = cluster.client()
  return () => cluster.close()
})

const rethrowUnlessOutdated = (error) => {
  if (error.code !== 'PRECONDITION_FAILED') throw error
}
const increaseTotal = async (tx) => tx.putJson('total', ((await tx.getJson('total')) ?? 0) + 1)
const hasNumber = (key) => async (calls) => expect(await observer.getJson(key)).toBe(calls)
const hasKeys = (prefix) => async (calls) => expect(await observer.count(prefix)).toBe(calls)

/**
 * `start(client, background)` returns the function that the callers share, which gets an ID that is unique to the call.
 * It passes work that it does not await to `background`. `check` gets the number of calls.
 */
const PROGRAMS = {
  'a rate limiter': {
    start: (client) => async () => {
      if ((await client.get('rate')) === undefined)
        await client.put('rate', '0', { ifAbsent: true, ttlMs: 60_000 }).catch(rethrowUnlessOutdated)
      await client.add('rate')
    },
    check: hasNumber('rate'),
  },
  'a counter that is read before it is increased': {
    start: (client) => async () => {
      if ((await client.counter('visits').value()) < 1_000) await client.counter('visits').add()
    },
    check: hasNumber('visits'),
  },
  'a compare-and-swap loop': {
    start: (client) => async () => {
      for (let written; written === undefined;) {
        const entry = await client.get('swapped')
        written = await client
          .putJson('swapped', (entry?.json() ?? 0) + 1, { ifUnchanged: entry })
          .catch(rethrowUnlessOutdated)
      }
    },
    check: hasNumber('swapped'),
  },
  'a sequence under its own lock, used twice': {
    start: (client) => async () => {
      for (const step of [3, -2])
        await client.withLock('sequence', async (fence) => {
          await client.putJson('sequence', ((await client.getJson('sequence')) ?? 0) + step, { fence })
        })
    },
    check: hasNumber('sequence'),
  },
  'a helper with its own transaction': {
    start: (client) => async () => {
      await client.get('total')
      await client.transaction(increaseTotal, { attempts: 100 })
    },
    check: hasNumber('total'),
  },
  'a task that is claimed, finished and cleaned up': {
    start: (client) => async (id) => {
      const claim = `claims/${id}/owner`
      await client.txn().if(when(claim).isAbsent).then(op.put(claim, 'me')).else(op.get(claim)).commit()
      await client.put(`done/${id}`, (await client.get(claim)).text())
      if ((await client.count(`claims/${id}/`)) > 0) await client.deleteRange({ prefix: `claims/${id}/` })
    },
    check: async (calls) =>
      expect([await observer.count('done/'), await observer.count('claims/')]).toEqual([calls, 0]),
  },
  'a logger that lists its lines and does not await its write': {
    start: (client, background) => async (id) => {
      const { entries } = await client.page({ prefix: 'log/', reverse: true, limit: 1 })
      background(client.put(`log/${id}`, `after ${entries[0]?.keyText}`))
    },
    check: hasKeys('log/'),
  },
  'a cache that refreshes a stale value in the background': {
    start: (client, background) => {
      let cached = 'stale'
      return (id) => {
        background(client.get('rates').then((entry) => (cached = entry?.text() ?? 'none')))
        return client.put(`priced/${id}`, cached)
      }
    },
    check: hasKeys('priced/'),
  },
  'a cache that shares one read between its callers': {
    start: (client) => {
      let loading
      return async (id) => {
        await (loading ??= client.get('profile').finally(() => (loading = undefined)))
        await Promise.all([client.put('profile', id, { ttlMs: 60_000 }), client.add('refreshes')])
      }
    },
    check: hasNumber('refreshes'),
  },
  'an async event listener': {
    start: (client, background) => {
      const count = async () => (await client.getMany(['flags/mute', 'events']))[0] ?? client.add('events')
      const events = new EventEmitter().on('paid', () => background(count()))
      return () => events.emit('paid')
    },
    check: hasNumber('events'),
  },
  'a Keyv cache': {
    start: (client, background) => {
      const keyv = new Keyv({ store: new KeyvQuorate(client), throwOnErrors: true })
      return async (id) => {
        await keyv.get('latest')
        const stored = [await keyv.set('latest', id, 60_000), await keyv.set(id, 1, 60_000), await keyv.set(id, 2)]
        expect([stored, await keyv.get(id)]).toEqual([[true, true, true], 2])
        background(keyv.delete('latest'))
      }
    },
    check: hasKeys('keyv/'),
  },
  'an unstorage cache': {
    start: (client) => {
      const storage = createStorage({ driver: quorateDriver({ client }) })
      return async (id) => {
        await storage.getKeys()
        await storage.setItem(`${id}:draft`, 1, { ttl: 60 })
        await storage.setItem(`${id}:draft`, (await storage.getItem(`${id}:draft`)) + 1)
        await storage.removeItem(`${id}:draft`)
        await storage.setItem(`${id}:final`, 2)
      }
    },
    check: hasKeys('storage/'),
  },
  'work under a semaphore, and a job that runs once': {
    start: (client) => async (id) => {
      await using _ = await client.semaphore('workers', 2).acquire()
      await client.count('cron/')
      await client.runOnce('report', id, () => client.add('reports'))
    },
    check: hasNumber('reports'),
  },
}

const inTransaction = (client, stock, call) =>
  client.transaction(
    async (tx) => {
      const sold = (await tx.getJson(stock)) ?? 0
      await call()
      tx.putJson(stock, sold + 1)
    },
    { attempts: 100 },
  )

/** Each context calls the program, and adds 1 to a key under `sold/`. Only shared keys make a transaction run again. */
const CONTEXTS = {
  alone: async (client, _, call) => (await call(), client.add('sold/all')),
  'in a transaction': (client, caller, call) => inTransaction(client, `sold/${caller}`, call),
  'in transactions that conflict': (client, _, call) => inTransaction(client, 'sold/all', call),
  'under a lock': (client, caller, call) =>
    client.withLock(`till/${caller % 2}`, async (fence) => (await call(), client.add('sold/all', 1, { fence }))),
  'in a transaction under a lock': (client, caller, call) =>
    client.withLock(`till/${caller % 2}`, () => inTransaction(client, `sold/${caller % 2}`, call)),
  'under a lock in a transaction': (client, caller, call) =>
    inTransaction(client, `sold/${caller}`, () => client.withLock(`till/${caller % 2}`, call)),
}

describe.each(Object.entries(PROGRAMS))('%s', (_, { start, check }) => {
  it.each(Object.entries(CONTEXTS))('runs %s', async (name, context) => {
    const unawaited = []
    const applications = [cluster.client(), cluster.client()].map((client) => ({
      client,
      program: start(client, (work) => void unawaited.push(work)),
    }))
    let calls = 0
    await Promise.all(
      CALLERS.map((caller) => {
        const { client, program } = applications[caller < 4 ? 0 : 1]
        return context(client, caller, () => program(`call-${calls++}`))
      }),
    )
    await Promise.all(unawaited)
    const sold = await Array.fromAsync(observer.list('sold/'), (entry) => entry.json())
    expect(sold.reduce((sum, count) => sum + count)).toBe(CALLERS.length)
    expect(calls > CALLERS.length).toBe(name === 'in transactions that conflict')
    await check(calls)
  })
})
