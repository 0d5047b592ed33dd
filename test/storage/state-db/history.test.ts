// Tests history removal after compaction: which records are removed, which remain, and that disk usage stays bounded.
import { afterEach, describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import type { StateStore } from '../../../src/node/ports.ts'
import { Cache } from '../../../src/storage/state-db/cache/cache.ts'
import { EngineLimiter } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import { HistoryRemover, maxPauseMs } from '../../../src/storage/state-db/history/history-remover.ts'
import { KeyFilter } from '../../../src/storage/state-db/cache/key-filter.ts'
import { KeyReader } from '../../../src/storage/state-db/reads/key-reader.ts'
import { purgeListsFrom } from '../../../src/storage/state-db/format/keys.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import { PARTITION_LIMITS, type PartitionLimits } from '../../../src/storage/state-db/history/partition-rule.ts'
import { OpenViews } from '../../../src/storage/state-db/reads/open-views.ts'
import { PointReader } from '../../../src/storage/state-db/disk/point-reader.ts'
import { PurgeListWriter } from '../../../src/storage/state-db/disk/purge-list.ts'
import { WriteBehindTable } from '../../../src/storage/state-db/table/table.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import {
  FIXTURES,
  INITIAL_META,
  Writer,
  countRows,
  latestOf,
  memoryFixture,
  textOf,
  transfer,
  until,
  type StateFixture,
} from './support.ts'

const homes: StateFixture[] = []

afterEach(async () => {
  for (const fixture of homes.splice(0)) await fixture.dispose()
})

async function fresh(makeFixture: () => Promise<StateFixture>): Promise<StateFixture> {
  const fixture = await makeFixture()
  homes.push(fixture)
  return fixture
}

const bytes = (text: string): Buffer => Buffer.from(text)

/** Waits until the walk has reached the compact revision and its removals are on disk. */
async function settled(store: StateStore, records: number): Promise<void> {
  let found = -1
  await until(async () => {
    await store.drain()
    found = (await countRows(store)).records
    return found <= records
  })
  expect(found).toBe(records)
}

/** Small limits, so that few revisions already count as a long history. */
const partitions: PartitionLimits = { bytesMax: 1_000_000, revisionsMax: 100, historyMin: 5 }

