// Tests the startup scan: it never hides an existing key, saves disk reads for missing keys, and detects corruption.
import { describe, expect, it } from 'vitest'
import { KEYSPACE } from '../../../src/storage/state-db/format/keys.ts'
import {
  FIXTURES,
  Writer,
  startupScanFinished,
  latestOf,
  memoryFixture,
  textOf,
  until,
  type MemoryFixture,
  type Write,
} from './support.ts'

const KEYS = 2_000
const bytes = (text: string): Buffer => Buffer.from(text)
const writes = (prefix: string): Write[] =>
  Array.from({ length: KEYS }, (_, nth) => [`${prefix}/${nth}`, bytes(`${nth}`)])

describe.each(FIXTURES)('the startup scan (%s)', (_name, makeFixture) => {
  it('hides no existing or new key, during or after the scan', async () => {
    const fixture = await makeFixture()
    // The cache is small, so most keys are read from disk.
    const options = { cacheBytesMax: 40_000, batchDelayMs: 0 }
    const first = await fixture.open(options)
    await new Writer(first.current).entry(writes('old'))
    await first.current.close()

    const { current: store } = await fixture.open(options)
    const writer = new Writer(store)
    await writer.entry(writes('new'))
    await store.drain()
    const expectAll = async (): Promise<void> => {
      for (const [key, value] of [...writes('old'), ...writes('new')])
        expect([key, textOf(await latestOf(store, key))]).toEqual([key, value!.toString()])
    }
    await expectAll()
    await startupScanFinished(store)
    await expectAll()
    // Overwrite all keys. A hidden key would be created instead of updated.
    await writer.entry(writes('old'))
    expect(store.meta.liveKeys).toBe(2 * KEYS)
    await store.close()
    await fixture.dispose()
  })

  it('stops when the state is closed', async () => {
    const fixture = await makeFixture()
    const first = await fixture.open()
    await new Writer(first.current).entry(writes('old'))
    await first.current.close()
    for (let turns = 0; turns < 8; turns++) {
      const { current: store } = await fixture.open()
      for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve))
      await store.close()
    }
    const { current: store } = await fixture.open()
    await startupScanFinished(store)
    expect(textOf(await latestOf(store, 'old/7'))).toBe('7')
    await store.close()
    await fixture.dispose()
  })
})

/** Returns a closed state in which each key was written twice, and the pointers after the first write. */
const twiceWritten = async (): Promise<{ home: MemoryFixture; before: ReadonlyMap<string, Buffer> }> => {
  const fixture = await memoryFixture()
  const { current: store } = await fixture.open()
  const before = new Map<string, Buffer>()
  for (const value of ['1', '2']) {
    await new Writer(store).entry(['a', 'b', 'c'].map((key) => [key, bytes(value)]))
    await store.drain()
    fixture.store.damage(1, (key, stored) => {
      if (key[0] === KEYSPACE.pointers && value === '1') before.set(key.toString(), Buffer.from(stored))
      return stored
    })
  }
  await store.close()
  return { home: fixture, before }
}

describe('the digest check of the startup scan', () => {
  it.each([
    [
      'an old version of a pointer',
      (key: string, _stored: Buffer, before: Buffer | undefined) => key === 'kb' && before,
    ],
    ['a lost pointer', (key: string) => key === 'kb' && undefined],
  ])('detects %s before the state is used', async (_name, damage) => {
    const { home: fixture, before } = await twiceWritten()
    fixture.store.damage(1, (key, stored) => {
      const changed = damage(key.toString(), stored, before.get(key.toString()))
      return changed === false ? stored : changed
    })
    const { current: store } = await fixture.open()
    const failures: Error[] = []
    store.onFailure((error) => failures.push(error))
    expect(failures.map(({ message }) => message)).toEqual([
      expect.stringMatching(
        /^the state in memory\/1 is damaged: it should hold 3 keys with digest .* but has [23] keys/,
      ),
    ])
    await expect(latestOf(store, 'b')).rejects.toThrow(/earlier failure/)
    await store.close()
  })

  it('detects corruption in a large state while it is in use, without false positives from concurrent writes', async () => {
    const fixture = await memoryFixture()
    const options = { cacheBytesMax: 100_000, batchDelayMs: 0 }
    const many = Array.from({ length: 25_000 }, (_, nth): Write => [`many/${nth}`, bytes('1')])
    const first = await fixture.open(options)
    await new Writer(first.current).entry(many)
    await first.current.close()
    for (const isDamaged of [false, true]) {
      const { current: store } = await fixture.open(options)
      const failures: Error[] = []
      store.onFailure((error) => failures.push(error))
      expect(failures).toEqual([])
      const writer = new Writer(store)
      // Overwrite, delete, compact and rewrite keys both behind and ahead of the scan.
      const some = many.filter((_write, nth) => nth % 50 === 0)
      await writer.entry(some.map(([key]) => [key, bytes('2')]))
      await writer.entry(some.map(([key]) => [key, undefined]))
      writer.compact(store.meta.revision + 1)
      await writer.entry(some.map(([key]) => [key, bytes('3')]))
      await store.drain()
      if (isDamaged) await until(() => failures.length > 0)
      else await startupScanFinished(store)
      expect(failures).toHaveLength(isDamaged ? 1 : 0)
      await store.close()
      fixture.store.damage(1, (key, stored) => (key.toString() === 'kmany/9999' ? undefined : stored))
    }
  })
})

describe('a missing key', () => {
  it('needs no disk read, whether it is read or written', async () => {
    let reads = 0
    const fixture = await memoryFixture(async (kind, work) => {
      await Promise.resolve()
      if (kind === 'read') reads++
      return work()
    })
    const { current: store } = await fixture.open({ batchDelayMs: 0 })
    await startupScanFinished(store)
    reads = 0
    new Writer(store).entryNow(writes('new'))
    await store.drain()
    expect(await latestOf(store, 'elsewhere')).toBeUndefined()
    expect(reads).toBe(0)
    await store.close()
  })
})
