// Tests that removed history leaves the disk, on real LevelDB with small files and thresholds.
import { ClassicLevel } from 'classic-level'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { Database } from '../../../src/storage/state-db/disk/database.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { openDatabase } from '../../../src/storage/state-db/disk/leveldb-engine.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { recordKey, recordsAfter } from '../../../src/storage/state-db/format/keys.ts'
import { waitFor } from '../../support/wait-for.ts'
import { AppliedState, KV_OPTIONS } from './applied-state.ts'
import { bytesIn, GROWING, MiB, overwrite, RECLAIMING, verifyOverwrites, WRITES_PER_MIB } from './overwrites.ts'
import { levelFixture, quiet, realClock, Writer } from './support.ts'

/** Shortens the pauses, the retries and the interval of the size meter. */
const clock = { ...realClock, after: (ms, callback) => realClock.after(Math.min(ms, 20), callback) }
const realCompactRange = Reflect.get(ClassicLevel.prototype, 'compactRange')
const turn = () => new Promise((resolve) => setImmediate(resolve))

let fixture
let compactRange
let warnings
beforeEach(async () => {
  const created = (fixture = await levelFixture())
  onTestFinished(() => created.dispose())
  compactRange = vi.spyOn(ClassicLevel.prototype, 'compactRange')
  warnings = []
})
afterEach(() => vi.restoreAllMocks())

async function open(options) {
  const states = await fixture.open({ clock, logger: { ...quiet, warn: (_, text) => warnings.push(text) }, ...options })
  onTestFinished(() => states.current.close())
  return states
}

const diskMiB = () => bytesIn(fixture.directory) / MiB
const shrinksBelow = (limitMiB) => waitFor(() => expect(diskMiB()).toBeLessThan(limitMiB))

/** Leaves 1.5 MiB of values and 1 MiB of history in more than 20 MiB of files. */
async function grow() {
  const { current: store } = await open(GROWING)
  await overwrite(store, 24 * WRITES_PER_MIB)
  await store.close()
  expect(diskMiB()).toBeGreaterThan(20)
}

/** Delays the next compaction until `resume` is called. */
function holdCompaction() {
  const [started, resumed] = [Promise.withResolvers(), Promise.withResolvers()]
  compactRange.mockImplementationOnce(async function (...range) {
    started.resolve()
    await resumed.promise
    return realCompactRange.apply(this, range)
  })
  return { started: started.promise, resume: () => resumed.resolve() }
}

describe('a store that has already grown', () => {
  beforeEach(grow)

  it('shrinks in slices without any write, keeps its history, and reports its new size', async () => {
    const { current: store } = await open(RECLAIMING)
    await shrinksBelow(5)
    await waitFor(() => expect(store.stats().dbBytes).toBeLessThan(5 * MiB))
    expect(compactRange.mock.calls.length).toBeGreaterThan(2)
    await verifyOverwrites(store)
    expect(warnings).toEqual([])
  })

  it('warns once on a full disk, keeps serving, and shrinks when there is space', async () => {
    const freeBytes = vi.spyOn(nodeFileSystem, 'freeBytes').mockResolvedValue(8 * MiB)
    const { current: store } = await open(RECLAIMING)
    await waitFor(() => expect(freeBytes.mock.calls.length).toBeGreaterThan(3))
    await overwrite(store, 16, { mayWait: true })
    await verifyOverwrites(store)
    expect(compactRange).not.toHaveBeenCalled()
    expect(warnings).toEqual([expect.stringMatching(/needs \d+ MiB .* only 8 MiB is free\. Free up space or enlarge/)])
    freeBytes.mockRestore()
    await shrinksBelow(6)
  })

  it('needs space for the whole database while a snapshot shares its files', async () => {
    const freeBytes = vi.spyOn(nodeFileSystem, 'freeBytes').mockResolvedValue(0)
    const { current: store } = await open(RECLAIMING)
    await waitFor(() => expect(warnings).toHaveLength(1))
    const snapshot = await store.openSnapshot()
    freeBytes.mockClear().mockResolvedValue((Number(/needs (\d+)/.exec(warnings[0])[1]) + 4) * MiB)
    await waitFor(() => expect(freeBytes.mock.calls.length).toBeGreaterThan(3))
    expect(compactRange).not.toHaveBeenCalled()
    await snapshot.close()
    await waitFor(() => expect(compactRange).toHaveBeenCalled())
  })

  it('serves reads during a slice, and closes after it without starting another', async () => {
    const slice = holdCompaction()
    const { current: store } = await open(RECLAIMING)
    await slice.started
    await verifyOverwrites(store)
    const closed = store.close()
    slice.resume()
    await closed
    expect(compactRange).toHaveBeenCalledTimes(1)
    expect(warnings).toEqual([])
  })

  it('does not count as hung while a slice waits for the compactions of another database', async () => {
    const options = { ...LEVELDB_DEFAULTS, writeBufferSize: MiB, compression: false }
    const other = await openDatabase(`${fixture.directory}/other`, 'new', options)
    onTestFinished(() => other.close())
    const slice = holdCompaction()
    const { current: store } = await open(RECLAIMING)
    await slice.started
    // Any call that is older than the slice has finished by the end of these reads.
    await verifyOverwrites(store)
    const call = store.oldestDiskCall
    await waitFor(async () => {
      await other.flushMemtable()
      expect(store.oldestDiskCall).toBeGreaterThan(call)
    }).finally(slice.resume)
  })

  it('shrinks during writes, snapshots and a rewrite', async () => {
    const states = await open(RECLAIMING)
    const store = states.current
    const copyAndRewrite = async () => {
      for (let nth = 0; nth < 3; nth++) await (await store.openSnapshot()).close()
      await states.rewrite()
    }
    const write = async () => {
      for (let nth = 0; nth < 16; nth++) await overwrite(store, WRITES_PER_MIB, { mayWait: true })
    }
    await Promise.all([write(), copyAndRewrite()])
    await shrinksBelow(8)
    await verifyOverwrites(store)
    expect(warnings).toEqual([])
  })
})

