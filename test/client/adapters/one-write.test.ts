// A write of an adapter counts as one write of its client, although the adapter reads first. write-order.test.ts pairs
// the writes of single keys with every other method.
import { beforeEach, expect, it } from 'vitest'
import { KeyvQuorate } from '../../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../../src/client/adapters/unstorage.ts'
import { op } from '../../../src/client/index.ts'
import { testCluster } from '../../../src/testing/index.ts'

let cluster
let client
let other
beforeEach(async () => {
  cluster = await testCluster({ nodes: 3, seed: 1 })
  client = cluster.client()
  other = cluster.client()
  await other.put('keyv/old', 'old')
  return () => cluster.close()
})

const stored = async () => (await Array.fromAsync(other.list('keyv/'))).map((entry) => `${entry.key}=${entry.text()}`)
const storeOf = (namespace?: string) => Object.assign(new KeyvQuorate(client), { namespace })

const WRITES = [
  ['Keyv set', () => storeOf().set('new', 'x'), ['keyv/new=x', 'keyv/old=old']],
  ['Keyv delete', () => storeOf().delete('old'), []],
  ['Keyv deleteMany', () => storeOf().deleteMany(['none', 'old']), []],
  ['Keyv clear', () => storeOf().clear(), []],
  ['unstorage setItem', () => quorateDriver({ client, prefix: 'keyv/' }).setItem('old', 'x'), ['keyv/old=x']],
  ['unstorage clear', () => quorateDriver({ client, prefix: 'keyv/' }).clear(), []],
]

it.each(WRITES)('a shutdown waits for %s', async (_, write, expected) => {
  const writing = write()
  expect(await client.shutdown()).toBe(true)
  expect(await stored()).toEqual(expected)
  await writing
})

it.each(WRITES)('%s is rejected once a shutdown only waits for writes', async (_, write) => {
  const pending = client.put('other', '')
  const shutdown = client.shutdown()
  await expect(write()).rejects.toMatchObject({ code: 'CLOSED', outcome: 'not-applied' })
  await Promise.all([pending, shutdown])
  expect(await stored()).toEqual(['keyv/old=old'])
})

it('a purge waits for an earlier set', async () => {
  const [, { currentRevision }] = await Promise.all([storeOf().set('old', 'new'), client.purge('keyv/old')])
  const entry = await other.get('keyv/old')
  expect([entry.text(), entry.revision]).toEqual(['new', currentRevision])
})

it('clear() deletes the earlier writes of the client and its other stores, and keeps the later ones', async () => {
  await Promise.all([
    client.put('keyv/a', 'earlier'),
    storeOf().set('b', 'earlier'),
    storeOf().set('c', 'earlier'),
    storeOf().clear(),
    client.put('keyv/old', 'later'),
    storeOf().set('c', 'later'),
  ])
  expect(await stored()).toEqual(['keyv/c=later', 'keyv/old=later'])
})

it('clear() keeps an entry that is replaced after it was listed', async () => {
  const store = storeOf()
  for (let round = 0; round < 10; round++) {
    await store.set('k', 'earlier')
    const clearing = store.clear()
    for (let read = 0; read < round % 5; read++) await client.get('other')
    await Promise.all([clearing, client.put('keyv/k', 'later')])
    expect(await stored()).toEqual(['keyv/k=later'])
  }
})

it('a set succeeds if an earlier write deletes the entry of another namespace', async () => {
  await storeOf('a').set('a:b:c', 'first')
  const [, isStored] = await Promise.all([storeOf('a').delete('a:b:c'), storeOf('a:b').set('a:b:c', 'second')])
  expect([isStored, await storeOf('a:b').get('a:b:c')]).toEqual([true, 'second'])
})

it('a set reports its own failure, and does not hold up later writes', async () => {
  const [failed] = await Promise.allSettled([storeOf().set('k', 'x'.repeat(2_000_000)), client.put('keyv/k', 'later')])
  expect(failed.reason).toMatchObject({ code: 'VALUE_TOO_LARGE' })
  expect(await stored()).toContain('keyv/k=later')
})

it('an unstorage clear() that exceeds one revision keeps later writes, and a shutdown waits for it', async () => {
  await using single = await testCluster({ nodes: 1, seed: 2 })
  const own = single.client()
  for (let part = 0; part < 401; part++)
    await own
      .txn()
      .then(...Array.from({ length: 125 }, (_, at) => op.put(`many/${part}-${at}`, '')))
      .commit()
  await own.put('many0', 'neighbor')
  const driver = quorateDriver({ client: own, prefix: 'many/' })
  const writes = [driver.clear(), driver.setItem('0-0', 'later'), driver.setItem('new', 'later')]
  expect(await own.shutdown({ graceMs: 60_000 })).toBe(true)
  await Promise.all(writes)
  const { entries } = await single.client().page({ prefix: 'many' })
  expect(entries.map(({ key }) => key)).toEqual(['many/0-0', 'many/new', 'many0'])
}, 60_000)

it('an adapter names the cause if its client is of another release', async () => {
  await expect(new KeyvQuorate({}).set('k', '')).rejects.toThrow('same release')
})
