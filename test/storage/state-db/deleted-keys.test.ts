// Tests that reads of a range cost what is live, and that skipping deleted keys never changes a result. Cost is the
// number of rows that the engine reads or steps over.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { isInRange, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { Prng } from '../../../src/lib/prng.ts'
import type { StateView } from '../../../src/node/ports.ts'
import { firstIndex } from '../../../src/lib/first-index.ts'
import { pointerRange } from '../../../src/storage/state-db/format/keys.ts'
import { PointerIndex } from '../../../src/storage/state-db/pointers/pointer-index.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { pagesOf } from '../../system/simulation/index-checker.ts'
import { levelFixture, memoryFixture, realClock, startupScanFinished, transfer, until, Writer } from './support.ts'

const CASES = casesOf('20261228')
const VALUE = Buffer.from('x')
const DELETED = 6_000
/** The cost of a read that finds a few keys: a chunk at each end of its range. */
const CHEAP = 100
const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const job = (nth, prefix = 'jobs/') => `${prefix}${String(nth).padStart(7, '0')}`
const puts = (keys) => keys.map((key) => [key, VALUE])
const deletions = (keys) => keys.map((key) => [key, undefined])
const lowerBound = (keys, key) => firstIndex(keys, (other: string) => other >= key)
const textOf = (bytes) => Buffer.from(bytes).toString('latin1')

/**
 * Counts the pointers read from a memory store. Like LevelDB, the engine steps over every removed row up to the next
 * existing one, even beyond the range.
 */
async function meteredFixture(schedule?) {
  const fixture = await memoryFixture(schedule)
  const meter = { rows: 0, removed: [] as string[], pauses: new Set() }
  const after = (delayMs, callback) => {
    const timer = realClock.after(delayMs, () => (meter.pauses.delete(timer), callback()))
    // History removal sets a timer of a minute.
    if (delayMs < 60_000) meter.pauses.add(timer)
    return { cancel: () => (meter.pauses.delete(timer), timer.cancel()) }
  }
  const all = pointerRange({ from: '', to: undefined })
  const open = fixture.store.open.bind(fixture.store)
  fixture.store.open = async (number, mode) => {
    const engine = await open(number, mode)
    const [rows, getMany, batch] = [engine.rows.bind(engine), engine.getMany.bind(engine), engine.batch.bind(engine)]
    const nearest = async (range, otherwise) => textOf((await rows({ ...all, ...range }, 1))[0]?.[0] ?? otherwise)
    engine.rows = async (range, rowsMax) => {
      const found = await rows(range, rowsMax)
      if (range.gte[0] !== all.gte[0]) return found
      meter.rows += found.length
      if (meter.removed.length === 0) return found
      const last = found.length === rowsMax ? textOf(found.at(-1)![0]) : undefined
      const low = range.isReverse ? (last ?? (await nearest({ lt: range.gte, isReverse: true }, all.gte))) : undefined
      const high = (range.isReverse ? undefined : last) ?? (await nearest({ gte: range.lt }, all.lt))
      const skipped = lowerBound(meter.removed, high) - lowerBound(meter.removed, low ?? textOf(range.gte))
      meter.rows += skipped
      return found
    }
    engine.getMany = (keys) => {
      meter.rows += keys.filter((key) => key[0] === all.gte[0]).length
      return getMany(keys)
    }
    engine.batch = () => {
      const made = batch()
      const remove = made.delete.bind(made)
      made.delete = (key) => {
        if (key[0] === all.gte[0]) meter.removed.splice(lowerBound(meter.removed, textOf(key)), 0, textOf(key))
        remove(key)
      }
      return made
    }
    return engine
  }
  const costOf = async (work) => {
    const before = meter.rows
    await work()
    return meter.rows - before
  }
  const clock = { ...realClock, after }
  return { ...fixture, meter, costOf, open: (options = {}) => fixture.open({ clock, ...options }) }
}

async function listed(view, range, { revision = view.revision, reverse = false, itemsMax = 1_000, ...more } = {}) {
  const keys: string[] = []
  for (let rest = range; rest !== undefined;) {
    const page = await view.list({ range: rest, revision, reverse, keysOnly: true, itemsMax, bytesMax: 1e6, ...more })
    keys.push(...page.items.map((item) => item.record?.key ?? item.prefix))
    rest = page.rest
  }
  return keys
}

