// KV.Range, Put, DeleteRange and Compact over gRPC, checked against the documented and observed behaviour of etcd.
import { beforeAll, expect, it } from 'vitest'
import { bytes, openNode, texts, under } from './harness.ts'

let node
let etcd
const put = (key, value, more = {}) => etcd.call('KV/Put', { key: bytes(key), value: bytes(value), ...more })
const get = (key, more = {}) => etcd.call('KV/Range', { key: bytes(key), ...more })
const remove = (request) => etcd.call('KV/DeleteRange', request)
const find = (prefix, more = {}) => etcd.call('KV/Range', { ...under(prefix), ...more })

beforeAll(async () => {
  node = await openNode()
  etcd = node.open()
  await etcd.call('KV/Put', { key: bytes('first'), value: bytes('') })
})

it('puts and gets a key, with the cluster, member, revision and term in each header', async () => {
  const { header } = await put('one/a', '1')
  expect(await put('one/a', '2', { prev_kv: true })).toMatchObject({
    header: { revision: header.revision + 1 },
    prev_kv: { key: bytes('one/a'), value: bytes('1'), version: 1, create_revision: header.revision },
  })
  const found = await get('one/a')
  expect(found).toMatchObject({ count: 1, more: false, kvs: [{ value: bytes('2'), version: 2 }] })
  expect(found.header).toEqual({ ...header, revision: header.revision + 1 })
  expect(header.cluster_id).toMatch(/^(?!0{16})[0-9a-f]{16}$/)
  expect(header.member_id).toMatch(/^(?!0{16})[0-9a-f]{16}$/)
  expect(header.raft_term).toBeGreaterThan(0)
  expect(await get('one/none')).toMatchObject({ count: 0, kvs: [] })
})

it('limits a range, counts all of it, and reads across storage pages', async () => {
  for (let from = 0; from < 1_100; from += 100) {
    const success = Array.from({ length: 100 }, (_, at) => ({
      request_put: { key: bytes(`many/${1_000 + from + at}`), value: bytes('x') },
    }))
    await etcd.call('KV/Txn', { success })
  }
  expect(await find('many/', { limit: 2 })).toMatchObject({ count: 1_100, more: true, kvs: [{}, {}] })
  const most = await find('many/', { limit: 1_050 })
  expect([most.kvs.length, most.more, most.count]).toEqual([1_050, true, 1_100])
  const all = await find('many/')
  expect([all.kvs.length, all.more, all.count]).toEqual([1_100, false, 1_100])
  expect(await find('many/', { count_only: true, limit: 3 })).toMatchObject({ count: 1_100, kvs: [], more: false })
  const last = await find('many/', { limit: 1, sort_order: 2, keys_only: true })
  expect(last.kvs).toMatchObject([{ key: bytes('many/2099'), value: bytes('') }])
})

it('treats a zero byte as an open end, and returns nothing for an end that is not above the key', async () => {
  await put('zz/1', '1')
  await put('zz/2', '2')
  expect(texts((await get('zz/1', { range_end: bytes('\0') })).kvs)).toEqual(['zz/1=1', 'zz/2=2'])
  expect(await get('zz/2', { range_end: bytes('zz/1') })).toMatchObject({ count: 0, kvs: [] })
  const everything = await get('\0', { range_end: bytes('\0'), count_only: true })
  expect(everything.count).toBeGreaterThan(2)
})

it('sorts by each field, filters by revision, and applies the limit last', async () => {
  const revisions = []
  for (const [key, value] of [
    ['sort/b', '2'],
    ['sort/c', '1'],
    ['sort/a', '3'],
    ['sort/c', '0'],
  ])
    revisions.push((await put(key, value)).header.revision)
  const order = async (more) => (await find('sort/', more)).kvs.map(({ key }) => String(key).at(-1)).join('')
  expect(await order({})).toBe('abc')
  expect(await order({ sort_order: 2 })).toBe('cba')
  expect(await order({ sort_target: 1, sort_order: 2 })).toBe('cab')
  expect(await order({ sort_target: 2 })).toBe('bca')
  expect(await order({ sort_target: 3, sort_order: 1 })).toBe('bac')
  expect(await order({ sort_target: 4, sort_order: 2 })).toBe('abc')
  expect(await order({ sort_target: 2, limit: 1 })).toBe('b')
  expect(await order({ min_mod_revision: revisions[2] })).toBe('ac')
  expect(await order({ max_mod_revision: revisions[2] })).toBe('ab')
  expect(await order({ min_create_revision: revisions[1], max_create_revision: revisions[1] })).toBe('c')
  const cut = await find('sort/', { min_mod_revision: revisions[2], limit: 1 })
  expect([cut.kvs.length, cut.more, cut.count]).toEqual([1, true, 3])
})

