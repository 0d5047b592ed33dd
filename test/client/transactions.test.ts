// Tests the reads that a transaction starts together, and `tx.add`.
import { describe, expect, onTestFinished, test } from 'vitest'
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { UndiciTransport } from '../../src/client/connection/undici-transport.ts'
import { Client, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { ModelCluster } from './model-cluster.ts'

/** `sent` has the requests of `client`. By default, its clock stands still, so that a slow machine causes no hedges. */
async function start(ports = { clock: new VirtualClock() }) {
  const cluster = await ModelCluster.start()
  const real = new UndiciTransport()
  const sent = []
  const transport = {
    send(request) {
      sent.push(request)
      return real.send(request)
    },
    close: () => real.close(),
  }
  const options = { endpoints: cluster.endpoints[0], followAdvertised: false, timeoutMs: 60_000 }
  const client = new Client(options, { transport, ...ports })
  const other = cluster.client(options)
  onTestFinished(async () => {
    await Promise.all([client.close(), other.close()])
    await cluster[Symbol.asyncDispose]()
  })
  return { cluster, client, other, sent }
}

async function simulated() {
  const cluster = await testCluster({ nodes: 3, realTime: false, seed: 1 })
  onTestFinished(() => cluster.close())
  return { cluster, client: cluster.client() }
}

const texts = (tx, keys) => Promise.all(keys.map(async (key) => (await tx.get(key))?.text()))

describe('reads that start together', () => {
  test('share one request, and return the same entries as separate reads', async () => {
    const { client, other, sent } = await start()
    const keys = ['missing', 'a', Uint8Array.of(0xff), 'a']
    await other.putJson('a', 1, { note: 'why' })
    await other.put(keys[2], '')
    const together = await client.transaction((tx) => Promise.all(keys.map((key) => tx.get(key))))
    expect(sent).toHaveLength(1)
    expect(together).toEqual(await Promise.all(keys.map((key) => client.transaction((tx) => tx.get(key)))))
  })

  test('see the revision of an earlier read', async () => {
    const { client, other, sent } = await start()
    for (const key of ['changed', 'deleted', 'kept']) await other.put(key, 'old')
    const seen = await client.transaction(async (tx) => {
      await tx.get('first')
      await Promise.all([other.put('changed', 'new'), other.delete('deleted'), other.put('created', 'new')])
      return texts(tx, ['changed', 'deleted', 'created', 'kept'])
    })
    expect(seen).toEqual(['old', 'old', undefined, 'old'])
    expect(sent).toHaveLength(2)
  })

  test('see one revision if a write arrives while the node reads them', async () => {
    const { cluster, client, other, sent } = await start()
    await other.put('b', 'old')
    const read = cluster.node.read.bind(cluster.node)
    const writeBefore = async (respond) => {
      await other.put('b', 'new')
      respond()
    }
    cluster.node.read = (key, options, done) => read(key, options, (found) => void writeBefore(() => done(found)))
    expect(await client.transaction((tx) => texts(tx, ['a', 'b']))).toEqual([undefined, 'old'])
    expect(sent).toHaveLength(1)
  })

  test.each([
    [300, 1, 3],
    [4, 1_000_000, 3],
  ])('are split if there are %i values of %i bytes', async (count, bytes, requests) => {
    const { client, other, sent } = await start()
    const keys = Array.from({ length: count }, (_, at) => `k${at}`)
    await Promise.all(keys.map((key) => other.put(key, key.padEnd(bytes))))
    expect((await client.transaction((tx) => texts(tx, keys))).map((text) => text.trim())).toEqual(keys)
    expect(sent).toHaveLength(requests)
  })

  test.each([
    ['a', 'secret'],
    ['secret', 'a'],
  ])('fail separately, and never return a purged value: %s, %s', async (...keys) => {
    const { client, other } = await start()
    await other.put('secret', 'leaked')
    const outcomes = await client.transaction(async (tx) => {
      await tx.get('first')
      await other.put('secret', 'replaced')
      await other.purge('secret')
      return Promise.all(keys.map((key) => tx.get(key).catch(({ code }) => code)))
    })
    expect(outcomes).toEqual(keys.map((key) => (key === 'secret' ? 'COMPACTED' : undefined)))
  })

  test('each need the permission to read their key', async () => {
    await using cluster = await testCluster({ nodes: 1 })
    const client = cluster.client()
    await Promise.all([client.put('app/a', 'allowed'), client.put('secret', 'forbidden')])
    const { auth } = cluster.client({ token: (await client.auth.init()).token })
    await auth.change({
      mode: 'enforce',
      roles: { app: { grants: [{ prefix: 'app/', allow: ['read'] }] } },
      accounts: { app: { roles: ['app'] } },
    })
    const app = cluster.client({ token: (await auth.createToken('app')).token })
    const outcomes = await app.transaction((tx) =>
      Promise.all(
        ['app/b', 'secret', 'app/a'].map((key) =>
          tx.get(key).then(
            (entry) => entry?.text(),
            ({ status }) => status,
          ),
        ),
      ),
    )
    expect(outcomes).toEqual([undefined, 403, 'allowed'])
  })

  test('need a quorum, also after the first read', async () => {
    const { cluster, client } = await simulated()
    await client.transaction(async (tx) => {
      await tx.get('first')
      for (const name of ['n1', 'n2']) await cluster.partition(name)
      await Promise.all([
        expect(texts(tx, ['a', 'b'])).rejects.toMatchObject({ retryable: true }),
        cluster.advance('40s'),
      ])
    })
  })

  test.each([
    ['newest', {}],
    ['latest', { consistency: 'stale' }],
    ['latest', { minRevision: 1 }],
    ['latest', { op: 'delete-range', range: { from: 'a', to: 'b' } }],
  ])('are rejected by the node with the snapshot %s and the item %j', async (snapshot, item) => {
    const { cluster } = await start()
    const response = await fetch(`${cluster.endpoints[0]}/v1/batch`, {
      method: 'POST',
      headers: { 'content-type': BATCH_MEDIA_TYPE, 'quorate-snapshot': snapshot },
      body: encodeBatchRequest([{ op: 'read', key: 'a', consistency: 'linearizable', ...item }]),
    })
    expect(await response.json()).toMatchObject({ status: 400, detail: expect.stringContaining('Quorate-Snapshot') })
  })
})

const pay = (id) => async (tx) => {
  if ((await tx.get(`paid/${id}`)) !== undefined) return
  tx.put(`paid/${id}`, '')
  tx.add('total', 5)
}

describe('tx.add', () => {
  test('lets a hundred transactions share a counter without a conflict', async () => {
    const { client } = await simulated()
    await Promise.all(Array.from({ length: 100 }, (_, id) => client.transaction(pay(id), { attempts: 1 })))
    expect((await client.get('total')).text()).toBe('500')
  })

  test('counts only the attempt that commits', async () => {
    const { client, other } = await start({})
    await client.transaction(async (tx) => {
      tx.add('n')
      if ((await tx.get('a')) === undefined) await other.put('a', '')
    })
    expect((await client.get('n')).text()).toBe('1')
  })

  const STEPS = {
    add: (tx) => tx.add('n', 2),
    subtract: (tx) => tx.add('n', -5n),
    get: (tx) => tx.get('n'),
    put: (tx) => tx.put('n', '0'),
    delete: (tx) => tx.delete('n'),
    fraction: (tx) => tx.add('n', 0.5),
    options: (tx) => tx.add('n', 1, { ifExists: true }),
    maximum: (tx) => tx.add('n', 2n ** 63n - 1n),
    text: (tx) => tx.add('text'),
  }

  test.each([
    ['add subtract', '7', undefined],
    ['get add', '12', undefined],
    ['add put get', '0', undefined],
    ['add delete', undefined, undefined],
    ['add get', '10', 'BAD_REQUEST'],
    ['get add get', '10', 'BAD_REQUEST'],
    ['put add', '10', 'BAD_REQUEST'],
    ['delete add', '10', 'BAD_REQUEST'],
    ['fraction', '10', 'BAD_PARAMETER'],
    ['options', '10', 'BAD_PARAMETER'],
    ['add maximum', '10', 'BAD_PARAMETER'],
    ['maximum', '10', 'NOT_A_NUMBER'],
    ['put text', '10', 'NOT_A_NUMBER'],
  ])('the steps "%s" turn 10 into %s, with the error %s', async (steps, value, code) => {
    const { client } = await simulated()
    await Promise.all([client.put('n', '10'), client.put('text', 'ten')])
    const running = client.transaction(async (tx) => {
      for (const step of steps.split(' ')) await STEPS[step](tx)
    })
    expect(await running.catch((error) => error.code)).toBe(code)
    expect((await client.get('n'))?.text()).toBe(value)
  })
})

test('a condition compares values as bytes', async () => {
  const { client } = await start()
  await client.put('k', '10')
  const holds = async (operator, operand) =>
    (await client.txn().if(when('k').value(operator, operand)).commit()).succeeded
  expect([await holds('=', '10'), await holds('=', '1'), await holds('<', '9')]).toEqual([true, false, true])
})
