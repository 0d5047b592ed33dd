// Records have their own database, so a batch has two parts. These tests crash between them.
import { describe, expect, it } from 'vitest'
import type { Clock } from '../../../src/node/ports.ts'
import type { EngineBatch } from '../../../src/storage/state-db/disk/engine.ts'
import { isRecordKey, pointerKey, recordKey } from '../../../src/storage/state-db/format/keys.ts'
import { MemoryStore, type ScheduleWork } from '../../../src/testing/memory-engine.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import { Writer, latestOf, memoryFixture, realClock, textOf, transfer, until, type MemoryFixture } from './support.ts'

const bytes = (text: string): Buffer => Buffer.from(text)

/** A disk that stops after a given number of writes, permanently or temporarily. */
class HaltingDisk {
  writes = 0
  writesMax = Infinity
  readonly #halted: Promise<void>

  constructor(halted = new Promise<void>(() => {})) {
    this.#halted = halted
  }

  readonly schedule: ScheduleWork = async (kind, work) => {
    await Promise.resolve()
    if (kind === 'write' && ++this.writes > this.writesMax) await this.#halted
    return work()
  }
}

function stored(fixture: MemoryFixture, isWanted: (key: Buffer) => boolean): Buffer[] {
  const keys: Buffer[] = []
  fixture.store.damage(1, (key, value) => {
    if (isWanted(key)) keys.push(key)
    return value
  })
  return keys
}

/** Measured in turns of the event loop. */
const steppedBy = (time: VirtualClock): Clock => ({
  ...realClock,
  now: () => time.now(),
  after: (ms, then) => time.after(ms, then),
})

const recordAt = (revision: number): Buffer => recordKey({ revision, sub: 0 })

