// Tests record partitions: where records are found, and that no partition is dropped too early.
import { promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import { afterEach, describe, expect, it } from 'vitest'
import type { Revision } from '../../../src/kv/types.ts'
import { EngineLimiter } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { scanRows, type EngineStore, type StateEngine } from '../../../src/storage/state-db/disk/engine.ts'
import { recordKey, recordsAfter, revisionOf } from '../../../src/storage/state-db/format/keys.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { FIRST_PARTITION } from '../../../src/storage/state-db/disk/partitioned-engine.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import {
  nextPartition,
  PARTITION_LIMITS,
  PartitionMeter,
} from '../../../src/storage/state-db/history/partition-rule.ts'
import { until } from './support.ts'

const directories: string[] = []

afterEach(async () => {
  for (const directory of directories.splice(0)) await fs.rm(directory, { recursive: true, force: true })
})

async function levelDirectory(): Promise<string> {
  const directory = await fs.mkdtemp(`${tmpdir()}/quorate-partitions-`)
  directories.push(directory)
  return directory
}

const levelStore = (directory: string): EngineStore => new LevelDbStore(directory, nodeFileSystem, LEVELDB_DEFAULTS)

const STORES: readonly (readonly [string, () => Promise<EngineStore>])[] = [
  ['LevelDB', async () => levelStore(await levelDirectory())],
  ['memory', async () => new MemoryStore()],
]

const begins = (engine: StateEngine): readonly Revision[] => engine.partitions.map(({ from }) => from)

const keyOf = (revision: Revision): Buffer => recordKey({ revision, sub: 0 })

/** Writes the records 2 to 9, three per partition. */
async function threePartitions(store: EngineStore): Promise<StateEngine> {
  const engine = await store.open(1, 'new')
  for (const from of [2, 5, 8]) {
    await engine.beginPartition(from, true)
    const batch = engine.batch()
    for (let revision = from; revision < Math.min(from + 3, 10); revision++)
      batch.put(keyOf(revision), Buffer.of(revision))
    batch.put(Buffer.from('m'), Buffer.from('not blank'))
    await batch.write()
  }
  return engine
}

/** Returns the records that point lookups find. */
async function found(engine: StateEngine): Promise<readonly Revision[]> {
  const revisions = [9, 2, 6, 3, 4, 5, 7, 8]
  const values = await engine.getMany(revisions.map(keyOf))
  const there = revisions.filter((_revision, nth) => values[nth] !== undefined)
  expect(values.flatMap((value) => (value === undefined ? [] : [value[0]]))).toEqual(there)
  return there.toSorted((a, b) => a - b)
}

async function listed(engine: StateEngine, from: Revision): Promise<readonly Revision[]> {
  const revisions: Revision[] = []
  for await (const rows of scanRows(engine, new EngineLimiter(), recordsAfter(from - 1), 2))
    for (const [key] of rows) revisions.push(revisionOf(key).revision)
  return revisions
}

describe.each(STORES)('partitions over %s', (_name, makeStore) => {
  it('appear as one list of records', async () => {
    const engine = await threePartitions(await makeStore())
    expect(begins(engine)).toEqual([0, 2, 5, 8])
    expect(await found(engine)).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
    expect(await listed(engine, 0)).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
    expect(await listed(engine, 6)).toEqual([6, 7, 8, 9])
    await engine.close()
  })

  it('are dropped below a revision, except for copied records, which appear only once', async () => {
    const store = await makeStore()
    const engine = await threePartitions(store)
    const batch = engine.batch()
    for (const revision of [3, 6]) batch.keep(keyOf(revision), Buffer.of(revision))
    await batch.write()
    expect(await listed(engine, 0)).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
    await engine.dropPartitionsBelow(7)
    expect(begins(engine)).toEqual([0, 5, 8])
    expect(await listed(engine, 0)).toEqual([3, 5, 6, 7, 8, 9])
    await engine.dropPartitionsBelow(100)
    expect(begins(engine)).toEqual([0, 8])
    expect(await found(engine)).toEqual([3, 6, 8, 9])
    expect(await listed(engine, 4)).toEqual([6, 8, 9])
    await engine.close()
    const again = await store.open(1, 'existing')
    expect(begins(again)).toEqual([0, 8])
    expect(await listed(again, 0)).toEqual([3, 6, 8, 9])
    await again.close()
  })

  it('can alternate between the first database and their own', async () => {
    const store = await makeStore()
    const engine = await store.open(1, 'new')
    for (const [from, hasOwnDatabase] of [
      [2, true],
      [5, false],
      [8, true],
    ] as const) {
      await engine.beginPartition(from, hasOwnDatabase)
      const batch = engine.batch()
      for (let revision = from; revision < Math.min(from + 3, 10); revision++)
        batch.put(keyOf(revision), Buffer.of(revision))
      batch.keep(keyOf(from), Buffer.of(from))
      batch.put(Buffer.from('m'), Buffer.from('not blank'))
      await batch.write()
    }
    expect(await listed(engine, 0)).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
    expect(await found(engine)).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
    await engine.close()
    const again = await store.open(1, 'existing')
    expect(again.partitions.map(({ hasOwnDatabase }) => hasOwnDatabase)).toEqual([false, true, false, true])
    await again.dropPartitionsBelow(5)
    expect(await listed(again, 0)).toEqual([2, 5, 6, 7, 8, 9])
    await again.dropPartitionsBelow(8)
    expect(begins(again)).toEqual([0, 8])
    expect(await listed(again, 0)).toEqual([2, 5, 6, 7, 8, 9])
    await again.close()
  })

  it('serve a read that started before they were dropped', async () => {
    const engine = await threePartitions(await makeStore())
    const reading = engine.rows(recordsAfter(1), 2)
    const looking = found(engine)
    const dropping = engine.dropPartitionsBelow(8)
    expect(await listed(engine, 0)).toEqual([8, 9])
    expect((await reading).map(([key]) => revisionOf(key).revision)).toEqual([2, 3])
    expect(await looking).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
    await dropping
    await engine.close()
  })
})

it('partitions are removed in order even if a read delays the oldest, because a gap would look like corruption', async () => {
  const slow = Promise.withResolvers<void>()
  let isSlow = false
  const store = new MemoryStore({
    schedule: async (kind, work) => {
      if (isSlow && kind === 'read') await slow.promise
      return work()
    },
  })
  const engine = await threePartitions(store)
  isSlow = true
  const reading = engine.rows(recordsAfter(1), 1)
  isSlow = false
  const dropping = engine.dropPartitionsBelow(8)
  await until(async () => (await listed(engine, 0)).length === 2)
  const crashed = await new MemoryStore({ from: store }).open(1, 'existing')
  expect(begins(crashed)).toEqual([0, 2, 5, 8])
  slow.resolve(undefined)
  await reading
  await dropping
  await engine.close()
  expect(begins(await new MemoryStore({ from: store }).open(1, 'existing'))).toEqual([0, 8])
})

describe('partitions on disk', () => {
  it('fail to open if any one is missing', async () => {
    for (const missing of ['0-0', '1-2', '2-5']) {
      const directory = await levelDirectory()
      const engine = await threePartitions(levelStore(directory))
      await engine.close()
      await fs.rm(`${directory}/1/records/${missing}`, { recursive: true })
      const open = async (): Promise<void> => {
        const again = await levelStore(directory).open(1, 'existing')
        try {
          await again.dropPartitionsBelow(2)
        } finally {
          await again.close()
        }
      }
      await expect(open(), missing).rejects.toThrow(/a partition of its records is missing|partition 1 .* is missing/)
    }
  })

  it('are cleaned up after a crash, without touching other files', async () => {
    const directory = await levelDirectory()
    const engine = await threePartitions(levelStore(directory))
    await engine.close()
    const records = `${directory}/1/records`
    for (const name of ['4-10.new', '0-1.old', 'notes']) await fs.mkdir(`${records}/${name}`)
    await (await levelStore(directory).open(1, 'existing')).close()
    expect((await fs.readdir(records)).sort()).toEqual(['0-0', '1-2', '2-5', '3-8', 'notes'])
  })
})

const APART = { number: 1, from: 1_000_000, hasOwnDatabase: true }
const BEHIND_IT = { number: 2, from: 1_000_000, hasOwnDatabase: false }
const OVERWRITES = {
  revision: 1_001_000,
  bytes: 200_000,
  liveKeys: 20_000,
  growth: 0,
  history: 1_000_000,
  recordBytes: 200,
}

it.each([
  ['few keys and a long history', { latest: FIRST_PARTITION }, 'apart'],
  ['many keys', { latest: FIRST_PARTITION, liveKeys: 62_501 }, undefined],
  ['few keys, but each change brings another one', { latest: FIRST_PARTITION, growth: 1 }, undefined],
  ['large values, of which a partition has few', { latest: FIRST_PARTITION, recordBytes: 10_000 }, undefined],
  ['a short history', { latest: FIRST_PARTITION, history: 99_999 }, undefined],
  ['a partition that has room', { latest: APART }, undefined],
  ['one that has a quarter of history', { latest: APART, revision: 1_250_000 }, 'apart'],
  ['one that is large', { latest: APART, bytes: 128 * 1024 * 1024 }, 'apart'],
  ['one with more keys than when it began', { latest: APART, liveKeys: 125_000 }, undefined],
  ['one with far more', { latest: APART, liveKeys: 125_001 }, 'first'],
  ['one to which each second change brings another key', { latest: APART, growth: 0.5 }, 'first'],
  ['one of which each second change removes a key', { latest: APART, growth: -0.5 }, undefined],
  ['few keys again, right after many', { latest: BEHIND_IT }, undefined],
  ['few keys for as long as a partition takes', { latest: BEHIND_IT, revision: 1_250_000 }, 'apart'],
  ['one where history is a little shorter', { latest: APART, history: 50_000 }, undefined],
  ['one where history has become short', { latest: APART, history: 49_999 }, 'first'],
])('chooses the right partition for %s', (_what, use, expected) => {
  expect(nextPartition({ ...OVERWRITES, ...use }, PARTITION_LIMITS)).toBe(expected)
})

it('a fluctuating key count creates only a few partitions', () => {
  const meter = new PartitionMeter(PARTITION_LIMITS)
  const partitions = [FIRST_PARTITION]
  for (let revision = 0; revision < 1_000_000; revision += 1_000) {
    meter.add(1_000, 200_000)
    const liveKeys = Math.floor(revision / 20_000) % 2 === 0 ? 1_000 : 200_000
    const next = meter.next({ latest: partitions.at(-1)!, revision, liveKeys, history: 1_000_000 })
    if (next !== undefined)
      partitions.push({ number: partitions.length, from: revision, hasOwnDatabase: next === 'apart' })
  }
  expect(partitions.length).toBeGreaterThan(2)
  expect(partitions.length).toBeLessThanOrEqual(9)
})

it('varying batch sizes do not cause a new partition per batch', () => {
  const meter = new PartitionMeter(PARTITION_LIMITS)
  let changes = 0
  let latest = FIRST_PARTITION
  for (let batch = 1; batch <= 1_000; batch++) {
    meter.add(batch % 2 === 0 ? 1 : 500, 1_000_000)
    const next = meter.next({ latest, revision: 251 * batch, liveKeys: 1_000, history: 1_000_000 })
    if (next === undefined) continue
    latest = { number: latest.number + 1, from: 251 * batch, hasOwnDatabase: next === 'apart' }
    changes++
  }
  expect(changes).toBeLessThanOrEqual(8)
})
