// A transaction never runs its function again because of a write that the function has made through the client.
/* oxlint-disable unicorn/no-thenable -- transactions have a member `then` */
import { beforeEach, describe, expect, it } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../src/client/adapters/unstorage.ts'
import { ClientError, op, when } from '../../src/client/index.ts'
import { AttemptLog, logRead, logWrite } from '../../src/client/sessions/attempt-log.ts'
import { rangeOfKey } from '../../src/api/ranges.ts'
import { testCluster } from '../../src/testing/index.ts'

const OWN_WRITE = { code: 'BAD_REQUEST', outcome: 'unknown', retryable: false }

let cluster
let client
let rival
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 })
  client = cluster.client()
  rival = cluster.client()
  return () => cluster.close()
})

/** Runs the steps as one function, and resolves with the number of runs and the error, if any. */
async function attempt(...steps) {
  let runs = 0
  const body = async (tx) => {
    runs++
    for (const step of steps) await step(tx, runs)
  }
  const error = await client.transaction(body).catch((error) => error)
  return { runs, error }
}

const ordersOf = (items) =>
  items.length === 0
    ? [[]]
    : items.flatMap((item, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => rest.toSpliced(0, 0, item)))

const commit = (...steps) =>
  client
    .txn()
    .then(...steps)
    .commit()
const writeOrder = (tx) => tx.put('order', 'paid')
const changeOnce = (key) => (_, runs) => runs === 1 && rival.put(key, '50')

describe.each(['a/k', 'a/other'])('in every order of a read, an add and a tx.put of %s', (written) => {
  const READS = {
    'tx.get': (tx) => tx.get('a/k'),
    get: () => client.get('a/k'),
    list: () => Array.fromAsync(client.list('a/')),
    count: () => client.count('a/'),
    scan: () => Array.fromAsync(client.scan({ prefix: 'a/' })),
    'op.get': () => commit(op.get('a/k')),
    'a nested read': () => client.transaction((inner) => inner.get('a/k')),
  }

  it.each(Object.keys(READS))('the function runs once with %s', async (name) => {
    const steps = { read: READS[name], add: () => client.add('a/k', -10), put: (tx) => tx.put(written, '7') }
    for (const order of ordersOf(Object.keys(steps))) {
      await Promise.all([rival.put('a/k', '100'), rival.delete('a/other')])
      const { runs, error } = await attempt(...order.map((step) => steps[step]))
      const isBefore = (first, second) => order.indexOf(first) < order.indexOf(second)
      // After tx.put, tx.get returns the uncommitted value and reads nothing.
      const fails = name === 'tx.get' && isBefore('read', 'add') && (written !== 'a/k' || isBefore('read', 'put'))
      const expected = { 'a/k': 90, 'a/other': undefined, ...(!fails && { [written]: 7 }) }
      const values = { 'a/k': await rival.getJson('a/k'), 'a/other': await rival.getJson('a/other') }
      expect({ runs, values, error: error?.code }, order.join()).toEqual({
        runs: 1,
        values: expected,
        error: fails ? OWN_WRITE.code : undefined,
      })
    }
  })

  it.each(Object.keys(READS))(
    'the add is not repeated if another client also changes the key, with %s',
    async (name) => {
      let adds
      const steps = {
        read: READS[name],
        add: () => (adds++, client.add('a/k', -10)),
        put: (tx) => tx.put(written, '7'),
        rival: () => rival.add('a/k', 1_000),
      }
      for (const order of ordersOf(Object.keys(steps))) {
        adds = 0
        await rival.put('a/k', '100')
        const { error } = await attempt(...order.map((step) => steps[step]))
        expect([adds, error?.retryable ?? false], order.join()).toEqual([1, false])
        const isOutdated = order.filter((step) => step !== 'put').join() === 'add,read,rival'
        const hasRead = name !== 'tx.get' || order.indexOf('read') < order.indexOf('put')
        if (isOutdated && hasRead && written === 'a/k') expect(error, order.join()).toMatchObject(OWN_WRITE)
      }
    },
  )
})

