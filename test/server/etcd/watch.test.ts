// Watch.Watch over gRPC: many watches on one stream, current and past start revisions, and slow readers.
import { beforeAll, expect, it } from 'vitest'
import { WatchResponse } from '../../../src/server/etcd/messages.ts'
import { encode } from '../../../src/server/etcd/protobuf.ts'
import { bytes, openNode, under } from './harness.ts'

let etcd
let node
const put = async (key, value = '') =>
  (await etcd.call('KV/Put', { key: bytes(key), value: bytes(value) })).header.revision
const remove = (key) => etcd.call('KV/DeleteRange', { key: bytes(key) })

beforeAll(async () => {
  node = await openNode()
  etcd = node.open()
  await put('first')
})

const watch = (request) => {
  const stream = etcd.stream('Watch/Watch')
  stream.send({ create_request: request })
  return stream
}
const described = ({ events }) => events.map(({ type, kv }) => `${type === 0 ? 'put' : 'delete'} ${kv.key}`)

it('confirms the watch, then sends each revision in one response', async () => {
  const stream = watch({ ...under('w/'), prev_kv: true })
  const created = await stream.next()
  expect(created).toMatchObject({ created: true, watch_id: 0, events: [] })
  const revision = await put('w/a', '1')
  expect(revision).toBe(created.header.revision + 1)
  await etcd.call('KV/Txn', {
    success: [{ request_put: { key: bytes('w/a'), value: bytes('2') } }, { request_put: { key: bytes('w/b') } }],
  })
  await remove('w/a')
  expect(await stream.next()).toMatchObject({ header: { revision }, events: [{ kv: { value: bytes('1') } }] })
  const both = await stream.next()
  expect(described(both)).toEqual(['put w/a', 'put w/b'])
  expect(both.events[0].prev_kv.value).toEqual(bytes('1'))
  const gone = await stream.next()
  expect(gone.events).toMatchObject([
    { type: 1, kv: { key: bytes('w/a'), mod_revision: revision + 2, version: 0 }, prev_kv: { value: bytes('2') } },
  ])
  stream.stream.close()
})

it('starts at a past revision, and confirms a future start revision immediately', async () => {
  const revision = await put('p/a')
  await remove('p/a')
  const past = watch({ key: bytes('p/a'), start_revision: revision })
  expect((await past.next()).created).toBe(true)
  expect([described(await past.next()), described(await past.next())]).toEqual([['put p/a'], ['delete p/a']])
  const future = watch({ key: bytes('p/a'), start_revision: revision + 3 })
  expect((await future.next()).created).toBe(true)
  await put('p/a', 'too early')
  await put('p/a', 'now')
  expect((await future.next()).events).toMatchObject([{ kv: { value: bytes('now') } }])
  past.stream.close()
  future.stream.close()
})

it('reports the compact revision if the events are no longer available', async () => {
  const revision = await put('c/a')
  await put('c/a')
  await put('c/a')
  await etcd.call('KV/Compact', { revision: revision + 2 })
  const stream = watch({ key: bytes('c/a'), start_revision: revision })
  expect((await stream.next()).created).toBe(true)
  const reason = 'etcdserver: mvcc: required revision has been compacted'
  expect(await stream.next()).toMatchObject({ canceled: true, compact_revision: revision + 2, cancel_reason: reason })
  stream.stream.close()
})

it('multiplexes watches with their own ids, filters and cancellation', async () => {
  const stream = watch({ ...under('m/'), filters: [0] })
  stream.send({ create_request: { ...under('m/'), filters: [1], watch_id: 7 } })
  stream.send({ create_request: { ...under('m/'), watch_id: 7 } })
  stream.send({ create_request: { key: bytes('b'), range_end: bytes('a') } })
  const opened = [await stream.next(), await stream.next(), await stream.next(), await stream.next()]
  const ids = opened.map(({ watch_id: id, canceled }) => (canceled ? 'refused' : id))
  expect(ids).toEqual([0, 7, 'refused', 'refused'])
  await put('m/a')
  expect(await stream.next()).toMatchObject({ watch_id: 7, events: [{ type: 0 }] })
  await remove('m/a')
  expect(await stream.next()).toMatchObject({ watch_id: 0, events: [{ type: 1 }] })
  stream.send({ cancel_request: { watch_id: 7 } })
  expect(await stream.next()).toMatchObject({ watch_id: 7, canceled: true })
  await put('m/a')
  await remove('m/a')
  expect(await stream.next()).toMatchObject({ watch_id: 0, events: [{ type: 1 }] })
  stream.stream.close()
})