it('reads past revisions until they are compacted, and rejects future ones', async () => {
  const { revision } = (await put('past/a', '1')).header
  await put('past/a', '2')
  expect((await get('past/a', { revision })).kvs[0].value).toEqual(bytes('1'))
  expect(texts((await find('past/', { revision })).kvs)).toEqual(['past/a=1'])
  const future = { code: 11, message: 'etcdserver: mvcc: required revision is a future revision' }
  await expect(get('past/a', { revision: 1e9 })).rejects.toMatchObject(future)
  await expect(find('past/', { revision: 1e9 })).rejects.toMatchObject(future)
  await expect(etcd.call('KV/Compact', { revision: 1e9 })).rejects.toMatchObject(future)
  await etcd.call('KV/Compact', { revision: revision + 1 })
  const compacted = { code: 11, message: 'etcdserver: mvcc: required revision has been compacted' }
  await expect(get('past/a', { revision })).rejects.toMatchObject(compacted)
  await expect(find('past/', { revision })).rejects.toMatchObject(compacted)
  await expect(etcd.call('KV/Compact', { revision })).rejects.toMatchObject(compacted)
})

it('honours ignore_value and ignore_lease', async () => {
  const { ID: lease } = await etcd.call('Lease/LeaseGrant', { TTL: 100 })
  await put('keep/a', '1')
  await etcd.call('KV/Put', { key: bytes('keep/a'), ignore_value: true, lease })
  expect((await get('keep/a')).kvs).toMatchObject([{ value: bytes('1'), lease, version: 2 }])
  const kept = await put('keep/a', '2', { ignore_lease: true, prev_kv: true })
  expect(kept.prev_kv).toMatchObject({ value: bytes('1'), lease })
  expect((await get('keep/a')).kvs).toMatchObject([{ value: bytes('2'), lease }])
  await put('keep/a', '3')
  expect((await get('keep/a')).kvs).toMatchObject([{ lease: '0000000000000000' }])
  await expect(put('keep/a', '4', { ignore_value: true })).rejects.toThrow('etcdserver: value is provided')
  await expect(put('keep/a', '4', { ignore_lease: true, lease })).rejects.toThrow('etcdserver: lease is provided')
  await expect(put('keep/none', '', { ignore_value: true })).rejects.toThrow('etcdserver: key not found')
})

it('loses no concurrent put with ignore_lease', async () => {
  await put('race', '0')
  const before = (await get('race')).kvs[0].version
  await Promise.all(Array.from({ length: 20 }, (_, at) => put('race', String(at), { ignore_lease: true })))
  expect((await get('race')).kvs[0].version).toBe(before + 20)
})

it('deletes a key or a range, and returns the previous entries', async () => {
  for (const key of ['del/a', 'del/b', 'del/c']) await put(key, key.at(-1))
  expect(await remove({ key: bytes('del/a'), prev_kv: true })).toMatchObject({
    deleted: 1,
    prev_kvs: [{ value: bytes('a') }],
  })
  const all = await remove({ ...under('del/'), prev_kv: true })
  expect([all.deleted, texts(all.prev_kvs)]).toEqual([2, ['del/b=b', 'del/c=c']])
  const none = await remove(under('del/'))
  expect(none).toMatchObject({ deleted: 0, header: { revision: all.header.revision }, prev_kvs: [] })
})

it('rejects a missing key, an unknown lease and an oversized value', async () => {
  await expect(get('')).rejects.toMatchObject({ code: 3, message: 'etcdserver: key is not provided' })
  await expect(put('', 'x')).rejects.toThrow('etcdserver: key is not provided')
  const unknown = put('a', 'x', { lease: '0000000000000123' })
  await expect(unknown).rejects.toMatchObject({ code: 5, message: 'etcdserver: requested lease not found' })
  await expect(put('a', 'x'.repeat(1_572_865))).rejects.toThrow('etcdserver: request is too large')
  const largest = 'x'.repeat(1_572_864)
  await put('large', largest)
  expect(String((await get('large')).kvs[0].value)).toBe(largest)
})

const metrics = async () => (await fetch(`http://127.0.0.1:${node.port}/metrics`)).text()
const logBytes = async () => Number(/^quorate_log_bytes (\d+)/m.exec(await metrics())[1])

it('does not copy the stored value into the log for ignore_value', async () => {
  await put('kept', 'x'.repeat(1_000_000))
  const before = await logBytes()
  for (let count = 0; count < 40; count++) await put('kept', '', { ignore_value: true })
  expect((await logBytes()) - before).toBeLessThan(20_000_000)
})
