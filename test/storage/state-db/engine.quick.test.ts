// Conformance tests for Engine, on LevelDB and in memory.
import { promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import { afterEach, describe, expect, it } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { EngineLimiter } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import {
  isLastChunk,
  scanRows,
  type Engine,
  type EngineRow,
  type EngineStore,
} from '../../../src/storage/state-db/disk/engine.ts'
import { recordKey, recordsAfter, revisionOf } from '../../../src/storage/state-db/format/keys.ts'
import { LEVELDB_DEFAULTS, staggeredBufferSize } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'

const directories: string[] = []

afterEach(async () => {
  for (const directory of directories.splice(0)) await fs.rm(directory, { recursive: true, force: true })
})

const STORES: readonly (readonly [string, () => Promise<EngineStore>])[] = [
  [
    'LevelDB',
    async () => {
      const directory = await fs.mkdtemp(`${tmpdir()}/quorate-engine-`)
      directories.push(directory)
      return new LevelDbStore(`${directory}/state`, nodeFileSystem, LEVELDB_DEFAULTS)
    },
  ],
  ['memory', async () => new MemoryStore()],
]

const b = (text: string): Buffer => Buffer.from(text)

async function write(engine: Engine, rows: Readonly<Record<string, string | undefined>>): Promise<void> {
  const batch = engine.batch()
  for (const [key, value] of Object.entries(rows)) {
    if (value === undefined) batch.delete(b(key))
    else batch.put(b(key), b(value))
  }
  await batch.write()
}

const textOf = ([key, value]: EngineRow): string => `${key.toString()}=${value.toString()}`

async function all(engine: Engine, gte: string, lt: string, isReverse = false): Promise<string[]> {
  return (await engine.rows({ gte: b(gte), lt: b(lt), isReverse }, 100)).map(textOf)
}

describe.each(STORES)('the engine %s', (_name, makeStore) => {
  it('returns a short result only at the end of the range, or if its rows are large', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    const keys = Array.from({ length: 200 }, (_, nth) => `a${nth}${'ä'.repeat(2_000)}`)
    await write(engine, Object.fromEntries(keys.map((key) => [key, 'x'])))
    for (const options of [{}, { expectsText: true }, { isReverse: true }]) {
      expect(isLastChunk(await engine.rows({ gte: b('a'), lt: b('b'), ...options }, 256), 256)).toBe(false)
      expect(isLastChunk(await engine.rows({ gte: b('a2'), lt: b('a3'), ...options }, 256), 256)).toBe(true)
    }
    await engine.close()
  })

  it('returns the same rows when it expects text, whatever bytes the keys and bounds have', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    // ASCII, NUL, two- and four-byte characters, a byte-order mark, U+FFFD, a surrogate, and two invalid sequences.
    const keys = ['61', '6100', '61c3', '61c3a4', '61eda080', '61efbbbf', '61efbfbd', '61f09f9880', '61ff', 'efbbbf61']
    const batch = engine.batch()
    for (const key of keys) batch.put(Buffer.from(key, 'hex'), b(key))
    await batch.write()
    const bounds = [...keys, 'ff'].map((key) => Buffer.from(key, 'hex'))
    for (const [from, gte] of bounds.entries()) {
      for (let to = from + 1; to < bounds.length; to++) {
        const rows = await engine.rows({ gte, lt: bounds[to]!, expectsText: true }, 100)
        const expected = keys.slice(from, to).map((key) => [key, key])
        expect(rows.map(([key, value]) => [key.toString('hex'), value.toString()])).toEqual(expected)
      }
    }
    await engine.close()
  })

  it('reads what batches wrote, in order, deletions included', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    await write(engine, { b: '2', a: '1', c: '3', d: '4' })
    await write(engine, { b: undefined, c: '33' })
    expect((await engine.getMany([b('c'), b('b'), b('a')])).map(String)).toEqual(['33', 'undefined', '1'])
    expect(await all(engine, 'a', 'd')).toEqual(['a=1', 'c=33'])
    await engine.close()
  })

  it('scans a range in reverse with the same bounds', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    await write(engine, { a: '1', b: '2', c: '3', d: '4', e: '5' })
    expect(await all(engine, 'b', 'e', true)).toEqual(['d=4', 'c=3', 'b=2'])
    expect(await all(engine, 'bb', 'dd', true)).toEqual(['d=4', 'c=3'])
    expect(await all(engine, 'x', 'z', true)).toEqual([])
    expect(await all(engine, 'd', 'b', true)).toEqual([])
    await write(engine, { c: undefined, cc: '33', d: '44' })
    expect(await all(engine, 'b', 'e', true)).toEqual(['d=44', 'cc=33', 'b=2'])
    expect((await engine.rows({ gte: b('a'), lt: b('z') }, 2)).map(textOf)).toEqual(['a=1', 'b=2'])
    expect((await engine.rows({ gte: b('a'), lt: b('z'), isReverse: true }, 2)).map(textOf)).toEqual(['e=5', 'd=44'])
    await engine.close()
  })

  it('copies its input and returns buffers that the caller owns', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    const scratch = b('one')
    const batch = engine.batch()
    batch.put(b('a'), scratch)
    scratch.fill(0)
    await batch.write()
    const [first] = await engine.getMany([b('a')])
    expect(first?.toString()).toBe('one')
    first?.fill(0)
    expect(String((await engine.getMany([b('a')]))[0])).toBe('one')
    await engine.close()
  })

  it('can be copied while open, and the copy is independent', async () => {
    const store = await makeStore()
    const engine = await store.open(1, 'new')
    await engine.beginPartition(5, true)
    await engine.beginPartition(9, false)
    await write(engine, { a: '1', b: '1' })
    const records = engine.batch()
    for (const revision of [2, 6, 9]) records.put(recordKey({ revision, sub: 0 }), Buffer.of(revision))
    await records.write()
    await engine.withoutWrites(() => store.copy(1, 7))
    await write(engine, { a: '2', b: undefined, c: '2' })
    const copy = await store.open(7, 'existing')
    expect(await all(copy, 'a', 'z')).toEqual(['a=1', 'b=1'])
    const copied: unknown[] = []
    for await (const rows of scanRows(copy, new EngineLimiter(), recordsAfter(0), 10))
      for (const [key, [value]] of rows) copied.push([revisionOf(key).revision, value])
    expect(copied).toEqual([
      [2, 2],
      [6, 6],
      [9, 9],
    ])
    expect(copy.partitions).toEqual(engine.partitions)
    await write(copy, { a: '3' })
    await copy.close()
    await store.remove(7)
    expect(await all(engine, 'a', 'z')).toEqual(['a=2', 'c=2'])
    await engine.close()
    const again = await store.open(1, 'existing')
    expect(await all(again, 'a', 'z')).toEqual(['a=2', 'c=2'])
    await again.close()
  })

  it('opens only existing states, creates only new ones, and removes them', async () => {
    const store = await makeStore()
    await expect(store.open(1, 'existing')).rejects.toThrow(/cannot be opened|missing/)
    const engine = await store.open(1, 'new')
    await write(engine, { a: '1' })
    await engine.close()
    await store.sync(1)
    expect(await store.list()).toEqual([1])
    expect(await store.isBlank(1)).toBe(false)
    await expect(store.open(1, 'new')).rejects.toThrow(/exists/)
    const again = await store.open(1, 'existing')
    expect(String((await again.getMany([b('a')]))[0])).toBe('1')
    await again.close()
    await store.remove(1)
    await store.remove(1)
    expect(await store.list()).toEqual([])
  })

  it('orders and compares keys as bytes, not as text', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    const keys = [[0], [0, 0], [0x7f], [0x80], [0xc3, 0xa9], [0xff], [0xff, 0]].map((key) => Buffer.from(key))
    const batch = engine.batch()
    for (const key of keys.toReversed()) batch.put(key, key)
    await batch.write()
    const rows = await engine.rows({ gte: Buffer.of(0), lt: Buffer.of(0xff, 0xff) }, 100)
    expect(rows.map(([key]) => key.toString('hex'))).toEqual(keys.map((key) => key.toString('hex')))
    await engine.close()
  })

  it('distinguishes keys whose last character straddles 64 bytes, which string keys would confuse', async () => {
    const engine = await (await makeStore()).open(1, 'new')
    const short = 'a'.repeat(64)
    await write(engine, { [short]: 'WRONG', [`${short}\u20ac`]: 'right', a: 'short' })
    const values = []
    for (const key of ['a', `${short}\u20ac`, short]) values.push(String((await engine.getMany([b(key)]))[0]))
    expect(values).toEqual(['short', 'right', 'WRONG'])
    await engine.close()
  })
})

