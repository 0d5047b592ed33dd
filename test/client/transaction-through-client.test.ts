// A transaction loses no update if its function reads or writes through the client instead of `tx`.
import { beforeEach, describe, expect, it } from 'vitest'
import { op, when } from '../../src/client/index.ts'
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
  putJson: (_, value) => client.putJson('n/k', value),
  'putJson with ifExists': (_, value) => client.putJson('n/k', value, { ifExists: true }),
  'a nested transaction': (_, value) =>
    client.transaction(async (tx) => (await tx.get('n/k'), tx.putJson('n/k', value)), { attempts: 2 }),
  'putJson in a nested transaction': (_, value) => client.transaction(() => client.putJson('n/k', value)),
  'op.putJson': (_, value) => inTxn(op.putJson('n/k', value)),
}
/** What another client does between the read and the write, and the number before and after that. */
const CHANGES = [
  [1, 10],
  [undefined, 10],
  [5, undefined],
]
const set = (value) => (value === undefined ? rival.delete('n/k') : rival.putJson('n/k', value))

it.each(Object.entries(READS))('an increment after %s builds on a concurrent change, or fails', async (_, read) => {
  await rival.put('n/a', '0')
  for (const [name, write] of Object.entries(WRITES))
    for (const [before, after] of CHANGES) {
      await set(before)
      let runs = 0
      const error = await client
        .transaction(async (tx) => {
          const value = await read(tx)
          if (++runs === 1) await set(after)
          await write(tx, (value ?? 0) + 1)
        })
        .catch((error) => error)
      const subject = `${name}, from ${before} to ${after}`
      expect(error?.outcome, subject).toBe(name.startsWith('tx.') ? undefined : 'not-applied')
      expect(await rival.getJson('n/k'), subject).toBe(error === undefined ? (after ?? 0) + 1 : after)
    }
})

