// The cursors of history pages: each belongs to one query, and together they stay within a count and a size.
import { expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { CURSOR_BYTES_MAX, HistoryCursors } from '../../../src/storage/state-db/reads/history-cursors.ts'
import { sequencesOf } from '../../support/combinations.ts'
import { casesOf } from '../../support/seed.ts'

const QUERIES = sequencesOf([1, 11], 5).map(([from, to, since, revision, sub]) => ({
  range: { from: `${from}`, to: `2${to}` },
  since,
  below: { revision, sub },
}))
const positionsOf = (bytes) => [{ key: 'k'.repeat(bytes / 2 - 128) }, { key: 'l'.repeat(bytes / 2 - 128) }]

it('keeps the newest 16 cursors that fit, and returns each once', () => {
  const prng = new Prng(casesOf('history cursors'))
  const cursors = new HistoryCursors()
  const saved = new Map()
  const sizes = [CURSOR_BYTES_MAX / 4, CURSOR_BYTES_MAX / 2, CURSOR_BYTES_MAX, CURSOR_BYTES_MAX + 2]
  for (let step = 0; step < 3_000; step++) {
    const query = prng.pick(QUERIES)
    if (prng.chance(1, 3)) {
      expect(cursors.take(query) === saved.get(query)?.positions, `step ${step}`).toBe(true)
      saved.delete(query)
      continue
    }
    const bytes = step > 1_500 && prng.chance(1, 3) ? prng.pick(sizes) : 300
    const positions = prng.chance(1, 20) ? [{ key: 'k' }, { key: '' }] : positionsOf(bytes)
    cursors.save(query, positions)
    saved.delete(query)
    if (bytes <= CURSOR_BYTES_MAX && positions[1].key !== '') saved.set(query, { positions, bytes })
    const isFull = () =>
      saved.size > 16 || [...saved.values()].reduce((sum, one) => sum + one.bytes, 0) > CURSOR_BYTES_MAX
    while (isFull()) saved.delete(saved.keys().next().value)
  }
})

const pageOf = (from, revision) => ({ range: { from }, below: { revision } })

it('a range counts as too large only for the later pages of the listing that found it so', () => {
  const cursors = new HistoryCursors()
  cursors.markTooLarge(pageOf('a', 100))
  const pages = [pageOf('b', 99), pageOf('a', 99), pageOf('a', 100), pageOf('a', 99)]
  expect(pages.map((page) => cursors.isTooLarge(page))).toEqual([false, true, false, false])
  for (let count = 1; count <= 17; count++) {
    cursors.markTooLarge(pageOf(`${count}`, 100))
    expect(cursors.isTooLarge(pageOf('1', 99))).toBe(count <= 16)
  }
})
