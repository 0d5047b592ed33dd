// Pages that end early. Together they list what a single page would, and a listing on a slow disk completes.
import { expect, it, onTestFinished } from 'vitest'
import { callNode } from '../../../src/api/call-node.ts'
import { ALL_KEYS, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { Listings } from '../../../src/node/reads/listings.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import { memoryFixture, restarted, textOf, Writer } from './support.ts'

const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const shown = (item) => (item.kind === 'prefix' ? item.prefix : `${item.record.key}=${textOf(item.record)}`)

/** What a listing of `content` must contain. */
function modelOf(content, { range, reverse, separator, matches }) {
  const keys = [...content.keys()]
    .filter((key) => key >= range.from && (range.to === undefined || key < range.to) && matches?.(key) !== false)
    .sort((a, b) => (a < b === reverse ? 1 : -1))
  const items = keys.map((key) => {
    const at = separator === undefined ? -1 : key.indexOf(separator.text)
    return at === -1 ? `${key}=${content.get(key)}` : key.slice(0, at + 1)
  })
  return [...new Set(items)]
}

it(`pages that end after any step list each item once, in order (SEED=${SEED})`, async () => {
  const prng = new Prng(casesOf('partial pages'))
  const fixture = await memoryFixture()
  const open = async () => (await fixture.open()).current
  let store = await open()
  onTestFinished(() => store.close())
  const content = new Map()
  const revisions = []
  let emptyPages = 0
  for (let round = 0; round < 20; round++) {
    const [group, first, isDeletion] = [prng.pick(['a', 'b/', 'c', 'd/', '\xff']), prng.below(100), prng.chance(1, 3)]
    const keys = times(prng.between(1, 400), (nth) => `${group}${1_000 + first + nth}${nth % 50 === 0 ? '/x' : ''}`)
    await new Writer(store).entry(keys.map((key) => [key, isDeletion ? undefined : Buffer.from(`v${round}`)]))
    for (const key of keys)
      if (isDeletion) content.delete(key)
      else content.set(key, `v${round}`)
    revisions.push([store.meta.revision, new Map(content)])
    if (prng.chance(1, 2)) await store.drain()
    if (prng.chance(1, 6)) store = await restarted(store, open)

    for (let listing = 0; listing < 6; listing++) {
      const [revision, listed] = prng.chance(1, 2) ? revisions.at(-1) : prng.pick(revisions)
      const query = {
        range: prng.pick([ALL_KEYS, ALL_KEYS, rangeOfPrefix(group), { from: 'a1100', to: 'd/1100' }]),
        revision,
        reverse: prng.chance(1, 3),
        itemsMax: prng.pick([20, 1_000]),
        bytesMax: Infinity,
        ...prng.pick([
          {},
          {},
          { separator: { text: prng.pick(['/', '\xff']), offset: 0 } },
          { matches: (key) => key.includes('7') },
        ]),
      }
      const odds = prng.pick([1, 2, 8])
      const items = []
      for (let { range } = query; range !== undefined;) {
        const view = store.openView()
        const page = await view.list({ ...query, range, isDue: () => prng.chance(1, odds) })
        await view.close()
        expect(page.rest).not.toEqual(range)
        if (page.items.length === 0 && page.rest !== undefined) emptyPages++
        items.push(...page.items.map(shown))
        range = page.rest
      }
      expect(items).toEqual(modelOf(listed, query))
    }
  }
  expect(emptyPages).toBeGreaterThan(0)
})

const KEYS = 1_500

/** A restarted store in which reading a record takes `readMs` of simulated time. */
async function slowStore(readMs) {
  const fixture = await memoryFixture()
  const first = (await fixture.open()).current
  await new Writer(first).entry(times(KEYS, (nth) => [`k${1_000 + nth}`, Buffer.from('v')]))
  await first.close()
  const clock = new VirtualClock()
  const open = fixture.store.open.bind(fixture.store)
  fixture.store.open = async (number, mode) => {
    const engine = await open(number, mode)
    const getMany = engine.getMany.bind(engine)
    engine.getMany = (keys) => {
      clock.stall(keys.length * readMs)
      return getMany(keys)
    }
    return engine
  }
  const store = (await fixture.open()).current
  onTestFinished(() => store.close())
  const confirm = (_options, done) => done({ revision: store.meta.revision, stalenessMs: undefined })
  const listings = new Listings(
    clock,
    { store, coordination: { timerTotals: { count: 0 } }, fail: () => {} },
    { confirm },
  )
  const page = (range, allowsPartialPage, timeoutMs) => {
    const request = { range, limit: 1_000, reverse: false, countOnly: false, allowsPartialPage }
    return callNode((done) => listings.list(request, { consistency: 'linearizable', timeoutMs }, done))
  }
  return { clock, page }
}

it.each([
  [150, 5_000],
  [150, 500],
  [20, 5_000],
])('with %i reads a second and a timeout of %i ms, only partial pages are in time', async (readsPerS, timeoutMs) => {
  const { clock, page } = await slowStore(1_000 / readsPerS)
  const keys = []
  for (let range = ALL_KEYS; range !== undefined;) {
    const startMs = clock.now()
    const { items, rest } = await page(range, true, timeoutMs)
    // After a third of its timeout, the client would send the request again.
    expect(clock.now() - startMs).toBeLessThan(timeoutMs / 3)
    keys.push(...items.map(({ entry }) => entry.key))
    range = rest
  }
  expect(keys).toEqual(times(KEYS, (nth) => `k${1_000 + nth}`))
  const cold = await slowStore(1_000 / readsPerS)
  expect((await cold.page(ALL_KEYS, false, timeoutMs)).items).toHaveLength(1_000)
  expect(cold.clock.now()).toBeGreaterThan(timeoutMs)
})

it('a page that may be partial is full if the disk is fast', async () => {
  const { page } = await slowStore(0.1)
  expect((await page(ALL_KEYS, true, 5_000)).items).toHaveLength(1_000)
})
