// Tests rewriting a state for a purge: purged values are removed from all files, everything else is kept, and the store
// stays available.
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { ClassicLevel } from 'classic-level'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodePurge, purgeRow } from '../../../src/kv/history/purges.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { eraseRetired } from '../../../src/storage/erase-retired.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { replaceSmallFile } from '../../../src/storage/small-file.ts'
import { PartitionedEngine } from '../../../src/storage/state-db/disk/partitioned-engine.ts'
import { PointerFile } from '../../../src/storage/state-db/disk/pointer-file.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import { filesWith } from '../../support/find-in-files.ts'
import { SEED } from '../../support/seed.ts'
import { FIXTURES, latestOf, levelFixture, memoryFixture, quiet, textOf, transfer, until, Writer } from './support.ts'

const SECRET = createHash('sha256').update('secret').digest('base64url')
/** A partition for about every 40 revisions. */
const PARTITIONED = { partitions: { bytesMax: 1e9, revisionsMax: 40, historyMin: 1 }, batchDelayMs: 1 }

async function open(makeFixture, options = {}) {
  const fixture = await makeFixture()
  const storage = await fixture.open(options)
  onTestFinished(async () => {
    await storage.current.close()
    await fixture.dispose()
  })
  return { home: fixture, storage, store: storage.current, writer: new Writer(storage.current) }
}

const write = (writer, key, text) => writer.entry([[key, Buffer.from(text)]])

/** Replaces the value of the key `secret`, and purges the earlier ones. */
async function purge(writer) {
  const { revision, index } = await write(writer, 'secret', 'current')
  const row = encodePurge({ before: { revision, sub: 0 }, index: index + 1 })
  return writer.rows([[purgeRow('secret'), undefined, row]]).index
}

async function historyOf(store) {
  const { records } = await store.changesFrom(Math.max(2, store.meta.compactRevision), {
    recordsMax: 1e6,
    bytesMax: 1e9,
  })
  return records.map((record) => [record.at.revision, record.key, textOf(record)])
}