it('a state is blank if a power failure has emptied the manifest with which LevelDB created it', async () => {
  const store = await STORES[0][1]()
  await fs.mkdir(store.describe(1), { recursive: true })
  await fs.writeFile(`${store.describe(1)}/MANIFEST-000001`, '')
  await fs.writeFile(`${store.describe(1)}/CURRENT`, 'MANIFEST-000001\n')
  expect(await store.isBlank(1)).toBe(true)
})

const tableSizes = (count: number): number[] =>
  Array.from({ length: count }, (_, place) => staggeredBufferSize(place).mainBufferSize)

describe('the memtable sizes of replicas', () => {
  it('differ, and none exceeds that of a single node', () => {
    expect(new Set(tableSizes(7)).size).toBe(7)
    expect(tableSizes(7)[0]).toBe(LEVELDB_DEFAULTS.mainBufferSize)
    expect(Math.min(...tableSizes(7))).toBeGreaterThan(LEVELDB_DEFAULTS.mainBufferSize / 2)
  })

  it('make flushes coincide in less than a third of the rounds', () => {
    const [largest = 0, ...others] = tableSizes(3)
    const rounds = Array.from({ length: 100 }, (_, round) => (round + 1) * largest)
    // All replicas receive the same bytes, and compact for a fifth of each cycle.
    const isNear = (at: number, size: number): boolean => Math.abs(at - Math.round(at / size) * size) < 0.22 * largest
    const shared = rounds.filter((at) => others.every((size) => isNear(at, size)))
    expect(shared.length).toBeLessThan(rounds.length / 3)
  })
})