it('frees the records that a rewrite had copied before a pass removed them from the old files', async () => {
  const states = await open(RECLAIMING)
  const store = states.current
  const realFill = Reflect.get(Database.prototype, 'fillMirror')
  vi.spyOn(Database.prototype, 'fillMirror').mockImplementationOnce(async function (task, end) {
    await realFill.call(this, task, end)
    await overwrite(store, 12 * WRITES_PER_MIB)
    // The main database is the last part of a pass.
    await waitFor(() => expect(compactRange.mock.lastCall[0]).toEqual(Buffer.of(0)))
    expect(diskMiB()).toBeGreaterThan(12)
  })
  await states.rewrite()
  await shrinksBelow(4)
  await verifyOverwrites(store)
})

it('frees a few large values that are deleted among many small ones, although the store does not grow', async () => {
  const { current: store } = await open(RECLAIMING)
  const writer = new Writer(store)
  const blobs = Array.from({ length: 48 }, (_, nth) => `blobs/${nth}`)
  await writer.txn(Array.from({ length: 2_000 }, (_, nth) => [`small/${nth}`, Buffer.of(1)]))
  for (const key of blobs) await writer.entry([[key, Buffer.alloc(MiB / 4)]]).then(() => store.drain())
  writer.compact(store.meta.revision)
  // This pass finds no garbage. The main database is its last part.
  await waitFor(() => expect(compactRange.mock.lastCall[0]).toEqual(Buffer.of(0)))
  expect(diskMiB()).toBeGreaterThan(12)
  await writer.txn(blobs.map((key) => [key, undefined]))
  await writer.entry([['last', Buffer.of(1)]])
  writer.compact(store.meta.revision)
  await shrinksBelow(2)
})

