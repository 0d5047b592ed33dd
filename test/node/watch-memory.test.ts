// A watch whose events do not fit in the memory budget waits, and then delivers what any other watch delivers. An event
// keeps only the memory that it is charged for.
import { expect, it } from 'vitest'
import { MemoryBudget, Reservation } from '../../src/server/budget/memory-budget.ts'
import { WatchReservation } from '../../src/server/budget/watches.ts'
import { WatchFixture } from './watch-fixture.ts'

const writes = (filler) => ['a', 'b', 'c'].map((key) => [key, filler?.repeat(30_000)])

it.each([
  ['live events', {}, 'y'],
  ['history', { fromRevision: 1 }, 'y'],
  ['initial entries', { wantsInitial: true }, 'y'],
  ['previous values', { wantsPrevious: true }, undefined],
])('waits for memory for %s, and releases it', async (_name, request, filler) => {
  const fixture = new WatchFixture()
  const budget = new MemoryBudget((delayMs, callback) => fixture.clock.after(delayMs, callback))
  const other = new Reservation(budget)
  other.charge(2 ** 30)
  fixture.change(...writes('x'))
  const unlimited = await fixture.started(request)
  const limited = await fixture.started({ ...request, memory: new WatchReservation(budget) })
  const cancelled = await fixture.started({ ...request, memory: new WatchReservation(budget) })
  fixture.change(...writes(filler))
  fixture.change(['d', 'small'])
  await expect.poll(() => [budget.waitingCount, unlimited.heard.at(-1)]).toEqual([2, expect.stringMatching(/d=small/)])
  cancelled.handle.cancel()
  expect([budget.waitingCount, limited.arrays]).toEqual([1, []])
  other.close()
  await expect.poll(() => limited.heard).toEqual(unlimited.heard)
  expect(budget.usedBytes).toBe(0)
})

it.each([
  ['the window', 'before'],
  ['a page of the history', 'after'],
])('keeps no larger buffer alive in %s', async (_name, start) => {
  const fixture = new WatchFixture()
  const value = Buffer.alloc(65_536, 'v').subarray(0, 100)
  if (start === 'before') await fixture.started()
  fixture.change(['a', value])
  const reader = await fixture.started({ fromRevision: 2 })
  expect(fixture.state.historyReads).toBe(start === 'before' ? 0 : 1)
  expect(reader.arrays.flat().map(({ entry }) => entry.value.buffer.byteLength)).toEqual([100])
})
