// Tests copying a LevelDB database that is written to between copies and compacts continuously.
import { promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import { ClassicLevel } from 'classic-level'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { EngineLimiter } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import { scanRows, type Engine } from '../../../src/storage/state-db/disk/engine.ts'
import { copyDatabase, prepareDatabaseCopy } from '../../../src/storage/state-db/disk/leveldb-copy.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { currentManifest, logRecords, readVersion } from '../../../src/storage/state-db/disk/leveldb-manifest.ts'
import { readIntactVersion } from '../../../src/storage/state-db/disk/torn-manifest.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { GROWING, overwrite, verifyOverwrites, WRITES_PER_MIB } from './overwrites.ts'
import { levelFixture, transfer } from './support.ts'
import { skipWithout } from '../../support/systems.ts'

const CASES = casesOf('20261221')
const directories: string[] = []

afterEach(async () => {
  vi.restoreAllMocks()
  for (const directory of directories.splice(0)) await fs.rm(directory, { recursive: true, force: true })
})

async function directoryIn(parent: string): Promise<string> {
  const directory = await fs.mkdtemp(`${parent}/quorate-copy-`)
  directories.push(directory)
  return directory
}

/** Small memtables cause a compaction every few batches. */
const storeIn = (directory: string): LevelDbStore =>
  new LevelDbStore(directory, nodeFileSystem, {
    ...LEVELDB_DEFAULTS,
    mainBufferSize: 64 * 1024,
    maxFileSize: 1024 * 1024,
  })

async function contentOf(engine: Engine): Promise<Map<string, string>> {
  const content = new Map<string, string>()
  for await (const rows of scanRows(
    engine,
    new EngineLimiter(),
    { gte: Buffer.from('k'), lt: Buffer.from('l') },
    1_000,
  ))
    for (const [key, value] of rows) content.set(key.toString(), value.toString('hex', 0, 8))
  return content
}

async function writeSome(engine: Engine, prng: Prng, latest: Map<string, string>): Promise<void> {
  const batch = engine.batch()
  for (let nth = 0; nth < 500; nth++) {
    const key = `k${prng.below(3_000).toString().padStart(4, '0')}`
    const value = Buffer.alloc(100)
    for (let at = 0; at < value.length; at += 4) value.writeUInt32LE(prng.uint32(), at)
    batch.put(Buffer.from(key), value)
    latest.set(key, value.toString('hex', 0, 8))
  }
  await batch.write()
}

const inOrder = (content: ReadonlyMap<string, string>) => [...content].toSorted(([a], [b]) => (a < b ? -1 : 1))

it(`each copy contains all earlier writes, and affects neither the original nor later copies (SEED=${SEED})`, async () => {
  const prng = new Prng(CASES)
  const store = storeIn(await directoryIn(tmpdir()))
  const engine = await store.open(1, 'new')
  const latest = new Map<string, string>()
  for (let round = 0; round < 12; round++) {
    for (let batches = 1 + prng.below(6); batches > 0; batches--) await writeSome(engine, prng, latest)
    const expected = inOrder(latest)
    await engine.withoutWrites(() => store.copy(1, 2))
    const copy = await store.open(2, 'existing')
    // Both databases go on to create SSTables with the same numbers.
    await Promise.all([writeSome(engine, prng, latest), writeSome(copy, prng, new Map(latest))])
    await copy.close()
    await store.remove(2)
    await engine.withoutWrites(() => store.copy(1, 3))
    const another = await store.open(3, 'existing')
    expect(inOrder(await contentOf(another))).toEqual(inOrder(latest))
    expect(expected.length).toBeLessThanOrEqual(latest.size)
    await another.close()
    await store.remove(3)
  }
  expect(inOrder(await contentOf(engine))).toEqual(inOrder(latest))
  await engine.close()
})

async function filled() {
  const [from, to] = [await directoryIn(tmpdir()), await directoryIn(tmpdir())]
  const db = new ClassicLevel(from)
  onTestFinished(() => db.close())
  const flush = () => db.compactRange('~', '~')
  for (const [nth, key] of ['a', 'b', 'c', 'b', 'c'].entries()) await db.put(key, `${nth}`).then(flush)
  await db.batch().del('c').put('d', 'only in the log').write({ sync: true })
  return { from, to, db, flush }
}

describe('a database with five SSTables and a log', () => {
  it.each(['flush', 'compaction'])(
    'is copied exactly, with one link per file, despite a %s at any step',
    async (event) => {
      for (let step = 0, calls = Infinity; step < calls; step++) {
        const { from, to, db, flush } = await filled()
        calls = 0
        for (const method of ['readdir', 'readFile', 'copyFile', 'link', 'open', 'truncate', 'writeFile'] as const) {
          const real = fs[method]
          vi.spyOn(fs, method).mockImplementation(async (...args) => {
            if (calls++ === step) await (event === 'flush' ? flush() : db.compactRange('b', 'd'))
            return real(...args)
          })
        }
        await copyDatabase(from, to)
        const links = vi.mocked(fs.link).mock.calls.map(([path]) => path)
        vi.restoreAllMocks()
        expect(links).toEqual([...new Set(links)])
        const tables = (await fs.readdir(to)).filter((name) => name.endsWith('.ldb'))
        expect(new Set(tables)).toEqual(new Set((await readVersion(to)).tables.keys()))
        const copy = new ClassicLevel(to)
        const content = Object.fromEntries(await copy.iterator().all())
        await copy.close()
        expect(content, `step ${step}`).toEqual({ a: '0', b: '3', d: 'only in the log' })
      }
    },
  )

  it('yields no copy that passes for intact if any manifest record is cut off or has a damaged length', async () => {
    const { from } = await filled()
    const { manifest } = await readVersion(from)
    const edits = await fs.readFile(`${from}/${manifest}`)
    for (const [, start] of [...logRecords(edits, 0)].slice(1, -1)) {
      const damaged = Buffer.from(edits)
      damaged[start + 5] ^= 0x40
      for (const content of [damaged, edits.subarray(0, start)]) {
        const to = await directoryIn(tmpdir())
        await fs.writeFile(`${from}/${manifest}`, content)
        await expect(
          copyDatabase(from, to).then(() => readIntactVersion(to)),
          `byte ${start}`,
        ).rejects.toThrow(/is corrupt|log failed with ENOENT/)
      }
    }
  })

  it('yields an intact copy if a flush and an unfinished manifest record follow the copy of its logs', async () => {
    const { from, to, flush } = await filled()
    await copyDatabase(from, to, async (where) => {
      await flush()
      await fs.appendFile(`${where}/${await currentManifest(where)}`, Buffer.of(1, 2, 3))
      return readVersion(where)
    })
    expect((await readIntactVersion(to)).tables).toEqual((await readVersion(from)).tables)
  })

  it('is copied and checked in slices, however long its manifest and the records in it are', async () => {
    const { from, to, db, flush } = await filled()
    // A record has the first and last key of its table, so these are longer than a slice.
    for (let round = 0; (await readVersion(from)).size < 2_000_000; round++) {
      await db.put(`e${round}`.padEnd(40_000, 'x'), '')
      await flush()
    }
    await db.close()
    const handle = await fs.open(from + '/CURRENT')
    const [read, readFile] = [vi.spyOn(Object.getPrototypeOf(handle), 'read'), vi.spyOn(fs, 'readFile')]
    await handle.close()
    await copyDatabase(from, to)
    const { tables, isTorn } = await readIntactVersion(to)
    expect(readFile.mock.calls.filter(([path]) => /MANIFEST/.test(path))).toEqual([])
    expect(Math.max(...read.mock.calls.map(([, , length]) => length))).toBeLessThanOrEqual(262_144)
    expect(isTorn).toBe(false)
    expect([...tables.keys()].sort()).toEqual((await fs.readdir(from)).filter((name) => name.endsWith('.ldb')))
  })

  it('is not copied, even after a preparation, without the log that its manifest names', async () => {
    const { from, to } = await filled()
    await prepareDatabaseCopy(from, to)
    const log = (await fs.readdir(from)).find((name) => name.endsWith('.log'))
    await fs.rename(`${from}/${log}`, `${from}/999999.log`)
    await expect(copyDatabase(from, to)).rejects.toThrow(`${log} failed with ENOENT`)
  })

  it('is not copied if an SSTable is lost', async () => {
    const { from, to } = await filled()
    const [name] = (await readVersion(from)).tables.keys()
    await fs.rm(`${from}/${name}`)
    await expect(copyDatabase(from, to)).rejects.toThrow(`${name} failed with ENOENT`)
  })
})

async function open() {
  const fixture = await levelFixture()
  const states = await fixture.open(GROWING)
  onTestFinished(() => states.current.close().then(() => fixture.dispose()))
  return states
}

it.each(['writes', 'writes and a rewrite'])('%s complete while a snapshot links the files of a state', async (work) => {
  const [source, target] = [await open(), await open()]
  await overwrite(source.current, 4 * WRITES_PER_MIB)
  const { link } = fs
  vi.spyOn(fs, 'link').mockImplementationOnce(async (from, to) => {
    await link(from, to)
    await overwrite(source.current, WRITES_PER_MIB)
    if (work !== 'writes') await source.rewrite()
  })
  const received = await target.install(await transfer(source.current, target))
  await target.finishInstall()
  expect(received.meta.revision).toBe(5 * WRITES_PER_MIB + 1)
  await verifyOverwrites(received)
})

const OTHER_FILE_SYSTEM = '/dev/shm'

it('copies files that cannot be hard-linked', async (context) => {
  skipWithout(context, OTHER_FILE_SYSTEM)
  const directory = await directoryIn(tmpdir())
  const store = storeIn(directory)
  const engine = await store.open(1, 'new')
  const latest = new Map<string, string>()
  for (let batch = 0; batch < 10; batch++) await writeSome(engine, new Prng(batch), latest)
  const elsewhere = await directoryIn(OTHER_FILE_SYSTEM)
  await fs.mkdir(`${elsewhere}/1`)
  await engine.withoutWrites(async () => {
    await copyDatabase(`${directory}/1`, `${elsewhere}/1`)
    await fs.cp(`${directory}/1/records`, `${elsewhere}/1/records`, { recursive: true })
  })
  await fs.rm(`${elsewhere}/1/records/0-0/LOCK`)
  await engine.close()
  const copy = await storeIn(elsewhere).open(1, 'existing')
  expect(inOrder(await contentOf(copy))).toEqual(inOrder(latest))
  await copy.close()
})
