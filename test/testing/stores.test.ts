// Additional stores and shards in a test cluster: separate data and faults, on one clock.
import { expect, test } from 'vitest'
import { Client, op } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

test.each([1, 3, 5])('client.store and client.shards reach separate stores on %i nodes', async (nodes) => {
  await using cluster = await testCluster({ nodes })
  const [, shards] = await Promise.all([cluster.createStore('orders'), cluster.createShards('events', 2)])
  // With five nodes, this machine hosts none of the stores.
  const client = new Client({ endpoints: cluster.endpoints.at(-1) })
  const [orders, events] = [await client.store('orders'), await client.shards('events')]
  await orders.put('a', 'order')
  await events.for('anna').put('a', 'event')
  const index = events.indexOf('anna')
  const values = [client, orders, shards[index].client(), shards[1 - index].client()].map(async (one) =>
    (await one.get('a'))?.text(),
  )
  expect(await Promise.all(values)).toEqual([undefined, 'order', 'event', undefined])
  await expect(client.store('missing')).rejects.toMatchObject({ code: 'STORE_NOT_FOUND' })
})

test('a fault affects only its store', async () => {
  await using cluster = await testCluster()
  const store = await cluster.createStore('orders')
  const client = cluster.client()
  const orders = await client.store('orders')
  const { leader } = cluster
  await orders.put('a', 'kept')
  const killed = [await store.kill('leader'), await store.kill('leader')]
  expect([store.leader, cluster.leader]).toEqual([undefined, leader])
  await client.put('a', 'main')
  await store.restart(killed[0])
  await cluster.kill('leader')
  await cluster.kill('leader')
  expect((await orders.get('a')).text()).toBe('kept')
})

test('a response is lost only in the store that was asked to lose it', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const store = await cluster.createStore('orders')
  const [main, orders] = [cluster, store].map((one) => one.client({ sessions: false }))
  store.loseNextAnswer()
  await main.put('a', '1')
  await expect(orders.put('a', '1')).rejects.toMatchObject({ outcome: 'unknown' })
})

test('skipping time expires the keys of a store on time, and keeps its locks', async () => {
  await using cluster = await testCluster()
  const orders = (await cluster.createStore('orders')).client()
  await orders.put('code', '1234', { ttlMs: 600_000 })
  const lock = await orders.lock('nightly', { ttlMs: 15_000 })
  await cluster.advance('9m')
  expect(await orders.get('code')).toBeDefined()
  await cluster.advance('2m')
  expect([await orders.get('code'), lock.signal.aborted]).toEqual([undefined, false])
})

test('rejects invalid and duplicate stores, and closes stores with the cluster', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const [shard] = await cluster.createShards('events', 1)
  await expect(cluster.createStore('Orders')).rejects.toThrow(/lowercase/)
  for (const name of ['main', 'events']) await expect(cluster.createStore(name)).rejects.toThrow(/already exists/)
  await expect(cluster.createShards('more', undefined)).rejects.toThrow(/number of shards/)
  await expect(cluster.createShards('more', 32)).rejects.toThrow(/at most 32/)
  await cluster.close()
  expect(() => shard.client()).toThrow(/closed/)
})

test('every write rejects a lock, a leadership or a lease of another store', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const store = await cluster.createStore('orders')
  const client = cluster.client()
  const fences = [await client.lock('job'), await client.election('boss').campaign('')]
  const lease = await client.lease({ ttlMs: 60_000 })
  // The same names have the same tokens in this store.
  const own = [await store.client().lock('job'), await store.client().election('boss').campaign('')]
  expect(own.map(({ token }) => token)).toEqual(fences.map(({ token }) => token))
  const fenced = [
    (to, fence) => to.put('k', '1', { fence }),
    (to, fence) => to.putJson('k', 1, { fence }),
    (to, fence) => to.add('k', 1, { fence }),
    (to, fence) => to.append('k', '1', { fence }),
    (to, fence) => to.txn().then(op.put('k', '1')).commit({ fence }),
    (to, fence) => to.transaction((one) => one.put('k', '1'), { fence }),
    (to, fence) => to.delete('k', { fence }),
    (to, fence) => to.deleteRange({ prefix: 'k', fence }),
  ]
  const leased = [
    (to) => to.put('k', '1', { lease }),
    (to) => {
      const inner = to.txn().then(op.put('k', '1', { lease }))
      return to.txn().then(inner.nested()).commit()
    },
    (to) => to.transaction((one) => one.put('k', '1', { lease })),
  ]
  const message = expect.stringContaining('belongs to the store main and is not valid in the store orders')
  const clients = [() => client.store('orders'), () => store.client(), () => store.client({ sessions: false })]
  for (const open of clients) {
    for (const write of fenced) {
      for (const fence of fences)
        await expect(write(await open(), fence)).rejects.toMatchObject({ code: 'PRECONDITION_FAILED', message })
      await write(await open(), own[0])
      await write(await open(), { name: 'job', token: fences[0].token })
    }
    for (const write of leased)
      await expect(write(await open())).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND', message })
  }
  for (const write of leased) await write(cluster.client())
})