describe.each(FIXTURES)('a rewrite on %s', (_name, makeFixture) => {
  it('keeps all other data while writes, partitioning and history removal continue', async () => {
    const { home: fixture, storage, store, writer } = await open(makeFixture, PARTITIONED)
    const prng = new Prng(`rewrite ${SEED}`)
    const expected = []
    const latest = new Map()
    const writeOne = async (key, text) => {
      const { revision } = await write(writer, key, text)
      expected.push([revision, key, key === 'secret' ? '' : text])
      latest.set(key, text)
      if (revision % 5 === 0) await store.drain()
      if (revision % 50 === 0 && revision > 200) writer.compact(revision - 200)
    }
    for (let nth = 0; nth < 300; nth++)
      await (nth % 7 === 0 ? writeOne('secret', SECRET) : writeOne(`key ${prng.below(4)}`, `value ${nth}`))
    const index = await purge(writer)
    expected.push([store.meta.revision, 'secret', 'current'])
    latest.set('secret', 'current')
    const view = store.openView()
    if (fixture.directory !== undefined) {
      await store.drain()
      const partitions = filesWith(fixture.directory, SECRET).map((path) => path.split('/')[3])
      expect(new Set(partitions).size).toBeGreaterThan(2)
    }

    for (let round = 0; round < 3; round++) {
      const rewrite = { isDone: false }
      const rewriting = storage.rewrite().finally(() => (rewrite.isDone = true))
      for (let nth = 0; nth < 150 && !rewrite.isDone; nth++)
        await writeOne(`key ${prng.below(4)}`, `during ${expected.length}`)
      await rewriting
      if (round === 0) {
        expect(textOf(await view.get('secret', view.revision))).toBe('current')
        await view.close()
      }
      expect(await storage.finishErasure(index)).toBe(true)
      if (fixture.directory !== undefined) expect(filesWith(fixture.directory, SECRET)).toEqual([])
    }

    await store.close()
    const reopened = await fixture.open(PARTITIONED)
    const { current } = reopened
    expect(reopened.erasedIndex).toBe(index)
    expect(await historyOf(current)).toEqual(expected.filter(([revision]) => revision >= current.meta.compactRevision))
    for (const [key, text] of latest) expect(textOf(await latestOf(current, key))).toBe(text)
    const failures = []
    current.onFailure((error) => failures.push(error))
    await current.scrub()
    expect(failures).toEqual([])
    await current.close()
  })

  it.each([
    ['one partition', {}],
    ['new partitions', PARTITIONED],
  ])('finishes although each step is followed by more records in %s', async (_where, options) => {
    const { home: fixture, storage, store, writer } = await open(makeFixture, options)
    const texts = []
    const writeMore = async () => {
      for (let nth = 0; nth < 45; nth++) {
        texts.push(`value ${texts.length}`)
        await write(writer, 'key', texts.at(-1))
      }
      await store.drain()
    }
    for (let nth = 0; nth < 3; nth++) await writeMore()
    let steps = 0
    const realRewrite = Reflect.get(PartitionedEngine.prototype, 'rewrite')
    const rewrite = vi.spyOn(PartitionedEngine.prototype, 'rewrite').mockImplementation(function (target, task) {
      const step = async (copy) => {
        expect(++steps).toBeLessThan(40)
        const result = await task.step(copy)
        await writeMore()
        return result
      }
      return realRewrite.call(this, target, { ...task, step })
    })
    await storage.rewrite().finally(() => rewrite.mockRestore())
    await writeMore()
    await store.close()
    const { current } = await fixture.open(options)
    expect((await historyOf(current)).map(([, , text]) => text)).toEqual(texts)
    await current.close()
  })

  it("omits purged values from a snapshot, and waits for the snapshot's copy", async () => {
    const { storage, store, writer } = await open(makeFixture)
    await write(writer, 'secret', SECRET)
    const index = await purge(writer)
    await store.drain()
    const { storage: other } = await open(makeFixture)
    const received = await transfer(store, other, (chunks) => {
      expect(Buffer.concat(chunks).includes(SECRET)).toBe(false)
      return chunks
    })
    expect((await other.install(received)).purges.lastIndex).toBe(index)
    await other.finishInstall()

    const snapshot = await store.openSnapshot()
    await storage.rewrite()
    expect(await storage.finishErasure(index)).toBe(false)
    expect(storage.erasedIndex).toBe(0)
    await snapshot.close()
    expect(await storage.finishErasure(index)).toBe(true)
    await (await store.openSnapshot()).close()
  })

  it('is cancelled when the store closes', async () => {
    const { home: fixture, storage, store, writer } = await open(makeFixture)
    await write(writer, 'secret', SECRET)
    await purge(writer)
    const cancelled = expect(storage.rewrite()).rejects.toThrow(/closed/)
    await store.close()
    await cancelled
    const reopened = await fixture.open()
    expect(textOf(await latestOf(reopened.current, 'secret'))).toBe('current')
    await reopened.current.close()
  })
})

it('removes values that LevelDB still holds for deleted records, and the state that was set aside', async () => {
  const { home: fixture, storage, store, writer } = await open(levelFixture)
  const { revision } = await write(writer, 'secret', SECRET)
  await write(writer, 'secret', 'replaced')
  writer.compact((await write(writer, 'other', 'x')).revision)
  await until(async () => (await store.recordAt({ revision, sub: 0 })) === undefined)
  mkdirSync(`${fixture.directory}/state-distrusted`)
  writeFileSync(`${fixture.directory}/state-distrusted/000003.log`, SECRET)
  expect(filesWith(fixture.directory, SECRET)).toHaveLength(2)
  const index = await purge(writer)
  await storage.rewrite()
  expect(await storage.finishErasure(index)).toBe(true)
  expect(filesWith(fixture.directory, SECRET)).toEqual([])
})

