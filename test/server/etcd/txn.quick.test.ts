// KV.Txn over gRPC: comparisons, the response of each operation, and requests that are rejected before anything is
// written.
import { beforeAll, expect, it } from 'vitest'
import { bytes, openNode, texts, under } from './harness.ts'

let etcd
const txn = (request) => etcd.call('KV/Txn', request)
const put = (key, value = '', more = {}) => ({ request_put: { key: bytes(key), value: bytes(value), ...more } })
const get = (key, more = {}) => ({ request_range: { key: bytes(key), ...more } })
const find = (prefix, more = {}) => ({ request_range: { ...under(prefix), ...more } })
const value = async (key) => String((await etcd.call('KV/Range', { key: bytes(key) })).kvs[0]?.value)

beforeAll(async () => {
  const opened = await openNode()
  etcd = opened.open()
})

const EQUAL = 0
const GREATER = 1
const LESS = 2
const NOT_EQUAL = 3

it('compares each field of a key, with operands that default to zero', async () => {
  await txn({ success: [put('cmp/a', '1')] })
  const { kvs } = await etcd.call('KV/Range', { key: bytes('cmp/a') })
  const { mod_revision: revision } = kvs[0]
  const holds = async (compare) => (await txn({ compare: [{ key: bytes('cmp/a'), ...compare }] })).succeeded
  expect(await holds({ target: 0, result: EQUAL, version: 1 })).toBe(true)
  expect(await holds({ target: 0, result: EQUAL })).toBe(false)
  expect(await holds({ target: 1, result: GREATER })).toBe(true)
  expect(await holds({ target: 2, result: LESS, mod_revision: revision })).toBe(false)
  expect(await holds({ target: 3, result: NOT_EQUAL, value: bytes('2') })).toBe(true)
  expect(await holds({ target: 4, result: EQUAL })).toBe(true)
  expect(await holds({ key: bytes('cmp/none'), target: 1, result: EQUAL })).toBe(true)
  expect(await holds({ key: bytes('cmp/none'), target: 3, result: EQUAL, value: bytes('') })).toBe(false)
  expect(await holds({ ...under('cmp/'), target: 0, result: GREATER })).toBe(true)
})

it('runs one branch at one revision, and reports the revision in each nested response', async () => {
  const request = {
    compare: [{ key: bytes('t/a'), target: 1 }],
    success: [put('t/a', '1'), get('t/a'), { request_delete_range: { key: bytes('t/none') } }],
    failure: [put('t/a', '2', { prev_kv: true }), { request_txn: { success: [find('t/', { limit: 1 })] } }],
  }
  const first = await txn(request)
  const { revision } = first.header
  expect(first.succeeded).toBe(true)
  expect(first.responses).toMatchObject([
    { response_put: { header: { revision } } },
    { response_range: { header: { revision }, count: 1, kvs: [{ value: bytes('1'), mod_revision: revision }] } },
    { response_delete_range: { header: { revision }, deleted: 0 } },
  ])
  const second = await txn(request)
  expect(second).toMatchObject({
    succeeded: false,
    header: { revision: revision + 1 },
    responses: [
      { response_put: { prev_kv: { value: bytes('1') } } },
      { response_txn: { succeeded: true, responses: [{ response_range: { kvs: [{ value: bytes('2') }] } }] } },
    ],
  })
})

it('sees its own writes in sorted reads, as the lock recipes of client libraries require', async () => {
  for (const key of ['lock/b', 'lock/a']) await txn({ success: [put(key)] })
  const { responses } = await txn({
    success: [
      put('lock/c'),
      find('lock/', { sort_target: 2, sort_order: 1, limit: 1 }),
      find('lock/', { count_only: true }),
    ],
  })
  expect(responses[1].response_range).toMatchObject({ count: 3, more: true, kvs: [{ key: bytes('lock/b') }] })
  expect(responses[2].response_range).toMatchObject({ count: 3, kvs: [] })
  const last = await txn({ success: [put('lock/d'), find('lock/', { sort_order: 2, limit: 2 })] })
  expect(texts(last.responses[1].response_range.kvs)).toEqual(['lock/d=', 'lock/c='])
})

it('keeps the value or the lease of a key', async () => {
  const { ID: lease } = await etcd.call('Lease/LeaseGrant', { TTL: 60 })
  await txn({ success: [put('keep/a', 'value', { lease }), put('keep/b', 'value', { lease })] })
  const keeping = {
    success: [
      put('keep/a', '', { ignore_value: true, prev_kv: true }),
      put('keep/b', 'new', { ignore_lease: true }),
      find('keep/', { sort_target: 4, sort_order: 2 }),
    ],
  }
  const { responses } = await txn(keeping)
  expect(responses[0].response_put.prev_kv).toMatchObject({ value: bytes('value'), lease })
  expect(responses[2].response_range.kvs).toMatchObject([
    { key: bytes('keep/a'), value: bytes('value'), lease: '0000000000000000', version: 2 },
    { key: bytes('keep/b'), value: bytes('new'), lease, version: 2 },
  ])
  const both = 'etcdserver: value is provided'
  await expect(txn({ success: [put('keep/a', 'x', { ignore_value: true })] })).rejects.toThrow(both)
  const missing = txn({ success: [put('keep/none', '', { ignore_value: true })] })
  await expect(missing).rejects.toMatchObject({ code: 3, message: 'etcdserver: key not found' })
})

