// The switch to large blocks, on real LevelDB.
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished, vi } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'

const KEYS = 5_000
const STEP = 250
const nameOf = (nth, length = 4_096) => Buffer.from(`k${String(nth).padStart(5, '0')}`.padEnd(length, '-'))

async function create(fileSystem = nodeFileSystem) {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-long-names-'))
  const store = new LevelDbStore(directory, fileSystem, LEVELDB_DEFAULTS)
  const open = vi.spyOn(ClassicLevel.prototype, 'open')
  const engine = await store.open(1, 'new')
  onTestFinished(async () => {
    open.mockRestore()
    await engine.close()
    await rm(directory, { recursive: true })
  })
  const largeOpens = () => open.mock.calls.filter(([options]) => options?.blockSize > 4_096).length
  return { store, engine, largeOpens }
}

/** Fills each batch from a reused buffer while the previous one is written, and deletes the first key of each. */
async function fill(engine, length) {
  const value = Buffer.alloc(4)
  let writing
  for (let from = 0; from < KEYS; from += STEP) {
    const batch = engine.batch()
    for (let nth = from; nth < from + STEP; nth++) {
      value.writeUInt32LE(nth)
      batch.put(nameOf(nth, length), value)
    }
    batch.delete(nameOf(from, length))
    await writing
    writing = batch.write()
  }
  await writing
}

it('switches once while reads and writes continue, and keeps large blocks in a copy and after a restart', async () => {
  const { store, engine, largeOpens } = await create()
  const done = new AbortController()
  const read = async () => {
    while (!done.signal.aborted) await engine.rows({ gte: nameOf(0), lt: nameOf(KEYS) }, 100)
  }
  await Promise.all([read(), read(), fill(engine, 4_096).finally(() => done.abort())])
  expect(largeOpens()).toBe(1)
  await store.copy(1, 2)
  await engine.close()
  const all = Array.from({ length: KEYS }, (_, nth) => nth)
  for (const number of [1, 2]) {
    const opened = await store.open(number, 'existing')
    const values = await opened.getMany(all.map((nth) => nameOf(nth)))
    await opened.close()
    expect(values.map((value) => value?.readUInt32LE())).toEqual(all.map((nth) => (nth % STEP === 0 ? undefined : nth)))
  }
  expect(largeOpens()).toBe(3)
})

it('postpones the switch while an earlier batch is unwritten', async () => {
  const { engine, largeOpens } = await create()
  const early = engine.batch()
  early.put(nameOf(KEYS), Buffer.of(1))
  await fill(engine, 4_096)
  await early.write()
  expect(largeOpens()).toBe(0)
  await fill(engine, 8)
  expect(largeOpens()).toBe(1)
  expect(await engine.getMany([nameOf(KEYS)])).toEqual([Buffer.of(1)])
})

it('keeps small blocks for short names', async () => {
  const { store, engine } = await create()
  for (let round = 0; round < 4; round++) await fill(engine, 512)
  expect(await readdir(store.describe(1))).not.toContain('large-blocks')
})

it('fails all calls after a failed switch, and keeps the earlier data', async () => {
  const fileSystem = Object.create(nodeFileSystem)
  const { store, engine } = await create(fileSystem)
  fileSystem.makeDirectory = () => Promise.reject(new Error('disk full'))
  await expect(fill(engine, 4_096)).rejects.toThrow('disk full')
  await expect(engine.getMany([nameOf(1)])).rejects.toThrow('disk full')
  await engine.close()
  const opened = await store.open(1, 'existing')
  expect(await opened.getMany([nameOf(1)])).toEqual([Buffer.of(1, 0, 0, 0)])
  await opened.close()
})