const KEY = 'a/ké'
const KEY64 = Buffer.from(KEY).toString('base64url')
const ABSENT = { key: KEY, version: 0 }

/** Each changes `KEY`, which has a lease. At `revision`, it had another value. */
const WRITES = {
  put: () => client.put(KEY, '1'),
  'put with a condition': () => client.put(KEY, '1', { ifExists: true }),
  delete: () => client.delete(KEY),
  append: () => client.append(KEY, '0'),
  counter: () => client.counter(KEY).add(),
  deleteRange: () => client.deleteRange({ prefix: 'a/' }),
  txn: () => commit(op.put(KEY, '1')),
  'the else of a nested txn': () => commit(client.txn().if(when(KEY).isAbsent).else(op.add(KEY, 1)).nested()),
  'a nested transaction': () => client.transaction((inner) => inner.add(KEY)),
  'a put in a nested transaction': () => client.transaction(() => client.put(KEY, '1')),
  "a put in another client's transaction": () => rival.transaction(() => client.put(KEY, '1')),
  'a put under a lock': () => client.withLock('l', (fence) => client.put(KEY, '1', { fence })),
  revokeLease: ({ lease }) => client.revokeLease(lease.id),
  async revert({ revision }) {
    // A revert skips keys with a lease.
    await rival.put(KEY, '100')
    await client.revert({ prefix: 'a/' }, { to: revision })
  },
  keepRegistered: () => client.keepRegistered(KEY, '1').ready,
  'a put in a document': () => client.txnDocument({ then: [{ put: { key: KEY, value: '1' } }] }),
  'an add in a document': () => client.txnDocument({ if: [ABSENT], else: [{ add: { key64: KEY64, by: 1 } }] }),
  'an append in a nested document': () =>
    client.txnDocument({ then: [{ txn: { then: [{ append: { key: KEY, value: '0' } }] } }] }),
  'a deletion in a document': () => client.txnDocument({ then: [{ delete: { prefix: 'a/' } }] }),
  'a range deletion in a document': () => client.txnDocument({ then: [{ delete: { from: 'a', to: 'b' } }] }),
  'Keyv set': () => new KeyvQuorate(client, { prefix: '' }).set(KEY, '1'),
  'Keyv clear': () => new KeyvQuorate(client, { prefix: 'a/' }).clear(),
  'unstorage clear': () => quorateDriver({ client, prefix: 'a/' }).clear(),
}

async function prepare() {
  const { revision } = await rival.put(KEY, '5')
  const lease = await rival.lease({ ttlMs: 60_000 })
  await rival.put(KEY, '100', { lease })
  return { lease, revision }
}

describe.each([true, false])('with sessions %s', (sessions) => {
  beforeEach(() => void (client = cluster.client({ sessions })))

  it.each(Object.entries(WRITES))('%s after tx.get fails the transaction, and remains', async (_, write) => {
    const prepared = await prepare()
    const { runs, error } = await attempt(
      (tx) => tx.get(KEY),
      () => write(prepared),
      writeOrder,
    )
    expect(error).toMatchObject({ ...OWN_WRITE, details: { key: KEY } })
    expect(error.message).toContain('those through the client remain')
    expect([runs, await rival.get('order')]).toEqual([1, undefined])
    expect(await rival.getJson(KEY)).not.toBe(100)
  })

  it.each(Object.entries(WRITES))('%s supersedes an earlier read through the client', async (_, write) => {
    const prepared = await prepare()
    const result = await attempt(
      () => client.get(KEY),
      () => write(prepared),
      (tx) => tx.put(KEY, '7'),
    )
    expect([result, await rival.getJson(KEY)]).toEqual([{ runs: 1, error: undefined }, 7])
  })
})

it('the update and the end of a registration are writes of their caller', async () => {
  const registration = client.keepRegistered(KEY, '1')
  await registration.ready
  for (const write of [() => registration.update('2'), () => registration.close()])
    expect(await attempt((tx) => tx.get(KEY), write, writeOrder)).toMatchObject({ runs: 1, error: OWN_WRITE })
})