describe.each(FIXTURES)('history removal over %s', (_name, makeFixture) => {
  it('leaves about one record per live key after heavy overwriting', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchBytes: 20_000, batchDelayMs: 1 })
    const writer = new Writer(store)
    const prng = new Prng('overwrite')
    for (let entry = 0; entry < 300; entry++) {
      await writer.entry(Array.from({ length: 20 }, () => [`key-${prng.below(50)}`, bytes(`v${entry}`)]))
      if (entry % 10 === 9) writer.compact(store.meta.revision)
    }
    expect(store.meta.revision).toBe(6_001)
    // The record at the compact revision belongs to the next walk, so its predecessor may still exist.
    writer.compact(store.meta.revision)
    await settled(store, 51)
    for (let key = 0; key < 50; key++) expect(await latestOf(store, `key-${key}`)).toBeDefined()
    await store.close()
  })

  it('removes a tombstone below the compact revision with its pointer, and keeps one at or above it', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchDelayMs: 1 })
    const writer = new Writer(store)
    await writer.entry([['old', bytes('1')]])
    await writer.entry([['old', undefined]])
    await writer.entry([['at', bytes('1')]])
    await writer.entry([['at', undefined]])
    expect(store.meta.revision).toBe(5)
    writer.compact(5)
    await settled(store, 2)
    expect(await countRows(store)).toMatchObject({ pointers: 1, records: 2 })
    await store.close()
    const { current: again } = await fixture.open()
    expect(await latestOf(again, 'old')).toBeUndefined()
    expect((await latestOf(again, 'at'))?.version).toBe(0)
    await again.close()
  })

  it('keeps the pointer of a key that is rewritten in the table before the removal', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchDelayMs: 1 })
    const writer = new Writer(store)
    await writer.entry([['a', bytes('1')]])
    await writer.entry([['a', undefined]])
    await writer.entry([['b', bytes('1')]])
    await store.drain()
    writer.compact(4)
    // The new value is only in the table when the walk finds the tombstone on disk.
    writer.entryNow([['a', bytes('2')]])
    await settled(store, 2)
    expect(textOf(await latestOf(store, 'a'))).toBe('2')
    await store.close()
    const { current: again } = await fixture.open()
    expect(textOf(await latestOf(again, 'a'))).toBe('2')
    expect((await latestOf(again, 'a'))?.predecessor).toBeUndefined()
    await again.close()
  })

  it('removes part of a batch, and the rest after a further compaction', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchDelayMs: 1_000 })
    const writer = new Writer(store)
    for (let entry = 0; entry < 300; entry++) await writer.entry([['a', bytes('v')]])
    await writer.txn(Array.from({ length: 300 }, (_, n) => [`key-${n % 200}`, bytes(`${n}`)]))
    // Revisions 2 to 301 belong to one key, and 302 is the transaction; all were in one batch.
    await store.drain()
    writer.compact(150)
    await settled(store, 600 - 147)
    for (const revision of [150, 301]) {
      expect(await store.recordAt({ revision, sub: 0 })).toMatchObject({ key: 'a', value: bytes('v') })
    }
    writer.compact(302)
    await settled(store, 301)
    await writer.entry([['b', bytes('v')]])
    await store.drain()
    writer.compact(303)
    await settled(store, 202)
    await store.close()
    const { current: again } = await fixture.open()
    for (let key = 0; key < 200; key++) {
      expect(textOf(await latestOf(again, `key-${key}`))).toBe(`${key < 100 ? key + 200 : key}`)
    }
    await again.close()
  })

  it('bounds disk usage with partitions, and keeps their live records', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchDelayMs: 1, partitions })
    const writer = new Writer(store)
    const write = async (count: number, key: (nth: number) => string): Promise<void> => {
      for (let nth = 0; nth < count; nth++) {
        await writer.entry([[key(nth), bytes(`${store.meta.revision}`)]])
        if (nth % 20 === 19) await store.drain()
      }
      writer.compact(store.meta.revision - 50)
    }
    const isSmall = async (): Promise<boolean> => (await countRows(store)).records <= 250
    await write(500, (nth) => `key-${nth % 20}`)
    await until(isSmall)
    await write(500, () => 'one')
    await until(isSmall)
    for (let key = 0; key < 20; key++) expect(textOf(await latestOf(store, `key-${key}`))).toBe(`${481 + key}`)
    await write(500, (nth) => `key-${nth % 20}`)
    await until(isSmall)
    await store.close()
    const { current: again } = await fixture.open({ partitions })
    for (let key = 0; key < 20; key++) expect(textOf(await latestOf(again, `key-${key}`))).toBe(`${1481 + key}`)
    expect(textOf(await latestOf(again, 'one'))).toBe('1000')
    await again.close()
  })

  it('removes the history of a state received as a snapshot', async () => {
    const fixture = await fresh(makeFixture)
    const { current: source } = await (await fresh(makeFixture)).open({ batchDelayMs: 1 })
    const target = await fixture.open({ batchDelayMs: 1 })
    const writer = new Writer(source)
    for (let entry = 0; entry < 1_000; entry++) await writer.entry([[`key-${entry % 5}`, bytes('v')]])
    await writer.entry([['key-0', undefined]])
    await writer.entry([['last', bytes('v')]])
    await source.drain()
    const store = await target.install(await transfer(source, target))
    await target.finishInstall()
    await source.close()
    new Writer(store).compact(store.meta.revision)
    await settled(store, 5)
    expect(await countRows(store)).toMatchObject({ pointers: 5 })
    await store.close()
  })

  it('resumes after a crash', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchDelayMs: 1 })
    const writer = new Writer(store)
    for (let entry = 0; entry < 3_000; entry++) await writer.entry([[`key-${entry % 3}`, bytes('v')]])
    writer.compact(store.meta.revision)
    await store.drain()
    const after = await fixture.crash()
    await store.close()
    const { current: again } = await after.open({ batchDelayMs: 1 })
    expect(again.meta.compactRevision).toBe(3_001)
    await settled(again, 4)
    await again.close()
  })

  it('rejects removal beyond the compact revision', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open()
    expect(() => store.removeHistory(1)).toThrow(/compacted to 0 only/)
    await store.close()
  })
})