describe('a state in two databases', () => {
  it('looks up keys in both databases and preserves their order', async () => {
    const engine = await new MemoryStore().open(1, 'new')
    const write = async (fill: (batch: EngineBatch) => void): Promise<void> => {
      const batch = engine.batch()
      fill(batch)
      await batch.write()
    }
    await write((batch) => {
      batch.put(recordAt(2), bytes('record'))
      batch.put(pointerKey('a'), bytes('pointer'))
    })
    await write((batch) => {
      batch.delete(recordAt(2))
      batch.put(pointerKey('b'), bytes('another'))
    })
    const keys = [pointerKey('b'), recordAt(2), pointerKey('a'), recordAt(3)]
    expect((await engine.getMany(keys)).map((value) => value?.toString())).toEqual([
      'another',
      undefined,
      'pointer',
      undefined,
    ])
  })

  it('rolls back a batch completely after a crash between its parts', async () => {
    const disk = new HaltingDisk()
    const fixture = await memoryFixture(disk.schedule)
    const { current: store } = await fixture.open()
    const writer = new Writer(store)
    await writer.entry([['a', bytes('1')]])
    await store.drain()
    disk.writesMax = disk.writes + 1
    await writer.txn([
      ['a', bytes('2')],
      ['b', bytes('2')],
      ['c', bytes('2')],
    ])
    void store.drain()
    await until(async () => disk.writes === disk.writesMax + 1)
    expect(stored(fixture, isRecordKey)).toHaveLength(4)
    const crashed = (await fixture.crash()) as MemoryFixture
    const { current: again } = await crashed.open()
    expect(stored(crashed, isRecordKey)).toEqual([recordAt(2)])
    expect(again.meta).toMatchObject({ index: store.meta.index - 1, revision: 2 })
    expect(textOf(await latestOf(again, 'a'))).toBe('1')
    // A different entry replaces the incomplete one. It is smaller, so any leftovers would be visible.
    await new Writer(again).txn([['b', bytes('3')]])
    await again.drain()
    const page = await again.changesFrom(2, { recordsMax: 10, bytesMax: 1_000 })
    expect(page?.records.map(({ key, at }) => [key, at.revision, at.sub])).toEqual([
      ['a', 2, 0],
      ['b', 3, 0],
    ])
    await again.close()
  })

  it('copies only complete batches for a snapshot, waiting for a half-written one', async () => {
    const halted = Promise.withResolvers<void>()
    const disk = new HaltingDisk(halted.promise)
    const fixture = await memoryFixture(disk.schedule)
    const { current: store } = await fixture.open()
    const writer = new Writer(store)
    await writer.entry([['a', bytes('1')]])
    await store.drain()
    disk.writesMax = disk.writes + 1
    await writer.entry([['a', bytes('2')]])
    void store.drain()
    await until(async () => disk.writes === disk.writesMax + 1)
    const target = await (await memoryFixture()).open()
    const transferring = transfer(store, target)
    await new Promise((resolve) => setImmediate(resolve))
    halted.resolve()
    const installed = await target.install(await transferring)
    expect(installed.meta.revision).toBe(3)
    expect(textOf(await latestOf(installed, 'a'))).toBe('2')
    await target.finishInstall()
    await installed.close()
  })

  it('removes every obsolete record, but only once nothing on disk refers to it, at any crash point', async () => {
    for (let writes = 0; ; writes++) {
      const disk = new HaltingDisk()
      const fixture = await memoryFixture(disk.schedule)
      const { current: store } = await fixture.open()
      const writer = new Writer(store)
      await writer.entry([['gone', bytes('1')]])
      await writer.entry([['gone', undefined]])
      await writer.entry([['kept', bytes('1')]])
      await writer.entry([['kept', bytes('2')]])
      await store.drain()
      const start = disk.writes
      disk.writesMax = start + writes
      writer.compact(store.meta.revision + 1)
      const isSettled = (of: MemoryFixture): boolean => stored(of, isRecordKey).length === 1
      await until(async () => disk.writes > disk.writesMax || isSettled(fixture))
      const crashed = (await fixture.crash()) as MemoryFixture
      const { current: again } = await crashed.open()
      expect((await latestOf(again, 'gone'))?.value).toBeUndefined()
      expect(textOf(await latestOf(again, 'kept'))).toBe('2')
      if (again.meta.compactRevision === 0) new Writer(again).compact(again.meta.revision + 1)
      await until(async () => isSettled(crashed))
      expect(stored(crashed, isRecordKey)).toEqual([recordAt(5)])
      await again.close()
      if (disk.writes <= disk.writesMax) return
    }
  })

  it('drops a partition only once its live records and the progress are durable, at any crash point', async () => {
    const partitions = { bytesMax: 1_000_000, revisionsMax: 8, historyMin: 0 }
    // The revisions 4 to 11 are in a partition with its own database.
    const batches = [['kept', 'a'], ['kept'], ...Array.from({ length: 10 }, () => ['a'])]
    const left = [4, 11, 12, 13, 14].map(recordAt)
    for (let writes = 0; ; writes++) {
      // Each crash interrupts the same sequence of operations, regardless of the machine's speed.
      const time = new VirtualClock()
      const clock = steppedBy(time)
      const meanwhile = (holds: () => boolean): Promise<void> =>
        until(() => {
          time.advance(1)
          return holds()
        })
      const disk = new HaltingDisk()
      const fixture = await memoryFixture(disk.schedule)
      const { current: store } = await fixture.open({ partitions, clock })
      for (const keys of batches) {
        for (const key of keys) await new Writer(store).entry([[key, bytes('v')]])
        await store.drain()
      }
      disk.writesMax = disk.writes + writes
      new Writer(store).compact(12)
      const records = (of: MemoryFixture): Buffer[] => stored(of, isRecordKey).sort((a, b) => Buffer.compare(a, b))
      const isSettled = (of: MemoryFixture): boolean => records(of).length <= left.length
      await meanwhile(() => disk.writes > disk.writesMax || isSettled(fixture))
      const crashed = (await fixture.crash()) as MemoryFixture
      const { current: again } = await crashed.open({ partitions, clock })
      expect(textOf(await latestOf(again, 'kept'))).toBe('v')
      if (again.meta.compactRevision === 0) new Writer(again).compact(12)
      await meanwhile(() => isSettled(crashed))
      expect(records(crashed)).toEqual(left)
      expect(textOf(await again.recordAt({ revision: 11, sub: 0 }))).toBe('v')
      await again.close()
      if (disk.writes <= disk.writesMax) return
    }
  })

  it('recovers when the latest partition starts after the entries that are replayed', async () => {
    const fixture = await memoryFixture()
    await (await fixture.open()).current.close()
    const engine = await fixture.store.open(1, 'existing')
    await engine.beginPartition(5, true)
    await engine.close()
    // The history is too short for another partition with its own database, so records should return to the first
    // database as soon as possible.
    const { current: store } = await fixture.open({
      partitions: { bytesMax: 1_000_000, revisionsMax: 16, historyMin: 1_000 },
    })
    for (let entry = 0; entry < 8; entry++) {
      await new Writer(store).entry([['a', bytes(`${entry}`)]])
      await store.drain()
    }
    const page = await store.changesFrom(2, { recordsMax: 10, bytesMax: 1_000 })
    expect(page?.records.map(textOf)).toEqual(['0', '1', '2', '3', '4', '5', '6', '7'])
    await store.close()
  })

  it('starts no batch after closing, even if removals are pending', async () => {
    const time = new VirtualClock()
    const clock = steppedBy(time)
    const fixture = await memoryFixture()
    const { current: store } = await fixture.open({ clock, batchDelayMs: 1_000_000 })
    const failures: Error[] = []
    store.onFailure((error) => failures.push(error))
    const writer = new Writer(store)
    await writer.entry([['kept', bytes('1')]])
    await writer.entry([['kept', bytes('2')]])
    await store.drain()
    writer.compact(store.meta.revision + 1)
    const { tableBytes } = store.stats()
    await until(() => {
      time.advance(1)
      return store.stats().tableBytes > tableBytes
    })
    await store.close()
    expect(stored(fixture, isRecordKey)).toEqual([recordAt(2), recordAt(3)])
    expect(time.timerCount).toBe(0)
    expect(failures).toEqual([])
    const { current: again } = await fixture.open()
    await until(() => stored(fixture, isRecordKey).length === 1)
    expect(textOf(await latestOf(again, 'kept'))).toBe('2')
    await again.close()
  })
})