// Such a purge may not be durable at the switch. After a crash, its erased value would be current again.
it('defers a purge that arrives during a rewrite to the next rewrite', async () => {
  const { home: fixture, storage, store, writer } = await open(levelFixture)
  const later = createHash('sha256').update('later').digest('base64url')
  await write(writer, 'secret', SECRET)
  await purge(writer)
  await write(writer, 'secret', later)
  await store.drain()
  await Promise.all([storage.rewrite(), purge(writer)])
  expect(filesWith(fixture.directory, SECRET)).toEqual([])
  expect(filesWith(fixture.directory, later)).not.toEqual([])
  await storage.rewrite()
  expect(filesWith(fixture.directory, later)).toEqual([])
})

it('makes a scrub release its copy', async () => {
  const { home: fixture, storage, store, writer } = await open(levelFixture)
  await writer.entry(Array.from({ length: 3_000 }, (_, nth) => [`key ${nth}`, Buffer.from('x')]))
  await write(writer, 'secret', SECRET)
  const index = await purge(writer)
  await store.drain()
  let isScrubbed = false
  const scrubbing = store.scrub().then(() => (isScrubbed = true))
  await storage.rewrite()
  await until(() => storage.finishErasure(index))
  expect(isScrubbed).toBe(false)
  expect(filesWith(fixture.directory, SECRET)).toEqual([])
  await scrubbing
})

it('survives a crash, or a failed write to the new state, at every write', async () => {
  let points = 0
  for (let isReached = true; isReached; points++) {
    let writesLeft = Infinity
    let crashed
    let fixture
    const schedule = async (kind, work) => {
      await Promise.resolve()
      if (kind === 'write' && writesLeft-- === 0) {
        crashed = {
          fileSystem: fixture.fileSystem.clone().crash({ keep: 'none' }),
          store: new MemoryStore({ from: fixture.store }),
        }
        throw new Error('no space left')
      }
      return work()
    }
    const opened = await open(async () => (fixture = await memoryFixture(schedule)), PARTITIONED)
    const { storage, store, writer } = opened
    for (let nth = 0; nth < 100; nth++) {
      await write(writer, 'secret', SECRET)
      await store.drain()
    }
    const index = await purge(writer)
    await store.drain()
    writesLeft = points
    const error = await storage.rewrite().catch((thrown) => thrown)
    isReached = crashed !== undefined
    writesLeft = Infinity
    expect(error?.message).toBe(isReached ? 'no space left' : undefined)
    expect(await fixture.store.list()).toHaveLength(1)
    const survivors = isReached ? [storage, await fixture.open({ ...PARTITIONED, ...crashed })] : [storage]
    for (const survivor of survivors) {
      await survivor.rewrite()
      expect(await survivor.finishErasure(index)).toBe(true)
      expect((await historyOf(survivor.current)).map(([, , text]) => text)).toEqual([...Array(100).fill(''), 'current'])
      await survivor.current.close()
    }
  }
  expect(points).toBeGreaterThan(5)
})

it('fails without harm to the current state if it cannot mirror a new partition', async () => {
  let writesLeft = Infinity
  const store = new MemoryStore({
    schedule: async (kind, work) => {
      if (kind === 'write' && writesLeft-- === 0) throw new Error('no space left')
      return work()
    },
  })
  const engine = await store.open(1, 'new')
  const commit = vi.fn()
  const task = {
    transform: ([, value]) => value,
    step: (copy) => copy(),
    settle: vi.fn(),
    verify: async () => {},
    commit,
  }
  task.settle.mockImplementationOnce(() => {
    writesLeft = 1
    return engine.beginPartition(10, true)
  })
  await expect(engine.rewrite(await store.open(2, 'new'), task)).rejects.toThrow('no space left')
  expect(commit).not.toHaveBeenCalled()
  expect(engine.partitions).toHaveLength(2)
  await engine.rewrite(await store.open(3, 'new'), task)
  expect(commit).toHaveBeenCalledOnce()
  await engine.close()
})