async function applyReads(store, range, keysMax, reverse = false) {
  const read = { range, reverse, keysMax }
  await store.prefetch({ pointers: [], records: [], ranges: [read] })
  return store.keysOf(read)
}

const inView = (read) => async (store, range) => {
  const view = store.openView()
  try {
    return await read(view, range)
  } finally {
    await view.close()
  }
}

/** Every kind of reader. Each returns the number of live keys. */
const READERS = {
  apply: async (store, range) => (await applyReads(store, range, 1_000)).length,
  'apply in reverse': async (store, range) => (await applyReads(store, range, 1_000, true)).length,
  listing: inView(async (view, range) => (await listed(view, range)).length),
  'listing in reverse': inView(async (view, range) => (await listed(view, range, { reverse: true })).length),
  pages: inView(async (view, range) => (await listed(view, range, { itemsMax: 2, keysOnly: true })).length),
  search: inView(async (view, range) => (await listed(view, range, { matches: () => true })).length),
  count: inView((view, range) => view.count(range, view.revision)),
}

async function writeAndDelete(store, keys, kept: string[] = []) {
  const writer = new Writer(store)
  await writer.txn(puts([...keys, ...kept]))
  for (let from = 0; from < keys.length; from += 500) await writer.txn(deletions(keys.slice(from, from + 500)))
  await store.drain()
}

async function removeHistory(store, meter, count) {
  const writer = new Writer(store)
  await writer.entry(puts(['~']))
  writer.compact(store.meta.revision)
  await until(() => meter.removed.length >= count)
  await store.drain()
}

/** Waits until no background work is paused or reading. The engine itself completes every call within one turn. */
async function settled(meter, awaitsPauses = true) {
  let [quietTurns, rows] = [0, -1]
  await until(() => {
    quietTurns = rows === meter.rows && (!awaitsPauses || meter.pauses.size === 0) ? quietTurns + 1 : 0
    rows = meter.rows
    return quietTurns === 10
  })
}

const JOBS = rangeOfPrefix('jobs/')
const SCATTERED = times(5, (nth) => `${job(nth * 1_111)}+`)

describe.each(['kept', 'removed'])('with the history of deleted keys %s', (history) => {
  async function emptied(keys = times(DELETED, job), kept = SCATTERED) {
    const fixture = await meteredFixture()
    const { current: store } = await fixture.open()
    await writeAndDelete(store, keys, kept)
    if (history === 'removed') await removeHistory(store, fixture.meter, keys.length)
    return { ...fixture, store }
  }

  it('every reader costs what is live, also after a restart and in a received state', async () => {
    const { store: first, meter, costOf, open } = await emptied()
    const check = async (store) => {
      await settled(meter)
      for (const [name, read] of Object.entries(READERS)) {
        const cost = await costOf(async () => expect(await read(store, JOBS), name).toBe(SCATTERED.length))
        expect(cost, name).toBeLessThan(CHEAP)
      }
    }
    await READERS.apply(first, JOBS)
    await check(first)
    await first.close()
    const storage = await open()
    await startupScanFinished(storage.current)
    await check(storage.current)

    const other = await meteredFixture()
    const receiver = await other.open()
    const received = await transfer(storage.current, receiver)
    await receiver.install(received)
    await receiver.finishInstall()
    await startupScanFinished(receiver.current)
    expect(await other.costOf(() => READERS.apply(receiver.current, JOBS))).toBeLessThan(CHEAP)
    await receiver.current.close()
    await storage.current.close()
  })

  it('a queue stays cheap to peek while jobs are added and consumed', async () => {
    const { store, meter, costOf } = await emptied(undefined, [])
    await READERS.apply(store, JOBS)
    await settled(meter)
    const writer = new Writer(store)
    await writer.txn(puts(times(600, (nth) => job(DELETED + nth))))
    for (let head = DELETED; head < 2 * DELETED; head += 20) {
      await writer.txn([...deletions(times(20, (n) => job(head + n))), ...puts(times(20, (n) => job(head + 600 + n)))])
      if (head % 200 === 0) await store.drain()
      const cost = await costOf(async () => expect(await applyReads(store, JOBS, 1)).toEqual([job(head + 20)]))
      expect(cost).toBeLessThan(CHEAP)
    }
    await store.close()
  })

  it('a lock with random names stays cheap, also for a view that was opened many holders ago', async () => {
    const prng = new Prng(`${CASES}/holders`)
    const { store, meter, costOf } = await emptied(undefined, [])
    await READERS.apply(store, JOBS)
    await settled(meter)
    const writer = new Writer(store)
    await writer.entry(puts(SCATTERED))
    const view = store.openView()
    for (let round = 0; round < 150; round++) {
      const holders = times(50, (nth) => `${job(prng.below(DELETED))}/${round}/${nth}`)
      await writer.txn(puts(holders))
      await writer.txn(deletions(holders))
      if (round % 10 === 0) await store.drain()
      expect(await costOf(async () => expect(await applyReads(store, JOBS, 10)).toEqual(SCATTERED))).toBeLessThan(CHEAP)
    }
    // The view also looks up the later holders, but none of the earlier ones.
    const cost = await costOf(async () => expect(await listed(view, JOBS)).toEqual(SCATTERED))
    expect(cost).toBeLessThan(150 * 50 + CHEAP)
    await store.close()
  })

  it('many emptied prefixes, their parent and their neighbours are cheap', async () => {
    const prefixes = times(150, (nth) => `${job(nth, 'locks/')}/`)
    const keys = prefixes.flatMap((prefix) => times(40, (nth) => job(nth, prefix)))
    const { store, meter, costOf } = await emptied(keys, ['a/1'])
    const ranges = [...prefixes, 'locks/', 'a/', 'b/', 'locks/0000070+'].map(rangeOfPrefix)
    for (const range of ranges) await READERS.apply(store, range)
    await settled(meter)
    for (const range of ranges) expect(await costOf(() => READERS.listing(store, range))).toBeLessThan(CHEAP)
    await store.close()
  })
})

