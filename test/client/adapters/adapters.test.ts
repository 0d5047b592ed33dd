// Tests the Keyv and unstorage adapters, both directly and through the real libraries.
import { Keyv } from 'keyv'
import { Keyv as Keyv6 } from 'keyv6'
import { createStorage } from 'unstorage'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { KeyvQuorate } from '../../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../../src/client/adapters/unstorage.ts'
import { testCluster } from '../../../src/testing/index.ts'

async function collect(items) {
  const all = []
  for await (const item of items) all.push(item)
  return all
}

let cluster
let client
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1 })
  client = cluster.client()
})
afterAll(() => cluster.close())

test('the Keyv store honors TTLs and clears only its own namespace', async () => {
  const [store, other] = ['a', 'b'].map((namespace) => Object.assign(new KeyvQuorate(client), { namespace }))
  await store.set('a:1', 'one', 60_000)
  await store.set('a:2', 'two')
  await other.set('b:1', 'other')
  expect(await store.getMany(['a:1', 'a:2', 'a:3'])).toEqual(['one', 'two', undefined])
  expect(await collect(store.iterator('a'))).toEqual([
    ['a:1', 'one'],
    ['a:2', 'two'],
  ])
  await cluster.advance('61s')
  expect([await store.has('a:1'), await store.has('a:2')]).toEqual([false, true])
  expect([await store.delete('a:1'), await other.deleteMany(['b:2', 'b:1'])]).toEqual([false, true])
  await other.set('b:1', 'other')
  await store.clear()
  expect([await store.get('a:2'), await other.get('b:1')]).toEqual([undefined, 'other'])
})

test('the unstorage driver stores text and bytes with TTLs, and reports all changes', async () => {
  await client.put('outside', '')
  const driver = quorateDriver({ client, prefix: 'mine/' })
  const seen = []
  const unwatch = await driver.watch((event, key) => seen.push(`${event} ${key}`))
  await driver.setItem('s1:a', 'text', { ttl: 60 })
  await driver.setItemRaw('s2:a', Uint8Array.of(0, 255))
  expect([await driver.getItem('s1:a'), await driver.getItem('s3:a')]).toEqual(['text', null])
  expect(await driver.getItemRaw('s2:a')).toEqual(Buffer.from([0, 255]))
  expect([await driver.getKeys(), await driver.getKeys('s1')]).toEqual([['s1:a', 's2:a'], ['s1:a']])
  await cluster.advance('61s')
  expect(await driver.hasItem('s1:a')).toBe(false)
  await driver.clear()
  await cluster.settled()
  expect(seen).toEqual(['update s1:a', 'update s2:a', 'remove s1:a', 'remove s2:a'])
  await unwatch()
  expect(await client.delete('outside')).toMatchObject({ deleted: true })
})

const keyvOf = (prefix, options) =>
  new Keyv({ store: new KeyvQuorate(client, { prefix }), throwOnErrors: true, ...options })

test.each([true, false])('Keyv keeps namespaces apart with useKeyPrefix %s', async (useKeyPrefix) => {
  const open = (namespace) => keyvOf(`apart-${useKeyPrefix}/`, { namespace, useKeyPrefix })
  await open('users').set('42', { name: 'Ada' })
  await open('sessions').set('42', 'token', 60_000)
  expect(await collect(open('users').iterator!(undefined))).toEqual([['42', { name: 'Ada' }]])
  await open('users').clear()
  expect([await open('users').get('42'), await open('sessions').get('42')]).toEqual([undefined, 'token'])
  await cluster.advance('61s')
  expect(await open('sessions').has('42')).toBe(false)
})

test('unstorage honors base and ttl', async () => {
  const shop = createStorage({ driver: quorateDriver({ client, base: 'shop', ttl: 60 }) })
  const blog = createStorage({ driver: quorateDriver({ client, base: 'blog:' }) })
  await shop.setItem('brief', { n: 1 })
  await shop.setItem('lasting', 2, { ttl: 0 })
  await blog.clear()
  expect([await shop.getItem('brief'), await blog.getItem('brief')]).toEqual([{ n: 1 }, null])
  await cluster.advance('61s')
  expect(await shop.getKeys()).toEqual(['lasting'])
})