describe('a compaction command', () => {
  const put = {
    op: 'put',
    value: Buffer.alloc(MiB / 8),
    contentType: '',
    condition: NO_CONDITION,
    wantsPrevious: false,
  }

  async function filled(version, options) {
    const state = new AppliedState(await open({ ...KV_OPTIONS, ...options }))
    const { store } = state
    if (version > 1) await state.apply([{ op: 'raise-version', version }])
    for (let nth = 0; nth < 96; nth++) {
      await state.apply([{ ...put, key: `key/${nth % 3}` }])
      if (nth % 8 === 7) await store.drain()
    }
    expect(diskMiB()).toBeGreaterThan(12)
    const compact = async (revision, more = {}) => {
      await state.apply([{ op: 'compact', revision, ...more }])
      store.removeHistory(revision)
    }
    return { store, compact }
  }

  it.each([
    ['at cluster version 1', 1, RECLAIMING.partitions],
    ['below the usual threshold', CLUSTER_VERSION_MAX, GROWING.partitions],
    ['in the latest partition', CLUSTER_VERSION_MAX, { bytesMax: 64 * MiB, revisionsMax: 400, historyMin: 0 }],
  ])('frees space %s', async (_name, version, partitions) => {
    const { store, compact } = await filled(version, { ...GROWING, partitions })
    await compact(store.meta.revision)
    await shrinksBelow(3)
  })

  it('frees records that share a memtable with their deletions', async () => {
    const state = new AppliedState(await open(KV_OPTIONS))
    await state.apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }])
    for (let round = 0; round < 4; round++) {
      await state.apply([{ ...put, key: 'job', value: Buffer.alloc(MiB) }])
      await state.apply([{ op: 'delete', key: 'job', condition: NO_CONDITION, wantsPrevious: false }])
      await state.apply([{ ...put, key: `done/${round}`, value: Buffer.of(1) }])
      const { revision } = state.store.meta
      compactRange.mockClear()
      await state.apply([{ op: 'compact', revision }])
      state.store.removeHistory(revision)
      await waitFor(() => expect(compactRange.mock.lastCall[0]).toEqual(Buffer.of(0)))
      await shrinksBelow(1)
    }
  })

  it('that keeps the retained versions waits for enough garbage', async () => {
    const partitions = { ...GROWING.partitions, bytesMax: 64 * MiB }
    const { store, compact } = await filled(CLUSTER_VERSION_MAX, { ...GROWING, partitions })
    const approximateSize = vi.spyOn(ClassicLevel.prototype, 'approximateSize')
    await compact(90, { keepsVersions: true })
    await waitFor(() =>
      expect(approximateSize).toHaveBeenCalledWith(Buffer.from('z'), recordKey({ revision: 90, sub: 0 })),
    )
    await store.scrub()
    expect(compactRange).not.toHaveBeenCalled()
  })
})

it('a slice waits for reads from before the last write, and the next write waits for the whole slice', async () => {
  const engine = await new LevelDbStore(`${fixture.directory}/state`, nodeFileSystem, LEVELDB_DEFAULTS).open(1, 'new')
  onTestFinished(() => engine.close())
  const key = recordKey({ revision: 2, sub: 0 })
  const write = (value) => {
    const batch = engine.batch()
    batch.put(key, Buffer.of(value))
    return batch.write()
  }
  await write(1)
  const slowRead = Promise.withResolvers()
  vi.spyOn(ClassicLevel.prototype, 'getMany').mockReturnValueOnce(slowRead.promise)
  const reading = engine.getMany([key])
  await write(2)

  const freeBytes = vi.spyOn(nodeFileSystem, 'freeBytes')
  const slice = holdCompaction()
  const compacting = engine.compactSlice(recordsAfter(0), { wantedBytes: 0, onProgress: () => {} })
  const writing = write(3)
  // The engine cannot close while these are held.
  onTestFinished(() => [slowRead.resolve([]), slice.resume()])
  const staysAtSecondValue = async () => {
    for (let nth = 0; nth < 100; nth++) expect(await turn().then(() => engine.getMany([key]))).toEqual([Buffer.of(2)])
  }
  await staysAtSecondValue()
  expect(freeBytes).not.toHaveBeenCalled()
  slowRead.resolve([])
  await slice.started
  await staysAtSecondValue()
  slice.resume()
  await Promise.all([reading, compacting, writing])
  expect(await engine.getMany([key])).toEqual([Buffer.of(3)])
})

it.each([
  ['its minimum', 0, 1_000, 1],
  ['the requested size', 5, 1_000, 5],
  ['its maximum', 100, 1_000, 16],
  ['a quarter of the free space', 100, 32, 8],
])('a slice has %s', async (_name, wantedMiB, freeMiB, expectedMiB) => {
  const options = { ...LEVELDB_DEFAULTS, maxFileSize: MiB / 4, writeBufferSize: MiB, compression: false }
  const engine = await openDatabase(`${fixture.directory}/records`, 'new', options)
  onTestFinished(() => engine.close())
  for (let revision = 1; revision <= 40; revision++) {
    const batch = engine.batch()
    batch.put(recordKey({ revision, sub: 0 }), Buffer.alloc(MiB / 2))
    await batch.write()
    await engine.flushMemtable()
  }
  vi.spyOn(nodeFileSystem, 'freeBytes').mockResolvedValue(freeMiB * MiB)
  const { bytes } = await engine.compactSlice(recordsAfter(0), { wantedBytes: wantedMiB * MiB, onProgress: () => {} })
  expect(bytes / MiB).toBeCloseTo(expectedMiB, 1)
})
