// Which entries a log loads into memory when it opens, for irregular frames and every kind of limit.
import { expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { hasEntry } from '../../../src/storage/wal/open-raft-log.ts'
import { SimulatedFileSystem } from '../../../src/testing/simulated-file-system.ts'
import { casesOf } from '../../support/seed.ts'
import { entries, hardState, withLog, write } from '../support.ts'

/** More than a frame adds to the data of its entries. */
const OVERHEAD_BYTES = 100

it('the tail has the required entries, and the earlier frames that fit', async () => {
  const prng = new Prng(casesOf('tails'))
  const disk = new SimulatedFileSystem()
  const frames = []
  await withLog(disk, async (log) => {
    for (let term = 1, first = 1; term <= 7; term++, first += frames.at(-1).length) {
      frames.push(entries(first, first + prng.below(4), term, { bytes: prng.between(900, 2_500) }))
      await log.append(write({ hardState: hardState(term), entries: frames.at(-1) }))
    }
  })
  const all = frames.flat()
  const bytesFrom = (at) =>
    frames
      .slice(at)
      .flat()
      .reduce((sum, { data }) => sum + data.length, 0)
  for (let at = 0; at <= frames.length; at++) {
    const memoryBytesMax = bytesFrom(at) + (frames.length - at) * OVERHEAD_BYTES
    for (let keepFrom = 1; keepFrom <= all.length + 1; keepFrom++) {
      const { tail } = await withLog(disk, async (log) => log.recovered, { keepFrom, memoryBytesMax })
      const first = Math.min(keepFrom, frames[at]?.[0].index ?? Infinity)
      const prev = { index: first - 1, term: all[first - 2]?.term ?? 0 }
      expect([tail.prev, tail.entries.map(({ index }) => index)], JSON.stringify({ at, keepFrom })).toEqual([
        prev,
        all.slice(first - 1).map(({ index }) => index),
      ])
    }
  }
})

it('a tail has its own entries and the one before them, each only with its term', () => {
  const terms = { 9: 2, 10: 3, 11: 3, 12: 5 }
  const tail = { prev: { index: 9, term: 2 }, entries: [10, 11, 12].map((index) => ({ index, term: terms[index] })) }
  for (let index = 7; index <= 14; index++)
    for (let term = 1; term <= 6; term++) expect(hasEntry(tail, { index, term })).toBe(terms[index] === term)
})

it.each([0, 2, 3])('without a state, the tail starts after the commit index %i', async (commitIndex) => {
  const disk = new SimulatedFileSystem()
  await withLog(disk, async (log) => {
    for (const index of [1, 2, 3])
      await log.append(
        write({
          hardState: { ...hardState(1), commitIndex: Math.min(index, commitIndex) },
          entries: entries(index, index, 1),
        }),
      )
  })
  const { tail } = await withLog(disk, async (log) => log.recovered, { keepFrom: 'uncommitted', memoryBytesMax: 0 })
  expect([tail.prev.index, tail.entries.length]).toEqual([commitIndex, 3 - commitIndex])
})
