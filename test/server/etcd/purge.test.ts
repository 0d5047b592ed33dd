// etcd's API after a purge: only requests that would return a purged value fail, as they do after a compaction.
import { beforeAll, expect, it } from 'vitest'
import { bytes, openNode, texts, under } from './harness.ts'

const COMPACTED = { code: 11, message: 'etcdserver: mvcc: required revision has been compacted' }
const KEY = { key: bytes('app/password') }

let etcd
/** The revisions of the purged value and of the value that replaced it. */
let secretAt
let safeAt

const put = async (key, value) => (await etcd.call('KV/Put', { key: bytes(key), value: bytes(value) })).header.revision

beforeAll(async () => {
  const node = await openNode()
  etcd = node.open()
  await put('app/color', 'red')
  secretAt = await put('app/password', 'secret')
  await put('app/color', 'blue')
  safeAt = await put('app/password', 'safe')
  const response = await fetch(`http://127.0.0.1:${node.port}/v1/purge?timeout=50s`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ key: 'app/password' }),
  })
  expect(await response.json()).toMatchObject({ complete: true, currentRevision: safeAt })
})

const read = async (request) => texts((await etcd.call('KV/Range', request)).kvs)

async function firstResponse(request) {
  const stream = etcd.stream('Watch/Watch')
  stream.send({ create_request: request })
  expect(await stream.next()).toMatchObject({ created: true })
  return await stream.next()
}

it('rejects a range that contains the purged value, also in a transaction', async () => {
  for (const range of [KEY, under('app/')]) {
    const request = { ...range, revision: secretAt }
    await expect(read(request)).rejects.toMatchObject(COMPACTED)
    await expect(etcd.call('KV/Txn', { success: [{ request_range: request }] })).rejects.toMatchObject(COMPACTED)
  }
})

it('serves other keys, other revisions and counts', async () => {
  expect(await read({ key: bytes('app/color'), revision: secretAt })).toEqual(['app/color=red'])
  expect(await read({ ...under('app/'), revision: secretAt - 1 })).toEqual(['app/color=red'])
  expect(await read({ ...under('app/'), revision: safeAt })).toEqual(['app/color=blue', 'app/password=safe'])
  const counted = await etcd.call('KV/Range', { ...under('app/'), revision: secretAt, count_only: true })
  expect(counted.count).toBe(2)
})

it('cancels a watch that would receive the purged value, and names the revision to resume from', async () => {
  expect(await firstResponse({ ...under('app/'), start_revision: secretAt })).toMatchObject({
    canceled: true,
    compact_revision: safeAt,
    events: [],
  })
  const [event] = (await firstResponse({ ...KEY, start_revision: safeAt, prev_kv: true })).events
  expect(event.kv.value).toEqual(bytes('safe'))
  expect(event.prev_kv).toBeUndefined()
})

it('continues the watches of other keys', async () => {
  const { events } = await firstResponse({ key: bytes('app/color'), start_revision: secretAt })
  expect(texts(events.map(({ kv }) => kv))).toEqual(['app/color=blue'])
})
