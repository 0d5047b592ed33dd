// Calls of the client in a transaction's function are not part of the transaction, but a key that is read through the
// client and written through `tx` loses no update. transaction-own-writes.test.ts tests the other guard.
import { beforeEach, expect, it } from 'vitest'
import { op } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
let rival
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 })
  client = cluster.client()
  rival = cluster.client()
  return () => cluster.close()
})

async function find(entries) {
  for await (const entry of entries) if (entry.key === 'n/k') return entry.json()
  return undefined
}
const inTxn = async (step) => (await client.txn().then(step).commit()).results[0]

/** Each returns the number in `n/k`, or undefined if the key is missing. */
const READS = {
  'tx.getJson': (tx) => tx.getJson('n/k'),
  getJson: () => client.getJson('n/k'),
  'a stale get': () => client.getJson('n/k', { consistency: 'stale' }),
  getMany: async () => (await client.getMany(['other', 'n/k']))[1]?.json(),
  counter: async () => Number(await client.counter('n/k').value()) || undefined,
  list: () => find(client.list('n/', { pageSize: 1 })),
  scan: () => find(client.scan({ prefix: 'n/' })),
  page: async () => find((await client.page({ from: 'n/' })).entries),
  'a nested transaction': () => client.transaction((tx) => tx.getJson('n/k')),
  'getJson in a nested transaction': () => client.transaction(() => client.getJson('n/k')),
  'list in a doubly nested transaction': () =>
    client.transaction(() => client.transaction(() => find(client.list('n/')))),
  'a nested transaction that throws': () =>
    client
      .transaction(async (tx) => Promise.reject(Object.assign(new Error('too low'), { read: await tx.getJson('n/k') })))
      .catch((error) => error.read),
  'op.getJson': () => inTxn(op.getJson('n/k')),
  'a nested op.range': async () =>
    find(
      (
        await inTxn(
          client
            .txn()
            .then(op.range({ prefix: 'n/' }))
            .nested(),
        )
      ).results[0].entries,
    ),
}
const WRITES = {
  'tx.putJson': (tx, value) => tx.putJson('n/k', value),
  'tx.get and tx.putJson': async (tx, value) => (await tx.get('n/k'), tx.putJson('n/k', value)),
}
/** What another client does between the read and the write, and the number before and after that. */
const CHANGES = [
  [1, 10],
  [undefined, 10],
  [5, undefined],
]
const set = (value) => (value === undefined ? rival.delete('n/k') : rival.putJson('n/k', value))

it.each(Object.entries(READS))('an increment after %s builds on a concurrent change', async (_, read) => {
  await rival.put('n/a', '0')
  for (const [name, write] of Object.entries(WRITES))
    for (const [before, after] of CHANGES) {
      await set(before)
      let runs = 0
      await client.transaction(async (tx) => {
        const value = await read(tx)
        if (++runs === 1) await set(after)
        await write(tx, (value ?? 0) + 1)
      })
      expect(await rival.getJson('n/k'), `${name}, from ${before} to ${after}`).toBe((after ?? 0) + 1)
    }
})

it.each(Object.entries(READS))('without a concurrent change, the function runs once after %s', async (_, read) => {
  for (const name of Object.keys(WRITES)) {
    await set(1)
    let runs = 0
    await client.transaction(async (tx) => (runs++, WRITES[name](tx, (await read(tx)) + 1)))
    expect([runs, await rival.getJson('n/k')], name).toEqual([1, 2])
  }
})

it('concurrent functions that name a key after a count all get their own', async () => {
  const append = async (tx) => tx.put(`orders/${await client.count('orders/')}`, '')
  await Promise.all([1, 2, 3, 4].map(() => client.transaction(append)))
  expect(await client.count('orders/')).toBe(4)
})

it('a key that was read through the client is compared only if it is replaced', async () => {
  let runs = 0
  await client.transaction(async (tx) => {
    runs++
    await Promise.all([client.get('read'), client.get('added'), client.count('listed/')])
    await Promise.all(['read', 'added', 'listed/other', 'blind'].map((key) => rival.add(key)))
    tx.add('added')
    for (const key of ['blind', 'listed/new']) tx.put(key, '')
  })
  expect([runs, await client.getJson('added')]).toEqual([1, 2])
})

it("the client's own additions and nested updates are not taken for conflicts", async () => {
  await client.transaction(
    async (tx) => {
      await client.get('n/k')
      await Promise.all([client.counter('n/k').add(), client.add('n/k')])
      await client.transaction(async (inner) => inner.putJson('new', ((await inner.getJson('new')) ?? 0) + 1))
      tx.putJson('n/k', 10 * Number((await client.add('n/k', 2)).value))
      tx.delete('new')
    },
    { attempts: 1 },
  )
  expect([await client.getJson('n/k'), await client.get('new')]).toEqual([40, undefined])
})