test('clear() rejects if it would delete every key of the store', async () => {
  await client.put('other', '1')
  await expect(createStorage({ driver: quorateDriver({ client, prefix: '' }) }).clear()).rejects.toThrow('a prefix')
  await expect(keyvOf('', { namespace: undefined }).clear()).rejects.toThrow('a prefix')
  expect(await client.get('other')).toBeDefined()
})

const creating = (options) => () => quorateDriver(options)

test('unknown and invalid options are rejected', () => {
  expect(creating({ client, url: 'redis://' })).toThrow('no option url')
  expect(creating({ endpoints: cluster.endpoints, url: 'redis://' })).toThrow('url')
  expect(creating({ client, ttl: '1m' })).toThrow('number of seconds')
  expect(creating({ client: {} })).toThrow('use endpoints')
  expect(creating({})).toThrow('client or endpoints')
  expect(() => new KeyvQuorate(client, { ttl: 5 } as never)).toThrow('no option ttl')
})

test('the driver accepts plain settings, as Nitro passes them, and closes its own client', async () => {
  const settings = { driver: 'quorate/unstorage', endpoints: cluster.endpoints.join(), prefix: 'nitro/' }
  const storage = createStorage().mount('db', quorateDriver(settings))
  await storage.setItem('db:a', 'x')
  expect((await client.get('nitro/a')).text()).toBe('x')
  await Promise.all([storage.setItem('db:b', 'pending'), storage.dispose()])
  expect((await client.get('nitro/b')).text()).toBe('pending')
  await expect(storage.getItem('db:a')).rejects.toMatchObject({ code: 'CLOSED' })
})

test('a watch that starts during an outage reports it, and then the keys', async () => {
  const watching = cluster.client()
  const [seen, errors] = [[], []]
  const onError = (error) => errors.push(error.code)
  const storage = createStorage({ driver: quorateDriver({ client: watching, prefix: 'o/', onError }) })
  await cluster.isolate(watching)
  const starting = storage.watch((event, key) => seen.push(`${event} ${key}`))
  await cluster.advance('20s')
  await starting
  await client.put('o/a', '1')
  await cluster.heal()
  await cluster.advance('5s')
  expect([seen, errors]).toEqual([['update a'], ['UNAVAILABLE']])
  await storage.dispose()
})

test('a watch reports changes that were compacted, and survives a failing listener', async () => {
  const watching = cluster.client()
  const [seen, errors] = [[], []]
  const onError = (error) => errors.push(error.message)
  const storage = createStorage({ driver: quorateDriver({ client: watching, prefix: 'w/', onError }) })
  for (const key of ['gone', 'same']) await client.put(`w/${key}`, '1')
  await storage.watch((event, key) => {
    seen.push(`${event} ${key}`)
    if (key === 'new') throw new Error('listener')
  })
  await cluster.settled()
  await cluster.isolate(watching)
  await client.delete('w/gone')
  for (const value of ['1', '2']) await client.put('w/new', value)
  await client.compact(client.lastRevision)
  await cluster.heal()
  await cluster.advance('30s')
  await client.put('w/later', '1')
  await cluster.advance('5s')
  expect([seen, errors]).toEqual([['update new', 'remove gone', 'update later'], ['listener']])
  await storage.dispose()
})

test.each([
  [5, Keyv],
  [6, Keyv6],
])('Keyv %i stores, expires, lists and clears the entries of its namespace', async (major, Library) => {
  const open = (namespace) => new Library({ store: new KeyvQuorate(client, { prefix: `v${major}/` }), namespace })
  const [shop, mail] = [open('shop'), open('mail')]
  await Promise.all([shop.set('a', { n: 1 }), shop.set('b', 2, 60_000), mail.set('a', 3)])
  expect(await shop.getMany(['a', 'b', 'c'])).toEqual([{ n: 1 }, 2, undefined])
  await cluster.advance('61s')
  expect(await collect(shop.iterator())).toEqual([['a', { n: 1 }]])
  await shop.clear()
  expect([await shop.has('a'), await mail.get('a')]).toEqual([false, 3])
  expect([await mail.delete('a'), await mail.delete('a')]).toEqual([true, false])
})
