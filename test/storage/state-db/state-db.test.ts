// Tests the store on both engines, as the applier and readers see it: visibility of writes, and crash recovery.
import { afterEach, describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import type { StateStorage } from '../../../src/node/ports.ts'
import type { StateDb } from '../../../src/storage/state-db/state-db.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import { FIXTURES, Writer, readsSynchronously, latestOf, textOf, until, type StateFixture } from './support.ts'

const CASES = casesOf('20240607')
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

/** Passed as read-ahead keys, so all of them must be in memory afterwards. */
const onlyFromMemory = (): never => expect.unreachable('the disk was read again')

/** Unusual keys: non-ASCII bytes, and names of Object.prototype properties. */
const keyOf = (n: number): string => (n % 7 === 0 ? `k\u00ff${n}` : `__proto__${n}`)

describe.each(FIXTURES)('the state store over %s', (_name, makeFixture) => {
  it('exposes an entry only after its commit', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open()
    const writer = new Writer(store)
    await writer.entry([['a', bytes('1')]])
    await store.prefetch({ pointers: [], records: ['a'], ranges: [] })
    const before = store.latestRecord('a')
    store.put({
      pointer: { ...store.pointer('a')!, at: { revision: 3, sub: 0 } },
      record: { ...before!, at: { revision: 3, sub: 0 }, value: bytes('2') },
    })
    expect(textOf(await latestOf(store, 'a'))).toBe('1')
    expect(textOf(store.latestRecord('a'))).toBe('2')
    store.commitEntry({ ...store.meta, index: 2, revision: 3 })
    expect(textOf(await latestOf(store, 'a'))).toBe('2')
    await store.close()
  })

  it('reads cached keys synchronously, and other keys from disk only once', async () => {
    const fixture = await fresh(makeFixture)
    const first = await fixture.open()
    await new Writer(first.current).entry([
      ['b', bytes('2')],
      ['c', bytes('3')],
    ])
    await first.current.close()
    const { current: store } = await fixture.open()
    await new Writer(store).entry([['a', bytes('1')]])
    expect(readsSynchronously(store, 'a')).toBe(true)
    expect(readsSynchronously(store, 'b')).toBe(false)
    expect(textOf(await latestOf(store, 'b'))).toBe('2')
    expect(readsSynchronously(store, 'b')).toBe(true)
    expect(store.prefetch({ pointers: ['a', 'b'], records: ['a'], ranges: [] })).toBeUndefined()
    expect(store.prefetch({ pointers: ['c'], records: [], ranges: [] })).toBeInstanceOf(Promise)
    expect(() => store.pointer('d')).toThrow(/not fetched/)
    await store.close()
  })

  it('copies values, and returns records that later entries do not modify', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open()
    const entry = bytes('xxxxvaluexxxx')
    await new Writer(store).entry([['a', entry.subarray(4, 9)]])
    entry.fill(0)
    const record = await latestOf(store, 'a')
    expect(textOf(record)).toBe('value')
    await new Writer(store).entry([['a', bytes('other')]])
    await store.drain()
    expect(textOf(record)).toBe('value')
    await store.close()
  })

  it('writes the index of the last entry in the same batch as its changes', async () => {
    const fixture = await fresh(makeFixture)
    // Small batches, so that many are written while entries are applied.
    const { current: store } = await fixture.open({ batchBytes: 2_000, batchDelayMs: 0 })
    const writer = new Writer(store)
    for (let entry = 1; entry <= 60; entry++) {
      const value = bytes(String(entry).padEnd(60, '.'))
      await writer.entry([
        ['a', value],
        [`key-${entry}`, value],
        ['z', value],
      ])
    }
    await until(() => store.persisted.index >= 20)
    const { current: after } = await (await fixture.crash()).open()
    const { index } = after.meta
    expect(index).toBeGreaterThanOrEqual(20)
    for (const key of ['a', `key-${index}`, 'z']) {
      expect(textOf(await latestOf(after, key))?.replaceAll('.', '')).toBe(String(index))
    }
    expect(await latestOf(after, `key-${index + 1}`)).toBeUndefined()
    await after.close()
    await store.close()
  })

  it('reports durability after each batch, and drains on demand', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ batchDelayMs: 3_600_000 })
    const named: number[] = []
    store.onPersisted(({ index }) => named.push(index))
    expect(store.persisted).toEqual({ term: 0, index: 0 })
    const writer = new Writer(store)
    await writer.entry([['a', bytes('1')]])
    await writer.entry([])
    expect(named).toEqual([])
    await store.drain()
    expect(named).toEqual([2])
    expect(store.persisted).toEqual({ term: 1, index: 2 })
    await store.drain()
    expect(named).toEqual([2])
    await store.close()
  })

  it.each([
    ['a small batch', 10, 3_000],
    ['a larger batch', 100_000, 300],
  ])('writes %s after its delay', async (_, size, delayMs) => {
    const time = new VirtualClock()
    const clock = { now: () => time.now(), after: (ms, run) => time.after(ms, run), soon: setImmediate }
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ clock, batchDelayMs: 300, smallBatchDelayMs: 3_000 })
    const batches = []
    store.onPersisted(({ index }) => batches.push(index))
    const writer = new Writer(store)
    await writer.entry([['a', Buffer.alloc(size)]])
    time.advance(delayMs - 1)
    await writer.entry([])
    time.advance(1)
    await writer.entry([])
    await store.drain()
    expect(batches).toEqual([2, 3])
    await store.close()
  })

  it('does not postpone a small batch while apply waits for room', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ tableBytesMax: 2_000, smallBatchDelayMs: 3_600_000 })
    const writer = new Writer(store)
    while (store.room() === undefined) await writer.entry([['a', Buffer.alloc(20)]])
    await store.room()
    expect(store.persisted.index).toBeGreaterThan(0)
    await store.close()
  })

  it('blocks apply while the table is full, and resumes it after a batch', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ tableBytesMax: 10_000, batchBytes: 5_000, batchDelayMs: 0 })
    const writer = new Writer(store)
    expect(store.room()).toBeUndefined()
    await writer.entry([['big', Buffer.alloc(20_000)]])
    const room = store.room()
    expect(room).toBeInstanceOf(Promise)
    await room
    expect(store.room()).toBeUndefined()
    expect(store.stats().tableBytes).toBeLessThan(10_000)
    await store.close()
  })

  it('keeps the last 16 digests, one per 1,024 entries, across a restart', async () => {
    const fixture = await fresh(makeFixture)
    const storage = await fixture.open()
    const writer = new Writer(storage.current)
    for (let entry = 1; entry <= 1_024 * 18; entry++) writer.entryNow([])
    const expected = Array.from({ length: 16 }, (_, nth) => (nth + 3) * 1_024)
    expect((storage.current as StateDb).checkpoints.map(({ index }) => index)).toEqual(expected)
    await storage.current.close()
    const again = await fixture.open()
    expect((again.current as StateDb).checkpoints.map(({ index }) => index)).toEqual(expected)
    await again.current.close()
  })

  it('stays within its cache limit, and reads evicted keys from disk', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ cacheBytesMax: 20_000, indexSpareBytes: 0 })
    const writer = new Writer(store)
    for (let key = 0; key < 200; key++) await writer.entry([[`key-${key}`, bytes(`value-${key}`)]])
    await store.drain()
    for (let key = 0; key < 200; key++) {
      expect(textOf(await latestOf(store, `key-${key}`))).toBe(`value-${key}`)
      // The key filter adds a sixteenth.
      expect(store.stats().cacheBytes).toBeLessThanOrEqual(21_250)
    }
    await store.prefetch({ pointers: [], records: Array.from({ length: 200 }, (_, key) => `key-${key}`), ranges: [] })
    for (let key = 0; key < 200; key++) expect(textOf(store.latestRecord(`key-${key}`))).toBe(`value-${key}`)
    await store.close()
  })

  it('prefetches the keys of later entries when it must read from disk anyway', async () => {
    const fixture = await fresh(makeFixture)
    const first = await fixture.open()
    await new Writer(first.current).entry([
      ['a', bytes('1')],
      ['b', bytes('2')],
    ])
    await first.current.close()
    const { current: store } = await fixture.open()
    await store.prefetch({ pointers: ['a'], records: [], ranges: [] }, () => ['b'])
    expect(store.prefetch({ pointers: ['b'], records: [], ranges: [] }, onlyFromMemory)).toBeUndefined()
    expect(store.pointer('b')?.version).toBe(1)
    await store.close()
  })

  it('keeps a record that one step of an entry fetched when a later step asks for the pointer alone', async () => {
    const fixture = await fresh(makeFixture)
    const { current: store } = await fixture.open({ cacheBytesMax: 0 })
    await new Writer(store).entry([
      ['a', bytes('1')],
      ['b', bytes('2')],
    ])
    await store.drain()
    await store.prefetch({ pointers: ['a'], records: ['a'], ranges: [] })
    await store.prefetch({ pointers: ['a', 'b'], records: [], ranges: [] })
    expect(textOf(store.latestRecord('a'))).toBe('1')
    expect(() => store.latestRecord('b')).toThrow(/record that was not fetched/)
    await store.close()
  })

  it('finishes in-flight calls before closing, and rejects later ones', async () => {
    const fixture = await fresh(makeFixture)
    const storage = await fixture.open()
    await new Writer(storage.current).entry([['a', bytes('1')]])
    await storage.current.close()
    const { current: store } = await fixture.open()
    const [a, b] = [latestOf(store, 'a'), latestOf(store, 'b')]
    const fetched = store.prefetch({ pointers: ['c'], records: [], ranges: [] })
    const closed = store.close()
    expect(textOf(await a)).toBe('1')
    await Promise.all([b, fetched, closed])
    await expect(latestOf(store, 'd')).rejects.toThrow(/closed/)
  })

  it(`matches a naive model through writes, reads, reopenings, crashes and compactions (SEED=${SEED})`, async () => {
    const prng = new Prng(`${CASES}/${_name}`)
    let fixture = await fresh(makeFixture)
    let storage: StateStorage = await fixture.open({ cacheBytesMax: 30_000, batchBytes: 3_000 })
    // The state after each entry, to compare with the state after a crash.
    const states = [new Map<string, string>()]
    for (let step = 0; step < 400; step++) {
      const store = storage.current
      const roll = prng.below(100)
      if (roll < 70) {
        const writes = Array.from({ length: prng.below(7) }, () => {
          const value = prng.chance(1, 4) ? undefined : `v${prng.uint32()}`.padEnd(prng.below(200), 'x')
          return [keyOf(prng.below(60)), value] as const
        })
        await new Writer(store).entry(
          writes.map(([key, value]) => [key, value === undefined ? undefined : bytes(value)]),
        )
        const next = new Map(states.at(-1))
        for (const [key, value] of writes)
          if (value === undefined) next.delete(key)
          else next.set(key, value)
        states.push(next)
      } else if (roll < 90) {
        const key = keyOf(prng.below(60))
        expect(textOf(await latestOf(store, key)), `key ${key} at step ${step}`).toBe(states.at(-1)!.get(key))
      } else if (roll < 94) {
        new Writer(store).compact(Math.max(store.meta.compactRevision, store.meta.revision - prng.below(30)))
        states.push(states.at(-1)!)
      } else if (roll < 97) {
        await store.close()
        storage = await fixture.open({ cacheBytesMax: 30_000, batchBytes: 3_000 })
        expect(storage.current.meta.index).toBe(states.length - 1)
      } else {
        const survivor = await fixture.crash()
        await storage.current.close()
        fixture = survivor
        storage = await fixture.open({ cacheBytesMax: 30_000, batchBytes: 3_000 })
        states.length = storage.current.meta.index + 1
        await checkAll(storage, states.at(-1)!)
      }
    }
    await checkAll(storage, states.at(-1)!)
    expect(storage.current.meta.liveKeys).toBe(states.at(-1)!.size)
    await storage.current.close()
  })
})

async function checkAll(storage: StateStorage, state: Map<string, string>): Promise<void> {
  for (let n = 0; n < 60; n++) expect(textOf(await latestOf(storage.current, keyOf(n)))).toBe(state.get(keyOf(n)))
}
