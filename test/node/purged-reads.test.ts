// A read at a past revision never returns a purged value, and still returns every other one.
import { expect, it } from 'vitest'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { Listings } from '../../src/node/reads/listings.ts'
import { erasedIfPurged, unlessPurged, withoutPurged } from '../../src/node/reads/purged.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { FakeHistory } from './fake-history.ts'

const recordOf = (key, revision) => ({ key, at: { revision, sub: 0 }, value: Buffer.from('secret') })
/** The values of `a` were purged up to the first change in revision 10. */
const purges = {
  lastIndex: 1,
  of: ({ key, at }) => (key === 'a' && at.revision <= 10 ? { before: { revision: 10, sub: 1 } } : undefined),
}
const compactedBelow = (revision) =>
  expect.objectContaining({ code: 'COMPACTED', details: { compactRevision: revision, purgedBelow: revision } })

it('a purged record names the first revision at which its key can be read', () => {
  for (const record of [undefined, recordOf('a', 11), recordOf('b', 3)])
    expect(unlessPurged(purges, record)).toBe(record)
  expect(() => unlessPurged(purges, recordOf('a', 3))).toThrow(compactedBelow(10))
  expect(() => unlessPurged(purges, recordOf('a', 10))).toThrow(compactedBelow(11))
})

it('a page with a purged value can list only its keys', () => {
  const others = [{ kind: 'prefix', prefix: 'a' }, { kind: 'encoded' }, { kind: 'record', record: recordOf('b', 3) }]
  const page = (...items) => ({ items: [...others, ...items], rest: { from: 'c' } })
  const purged = { kind: 'record', record: recordOf('a', 3) }
  expect(withoutPurged(purges, page(), false)).toEqual(page())
  expect(() => withoutPurged(purges, page(purged), false)).toThrow(compactedBelow(10))
  const emptied = { ...purged, record: { ...purged.record, value: expect.objectContaining({ length: 0 }) } }
  expect(withoutPurged(purges, page(purged), true)).toEqual(page(emptied))
})

it('the history keeps a purged change without its value or size', () => {
  const change = { ...recordOf('a', 3), bytes: 6 }
  expect(erasedIfPurged(purges, change)).toEqual({ ...change, isErased: true, bytes: 0, value: undefined })
  for (const other of [{ ...change, isDeletion: true }, recordOf('a', 11)])
    expect(erasedIfPurged(purges, other)).toBe(other)
})

it.each([undefined, false, true])('a listing with keysOnly %s never returns a purged value', async (keysOnly) => {
  const history = new FakeHistory()
  history.change(['a', 'secret'])
  const { store } = history
  const view = store.openView()
  store.openView = () => ({ ...view, purges })
  const port = {
    store,
    coordination: { timerTotals: { count: 0 } },
    fail: (error) => expect.unreachable(String(error)),
  }
  const listings = new Listings(new VirtualClock(), port, { confirm: (_, done) => done({ revision: 2 }) })
  const request = { range: ALL_KEYS, limit: 10, keysOnly }
  const page = await new Promise((resolve) => listings.list(request, { timeoutMs: 5_000 }, resolve))
  expect(page.code ?? page.items[0].entry.value.length).toBe(keysOnly === true ? 0 : 'COMPACTED')
})