it('does not undo a distrust decision', async () => {
  const { home: fixture, storage, writer } = await open(memoryFixture, { mayRepair: true })
  await purge(writer)
  const rejected = expect(storage.rewrite()).rejects.toThrow(/replaced/)
  await storage.distrust({ kind: 'verdict', reason: 'a test' })
  await rejected
  const reopened = await (await fixture.crash()).open({ mayRepair: true })
  expect(reopened.isWaiting).toBe(true)
  await reopened.current.close()
})

const RETIRED = ['this none', 'this 6', 'this 7', 'this damaged', 'lost 6', 'lost 7', 'lost 500', 'damaged 7']

it.each([
  ['after the restore', { restoredIndex: 6 }, 9, ['this 7']],
  ['that the restore inherited', { restoredIndex: 7 }, 0, ['this 7', 'lost 7', 'lost 500', 'damaged 7']],
  ['in the log, if the index of the restore is unknown', {}, 6, ['this 7']],
  ['in a snapshot, if the index of the restore is unknown', {}, 7, ['this 7', 'lost 7', 'lost 500', 'damaged 7']],
])('a purge %s removes the retired data that has not completed it', async (_, restore, receivedIndex, kept) => {
  const fixture = await levelFixture()
  const { directory } = fixture
  onTestFinished(() => fixture.dispose())
  for (const [number, [clusterId, erased]] of RETIRED.map((text) => text.split(' ')).entries()) {
    const [group, identity] = ['groups/0', 'identity'].map((name) => `${directory}/retired-${number}/${name}`)
    mkdirSync(group, { recursive: true })
    if (clusterId === 'damaged') writeFileSync(identity, 'x')
    else await replaceSmallFile(nodeFileSystem, identity, { clusterId })
    const erasedIndex = erased === 'none' ? undefined : Number(erased)
    if (erased === 'damaged') writeFileSync(`${group}/pointer`, 'x')
    else await new PointerFile(nodeFileSystem, group).write({ state: 1, receivedIndex: 0, erasedIndex })
  }
  const identity = { clusterId: 'this', lostClusters: [{ clusterId: 'lost', members: [], ...restore }] }
  await eraseRetired({ path: directory, identity }, 7, receivedIndex, quiet)
  expect(readdirSync(directory).map((name) => RETIRED[name.slice('retired-'.length)])).toEqual(kept)
})

it('closes every database that it has replaced', async () => {
  const { storage, store, writer } = await open(levelFixture)
  await write(writer, 'key', 'value')
  await store.drain()
  const [opened, closed] = ['_open', '_close'].map((name) => vi.spyOn(ClassicLevel.prototype, name))
  onTestFinished(() => vi.restoreAllMocks())
  await storage.rewrite()
  expect(opened).toHaveBeenCalled()
  expect(closed).toHaveBeenCalledTimes(opened.mock.calls.length)
})

it('a rewrite does not replace a state that was installed in the meantime', async () => {
  const [{ home, storage, writer }, source] = [await open(memoryFixture), await open(memoryFixture)]
  await write(writer, 'key', 'old')
  for (const text of ['newer', 'newest']) await write(source.writer, 'key', text)
  await source.store.drain()
  const received = await transfer(source.store, storage)
  const sync = home.store.sync.bind(home.store)
  vi.spyOn(home.store, 'sync').mockImplementationOnce((number) => storage.install(received).then(() => sync(number)))
  await expect(storage.rewrite()).rejects.toThrow(/replaced/)
  await storage.finishInstall()
  const { current } = await (await home.crash()).open()
  expect(textOf(await latestOf(current, 'key'))).toBe('newest')
  await current.close()
})
