// Keeping, restarting, changing and removing the TTL of a key, and counters with bounds, through each kind of call.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

let cluster, client
beforeEach(async () => {
  cluster = await testCluster({ realTime: false, seed: 1 })
  client = cluster.client()
})
afterEach(() => cluster.close())

const inTxn =
  (method) =>
  async (...given) =>
    (
      await client
        .txn()
        .then(op[method](...given))
        .commit()
    ).results[0]
const inTransaction =
  (method) =>
  (...given) =>
    client.transaction((tx) => tx[method](...given))
const ofClient =
  (options) =>
  (method) =>
  (...given) =>
    cluster.client(options)[method](...given)
const WAYS = Object.entries({
  client: ofClient({}),
  'no session': ofClient({ sessions: false }),
  op: inTxn,
  tx: inTransaction,
})

/** A follower's cluster time can be half a second behind. */
const about = (ms) => expect.toSatisfy((ttlMs) => Math.abs(ttlMs - ms) <= 1_000)
async function stateOf(key) {
  const entry = await client.get(key)
  return entry && { text: entry.text(), type: entry.contentType, version: entry.version, ttlMs: entry.ttlMs }
}

const rejection = (value, left) => ({
  code: 'OUT_OF_BOUNDS',
  outcome: 'not-applied',
  retryable: false,
  details: { key: 'n', value, ttlMs: left },
})

describe.each(WAYS)('through %s', (name, call) => {
  const TEXT = { text: '1', type: 'text/plain' }

  it.each([8_000, 60_000])('a TTL of %i ms is kept, restarted, changed and removed', async (ttlMs) => {
    await client.put('k', '0', { ttlMs })
    await cluster.advance('3s')
    await call('put')('k', '1', { keepTtl: true, contentType: 'text/plain' })
    expect(await stateOf('k')).toEqual({ ...TEXT, version: 2, ttlMs: about(ttlMs - 3_000) })
    expect(await call('touch')('k')).toBe(name === 'tx' ? undefined : true)
    expect(await stateOf('k')).toEqual({ ...TEXT, version: 2, ttlMs: about(ttlMs) })
    for (const [at, newTtlMs] of [120_000, 5_000].entries()) {
      await call('touch')('k', { ttlMs: newTtlMs })
      await cluster.advance('2s')
      await call('touch')('k', { ttlMs: undefined })
      expect(await stateOf('k')).toEqual({ ...TEXT, version: 3 + at, ttlMs: about(newTtlMs) })
    }
    for (const options of [{ ttlMs: Infinity }, { ttlMs: Infinity }, {}]) await call('touch')('k', options)
    await cluster.advance('5m')
    expect(await stateOf('k')).toEqual({ ...TEXT, version: 5, ttlMs: undefined })
  })

  it('a missing key is not created', async () => {
    await expect(call('putJson')('k', 1, { keepTtl: true })).rejects.toMatchObject({ code: 'KEY_NOT_FOUND' })
    for (const options of [{}, { ttlMs: 1_000 }]) expect(await call('touch')('k', options)).toBeFalsy()
    expect(await client.count({})).toBe(0)
  })

  it('a granted or shared lease is not renewed, and a change affects only its key', async () => {
    await client.put('own', '', { ttlMs: 60_000 })
    for (const lease of [await client.lease({ ttlMs: 60_000 }), (await client.get('own')).lease]) {
      for (const key of ['k', 'other']) await client.put(key, '', { lease })
      await expect(call('touch')('k')).rejects.toMatchObject({ code: 'CONFLICT', retryable: false })
      await call('touch')('k', { ttlMs: 600_000 })
      expect([await stateOf('k'), await stateOf('other')]).toMatchObject([
        { ttlMs: about(600_000) },
        { ttlMs: about(60_000) },
      ])
    }
  })

  it.each([8_000, 60_000])('a counter stays within its bounds, with the TTL %i ms from its creation', async (ttlMs) => {
    const add = (by, bounds = { min: 0, max: 10n }) => call('add')('n', by, { ...bounds, ttlMs })
    await expect(add(11)).rejects.toMatchObject(rejection(0n, undefined))
    await add(4)
    await cluster.advance('3s')
    const result = await add(6)
    if (name !== 'tx') expect(result).toMatchObject({ value: 10n, ttlMs: about(ttlMs - 3_000) })
    for (const by of [1, -11]) await expect(add(by)).rejects.toMatchObject(rejection(10n, about(ttlMs - 3_000)))
    // Only the bound that the amount moves toward counts.
    for (const [by, bounds] of [
      [-2, { max: 3 }],
      [1, { min: 50 }],
      [0, { min: 20, max: 20 }],
      [-9, { min: -Infinity, max: Infinity }],
    ])
      await add(by, bounds)
    expect(await client.get('n')).toMatchObject({ version: 6, revision: 7 })
    await cluster.advance(ttlMs)
    expect(await client.get('n')).toBeUndefined()
  })

  it.each([
    ['add', ['n', 1, { min: 2, max: 1 }]],
    ['add', ['n', 1, { max: 1.5 }]],
    ['add', ['n', 1, { max: '5' }]],
    ['add', ['n', 1, { min: -(2n ** 63n) - 1n }]],
    ['add', ['n', 1, { maximum: 1 }]],
    ['add', ['n', 1, { ttlMs: Infinity }]],
    ['touch', ['n', { ttlMs: 0 }]],
    ['touch', ['n', 5_000]],
    ['put', ['n', '', { keepTtl: true, ttlMs: 5 }]],
    ['put', ['n', '', { keepTtl: 'yes' }]],
  ])('%s rejects the arguments %o', async (method, given) => {
    await expect(call(method)(...given)).rejects.toMatchObject({ code: 'BAD_PARAMETER', attempts: 0 })
  })
})

