// Tests that the removal of history keeps pace with sustained writes, and stays in small slices without them.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BackgroundThrottle } from '../../../src/storage/background-throttle.ts'
import { EngineLimiter } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import { PurgeListWriter } from '../../../src/storage/state-db/disk/purge-list.ts'
import { recordKey, recordsAfter } from '../../../src/storage/state-db/format/keys.ts'
import { HistoryRemover } from '../../../src/storage/state-db/history/history-remover.ts'
import { HistoryWalk } from '../../../src/storage/state-db/history/history-walk.ts'
import { PacedCompactor } from '../../../src/storage/state-db/history/paced-compactor.ts'
import { PARTITION_LIMITS } from '../../../src/storage/state-db/history/partition-rule.ts'
import { OpenViews } from '../../../src/storage/state-db/reads/open-views.ts'
import { WriteBehindTable } from '../../../src/storage/state-db/table/table.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import { MiB } from './overwrites.ts'
import { INITIAL_META, quiet } from './support.ts'

const idOf = (revision) => ({ revision, sub: 0 })

/** Stores one change per revision below `end`. Each replaces the previous one, unless the records are `live`. */
async function historyBelow(end, { live = false } = {}) {
  const engine = await new MemoryStore().open(1, 'new')
  const [lists, batch] = [new PurgeListWriter(), engine.batch()]
  for (let revision = 2; revision < end; revision++) {
    lists.add({ at: idOf(revision), replaced: live ? undefined : idOf(revision - 1), tombstoneOf: undefined })
    if (live) batch.put(recordKey(idOf(revision)), Buffer.of(1))
  }
  for (const [key, list] of lists.take()) batch.put(key, list)
  await batch.write()
  return { engine, where: 'here', limiter: new EngineLimiter(), meta: () => INITIAL_META }
}

describe('with a write-behind table that is not written', () => {
  const CHANGES = 20_000

  async function startRemoval(table, tableBytesMax) {
    const clock = new VirtualClock()
    let removed = 0
    const remover = new HistoryRemover({
      ...(await historyBelow(2 + CHANGES)),
      clock,
      table,
      limits: { tableBytesMax, partitions: PARTITION_LIMITS },
      stored: { historyProgress: 0, sweptBelow: 0 },
      views: new OpenViews(() => {}),
      changesMade: () => 0,
      persistedRevision: () => 2 + CHANGES,
      remove: (removal) => {
        removed += removal.records?.length ?? 0
        table.remove(removal)
      },
      onFailure: (error) => expect.unreachable(String(error)),
    })
    onTestFinished(() => remover.stop())
    remover.removeBelow(2 + CHANGES)
    return async function removedAfterManyPauses() {
      for (let ms = 0; ms < 100; ms++) {
        clock.advance(1)
        await clock.drain()
      }
      return removed
    }
  }

  it('removal continues although writes keep the table full', async () => {
    const table = new WriteBehindTable()
    table.active.rows.add({ row: { key: 'large', notedAt: -1 }, value: Buffer.alloc(2 * MiB), isNew: true })
    expect(table.sizeBytes).toBeGreaterThan(2 * MiB)
    const removedAfterManyPauses = await startRemoval(table, 2 * MiB)
    expect(await removedAfterManyPauses()).toBe(CHANGES)
  })

  it('removal waits while it fills half of the table itself, until that is on disk', async () => {
    const table = new WriteBehindTable()
    const removedAfterManyPauses = await startRemoval(table, MiB / 2)
    const removed = await removedAfterManyPauses()
    expect(table.sizeBytes).toBeGreaterThan(MiB / 4)
    expect(table.sizeBytes).toBeLessThan(MiB / 2)
    // The first batch deletes only pointers, and the second deletes the records.
    for (let batch = 0; batch < 2; batch++) {
      table.cut()
      expect(await removedAfterManyPauses()).toBe(removed)
      table.written()
    }
    expect(await removedAfterManyPauses()).toBe(CHANGES)
  })
})

/** Returns the size of each slice. The nth of `newChanges` is committed after the nth slice. */
async function sliceSizes(newChanges, { isDropped = false } = {}) {
  const end = 40_000
  const history = await historyBelow(end, { live: isDropped })
  const getMany = vi.spyOn(history.engine, 'getMany')
  let made = 1_000_000
  const walk = new HistoryWalk({ ...history, changesMade: () => made, remove() {} }, { from: 2, end, isDropped })
  const sizes: number[] = []
  for await (const size of walk.slices()) {
    // A dropped partition is walked first, and then copied.
    if (isDropped && getMany.mock.calls.length === 0) continue
    if (sizes.push(size) > newChanges.length) break
    made += newChanges[sizes.length - 1]
  }
  return sizes
}

describe('the slices of a walk', () => {
  it('stay small while pauses are enough', async () => {
    expect(await sliceSizes([0, 100, 128])).toEqual([512, 512, 512, 512])
  })

  it('grow with the writes up to a limit, and shrink again', async () => {
    expect(await sliceSizes([640, 3_200, 100_000, 10])).toEqual([512, 2_560, 12_800, 16_384, 512])
  })

  it('copy more live records of a partition while writes are fast', async () => {
    const idle = await sliceSizes([0, 0, 0, 0, 0, 0], { isDropped: true })
    expect(idle).toEqual([4, 8, 16, 32, 32, 32, 32])
    const busy = await sliceSizes([...Array(8).fill(1_000), 100, 0, 0], { isDropped: true })
    expect(busy).toEqual([4, 8, 16, 32, 64, 128, 256, 512, 512, 512, 100, 32])
  })
})

/** Compacts 512 MiB in slices of at least 8 MiB, while one batch is written between any two of them. */
async function pass(batchMiB) {
  const clock = new VirtualClock()
  const range = recordsAfter(0)
  const slicesMiB: number[] = []
  let leftMiB = 512
  const compactSlice = async (_range, { wantedBytes }) => {
    const sliceMiB = Math.max(8, wantedBytes / MiB)
    slicesMiB.push(sliceMiB)
    leftMiB -= sliceMiB
    compactor.added(batchMiB * MiB)
    return { bytes: sliceMiB * MiB, rest: leftMiB > 0 ? range : undefined }
  }
  const options = { engine: { compactSlice }, limiter: new EngineLimiter(), clock, logger: quiet, onReclaimed() {} }
  const compactor = new PacedCompactor(options, new BackgroundThrottle(clock, 4))
  compactor.added(1_000 * MiB)
  const done = compactor.compact(range, async () => {})
  for (await clock.drain(); clock.timerCount > 0; await clock.drain()) clock.advance(1)
  await done
  return slicesMiB
}

describe('a pass that frees disk space', () => {
  it('compacts four times as much as large batches add', async () => {
    expect(await pass(32)).toEqual([8, 128, 128, 128, 128])
  })

  it('keeps its slices small between small batches', async () => {
    expect(await pass(2)).toEqual(Array(64).fill(8))
  })
})