/** None of them changes `KEY`. */
const OTHER_CALLS = {
  'a put of another key': () => client.put('a/k', ''),
  'a deleteRange of other keys': () => client.deleteRange({ prefix: 'b/' }),
  'a put whose condition fails': () => expect(client.put(KEY, '', { ifAbsent: true })).rejects.toThrow('precondition'),
  'a branch that does not run': () =>
    client.txn().if(when(KEY).isAbsent).then(op.put(KEY, '')).else(op.get(KEY), op.put('b', '')).commit(),
  'a nested branch that does not run': () =>
    commit(op.get('b'), client.txn().if(when(KEY).exists).else(op.delete(KEY)).nested()),
  'a document with other keys': () =>
    client.txnDocument({
      then: [
        { get: { key: KEY } },
        { delete: { from: 'a/', to: 'a/k' } },
        { delete: { from: 'b' } },
        { txn: { if: [ABSENT], then: [{ delete: { key: KEY } }] } },
      ],
      else: [{ delete: { key: KEY } }],
    }),
  'an invalid document': () => expect(client.txnDocument({ then: [null, { put: 1 }] })).rejects.toThrow('then'),
  'the settings of other keys': async () => (await client.settings('app/', { n: 0 })).set({ n: 1 }),
  'a dry run of a revert': ({ revision }) => client.revert(KEY, { to: revision, dryRun: true }),
  'the revocation of another lease': async () => (await client.lease({ ttlMs: 60_000 })).revoke(),
}

it.each(Object.entries(OTHER_CALLS))("another client's change is retried after %s", async (_, call) => {
  for (const read of [(tx) => tx.get(KEY), () => client.get(KEY)]) {
    const prepared = await prepare()
    const write = (tx) => tx.put(KEY, '7', { lease: undefined })
    expect(await attempt(read, () => call(prepared), changeOnce(KEY), write)).toEqual({ runs: 2, error: undefined })
  }
})

it('a conflict is retried if the keys that were written through the client are not compared', async () => {
  const result = await attempt(
    (tx) => tx.get('k'),
    () => client.add('runs'),
    changeOnce('k'),
    writeOrder,
  )
  expect([result, await client.getJson('runs')]).toEqual([{ runs: 2, error: undefined }, 2])
})

it('a function can count a failed login through the client, and then throw or return', async () => {
  const steps = [(tx) => tx.get('failures'), () => client.add('failures')]
  const denied = new Error('wrong password')
  expect(await attempt(...steps, () => Promise.reject(denied))).toEqual({ runs: 1, error: denied })
  expect(await attempt(...steps)).toEqual({ runs: 1, error: undefined })
  expect(await client.getJson('failures')).toBe(2)
})

const add = () => void client.add('k')
const put = (tx) => tx.put('k', '7')

describe('a write that is not awaited', () => {
  it('is not repeated', async () => {
    expect(await attempt((tx) => tx.get('k'), add, writeOrder)).toMatchObject({ runs: 1, error: OWN_WRITE })
    expect(await client.getJson('k')).toBe(1)
  })

  it('is not repeated if it starts after the function has returned, and overtakes the commit', async () => {
    client = cluster.client({ sessions: false })
    const hasWritten = Promise.withResolvers()
    const validate = async (value) => (value === 1 && (await hasWritten.promise), { value })
    const settings = await client.settings('app/', { n: { '~standard': { version: 1, vendor: 'test', validate } } })
    const body = async (tx) => {
      await tx.get('k')
      writeOrder(tx)
      // The commit waits behind this write. A put without a session does not.
      void settings.set({ n: 1 })
      void rival.get('k').then(async () => hasWritten.resolve(await client.put('k', '1')))
    }
    await expect(client.transaction(body)).rejects.toMatchObject(OWN_WRITE)
    expect(await rival.getJson('k')).toBe(1)
  })

  it('supersedes an earlier read, and one that runs beside it', async () => {
    expect(await attempt(() => client.get('k'), add, put)).toEqual({ runs: 1, error: undefined })
    const together = () => Promise.all([client.get('k'), client.add('k')])
    expect(await attempt(together, put)).toEqual({ runs: 1, error: undefined })
    expect(await client.getJson('k')).toBe(7)
  })
})

