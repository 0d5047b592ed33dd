// The transactions of one client share their reads, but still read one revision each, and take turns at a hot key.
import { expect, test } from 'vitest'
import { decodeBatchResponse, encodeBatchResponse } from '../../src/api/codec/batch-codec.ts'
import { successorId } from '../../src/api/store-identity.ts'
import { issuerOf } from '../../src/client/errors/issuer.ts'
import { recordedClient, times } from './recorded-client.ts'

const increment = (client, key, onAttempt = () => {}) =>
  client.transaction(async (tx) => {
    onAttempt()
    tx.putJson(key, ((await tx.getJson(key)) ?? 0) + 1)
  })
const together = (client, count, body, options?) =>
  Promise.all(times(count, (nth) => client.transaction((tx) => body(tx, nth), options)))
const textOf = (entry) => entry?.text()

test('100 transactions share one request for each step', async () => {
  const world = await recordedClient()
  await together(world.client, 100, async (tx, nth) => {
    await Promise.all([tx.get(`a${nth}`), tx.get(`b${nth}`)])
    await tx.get(`c${nth}`)
    tx.put(`a${nth}`, '')
  })
  expect([world.sizesOf('read'), world.sizesOf('txn'), world.sizesOf('kv')]).toEqual([[200, 100], [100], []])
})

test('a later read that fails within its batch is retried in a batch at the same revision', async () => {
  const world = await recordedClient()
  const { revision } = await world.other.put('a', '')
  const isLater = ({ request }) => request.headers['quorate-snapshot'] === String(revision)
  world.intercept = async (sent) => {
    const response = await world.forward(sent.request)
    if (!isLater(sent) || sent.items.length !== 2) return response
    const failed = { kind: 'error', code: 'NO_LEADER', outcome: 'not-applied', detail: '' }
    return { ...response, body: encodeBatchResponse([decodeBatchResponse(response.body)[0], failed]) }
  }
  await world.settle(together(world.client, 2, (tx) => tx.get('a').then(() => tx.get('b'))))
  expect(world.sent.filter(isLater).map(({ items }) => items.length)).toEqual([2, 1])
})

test('a single transaction asks for its turn, also after others have shared a batch', async () => {
  const world = await recordedClient()
  await together(world.client, 3, (tx) => tx.get('a'))
  world.sent = []
  await together(world.client, 1, (tx) => Promise.all([tx.get('a'), tx.get('b')]))
  expect(world.sent.map(({ request }) => request.headers['quorate-conflicts'])).toEqual(['0'])
})

test('later reads show the revision of the first, whatever has happened to their keys', async () => {
  const { client, other } = await recordedClient()
  await Promise.all(['changed', 'deleted', 'same'].map((key) => other.put(key, 'old')))
  let changing
  const change = () => Promise.all([other.put('changed', 'new'), other.delete('deleted'), other.put('created', 'new')])
  const keys = ['changed', 'deleted', 'same', 'created']
  const found = await together(client, 4, async (tx, nth) => {
    await tx.get('first')
    await (changing ??= change())
    return textOf(await tx.get(keys[nth]))
  })
  expect(found).toEqual(['old', 'old', 'old', undefined])
})

test('transactions at different revisions do not share a batch', async () => {
  const { client, other } = await recordedClient()
  let proceed
  const barrier = new Promise((resolve) => (proceed = resolve))
  const readers = []
  for (const value of ['1', '2']) {
    await other.put('key', value)
    await new Promise((started) => {
      const read = async (tx) => (started(await tx.get('first')), await barrier, textOf(await tx.get('key')))
      readers.push(client.transaction(read))
    })
  }
  proceed()
  expect(await Promise.all(readers)).toEqual(['1', '2'])
})

test('values that do not fit into the shared response are read separately', async () => {
  const { client, other } = await recordedClient()
  await Promise.all(times(4, (nth) => other.put(`k${nth}`, Buffer.alloc(900_000, nth))))
  const found = await together(client, 4, async (tx, nth) => [
    (await tx.get(`k${nth}`)).value[0],
    (await tx.get(`k${3 - nth}`)).value[0],
  ])
  expect(found).toEqual(times(4, (nth) => [nth, 3 - nth]))
})

test('the keys of a transaction do not exceed a low inflightMax', async () => {
  const { client } = await recordedClient({ inflightMax: 8 })
  const found = await together(client, 2, (tx) => Promise.all(times(10, (nth) => tx.get(`k${nth}`))))
  expect(found.flat()).toHaveLength(20)
})

test('an aborted transaction does not affect the others in its batch', async () => {
  const world = await recordedClient()
  const stop = new AbortController()
  world.intercept = () => stop.abort()
  const calls = [stop.signal, undefined].map((signal) => world.client.transaction((tx) => tx.get('a'), { signal }))
  expect((await Promise.allSettled(calls)).map(({ reason }) => reason?.code)).toEqual(['ABORTED', undefined])
  expect(world.sizesOf('read')).toEqual([2])
})

/** Changes the headers of the responses to batches of reads. */
const rewrite = (world, headers) =>
  (world.intercept = ({ what, request }) =>
    what === 'read'
      ? world.forward(request).then((response) => ({ ...response, headers: { ...response.headers, ...headers } }))
      : undefined)

test('transactions start again if a later read comes from another store', async () => {
  const world = await recordedClient()
  const { id } = issuerOf(await world.other.lease({ ttlMs: 60_000 }))
  const restored = { 'quorate-store': `main ${successorId(id, '0123456789abcdef')}` }
  let attempts = 0
  const read = async (tx) => {
    attempts++
    await tx.get('a')
    rewrite(world, attempts === 2 ? restored : {})
    await tx.get('b')
  }
  await world.settle(together(world.client, 2, read))
  expect(attempts).toBeGreaterThanOrEqual(4)
})

test('a key at which others take turns leaves the shared batch, and waits for its turn', async () => {
  const world = await recordedClient()
  await together(world.client, 1, (tx) => tx.get('hot'))
  const [{ request }] = world.sent.splice(0)
  await world.forward({ ...request, headers: { 'quorate-conflicts': '2' } })
  const ended = []
  const all = Promise.all(['hot', 'a', 'b'].map((key) => increment(world.client, key).then(() => ended.push(key))))
  expect(await world.client.get('hot')).toBeUndefined()
  await world.cluster.advance(50)
  expect(ended).toEqual(['a', 'b'])
  await world.settle(all)
  const turns = world.sent.filter(({ what }) => what === 'kv').map((sent) => sent.request.headers['quorate-conflicts'])
  expect(turns).toEqual(['0'])
})

test('a hundred increments of one key need about one attempt each once they take turns', async () => {
  const world = await recordedClient()
  let attempts = 0
  const caller = async () => {
    for (let left = 10; left > 0; left--) await increment(world.client, 'hot', () => attempts++)
  }
  await world.settle(Promise.all(times(10, caller)))
  expect(await world.other.getJson('hot')).toBe(100)
  expect(attempts).toBeLessThanOrEqual(130)
})
