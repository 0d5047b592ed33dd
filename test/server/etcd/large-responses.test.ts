// Responses that are encoded piece by piece, and clients that compete for the memory budget, against a real node.
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { beforeAll, expect, it } from 'vitest'
import { BATCH_MEDIA_TYPE, decodeBatchResponse, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { bytes, openNode, under } from './harness.ts'

const node = await openNode()
const etcd = node.open()
const COUNT = 12
const valueOf = (nth) => Buffer.alloc(900_000 + nth, 97 + nth)
const keyOf = (nth) => `big/${String(nth).padStart(2, '0')}`
const url = (path) => `http://127.0.0.1:${node.port}${path}`
const post = (path, body) => fetch(url(path), { method: 'POST', body: JSON.stringify(body) })
const all = Array.from({ length: COUNT }, (_, nth) => nth)
/** Maps each entry to the index of its value, or to -1. */
const numbersOf = (values) => values.map((value) => all.findIndex((nth) => valueOf(nth).equals(value)))
const numbersIn = (kvs) => numbersOf(kvs.map(({ value }) => value))

beforeAll(async () => {
  for (const nth of all) await etcd.call('KV/Put', { key: bytes(keyOf(nth)), value: valueOf(nth) })
})

it.each([
  ['no limit', {}, all, false],
  ['a limit', { limit: 11 }, all.slice(0, 11), true],
  ['descending keys', { sort_order: 2 }, all.toReversed(), false],
  ['an order by value and a limit', { sort_order: 2, sort_target: 4, limit: 2 }, [11, 10], true],
])('serves a large range with %s', async (_name, options, numbers, more) => {
  const response = await etcd.call('KV/Range', { ...under('big/'), ...options })
  expect([numbersIn(response.kvs), response.more, response.count]).toEqual([numbers, more, COUNT])
})

it('streams a range whose last message has the header, more and count', async () => {
  const call = etcd.stream('KV/RangeStream')
  call.send({ ...under('big/'), limit: 10 })
  call.end()
  expect(await call.result).toMatchObject({ code: 0 })
  const parts = call.heard.map((message) => message.range_response)
  expect(numbersIn(parts.flatMap(({ kvs }) => kvs))).toEqual(all.slice(0, 10))
  expect(parts.findIndex(({ header }) => header !== undefined)).toBe(parts.length - 1)
  expect(parts.at(-1)).toMatchObject({ more: true, count: COUNT })
})

it('survives ranges that are cancelled while their pages are read', async () => {
  for (let round = 0; round < 5; round++) {
    const client = node.open()
    const calls = Array.from({ length: 10 }, () => client.stream('KV/RangeStream'))
    for (const call of calls) call.send(under('big/'))
    await calls[0].next()
    client.close()
  }
  expect((await etcd.call('KV/Range', { ...under('big/'), keys_only: true })).kvs).toHaveLength(COUNT)
})

it('serves a large range over the gateway', async () => {
  const range = { key: btoa('big/'), range_end: btoa('big0') }
  const { responses } = await (await post('/v3/kv/txn', { success: [{ request_range: range }] })).json()
  const { kvs, count } = responses[0].response_range
  expect([numbersOf(kvs.map(({ value }) => Buffer.from(value, 'base64'))), count]).toEqual([all, String(COUNT)])
})

it('streams the result of a native transaction, as JSON and in a batch', async () => {
  const text = '{"then":[{"get":{"key":"big/01"}},{"get":{"key":"big/01"}},{"get":{"key":"big/02"}}]}'
  const { results } = await (await fetch(url('/v1/txn'), { method: 'POST', body: Buffer.from(text) })).json()
  expect(numbersOf(results.map(({ get }) => Buffer.from(get.entries[0].value)))).toEqual([1, 1, 2])

  const range = { from: 'big/01', to: 'big/03' }
  const get = { op: 'get', range, limit: 10, reverse: false, keysOnly: false, countOnly: false }
  const body = encodeBatchRequest([{ op: 'txn', compares: [], success: [get, get], failure: [] }])
  const response = await fetch(url('/v1/batch'), {
    method: 'POST',
    headers: { 'content-type': BATCH_MEDIA_TYPE },
    body,
  })
  const [{ result }] = decodeBatchResponse(Buffer.from(await response.arrayBuffer()))
  expect(numbersIn(result.results.flatMap(({ entries }) => entries))).toEqual([1, 2, 1, 2])
})

it('streams large initial entries and events to an HTTP watcher', async () => {
  const response = await fetch(url('/v1/watch?prefix=big/&initial&prev'), {
    headers: { accept: 'application/x-ndjson' },
  })
  const values = []
  for await (const line of createInterface({ input: Readable.fromWeb(response.body) })) {
    const { event, value, prev } = JSON.parse(line)
    if (event === 'sync') await etcd.call('KV/Put', { key: bytes(keyOf(1)), value: valueOf(1) })
    if (event === 'put') values.push(value)
    if (prev === undefined) continue
    values.push(prev.value)
    break
  }
  expect(numbersOf(values.map(bytes))).toEqual([...all, 1, 1])
})

it('completes a large range whose revision is compacted while it is sent', async () => {
  const call = node.open().stream('KV/Range')
  call.stream.pause()
  call.send(under('big/'))
  call.end()
  await once(call.stream, 'response')
  const last = { key: bytes(keyOf(COUNT - 1)) }
  await etcd.call('KV/DeleteRange', last)
  const { header } = await etcd.call('KV/Put', { ...last, value: valueOf(0) })
  await etcd.call('KV/Compact', { revision: header.revision })
  call.stream.resume()
  expect(numbersIn((await call.next()).kvs)).toEqual(all)
})

it('disconnects stalled readers for a large read, and serves small requests meanwhile', async () => {
  const greedy = node.open()
  const stalled = Array.from({ length: 90 }, () => {
    const call = greedy.stream('KV/Range')
    call.stream.pause()
    call.send({ key: bytes(keyOf(0)) })
    call.end()
    return call
  })
  // This response arrives after those of the stalled reads that fitted into the budget.
  await greedy.call('KV/Range', { key: bytes('small') })
  await greedy.call('KV/Put', { key: bytes('small'), value: bytes('1'), prev_kv: true })
  const large = await fetch(url(`/v1/kv/${keyOf(3)}?timeout=60s`))
  expect(numbersOf([Buffer.from(await large.arrayBuffer())])).toEqual([3])
  await expect.poll(() => stalled.some(({ stream }) => stream.closed)).toBe(true)
  greedy.close()
})