describe('the first read of an emptied range', () => {
  it('is cheap, also in ranges that take turns', async () => {
    const { open, meter, costOf } = await meteredFixture()
    const { current: store } = await open()
    const prefixes = ['a/', 'jobs/']
    const keys = times(DELETED, (nth) => job(nth, prefixes[nth % 2]))
    await writeAndDelete(store, keys, [...SCATTERED, ...times(1_000, (nth) => job(nth, 'between/'))])
    await settled(meter)
    for (const range of prefixes.map(rangeOfPrefix))
      expect(await costOf(() => READERS.apply(store, range))).toBeLessThan(3 * CHEAP)
    await store.close()
  })

  it('reads full chunks, whatever its limit', async () => {
    let calls = 0
    const fixture = await memoryFixture((_kind, work) => Promise.resolve(calls++).then(work))
    const { current: store } = await fixture.open({ indexSpareBytes: 0, cacheBytesMax: 0 })
    await writeAndDelete(store, times(1_000, job), [job(1_000)])
    calls = 0
    expect(await applyReads(store, JOBS, 1)).toEqual([job(1_000)])
    expect(calls).toBeLessThan(10)
    await store.close()
  })
})

it('a flushed entry, which drops the long names that it deletes, leaves its range cheap', async () => {
  const { open, costOf } = await meteredFixture()
  const { current: store } = await open()
  await writeAndDelete(store, times(1_000, job))
  await READERS.apply(store, JOBS)
  const writer = new Writer(store)
  const keys = times(1_000, (nth) => job(nth).padEnd(200, '.'))
  await writer.txn(puts(keys))
  await writer.stage(deletions(keys))
  await store.flush()
  writer.commit()
  await store.drain()
  expect(await costOf(async () => expect(await applyReads(store, JOBS, 1)).toEqual([]))).toBeLessThan(CHEAP)
  await store.close()
})

it('skips deleted keys whose entries have been evicted, and stays within the memory of the index', async () => {
  const { open, meter, costOf } = await meteredFixture()
  const indexSpareBytes = 100_000
  const { current: store } = await open({ indexSpareBytes, cacheBytesMax: 16 })
  await startupScanFinished(store)
  const emptyBytes = store.stats().cacheBytes
  await writeAndDelete(store, times(DELETED, job))
  await READERS.apply(store, JOBS)
  for (let from = DELETED; from < 2 * DELETED; from += 200) {
    await new Writer(store).txn(puts(times(200, (nth) => job(from + nth))))
    await store.drain()
    expect(store.stats().cacheBytes - emptyBytes).toBeLessThanOrEqual(indexSpareBytes)
  }
  await settled(meter)
  const cost = await costOf(async () => expect(await applyReads(store, JOBS, 1)).toEqual([job(DELETED)]))
  // The first live key shares its page with some of the deleted ones.
  expect(cost).toBeLessThan(DELETED / 4)
  await store.close()
})

