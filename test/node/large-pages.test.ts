// A listing with a limit above that of one page joins several. Every count at a boundary gives the right page.
import { expect, it } from 'vitest'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { Listings } from '../../src/node/reads/listings.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { FakeHistory } from './fake-history.ts'

const PAGE = WIRE_LIMITS.pageEntriesMax
const nameOf = (at) => String(at).padStart(6, '0')

/** Lists `count` keys with values of `valueBytes`. Each read of the state takes `readMs`. */
async function list({ count, valueBytes = 0, readMs = 0, timeoutMs = 5_000 }, request) {
  const [clock, { store }] = [new VirtualClock(), new FakeHistory()]
  const value = Buffer.alloc(valueBytes)
  const view = store.openView()
  const read = async ({ range, itemsMax, bytesMax }) => {
    expect(itemsMax).toBeGreaterThan(0)
    clock.advance(readMs)
    const first = Number(range.from)
    const length = Math.min(itemsMax, count - first, Math.max(1, Math.floor(bytesMax / (6 + valueBytes))))
    const recordOf = (at) => ({ key: nameOf(first + at), value, contentType: '', lease: '', at: { revision: 1 } })
    const items = Array.from({ length }, (_, at) => ({ kind: 'record', record: recordOf(at) }))
    return { items, rest: first + length < count ? { from: nameOf(first + length), to: undefined } : undefined }
  }
  store.openView = () => ({ ...view, list: read })
  const port = {
    store,
    coordination: { timerTotals: { count: 0 } },
    fail: (error) => expect.unreachable(String(error)),
  }
  const listings = new Listings(clock, port, { confirm: (_, done) => done({ revision: 1 }) })
  const page = await new Promise((resolve) => listings.list({ range: ALL_KEYS, ...request }, { timeoutMs }, resolve))
  const { length } = page.items
  expect(page.items.every(({ entry }, at) => entry.key === nameOf(at))).toBe(true)
  expect([page.count, page.rest?.from]).toEqual([length, length < count ? nameOf(length) : undefined])
  return length
}

const SIZES = [PAGE, PAGE + 1, 2 * PAGE - 1, 2 * PAGE, 2 * PAGE + 1]

it.each(SIZES)('a limit of %i returns that many keys, or all', async (limit) => {
  for (const count of [0, ...SIZES]) expect(await list({ count }, { limit })).toBe(Math.min(count, limit))
})

it.each([0.4, 0.93, 1.7])('values that fill %d pages of bytes for each page of keys end the page', async (share) => {
  const valueBytes = Math.floor((share * LIMITS.pageBytesMax) / PAGE)
  const bytes = valueBytes * (await list({ count: 5 * PAGE, valueBytes }, { limit: 5 * PAGE }))
  expect(bytes).toBeLessThanOrEqual(LIMITS.pageBytesMax)
  expect(bytes).toBeGreaterThan(LIMITS.pageBytesMax / 2)
})

it.each([700, 60_000])('with a timeout of %i ms, only a page that may be partial ends early', async (timeoutMs) => {
  const dueMs = Math.min(LIMITS.partialPageMsMax, timeoutMs * LIMITS.partialPageTimeShare)
  const state = { count: 4 * PAGE, readMs: dueMs / 2, timeoutMs }
  expect(await list(state, { limit: 4 * PAGE, allowsPartialPage: true })).toBe(2 * PAGE)
  expect(await list(state, { limit: 4 * PAGE })).toBe(4 * PAGE)
})
