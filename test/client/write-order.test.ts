// Every pair of methods that write a key is applied in the order of the calls, although the first is not awaited.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../src/client/adapters/unstorage.ts'
import { op } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

const KEY = 'app/n'
const slowNumber = { '~standard': { version: 1, vendor: 'test', validate: async (value = 0) => ({ value }) } }

/** Each makes one change to the key, if it exists. `text` is an integer. */
const WRITES = {
  put: ({ client }, text) => client.put(KEY, text),
  'put with prev': ({ client }, text) => client.put(KEY, text, { prev: true }),
  'put with a note': ({ client }, text) => client.put(KEY, text, { note: 'why' }),
  'put with a fence': ({ client, lock }, text) => client.put(KEY, text, { fence: lock }),
  'put with a lease': ({ client, lease }, text) => client.put(KEY, text, { lease }),
  putJson: ({ client }, text) => client.putJson(KEY, Number(text)),
  add: ({ client }, text) => client.add(KEY, Number(text)),
  append: ({ client }, text) => client.append(KEY, text),
  counter: ({ client }, text) => client.counter(KEY).add(Number(text)),
  txn: ({ client }, text) => client.txn().then(op.put(KEY, text)).commit(),
  transaction: ({ client }, text) => client.transaction((tx) => tx.put(KEY, text)),
  settings: ({ settings }, text) => settings.set({ n: Number(text) }),
  unstorage: ({ client }, text) => quorateDriver({ client, prefix: '' }).setItem(KEY, text),
  'unstorage clear': ({ client }) => quorateDriver({ client, prefix: KEY }).clear(),
  'Keyv set': ({ client }, text) => new KeyvQuorate(client, { prefix: '' }).set(KEY, text),
  'Keyv delete': ({ client }) => new KeyvQuorate(client, { prefix: '' }).delete(KEY),
  delete: ({ client }) => client.delete(KEY),
  deleteRange: ({ client }) => client.deleteRange({ prefix: KEY }),
}

let cluster
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 })
})
afterAll(() => cluster.close())

/** A new client must ask a node before its first write with a name, a note, a fence or a lease. */
async function withNewClient(options, shared, work) {
  await using client = cluster.client({ ...options })
  await using settings = await client.settings('app/', { n: slowNumber })
  await work({ client, settings, ...shared })
}

describe.each([{}, { name: 'ada' }])('a client with %o', (options) => {
  it.each(Object.keys(WRITES))('applies %s before any later write', async (first) => {
    await using owner = cluster.client()
    await using lock = await owner.lock('l')
    await using lease = await owner.lease({ ttlMs: 60_000 })
    const valueAfter = async (work) => {
      await owner.put(KEY, '7')
      await withNewClient(options, { lock, lease }, work)
      return (await owner.get(KEY))?.text()
    }
    for (const second of Object.keys(WRITES)) {
      const awaited = await valueAfter(async (context) => {
        await WRITES[first](context, '10')
        await WRITES[second](context, '200')
      })
      const together = await valueAfter((context) =>
        Promise.all([WRITES[first](context, '10'), WRITES[second](context, '200')]),
      )
      expect(together, second).toBe(awaited)
    }
  })

  it('purges a value that an earlier write replaces', async () => {
    await cluster.client().put('secret', 'old')
    await withNewClient(options, {}, async ({ client }) => {
      const [{ revision }, purged] = await Promise.all([client.put('secret', 'new'), client.purge('secret')])
      expect(purged.currentRevision).toBe(revision)
    })
  })
})

it('runs a read-only transaction after earlier writes and before later ones', async () => {
  await using client = cluster.client()
  const read = async () => (await client.txn().then(op.get(KEY)).commit()).results[0].text()
  const [, first, , second] = await Promise.all([client.put(KEY, '1'), read(), client.put(KEY, '2'), read()])
  expect([first, second]).toEqual(['1', '2'])
})

const PROTECTED = {
  put: (client, options) => client.put(KEY, '1', options),
  txn: (client, { lease, ...fenced }) =>
    client
      .txn()
      .then(op.put(KEY, '1', { lease }))
      .commit(fenced),
  transaction: (client, { lease, ...fenced }) => client.transaction((tx) => tx.put(KEY, '1', { lease }), fenced),
}

describe.each([{}, { name: 'ada' }, { sessions: false, name: 'ada' }])('a release by a client with %o', (options) => {
  it.each(Object.entries(PROTECTED))('follows each %s under its fence or lease', async (_name, write) => {
    await using client = cluster.client(options)
    // The writes need more than one batch.
    const count = options.sessions === false ? 10 : 1_100
    const writes = (protection) => Array.from({ length: count }, () => write(client, protection))
    const [fence, lease] = [await client.lock('l'), await client.lease({ ttlMs: 60_000 })]
    await Promise.all([...writes({ fence }), fence.release()])
    await Promise.all([...writes({ lease }), lease.revoke()])
    expect(await client.get(KEY)).toBeUndefined()
  })
})