it('serves a read-only transaction at one revision without changing the store', async () => {
  const { header } = await txn({ success: [put('read/a', '1')] })
  await txn({ success: [put('read/a', '2')] })
  const { responses } = await txn({ success: [get('read/a', { revision: header.revision }), get('read/a')] })
  expect(responses.map(({ response_range: found }) => String(found.kvs[0].value))).toEqual(['1', '2'])
})

it('evaluates the comparisons of a transaction that only reads', async () => {
  const compare = [{ key: bytes('absent'), result: GREATER }]
  expect(await txn({ compare, success: [get('absent')] })).toMatchObject({ succeeded: false, responses: [] })
})

it('deletes a range and returns its entries', async () => {
  await txn({ success: [put('gone/a', '1'), put('gone/b', '2')] })
  const remove = { request_delete_range: { ...under('gone/'), prev_kv: true } }
  const { responses } = await txn({ success: [put('other'), remove] })
  const { deleted, prev_kvs } = responses[1].response_delete_range
  expect([deleted, texts(prev_kvs)]).toEqual([2, ['gone/a=1', 'gone/b=2']])
})

it('rejects duplicate keys and too many operations', async () => {
  const twice = 'etcdserver: duplicate key given in txn request'
  await expect(txn({ success: [put('a'), put('a')] })).rejects.toMatchObject({ code: 3, message: twice })
  const remove = { request_delete_range: under('a') }
  await expect(txn({ success: [put('a1'), { request_txn: { failure: [remove] } }] })).rejects.toThrow(twice)
  await txn({ success: [put('a')], failure: [put('a')] })
  await expect(txn({ success: [get('a')], failure: [put('a'), put('a')] })).rejects.toThrow(twice)
  const many = (count) => Array.from({ length: count }, (_, at) => put(`many/${at}`))
  await txn({ success: many(128), failure: many(128) })
  const tooMany = 'etcdserver: too many operations in txn request'
  await expect(txn({ success: many(129) })).rejects.toThrow(tooMany)
  await expect(txn({ success: [{ request_txn: { failure: many(129) } }] })).rejects.toThrow(tooMany)
})

it('writes nothing if any operation cannot be executed', async () => {
  await txn({ success: [put('whole', 'before')] })
  const refused = [
    put('x', '', { ignore_value: true }),
    put('x', '', { ignore_lease: true }),
    get('x', { revision: 1 }),
    put('x', '', { lease: '0000000000000123' }),
    { request_put: { value: bytes('no key') } },
    {},
  ]
  for (const operation of refused)
    await expect(txn({ success: [put('whole', 'after'), operation] })).rejects.toHaveProperty('code')
  await expect(
    txn({ compare: [{ key: bytes('whole'), target: 9 }], success: [put('whole', 'after')] }),
  ).rejects.toThrow()
  for (let from = 0; from < 1_001; from += 91)
    await txn({ success: Array.from({ length: 91 }, (_, at) => put(`big/${from + at}`)) })
  for (const tooLarge of [find('big/'), find('big/', { sort_target: 2 })])
    await expect(txn({ success: [put('whole', 'after'), tooLarge] })).rejects.toMatchObject({ code: 3 })
  await expect(txn({ compare: [{}], success: [put('whole', 'after')] })).rejects.toThrow('key is not provided')
  expect(await value('whole')).toBe('before')
  const oldest = await txn({ success: [put('whole', 'after'), find('big/', { sort_target: 2, limit: 1 })] })
  expect(oldest.responses[1].response_range).toMatchObject({ count: 1_001, more: true, kvs: [{ key: bytes('big/0') }] })
})

it('compares with any int64, as the STM of the Go client does', async () => {
  const key = bytes('int64')
  await etcd.call('KV/Put', { key })
  const holds = async (result, target, operand) =>
    (await etcd.call('KV/Txn', { compare: [{ key, result, target, ...operand }] })).succeeded
  const byOperator = (target, operand) => Promise.all([0, 1, 2, 3].map((result) => holds(result, target, operand)))
  // Equal, greater, less, not equal.
  for (const [target, field] of ['version', 'create_revision', 'mod_revision'].entries()) {
    expect(await byOperator(target, { [field]: 2 ** 62 })).toEqual([false, false, true, true])
    expect(await byOperator(target, { [field]: -1 })).toEqual([false, true, false, true])
  }
  expect(await byOperator(4, { lease: 'f'.repeat(16) })).toEqual([false, true, false, true])
  const bounded = { key, range_end: bytes('int65'), max_mod_revision: 2 ** 62, limit: 1 }
  const { responses } = await etcd.call('KV/Txn', { compare: [{ key }], failure: [{ request_range: bounded }] })
  expect(responses[0].response_range.kvs).toHaveLength(1)
})

it('reports for each operation the revision that it saw', async () => {
  const key = bytes('inner')
  const [read, remove] = [{ request_range: { key } }, { request_delete_range: { key: bytes('inner-missing') } }]
  const nested = { request_txn: { success: [read, { request_put: { key } }, read] } }
  const { header, responses } = await etcd.call('KV/Txn', { success: [read, remove, nested, read] })
  const flat = responses.flatMap((one) => one.response_txn?.responses ?? one)
  const revisions = flat.map((one) => Object.values(one).find(Boolean).header.revision - header.revision)
  expect(revisions).toEqual([-1, -1, -1, 0, 0, 0])
  const deleting = await txn({ success: [read, { request_delete_range: { key } }] })
  expect(deleting.responses).toMatchObject([
    { response_range: { header: { revision: header.revision } } },
    { response_delete_range: { header: { revision: header.revision + 1 } } },
  ])
})