it('responds to a progress request once all watches have reached that revision', async () => {
  const stream = watch(under('r/'))
  stream.send({ create_request: { range_end: bytes('\0') } })
  await stream.next()
  await stream.next()
  const revision = await put('elsewhere')
  expect(described(await stream.next())).toEqual(['put elsewhere'])
  stream.send({ progress_request: {} })
  const report = await stream.next()
  expect(report).toMatchObject({ watch_id: -1, created: false, canceled: false, events: [] })
  expect(report.header.revision).toBeGreaterThanOrEqual(revision)
  stream.stream.close()
})

it('delivers every event in order to a paused reader, without buffering them', async () => {
  const stream = watch(under('slow/'))
  await stream.next()
  stream.stream.pause()
  const value = 'x'.repeat(20_000)
  const count = 200
  for (let from = 0; from < count; from += 50)
    await Promise.all(Array.from({ length: 50 }, (_, at) => put(`slow/${from + at}`, value)))
  stream.stream.resume()
  const seen = []
  while (seen.length < count) for (const { kv } of (await stream.next()).events) seen.push(kv.mod_revision)
  expect(seen).toEqual(seen.toSorted((a, b) => a - b))
  expect(new Set(seen).size).toBe(count)
  stream.stream.close()
})

it('fragments large revisions for clients that request it', async () => {
  const stream = watch({ ...under('f/'), prev_kv: true, fragment: true })
  await stream.next()
  const success = ['f/a', 'f/b'].map((key) => ({ request_put: { key: bytes(key), value: Buffer.alloc(900_000) } }))
  await etcd.call('KV/Txn', { success })
  const [first, second] = [await stream.next(), await stream.next()]
  expect([first.fragment, second.fragment]).toEqual([true, false])
  expect([...described(first), ...described(second)]).toEqual(['put f/a', 'put f/b'])
  expect(second.header.revision).toBe(first.header.revision)
  stream.stream.close()
})

it('confirms watches in request order, whichever is ready first', async () => {
  const stream = etcd.stream('Watch/Watch')
  const starts = [0, (await put('order')) + 1, -1, 0, 2 ** 40]
  for (const [at, start_revision] of starts.entries())
    stream.send({ create_request: { key: bytes('order'), start_revision, watch_id: at + 1 } })
  stream.send({ cancel_request: { watch_id: 4 } })
  const responses = []
  while (responses.length <= starts.length) responses.push(await stream.next())
  expect(responses.filter(({ created }) => created).map(({ watch_id: id }) => id)).toEqual([1, 2, -1, 4, 5])
  const ofFourth = responses.filter(({ watch_id: id }) => id === 4)
  expect(ofFourth).toMatchObject([{ created: true, canceled: false }, { canceled: true }])
  stream.stream.close()
})

it('sends all previous values of a large revision, in fragments below 4 MiB', async () => {
  for (let at = 0; at < 18; at++) await put(`large/${at}`, 'x'.repeat(1_000_000))
  const stream = watch({ ...under('large/'), prev_kv: true, fragment: true })
  await stream.next()
  await etcd.call('KV/DeleteRange', under('large/'))
  const pieces = [await stream.next()]
  while (pieces.at(-1).fragment) pieces.push(await stream.next())
  const sizes = pieces.flatMap(({ events }) => events.map(({ prev_kv }) => prev_kv?.value.length))
  expect(sizes).toEqual(Array.from({ length: 18 }, () => 1_000_000))
  for (const piece of pieces) expect(encode(WatchResponse, piece).length).toBeLessThan(4 * 1_048_576)
  stream.stream.close()
})

it('cancels only the watch whose previous values exceed 64 MiB, with a reason', async () => {
  for (let at = 0; at < 68; at++) await put(`huge/${at}`, 'x'.repeat(1_000_000))
  const stream = watch({ ...under('huge/'), prev_kv: true })
  stream.send({ create_request: under('huge/') })
  await stream.next()
  await stream.next()
  const { header } = await etcd.call('KV/DeleteRange', under('huge/'))
  const [withPrevious, plain] = [await stream.next(), await stream.next()].sort((a, b) => a.watch_id - b.watch_id)
  expect(withPrevious).toMatchObject({ canceled: true, events: [], compact_revision: header.revision + 1 })
  expect(withPrevious.cancel_reason).toContain('exceed 64 MiB')
  expect(plain.events).toHaveLength(68)
  stream.stream.close()
})