it('shortens its pauses to outpace the growth of history', () => {
  for (const changes of [1, 30, 512]) {
    for (const sliceMs of [1, 5, 20, 100]) {
      expect(maxPauseMs(changes, sliceMs, 0)).toBe(Infinity)
      for (const changesPerMs of [0.01, 1, 7, 20, 100]) {
        // Negative if the slice alone took too long, in which case the minimum pause applies.
        const restMs = maxPauseMs(changes, sliceMs, changesPerMs)
        expect(changes / (sliceMs + restMs)).toBeGreaterThan(changesPerMs)
      }
    }
  }
})

it('deletes the purge lists that it has processed', async () => {
  const fixture = await memoryFixture()
  const { current: store } = await fixture.open({ batchDelayMs: 1 })
  const writer = new Writer(store)
  const lists = async (): Promise<number> => {
    const engine = await fixture.store.open(1, 'existing')
    return (await engine.rows(purgeListsFrom({ revision: 0, sub: 0 }), 10_000)).length
  }
  for (let entry = 0; entry < 2_000; entry++) await writer.entry([[`key-${entry % 3}`, bytes('v')]])
  await store.drain()
  writer.compact(store.meta.revision)
  await settled(store, 4)
  await store.close()
  expect(await lists()).toBe(1)
})

it('removes a small portion of a long history after a minute, and a large one immediately', async () => {
  const clock = new VirtualClock()
  const engine = await new MemoryStore().open(1, 'new')
  const lists = new PurgeListWriter()
  for (let revision = 2; revision < 2_000; revision++)
    lists.add({ at: { revision, sub: 0 }, replaced: { revision: revision - 1, sub: 0 }, tombstoneOf: undefined })
  const batch = engine.batch()
  for (const [key, list] of lists.take()) batch.put(key, list)
  await batch.write()
  let removed = 0
  const portions: number[] = []
  const gate = new EngineLimiter()
  const table = new WriteBehindTable()
  const cache = new Cache(0, new KeyFilter(1_024))
  const where = 'here'
  const remover = new HistoryRemover({
    engine,
    where,
    limiter: gate,
    clock,
    table,
    keys: new KeyReader({ points: new PointReader(engine, gate), table, cache, where, onReadEnded: () => {} }),
    limits: { tableBytesMax: 2, partitions: PARTITION_LIMITS },
    stored: { historyProgress: 0, sweptBelow: 0 },
    meta: () => INITIAL_META,
    views: new OpenViews(() => {}),
    changesMade: () => 0,
    persistedRevision: () => 1_000_000,
    remove: ({ records = [] }) => {
      removed += records.length
      if (records.length > 0) portions.push(records.length)
    },
    onFailure: (error) => {
      throw error
    },
  })
  const removedAfter = async (ms: number): Promise<number> => {
    clock.advance(ms)
    await clock.drain()
    return removed
  }
  remover.removeBelow(1_000)
  expect(await removedAfter(59_999)).toBe(0)
  const removeUpTo = async (count: number): Promise<void> => {
    const beganMs = clock.now()
    while ((await removedAfter(1)) < count) expect(clock.now() - beganMs).toBeLessThan(100)
  }
  await removeUpTo(998)
  // One portion regardless of the number of slices, because each batch that deletes old records causes a LevelDB
  // compaction.
  expect(portions).toEqual([998])
  remover.removeBelow(2_000)
  expect(await removedAfter(59_000)).toBe(998)
  remover.removeBelow(400_000)
  await removeUpTo(1_998)
  await remover.stop()
})