it('drops the entry of a deleted key from the index when its history is removed', async () => {
  const { open, meter } = await meteredFixture()
  const { current: store } = await open()
  await startupScanFinished(store)
  const keys = times(40, job)
  const indexed = () => keys.filter((key) => pagesOf(store).at(pagesOf(store).find(key)).entries.find(key))
  await writeAndDelete(store, keys)
  expect(indexed()).toEqual(keys)
  await removeHistory(store, meter, keys.length)
  expect(indexed()).toEqual([])
  await store.close()
})

const writeAll = async (store, writes) => {
  for (let from = 0; from < writes.length; from += 200) {
    await new Writer(store).txn(writes.slice(from, from + 200))
    if (from % 1_000 === 0) await store.drain()
  }
}

/** Evicts all that two rounds of the clock can. */
async function evict(store, meter) {
  await store.drain()
  await settled(meter, false)
  pagesOf(store).evictAll()
  pagesOf(store).evictAll()
}

const changedKeys = (after, includesUnchanged = false) =>
  inView(async (view, range) => {
    let count = 0
    for (let rest = range; rest !== undefined;) {
      const page = await view.changedKeys({ range: rest, after, includesUnchanged, limit: 100 })
      count += page.keys.length
      rest = page.rest
    }
    return count
  })