const roleOf = (...allow) => ({ grants: [{ prefix: 'k', allow }] })

it('any account that may write a key controls its TTL, and no other', async () => {
  await using cluster = await testCluster()
  const { auth } = cluster.client({ token: (await cluster.client().auth.init()).token })
  await auth.change({
    mode: 'enforce',
    roles: {
      writer: roleOf('write'),
      reader: roleOf('read'),
      narrow: { grants: [{ prefix: 'k2', allow: ['write'] }] },
    },
    accounts: {
      login: { roles: ['writer'] },
      api: { roles: ['writer'] },
      reader: { roles: ['reader'] },
      narrow: { roles: ['narrow'] },
    },
  })
  const clientOf = async (name) => cluster.client({ token: (await auth.createToken(name)).token })
  const [login, api, reader, narrow] = await Promise.all(['login', 'api', 'reader', 'narrow'].map(clientOf))
  for (const ttlMs of [8_000, 60_000]) {
    await login.put('k', '0', { ttlMs })
    const { lease } = await reader.get('k')
    const calls = (by) => [
      () => by.touch('k'),
      () => by.keepLeaseAlive(lease),
      () => by.put('k', '1', { keepTtl: true }),
      () => by.touch('k', { ttlMs }),
    ]
    for (const call of calls(reader)) await expect(call()).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
    for (const call of calls(api)) await call()
    expect(await login.touch('k')).toBe(true)
    await login.put('k', '0', { ttlMs })
    const rename = async (by) =>
      by
        .txn()
        .then(op.put('k2', '', { lease: (await reader.get('k')).lease }), op.delete('k'))
        .commit()
    await expect(narrow.put('k2', '', { lease: (await reader.get('k')).lease })).rejects.toMatchObject({
      code: 'PERMISSION_DENIED',
    })
    await rename(api)
    expect(await login.touch('k2')).toBe(true)
  }
})

it('touch and keepTtl honor conditions', async () => {
  await client.put('k', '0', { ttlMs: 60_000 })
  const entry = await client.get('k')
  expect(await client.put('k', '1', { ifUnchanged: entry, keepTtl: true, prev: true })).toMatchObject({
    previous: { version: 1 },
  })
  for (const call of [
    client.touch('k', { ifUnchanged: entry }),
    client.put('k', '2', { ifUnchanged: entry, keepTtl: true }),
  ])
    await expect(call).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' })
  await client.put('k', '3', { ifUnchanged: await client.get('k'), keepTtl: false })
  expect(await stateOf('k')).toMatchObject({ text: '3', ttlMs: undefined })
})

it('a bound rejects the whole transaction once, with an error that can be logged', async () => {
  await client.counter('stock').add(2, { max: 2 })
  const body = vi.fn(async (tx) => {
    tx.put('order', String(await tx.get('price')))
    tx.add('sold', 3, { max: 100 })
    tx.add('stock', -3, { min: 0 })
  })
  const error = await client.transaction(body).catch((rejection) => rejection)
  expect(JSON.parse(JSON.stringify(error))).toMatchObject({
    code: 'OUT_OF_BOUNDS',
    details: { key: 'stock', value: '2' },
  })
  expect([body.mock.calls.length, await client.count({})]).toEqual([1, 1])
})

