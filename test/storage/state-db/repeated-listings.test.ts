// Tests that repeated listings stay cheap while keys are written. Cost is the number of rows that the engine reads.
import { describe, expect, it, onTestFinished } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { ALL_KEYS, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { deletion, put } from '../../kv/replica.ts'
import { AppliedState, KV_OPTIONS } from './applied-state.ts'
import { memoryFixture, readsSynchronously, startupScanFinished, textOf, transfer } from './support.ts'

const KiB = 1_024
const PAGE = { reverse: false, itemsMax: 1_000, bytesMax: Infinity }
const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const keyOf = (prefix, nth) => `${prefix}${String(nth).padStart(4, '0')}`
const puts = (prefix, count, value = 'v'.repeat(100)) => times(count, (nth) => put(keyOf(prefix, nth), value))

async function openState(limits = {}) {
  const fixture = await memoryFixture()
  const meter = { rows: 0 }
  const open = fixture.store.open.bind(fixture.store)
  fixture.store.open = async (number, mode) => {
    const engine = await open(number, mode)
    for (const name of ['rows', 'getMany']) {
      const read = engine[name].bind(engine)
      engine[name] = async (...parameters) => {
        const found = await read(...parameters)
        meter.rows += Math.max(1, found.length)
        return found
      }
    }
    return engine
  }
  const states = await fixture.open({ ...KV_OPTIONS, ...limits })
  const state = new AppliedState(states)
  const { store } = state
  onTestFinished(() => states.current.close())
  await state.apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }])
  await startupScanFinished(store)

  /** Lists like a client: each page has its own view, and all have the revision of the first. */
  const costOf = async (prefix, { itemsMax = 1_000, betweenPages = async () => {} } = {}) => {
    const { revision } = store.meta
    let cost = 0
    for (let range = rangeOfPrefix(prefix); range !== undefined; await betweenPages()) {
      await store.drain()
      const before = meter.rows
      const view = store.openView()
      range = (await view.list({ ...PAGE, range, revision, itemsMax })).rest
      await view.close()
      cost += meter.rows - before
    }
    return cost
  }
  return { states, state, store, meter, costOf }
}

describe('a repeated listing', () => {
  it('reads nothing while the caches have its keys', async () => {
    const { state, costOf } = await openState()
    await state.apply(puts('a/', 1_000))
    expect(await costOf('a/')).toBe(0)
    expect(await costOf('a/01', { itemsMax: 7 })).toBe(0)
    await state.apply([put('a/0500', 'changed'), put('a/new', 'created'), deletion('a/0007')])
    expect(await costOf('a/')).toBe(0)
  })

  it('caches its records, also at an earlier revision while keys are written', async () => {
    const { state, store, costOf } = await openState({ cacheBytesMax: 1_024 * KiB })
    await state.apply(puts('a/', 1_000))
    await store.drain()
    expect(store.releaseCache()).toBe(true)
    const betweenPages = () => state.apply([put('a/0999', 'changed'), put('other', 'changed')])
    expect(await costOf('a/', { itemsMax: 100, betweenPages })).toBeGreaterThan(1_900)
    expect(await costOf('a/', { itemsMax: 100, betweenPages })).toBeLessThan(100)
  })

  it('becomes cheap in a full cache that writes keep turning over', async () => {
    const { state, costOf } = await openState({ cacheBytesMax: 256 * KiB })
    await state.apply([...puts('a/', 100), ...puts('b/', 5_000)])
    const costs = []
    for (let round = 0; round < 80; round++) {
      await state.apply(puts(`other/${round}/`, 200))
      costs.push(await costOf('a/'))
    }
    expect(costs[0]).toBeGreaterThanOrEqual(100)
    expect(Math.max(...costs.slice(60))).toBeLessThan(10)
  })
})

it('stays within the cache limit, and leaves most of it to the keys that are read', async () => {
  const cacheBytesMax = 256 * KiB
  const { state, store, costOf } = await openState({ cacheBytesMax, indexSpareBytes: 32 * KiB })
  for (let nth = 0; nth < 40; nth++) await state.apply(puts(`${nth}/`, 100))
  const hot = puts('hot/', 100).map(({ key }) => key)
  await state.apply(puts('hot/', 100))
  for (let nth = 0; nth < 80; nth++) {
    await costOf(`${nth % 40}/`)
    expect(hot.filter((key) => store.prefetch({ pointers: [key], records: [], ranges: [] }) !== undefined)).toEqual([])
    await state.apply([put('turn', '')])
    // The Bloom filter and the spare memory of the index are not part of the limit, and neither is the latest load.
    expect(store.stats().cacheBytes).toBeLessThanOrEqual((cacheBytesMax * 17) / 16 + (32 + 16) * KiB)
  }
  expect(readsSynchronously(store, 'turn')).toBe(true)
})

it('does not outlive the installation of a snapshot', async () => {
  const [leader, follower] = [await openState(), await openState()]
  for (const { state } of [leader, follower]) await state.apply(puts('a/', 10, 'old'))
  await follower.costOf('a/')
  await leader.state.apply(puts('a/', 10, 'new'))
  await leader.store.drain()
  await follower.states.install(await transfer(leader.store, follower.states))
  await follower.states.finishInstall()
  const view = follower.states.current.openView()
  const { items } = await view.list({ ...PAGE, range: ALL_KEYS, revision: view.revision })
  await view.close()
  expect(items.map(({ record }) => textOf(record))).toEqual(times(10, () => 'new'))
})