describe(`in a store whose index is much smaller than its deleted keys (SEED=${SEED})`, () => {
  const LIMITS = { indexSpareBytes: 100_000, cacheBytesMax: 200_000, batchDelayMs: 1, smallBatchDelayMs: 1 }
  const BUDGET_MAX = LIMITS.indexSpareBytes + LIMITS.cacheBytesMax / 4
  const [LIVE, CHURN] = [150, 7_500]
  /** A read may load four rows for each live key, and a page at each end. */
  const COST_MAX = 4 * LIVE + 512
  const prng = new Prng(`${CASES}/aged`)
  const randomKey = (prefix = 'jobs/') => job(prng.below(1e7), prefix) + prng.below(1e6)

  /** Replaces the live keys one by one, oldest first. */
  const replaced = (nameOf) => {
    const keys = times(LIVE + CHURN, nameOf)
    return keys.flatMap((key, nth) => puts([key]).concat(deletions(nth < LIVE ? [] : [keys[nth - LIVE]])))
  }
  const thinned = (keys) => [...puts(keys), ...deletions(keys.filter((_key, nth) => nth % (CHURN / LIVE) !== 0))]
  /** Each leaves `LIVE` keys in `jobs/`. */
  const WORKLOADS = {
    'random names': () => replaced(() => randomKey()),
    'a queue': () => replaced((nth) => job(nth)),
    'a queue with descending names': () => replaced((nth) => job(1e6 - nth)),
    'keys that are deleted long after their creation': () => thinned(times(CHURN, () => randomKey())),
    'a backlog that is consumed': () => [...puts(times(LIVE + CHURN, job)), ...deletions(times(CHURN, job))],
    'random names among many new keys': () =>
      replaced(() => randomKey()).flatMap((one) => [one, [randomKey(prng.pick(['items/', 'kinds/'])), VALUE]]),
  }

  async function aged(writes) {
    const fixture = await meteredFixture()
    const { current: store } = await fixture.open(LIMITS)
    await writeAll(store, puts(times(4_000, (nth) => randomKey(nth % 2 === 0 ? 'items/' : 'kinds/'))))
    await writeAll(store, writes)
    return { ...fixture, store }
  }

  it.each(Object.entries(WORKLOADS))('every reader of %s costs what is live', async (_name, writesOf) => {
    const { store: first, meter, costOf, open } = await aged(writesOf())
    const check = async (store) => {
      for (const [name, read] of Object.entries({ ...READERS, diff: changedKeys(store.meta.revision, true) })) {
        await evict(store, meter)
        expect(await costOf(async () => expect(await read(store, JOBS)).toBe(LIVE)), name).toBeLessThan(COST_MAX)
      }
      expect(pagesOf(store).sizeBytes).toBeLessThan(BUDGET_MAX)
    }
    await check(first)
    await first.close()
    const { current: store } = await open(LIMITS)
    await startupScanFinished(store)
    await check(store)
    await store.close()
  })

  it.each(['random names', 'a queue'])('%s stay cheap while the engine steps over removed rows', async (name) => {
    const { store, meter, costOf } = await aged(WORKLOADS[name]())
    await removeHistory(store, meter, CHURN)
    await evict(store, meter)
    expect(await costOf(() => READERS.listing(store, JOBS))).toBeLessThan(CHURN / 2)
    await store.close()
  })

  it('a read of a recent revision does not pay for older deletions', async () => {
    const { store, meter, costOf } = await aged(WORKLOADS['random names']())
    await evict(store, meter)
    const { revision } = store.meta
    const keys = await applyReads(store, JOBS, LIVE)
    await writeAll(store, deletions(keys.filter((_key, nth) => nth % 30 === 0)))
    await evict(store, meter)
    const cost = await costOf(async () => {
      expect(await changedKeys(revision)(store, JOBS)).toBe(LIVE / 30)
      expect(await inView((view) => listed(view, JOBS, { revision }))(store, JOBS)).toEqual(keys)
    })
    expect(cost).toBeLessThan(COST_MAX)
    await store.close()
  })

  it('a page of changed keys reads a bounded number of rows, although it finds none', async () => {
    const { store: first, open, meter } = await aged(puts(times(45_000, job)))
    await writeAll(first, deletions(times(45_000, job)))
    await first.close()
    // The startup scan stays in its first pause.
    const clock = { ...realClock, after: () => ({ cancel() {} }) }
    const { current: store } = await open({ ...LIMITS, clock })
    const before = meter.rows
    const page = await inView((view) => view.changedKeys({ range: JOBS, after: view.revision, limit: 1 }))(store, JOBS)
    expect(page).toMatchObject({ keys: [], rest: { to: JOBS.to } })
    expect(meter.rows - before).toBeLessThanOrEqual(16_384)
    await store.close()
  })

  it('the sparsest range keeps its entries if not all of them fit', async () => {
    const others = times(20_000, () => randomKey('homes/'))
    const { store, meter, costOf } = await aged([
      ...WORKLOADS['random names'](),
      ...puts(others),
      ...deletions(others.slice(4_000)),
    ])
    await store.drain()
    await settled(meter, false)
    for (const prefix of times(4, () => ['homes/', 'items/']).flat()) await READERS.search(store, rangeOfPrefix(prefix))
    // The latest load may exceed the budget.
    expect(pagesOf(store).sizeBytes).toBeLessThan(BUDGET_MAX)
    expect(await costOf(() => READERS.listing(store, JOBS))).toBeLessThan(COST_MAX)
    await store.close()
  })

  it.each([
    [
      'names that are used again',
      () => times(CHURN, (nth) => [job((nth * 7) % 1_500), nth % 3_000 < 1_500 ? VALUE : undefined]),
    ],
    ['a queue', WORKLOADS['a queue']],
  ])('the background reads few rows for %s', async (_name, writesOf) => {
    const { store, meter } = await aged([])
    const writes = writesOf()
    const load = vi.spyOn(PointerIndex.prototype, 'load')
    onTestFinished(() => load.mockRestore())
    await writeAll(store, writes)
    await settled(meter, false)
    expect(load.mock.calls.length).toBeLessThan(CHURN / 256)
    await store.close()
  })
})

async function someTurns(prng) {
  for (let left = prng.pick([0, 0, 1, 8]); left > 0; left--) await new Promise((resolve) => setImmediate(resolve))
}

/** Operations take a random number of turns, and take effect at a random one, so that reads overlap batches. */
const unevenSchedule = (prng) => async (_kind, work) => {
  await someTurns(prng)
  const result = work()
  await someTurns(prng)
  return result
}

// A flushed entry does not keep the long names that it deletes.
const nameOf = (nth) => `${'ab\xff'[Math.floor(nth / 500)]}/${String(nth).padStart(4, '0')}`.padEnd(nth % 7 || 140, '.')
const inOrder = (keys, reverse) => (reverse ? keys.toReversed() : keys)

