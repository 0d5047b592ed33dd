// Calls that are interrupted between their steps, by a compaction or by a full memory budget, against a real node.
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { BUDGET_LIMITS } from '../../../src/server/budget/limits.ts'
import { MemoryBudget, Reservation } from '../../../src/server/budget/memory-budget.ts'
import { Listings } from '../../../src/node/reads/listings.ts'
import { bytes, openNode, texts, under } from './harness.ts'

const MiB = 1_048_576
// A small budget, so that a few values exceed it.
Object.assign(BUDGET_LIMITS, { bytesMax: MiB })
const etcd = (await openNode()).open()
const put = async (key, value) => (await etcd.call('KV/Put', { key: bytes(key), value: bytes(value) })).header.revision

afterEach(() => vi.restoreAllMocks())

/** Writes the key and compacts the history just before the node next counts a range. */
function compactBeforeCount(key) {
  const compact = async () => etcd.call('KV/Compact', { revision: await put(key, 'new') })
  const spy = vi.spyOn(Listings.prototype, 'list')
  const intercept = function (request, ...rest) {
    if (request.countOnly) void compact().then(() => this.list(request, ...rest))
    else {
      this.list(request, ...rest)
      spy.mockImplementationOnce(intercept)
    }
  }
  spy.mockImplementationOnce(intercept)
}

it.each([
  ['one page', 'page/', {}],
  ['a filter', 'scan/', { min_mod_revision: 1 }],
])('reports a compaction during a limited range with %s only if it names a revision', async (_name, prefix, more) => {
  for (const name of ['b', 'c']) await put(prefix + name, 'old')
  const request = { ...under(prefix), limit: 1, ...more }
  compactBeforeCount(`${prefix}a`)
  const { kvs, count, header } = await etcd.call('KV/Range', request)
  expect([texts(kvs), count]).toEqual([[`${prefix}a=new`], 3])

  compactBeforeCount(`${prefix}a`)
  await expect(etcd.call('KV/Range', { ...request, revision: header.revision })).rejects.toThrow('has been compacted')
})

async function openWatch(request) {
  const call = etcd.stream('Watch/Watch')
  onTestFinished(() => call.stream.close())
  call.send({ create_request: request })
  expect(await call.next()).toMatchObject({ created: true, canceled: false })
  return call
}

it('releases the memory that a watch has waited for', async () => {
  const account = vi.spyOn(MemoryBudget.prototype, 'account')
  const revision = await put('waited', 'x'.repeat(30_000))
  const [budget] = account.mock.contexts
  const others = new Reservation(budget, { disconnect: () => {} })
  others.charge(BUDGET_LIMITS.bytesMax + BUDGET_LIMITS.smallHeadroomBytes)
  const call = await openWatch({ key: bytes('waited'), start_revision: revision })
  await expect.poll(() => budget.waitingCount).toBe(1)
  others.close()
  expect((await call.next()).events).toMatchObject([{ kv: { mod_revision: revision } }])
  await expect.poll(() => budget.usedBytes).toBe(0)
})

it('delivers a revision whose events exceed the whole budget', async () => {
  for (let nth = 0; nth < 4; nth++) await put(`large/${nth}`, 'x'.repeat(300_000))
  const call = await openWatch({ ...under('large/'), prev_kv: true })
  await etcd.call('KV/DeleteRange', under('large/'))
  await expect.poll(() => call.heard[0]?.events.length).toBe(4)
})
