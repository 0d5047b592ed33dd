// Deletions with `prev_kv` of more keys than a native transaction can return.
import { afterEach, beforeAll, expect, it, vi } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { overloaded } from '../../../src/api/overload.ts'
import { Client } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { RequestContext } from '../../../src/node/request-context.ts'
import { Reservation } from '../../../src/server/budget/memory-budget.ts'
import { RangeScanner } from '../../../src/server/etcd/range-scan.ts'
import { CODE } from '../../../src/server/etcd/status.ts'
import { seedsOr } from '../../support/seed.ts'
import { bytes, openNode, under } from './harness.ts'

let node
let etcd
beforeAll(async () => {
  node = await openNode()
  etcd = node.open()
})
afterEach(() => vi.restoreAllMocks())

const ALL = under('k/')
const APPLIED = { code: CODE.failedPrecondition, message: expect.stringContaining('was applied') }
const keyOf = (nth) => bytes(`k/${String(nth).padStart(5, '0')}`)
const lines = (kvs) => kvs.map((kv) => Object.values(kv).join(' '))
const stored = async () => lines((await etcd.call('KV/Range', ALL)).kvs)
const count = async () => (await etcd.call('KV/Range', { ...ALL, count_only: true })).count
const deleteAll = (metadata?) => etcd.call('KV/DeleteRange', { ...ALL, prev_kv: true }, metadata)

async function fill(keys, valueBytes = 0) {
  await etcd.call('KV/DeleteRange', ALL)
  const puts = Array.from({ length: keys }, (_, nth) => ({
    request_put: { key: keyOf(nth), value: Buffer.alloc(valueBytes + (nth % 7), String(nth)) },
  }))
  const calls = []
  while (puts.length > 0) calls.push(etcd.call('KV/Txn', { success: puts.splice(0, 127) }))
  await Promise.all(calls)
}

it.each([
  [1_000, 0],
  [1_001, 0],
  [2_377, 2_003],
  [1_013, 9_001],
])('returns all %i entries of about %i bytes', async (keys, valueBytes) => {
  await fill(keys, valueBytes)
  const before = await stored()
  const scans = vi.spyOn(RangeScanner, 'open')
  const { deleted, prev_kvs } = await deleteAll()
  expect(scans.mock.calls.length > 0).toBe(keys > 1_000)
  expect([deleted, await count()]).toEqual([keys, 0])
  expect(lines(prev_kvs)).toEqual(before)
})

it(
  'returns 50,000 keys through the gateway, and names the command that deletes more',
  { timeout: 60_000 },
  async () => {
    await fill(50_001)
    await expect(deleteAll()).rejects.toThrow('quorate del --prefix')
    await etcd.call('KV/DeleteRange', { key: keyOf(17) })
    const body = JSON.stringify({ key: btoa('k/'), range_end: btoa('k0'), prev_kv: true })
    const response = await fetch(`http://127.0.0.1:${node.port}/v3/kv/deleterange`, { method: 'POST', body })
    expect((await response.json()).prev_kvs.length).toBe(50_000)
  },
)

it.each(seedsOr(8))('seed %i: overlapping deletions in a transaction return each entry once', async (seed) => {
  const prng = new Prng(`large deletions ${seed}`)
  await fill(2_311)
  const left = await stored()
  const [expected, failure] = [[], []]
  for (let step = 0; step < 7; step++) {
    const [from, length] = [prng.below(1_300), [1, 1, 37, 1_000, 1_001, 1_409][prng.below(6)]]
    const prev_kv = prng.below(4) > 0
    expected.push(prev_kv ? left.slice(from, from + length).filter(Boolean) : [])
    left.fill('', from, from + length)
    const range_end = length === 1 ? undefined : keyOf(from + length)
    const deletion = { request_delete_range: { key: keyOf(from), range_end, prev_kv } }
    failure.push(prng.below(2) === 0 ? deletion : { request_txn: { success: [deletion] } })
  }
  const success = [{ request_delete_range: { ...ALL, prev_kv: true } }]
  const { responses } = await etcd.call('KV/Txn', { compare: [{ key: keyOf(0) }], success, failure })
  const results = responses.map((one) => (one.response_txn?.responses[0] ?? one).response_delete_range)
  expect(results.map(({ prev_kvs }) => lines(prev_kvs))).toEqual(expected)
  expect(await stored()).toEqual(left.filter(Boolean))
})

it.each([
  [1_000, 1_001],
  [1_001, 1],
  [1_001, 0],
])('returns all entries of a range that changes from %i to %i keys after it was counted', async (counted, deleted) => {
  await fill(counted, 3)
  let before
  const write = vi.spyOn(RequestContext.prototype, 'write').mockImplementationOnce(function (...call) {
    void fill(deleted, 5).then(async () => {
      before = await stored()
      return this.write(...call)
    })
  })
  expect(lines((await deleteAll()).prev_kvs)).toEqual(before)
  // The audit trail lists the operations of the command.
  expect(write.mock.calls[0][0].success.map(({ op }) => op)).toEqual(['get', 'delete-range'])
})

it('says that the deletion was applied if its history has been compacted', async () => {
  await fill(1_001)
  vi.spyOn(RangeScanner, 'open').mockImplementationOnce(async (context, request, options) => {
    await etcd.call('KV/Compact', { revision: request.revision + 1 })
    return RangeScanner.open(context, request, options)
  })
  await expect(deleteAll()).rejects.toMatchObject(APPLIED)
  expect(await count()).toBe(0)
})

it('says that the deletion was applied if a read fails while the response is sent', async () => {
  await fill(1_001, 9_001)
  vi.spyOn(RangeScanner.prototype, 'reservedPages').mockImplementation(() => {
    throw new QuorateError('SHUTTING_DOWN', 'The node is stopping.')
  })
  await expect(deleteAll()).rejects.toMatchObject(APPLIED)
})

it('deletes nothing without the memory, or without the permission to read', async () => {
  await fill(1_001)
  vi.spyOn(Reservation.prototype, 'reserve').mockImplementationOnce((_, __, done) => done(overloaded('memory-budget')))
  await expect(deleteAll()).rejects.toMatchObject({ code: CODE.resourceExhausted })
  const endpoints = `http://127.0.0.1:${node.port}`
  await using anonymous = new Client({ endpoints })
  await using admin = new Client({ endpoints, token: (await anonymous.auth.init()).token })
  const roles = { writer: { grants: [{ prefix: 'k/', allow: ['write'] }] } }
  await admin.auth.change({ mode: 'enforce', roles, accounts: { shop: { roles: ['writer'] } } })
  const { token } = await admin.auth.createToken('shop')
  await expect(deleteAll({ token })).rejects.toMatchObject({ code: CODE.permissionDenied })
  await admin.auth.change({ mode: 'permissive' })
  expect(await count()).toBe(1_001)
})