describe.each([
  ['LevelDB', 30_000, levelFixture],
  ['memory', 4e6, (prng) => memoryFixture(unevenSchedule(prng))],
  ['memory', 10_000, (prng) => memoryFixture(unevenSchedule(prng))],
])('readers over %s with an index of %i bytes', (name, indexSpareBytes, makeFixture) => {
  it(`match a model through writes, flushes, compactions and restarts (SEED=${SEED})`, async () => {
    const prng = new Prng(`${CASES}/${name}/${indexSpareBytes}`)
    const fixture = await makeFixture(new Prng(`${CASES}/schedule`))
    const options = { indexSpareBytes, indexPageBytes: 500, cacheBytesMax: 30_000, batchBytes: 20_000, batchDelayMs: 1 }
    let store = (await fixture.open(options)).current
    const names = times(1_500, nameOf)
    /** The revisions at which each key was created or deleted, alternately. */
    const changes = new Map(names.map((key) => [key, [] as number[]]))
    const keysAt = (range, revision) =>
      names.filter((key) => isInRange(range, key) && changes.get(key)!.filter((at) => at <= revision).length % 2 === 1)
    const exists = (key) => changes.get(key)!.length % 2 === 1
    const bound = () => prng.pick(names) + prng.pick(['', '\0'])
    const someRange = () => {
      const [from, to] = [bound(), bound()].sort((a, b) => (a < b ? -1 : 1))
      return { from: prng.chance(1, 3) ? '' : from, to: prng.chance(1, 3) ? undefined : to }
    }

    const write = async (writer, revision) => {
      const [first, isPut] = [prng.below(names.length), prng.chance(2, 5)]
      const run = names.slice(first, first + prng.pick(isPut ? [1, 30, 400] : [1, 300, 1_000]))
      const keys = run.filter((key) => (isPut || exists(key)) && !prng.chance(1, 40))
      await writer.stage(isPut ? puts(keys) : deletions(keys))
      for (const key of keys) {
        revision++
        if (exists(key) !== isPut) changes.get(key)!.push(revision)
      }
      return revision
    }
    const checkApply = async () => {
      const [range, keysMax, reverse] = [someRange(), prng.pick([1, 2, 50, 2_000]), prng.chance(1, 2)]
      const expected = inOrder(keysAt(range, Infinity), reverse).slice(0, keysMax)
      expect(await applyReads(store, range, keysMax, reverse)).toEqual(expected)
    }
    const checkView = async (view) => {
      const oldest = prng.pick([view.revision, view.revision, view.revision - 500, 0])
      const revision = prng.between(Math.max(oldest, view.compactRevision), view.revision)
      const [range, reverse, itemsMax] = [someRange(), prng.chance(1, 2), prng.pick([20, 1_000])]
      const expected = inOrder(keysAt(range, revision), reverse)
      const shape = prng.pick([{}, { matches: () => true }, { separator: { text: '5', offset: 0 } }])
      const rolledUp = [...new Set(expected.map((key) => key.slice(0, key.indexOf('5') + 1 || undefined)))]
      const found = await listed(view, range, { revision, reverse, itemsMax, ...shape })
      expect(found).toEqual('separator' in shape ? rolledUp : expected)
      expect(await view.count(range, revision)).toBe(expected.length)
    }

    const views: StateView[] = []
    const running: Promise<unknown>[] = []
    const closeViews = async () => {
      await Promise.all(running.splice(0))
      for (const view of views.splice(0)) await view.close()
    }
    for (let step = 0; step < 150; step++) {
      const writer = new Writer(store)
      const isFlushed = prng.chance(1, 6)
      for (let [parts, revision] = [prng.between(1, 3), store.meta.revision]; parts > 0; parts--) {
        revision = await write(writer, revision)
        if (isFlushed) await store.flush()
        if (prng.chance(1, 2)) await checkApply()
      }
      writer.commit()
      if (prng.chance(1, 2)) views.push(store.openView())
      if (views.length > 0) {
        const check = checkView(prng.pick(views))
        check.catch(() => {}) // `closeViews` reports the failure.
        running.push(check)
      }
      if (prng.chance(1, 6)) await closeViews()
      if (prng.chance(1, 12))
        writer.compact(Math.max(store.meta.compactRevision, store.meta.revision - prng.below(2_000)))
      if (prng.chance(1, 40)) {
        await closeViews()
        await store.close()
        store = (await fixture.open(options)).current
      }
    }
    await closeViews()
    await store.close()
    await fixture.dispose()
  })
})