it.each(Object.entries(READS))('without a concurrent change, the function runs once after %s', async (_, read) => {
  for (const name of ['tx.putJson', 'putJson', 'putJson with ifExists']) {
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

it('concurrent functions can each take a number in a nested transaction', async () => {
  await Promise.all(
    [1, 2, 3].map(() => client.transaction(async (tx) => tx.put(`id/${await client.transaction(next)}`, ''))),
  )
  expect([await client.getJson('next'), await client.count('id/')]).toEqual([3, 3])
})

const takeNumber = () => client.transaction(next)

describe('a nested update', () => {
  it.each([
    ['directly', takeNumber],
    ['two levels down', () => client.transaction(takeNumber)],
    ['with add', () => client.transaction(async (tx) => [(await tx.getJson('next')) + 1, tx.add('next')][0])],
  ])('counts as a read of its result, %s', async (_, take) => {
    await rival.put('next', '0')
    let runs = 0
    await client.transaction(async (tx) => {
      const number = await take()
      if (++runs === 1) await rival.add('next', 100)
      tx.putJson('next', 2 * number)
    })
    expect([runs, await client.getJson('next')]).toEqual([2, 204])
  })

  it.each([
    ['get', () => client.get('next')],
    ['count', () => client.count('ne')],
  ])('can be repeated after a %s of its key', async (_, read) => {
    const body = async (tx) => {
      await read()
      await Promise.all([takeNumber(), takeNumber()])
      await rival.add('next', 100)
      tx.putJson('next', 2 * (await takeNumber()))
    }
    await client.transaction(body, { attempts: 1 })
    expect(await client.getJson('next')).toBe(206)
  })

  it('fails at its first conflict if the outer read is outdated, and is retried after any other', async () => {
    for (const [changed, expected] of [
      ['next', [1, 'PRECONDITION_FAILED']],
      ['other', [2, undefined]],
    ]) {
      let runs = 0
      const inner = async (tx) => {
        await Promise.all([next(tx), tx.get('other')])
        if (++runs === 1) await rival.add(changed)
      }
      const outer = async () => (await client.get('next'), client.transaction(inner))
      const error = await client.transaction(outer).catch((error) => error)
      expect([runs, error?.code]).toEqual(expected)
    }
  })

  it('does not hide a concurrent change if it only adds', async () => {
    const body = async (tx) => {
      await client.get('next')
      await rival.add('next')
      await client.transaction((inner) => inner.add('next'))
      tx.put('next', '0')
    }
    await expect(client.transaction(body, { attempts: 1 })).rejects.toMatchObject({ code: 'CONFLICT' })
  })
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

const afterRead = (write) => client.transaction(async (tx) => (await tx.get('n/k'), write()))

describe('a write of the client', () => {
  it.each([() => client.put('n/k', '3'), () => client.delete('n/k')])(
    'keeps a concurrent change: %s',
    async (write) => {
      const expected = { code: 'PRECONDITION_FAILED', message: expect.stringContaining('write it through tx') }
      await expect(afterRead(async () => (await set(2), write()))).rejects.toMatchObject(expected)
      await expect(afterRead(async () => (await write(), await set(2), write()))).rejects.toMatchObject(expected)
      await afterRead(async () => (await write(), await write(), client.put('n/k', '4')))
      expect(await client.getJson('n/k')).toBe(4)
    },
  )

  it('is rejected if no condition protects it', async () => {
    for (const write of [
      () => client.deleteRange({ prefix: 'n/' }),
      () => client.txn().if(when('other').isAbsent).else(op.delete('n/k')).commit(),
      () => client.txn().if(when('n/k').createRevision('=', 1)).then(op.put('n/k', '')).commit(),
      () => client.txn().if(when('n/k').exists).then(op.put('n/k', '')).commit(),
      () => client.txn().if(when('n/k').isAbsent).else(op.put('n/k', '')).commit(),
      () => client.txn().if(when('n/k').lease('=', undefined)).then(op.put('n/k', '')).commit(),
      () => client.txn().if(when('other').isAbsent).then(op.put('n/k', '')).commit(),
      () => client.put('n/k', '', { ifExists: true }),
      async () => (await client.count('m/'), client.put('m/1', '')),
    ])
      await expect(afterRead(write)).rejects.toMatchObject({ details: { misuse: 'BYPASSED_TRANSACTION' } })
  })

  it('is unchanged if it has its own condition, is an op.add, or has other keys', async () => {
    const lost = { fence: { name: 'lock', token: 1 } }
    await expect(afterRead(() => client.put('n/k', '', lost))).rejects.toThrow('lock')
    await afterRead(async () => {
      const { revision } = await set(1)
      await client.delete('n/k', { ifRevision: revision })
      await client.put('n/k', '1', { ifAbsent: true })
      await client
        .txn()
        .if(when('n/k').value('=', '1'))
        .then(client.txn().then(op.put('n/k', '7')).nested())
        .commit()
      await Promise.all([client.put('other', ''), client.deleteRange({ prefix: 'o' }), inTxn(op.add('n/k', 1))])
    })
    expect(await client.getJson('n/k')).toBe(8)
  })

  it('can follow a txn that has compared and written its key', async () => {
    const ifMissing = when('n/k').createRevision('=', 0)
    await afterRead(async () => {
      await client.txn().if(ifMissing).then(op.put('n/k', '1'), op.put('unread', '')).commit()
      await client.put('n/k', '2')
      await client.txn().if(when('n/k').value('=', '2')).then(op.delete('n/k')).commit()
      await rival.put('unread', '')
      await Promise.all([client.put('n/k', '3'), client.put('unread', '')])
    })
    expect(await client.getJson('n/k')).toBe(3)
  })

  it('is unchanged if another task makes it, or the function has returned', async () => {
    const [hasRead, mayReturn, hasReturned] = [
      Promise.withResolvers(),
      Promise.withResolvers(),
      Promise.withResolvers(),
    ]
    const overwrite = async () => (await set(1), client.put('n/k', '2'))
    let late
    const transaction = afterRead(() => {
      late = hasReturned.promise.then(overwrite)
      hasRead.resolve()
      return mayReturn.promise
    })
    await hasRead.promise
    await expect(overwrite()).resolves.toBeDefined()
    mayReturn.resolve()
    await transaction
    await client.transaction(() => (hasReturned.resolve(), late))
  })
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