it('merged additions succeed exactly if each of them would', async () => {
  const steps = [
    [3, { max: 5 }],
    [-3, { min: 0 }],
    [2, {}],
    [-1, { max: 0 }],
    [0, { min: 9 }],
  ]
  for (const start of [0, 2, 3, 6])
    for (const additions of steps.flatMap((a) => steps.flatMap((b) => steps.slice(0, 3).map((c) => [a, b, c])))) {
      let sum = start
      const fits = additions.every(
        ([by, { min = -Infinity, max = Infinity }]) => ((sum += by), by > 0 ? sum <= max : by === 0 || sum >= min),
      )
      await client.put('n', String(start))
      const outcome = await client
        .transaction((tx) => additions.forEach(([by, bounds]) => tx.add('n', by, bounds)))
        .catch(({ code }) => code)
      expect([outcome, (await client.get('n')).text()], JSON.stringify([start, additions])).toEqual(
        fits ? [undefined, String(sum)] : ['OUT_OF_BOUNDS', String(start)],
      )
    }
})

const replaceAfterTouch = (options) =>
  client.transaction(async (tx) => (await tx.get('k'), tx.touch('k', options), tx.put('k', '1')))

describe('a transaction that writes a key with 30 of 60 s left twice', () => {
  const KEEP = { keepTtl: true }
  const LONG = { ttlMs: 90_000 }
  beforeEach(async () => {
    await client.put('k', '0', { ttlMs: 60_000 })
    await cluster.advance('30s')
  })

  it.each([
    [(tx) => (tx.put('k', '1', KEEP), tx.touch('k')), '1', 60_000],
    [(tx) => (tx.touch('k'), tx.put('k', '1', KEEP)), '1', 60_000],
    [(tx) => (tx.add('k', 2), tx.touch('k')), '2', 60_000],
    [(tx) => (tx.put('k', '1', LONG), tx.put('k', '2', KEEP)), '2', 90_000],
    [(tx) => (tx.put('k', '1'), tx.put('k', '2', KEEP)), '2', undefined],
    [(tx) => (tx.put('k', '1', KEEP), tx.put('k', '2', KEEP)), '2', 30_000],
    [(tx) => (tx.touch('k', { ttlMs: 5_000 }), tx.touch('k', LONG)), '0', 90_000],
    [(tx) => (tx.put('k', '1', KEEP), tx.touch('k', LONG)), '1', 90_000],
    [(tx) => (tx.touch('k', LONG), tx.put('k', '1', KEEP)), '1', 90_000],
    [(tx) => (tx.put('k', '1', LONG), tx.touch('k', { ttlMs: Infinity })), '1', undefined],
    [(tx) => (tx.touch('k', LONG), tx.put('k', '1')), '1', undefined],
    [async (tx) => (tx.touch('k', LONG), tx.put('k', `${(await tx.get('k')).text()}!`, KEEP)), '0!', 90_000],
  ])('acts like the calls in order: %s', async (body, text, ttlMs) => {
    await client.transaction(body)
    expect(await stateOf('k')).toMatchObject({ text, ttlMs: ttlMs && about(ttlMs) })
  })

  it.each([
    (tx) => (tx.add('k', 2), tx.touch('k', LONG)),
    (tx) => (tx.touch('k', LONG), tx.add('k', 2)),
    (tx) => (tx.add('k', 2), tx.put('k', '1', KEEP)),
  ])('rejects what one write cannot do: %s', async (body) => {
    await expect(client.transaction(body)).rejects.toMatchObject({ code: 'BAD_REQUEST', outcome: 'not-applied' })
  })

  it('may drop the TTL of a key that it has read only after it has removed that TTL', async () => {
    await expect(replaceAfterTouch(LONG)).rejects.toThrow('keepTtl')
    await replaceAfterTouch({ ttlMs: Infinity })
    expect(await stateOf('k')).toMatchObject({ text: '1', ttlMs: undefined })
  })

  it('does not revive a key that it has deleted', async () => {
    await expect(client.transaction((tx) => (tx.delete('k'), tx.put('k', '1', KEEP)))).rejects.toMatchObject({
      code: 'KEY_NOT_FOUND',
    })
    await client.transaction((tx) => (tx.delete('k'), tx.touch('k', LONG)))
    await expect(client.transaction((tx) => (tx.put('k', '1', KEEP), tx.touch('k', LONG)))).rejects.toMatchObject({
      code: 'KEY_NOT_FOUND',
    })
  })
})

it('a comparison with a number points to the bounds', () => {
  for (const limit of [1_000, 1_000n]) expect(() => when('n').value('<', limit)).toThrow(/min or max/)
})