it('a write supersedes the later pages of a listing that has begun before it', async () => {
  await Promise.all(['a/1', 'a/2'].map((key) => rival.put(key, '0')))
  const result = await attempt(async (tx) => {
    for await (const { key } of client.list('a/', { pageSize: 1 })) if (key === 'a/1') await client.add('a/2')
    tx.put('a/2', '7')
  })
  expect(result).toEqual({ runs: 1, error: undefined })
})

it('a write with an unknown outcome prevents a retry, and supersedes no read', async () => {
  const host = { context: { store: { lastRevision: 3 } } }
  const log = new AttemptLog(host)
  await log.run(async () => {
    logRead(host).addKey('k', { revision: 2 })
    const lost = new ClientError('TIMEOUT', 'no response', { outcome: 'unknown', retryable: true })
    await expect(logWrite(host, Promise.reject(lost), () => [rangeOfKey('k')])).rejects.toBe(lost)
  })
  expect([log.hasWritten('k'), log.unchanged('k')]).toMatchObject([true, { operator: '=', operand: 2 }])
})

it.each([
  (options) => client.touch('k', options),
  (options) => commit(op.touch('k', options), op.put('other', '')),
  (options) => client.transaction((tx) => tx.touch('k', options)),
  ({ ttlMs }) => client.txnDocument({ then: [{ touch: { key: 'k', ...(ttlMs && { ttl: `${ttlMs}ms` }) } }] }),
])('a change of the TTL does not supersede a read, and a restart is no write: %s', async (touch) => {
  await client.put('k', '1', { ttlMs: 60_000 })
  const around = (options) =>
    attempt(
      () => client.get('k'),
      () => touch(options),
      changeOnce('k'),
      (tx) => tx.put('k', '2'),
    )
  expect(await around({ ttlMs: 90_000 })).toMatchObject({ runs: 1, error: OWN_WRITE })
  expect(await around({})).toEqual({ runs: 2, error: undefined })
})

const readBoth = (tx) => Promise.all([tx.get('flag'), tx.get('k')])

it.each([
  () => client.delete('flag'),
  () => client.deleteRange({ prefix: 'fl' }),
  () => client.touch('flag', { ttlMs: 60_000 }),
  () => commit(op.delete('flag')),
])('a write that changes nothing does not prevent a retry: %s', async (write) => {
  expect(await attempt(readBoth, write, changeOnce('k'), writeOrder)).toEqual({ runs: 2, error: undefined })
})

it.each(['client', 'tx'])(
  'the listener of a mirror that the function has opened is a rival of a read through %s',
  async (reader) => {
    let mirror, value
    const open = async () => {
      mirror ??= client.mirror('m/')
      await mirror.ready
    }
    const notify = async (_, runs) => {
      if (runs > 1) return
      const called = Promise.withResolvers()
      mirror.onChange(() => called.resolve(client.add('k', 10)))
      await Promise.all([rival.put('m/a', ''), called.promise])
    }
    const read = async (tx) => (value = Number((await (reader === 'tx' ? tx : client).get('k'))?.text() ?? 0))
    expect(await attempt(open, read, notify, (tx) => tx.put('k', String(value + 1)))).toEqual({
      runs: 2,
      error: undefined,
    })
    expect((await client.get('k')).text()).toBe('11')
  },
)

it('a revocation is a write only of the keys that were read with its lease', async () => {
  const host = { context: { store: { lastRevision: 3 } } }
  const log = new AttemptLog(host)
  await log.run(async () => {
    logRead(host).addKey('held', { revision: 2, lease: 7 })
    logRead(host).addKey('other', { revision: 2, lease: 8 })
    await logWrite(host, Promise.resolve(), () => ({ lease: 7 }))
  })
  expect(['held', 'other', 'unread'].filter((key) => log.hasWritten(key))).toEqual(['held'])
})