async function next(tx) {
  const number = ((await tx.getJson('next')) ?? 0) + 1
  tx.putJson('next', number)
  return number
}

const takeNumber = () => client.transaction(next)

it('concurrent functions can each take a number in a nested transaction', async () => {
  await Promise.all([1, 2, 3].map(() => client.transaction(async (tx) => tx.put(`id/${await takeNumber()}`, ''))))
  expect([await client.getJson('next'), await client.count('id/')]).toEqual([3, 3])
})

it('a nested transaction is retried without the outer one, and is not bound by its reads', async () => {
  let [outerRuns, innerRuns] = [0, 0]
  await client.transaction(async (tx) => {
    outerRuns++
    await client.get('next')
    await client.transaction(async (inner) => {
      await next(inner)
      if (++innerRuns === 1) await rival.add('next', 100)
    })
    tx.put('done', '')
  })
  expect([outerRuns, innerRuns, await client.getJson('next')]).toEqual([1, 2, 101])
})

it('the first of several reads counts, whether it is of the key or of a range', async () => {
  const [get, count] = [() => client.get('n/k'), () => client.count('n/')]
  for (const [first, second] of [
    [get, get],
    [get, count],
    [count, get],
    [count, count],
  ]) {
    await set(1)
    const body = async (tx) => (await first(), await set(2), await second(), tx.put('n/k', ''))
    await expect(client.transaction(body, { attempts: 1 })).rejects.toMatchObject({ code: 'CONFLICT' })
  }
})

it('a deletion is noticed if the key was counted before it was read', async () => {
  await set(1)
  const body = async (tx) => (await client.count('n/'), await client.get('n/k'), await set(), tx.put('n/k', ''))
  await expect(client.transaction(body, { attempts: 1 })).rejects.toMatchObject({ code: 'CONFLICT' })
})

it('a key that is read both ways counts once toward the limit on reads', async () => {
  const keys = Array.from({ length: 128 }, (_, at) => `many/${at}`)
  await rival.put(keys[0], 'old')
  await client.transaction(async (tx) => {
    await Promise.all([client.getMany(keys), ...keys.map((key) => tx.get(key))])
    for (const key of keys) tx.put(key, 'new')
  })
  expect(await client.count('many/')).toBe(128)
})

it("the reads of another client, and of another task, are not the function's", async () => {
  const [hasStarted, hasRead] = [Promise.withResolvers(), Promise.withResolvers()]
  const body = async (tx) => {
    hasStarted.resolve()
    await Promise.all([hasRead.promise, rival.get('n/k')])
    await set(2)
    tx.putJson('n/k', 3)
  }
  const transaction = client.transaction(body, { attempts: 1 })
  await hasStarted.promise
  hasRead.resolve(await client.get('n/k'))
  await transaction
  expect(await client.getJson('n/k')).toBe(3)
})

it('a value from the history can be written back', async () => {
  const { revision } = await set(1)
  await set(2)
  for (const read of [
    () => client.getJson('n/k', { revision }),
    () => find(client.list('n/', { revision })),
    () => find(client.scan({ revision })),
  ])
    await client.transaction(async (tx) => tx.putJson('n/k', await read()), { attempts: 1 })
  expect(await client.getJson('n/k')).toBe(1)
})

it('a write through the client has no condition, and may remove a TTL, whatever the function has read', async () => {
  for (const read of Object.values(READS)) {
    await rival.putJson('n/k', 1, { ttlMs: 60_000 })
    await client.transaction(async (tx) => (await read(tx), await rival.add('n/k'), client.putJson('n/k', 7)))
    const entry = await client.get('n/k')
    expect([entry.json(), entry.lease]).toEqual([7, undefined])
  }
})

it('a transaction commits after a read that has failed', async () => {
  await rival.put('n/k', 'not JSON')
  await client.transaction(async (tx) => tx.putJson('n/k', await tx.getJson('n/k').catch(() => 1)))
  expect(await client.getJson('n/k')).toBe(1)
})

it("a nested transaction does not pass an outdated read back after its sibling's commit", async () => {
  const body = async (tx) => {
    await takeNumber()
    const second = takeNumber()
    await client.transaction(() => second)
    tx.putJson('next', 10 * (await second))
  }
  await client.transaction(body, { attempts: 1 })
  expect(await client.getJson('next')).toBe(20)
})
