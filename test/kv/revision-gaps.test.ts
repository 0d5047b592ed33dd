// Arithmetic on revisions with gaps, compared with a list of the revisions that were written.
import { expect, test } from 'vitest'
import { DEFAULT_RETENTION, Retention } from '../../src/kv/history/retention.ts'
import {
  addWritten,
  advanceTo,
  countWritten,
  writtenAtOrAfter,
  writtenAtOrBefore,
} from '../../src/kv/history/revision-gaps.ts'
import { initialMeta } from '../../src/kv/state-machine.ts'

test('counts and finds written revisions across gaps', () => {
  const advance = advanceTo(advanceTo(advanceTo(undefined, 3, 6), 6, 8), 10, 15)
  expect(advance.gaps).toHaveLength(2)
  const written = [1, 2, 3, 9, 10, 16, 17]
  for (let from = 1; from <= 17; from++) {
    const later = written.filter((revision) => revision > from)
    expect(writtenAtOrBefore(advance, from)).toBe(written.findLast((revision) => revision <= from))
    expect(writtenAtOrAfter(advance, from)).toBe(written.find((revision) => revision >= from))
    expect(countWritten(advance, from, 17)).toBe(later.length)
    expect(later.map((_, nth) => addWritten(advance, from, nth + 1))).toEqual(later)
  }
})

test('the number of gaps is bounded', () => {
  let advance
  for (let nth = 1; nth <= 256; nth++) advance = advanceTo(advance, 10 * nth, 10 * nth + 5)
  expect(advance.gaps).toHaveLength(256)
  expect(advanceTo(advance, 5_000, 6_000)).toBeUndefined()
})

test('skipped revisions do not count towards the history limit', () => {
  const meta = { ...initialMeta(), revision: 5 }
  const retention = new Retention({ ...DEFAULT_RETENTION, revisions: 10 }, meta)
  const advance = advanceTo(undefined, 5, 1e9)
  retention.observe({ ...meta, advance, revision: 1e9 + 9 }, [])
  expect(retention.compactTarget()).toBeUndefined()
  retention.observe({ ...meta, advance, revision: 1e9 + 10 }, [])
  expect(retention.compactTarget()).toBe(5)
})
