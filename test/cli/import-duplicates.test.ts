// The check for duplicates finds every conflict, although it forgets the keys of a long sorted input.
import { expect, it } from 'vitest'
import { DuplicateCheck } from '../../src/cli/import-export/import-duplicates.ts'
import { Prng } from '../../src/lib/prng.ts'

function outcomeOf(entries, sortedMax) {
  const check = new DuplicateCheck('', sortedMax)
  try {
    for (const [key, value] of entries) check.add({ key, value: Buffer.from(value) })
    return 'accepted'
  } catch (error) {
    return /different values|out of order/.exec(error.message)[0]
  }
}

it('never accepts two values for a key, and rejects nothing else that is short or sorted', () => {
  const prng = new Prng('duplicates')
  const seen = new Set()
  for (let round = 0; round < 2_000; round++) {
    const entries = Array.from({ length: prng.below(9) }, () => [`k${prng.below(9)}`, String(prng.chance(1, 6))])
    const sorted = entries.toSorted(([a], [b]) => a.localeCompare(b))
    const hasConflict = new Set(entries.map(String)).size > new Map(entries).size
    const exact = hasConflict ? 'different values' : 'accepted'
    expect([outcomeOf(entries, 100), outcomeOf(sorted, 2)], String(entries)).toEqual([exact, exact])
    expect([exact, 'out of order']).toContain(outcomeOf(entries, 2))
    seen.add(outcomeOf(entries, 2))
  }
  expect(seen.size).toBe(3)
})

it('forgets nothing once the input is unsorted', () => {
  expect(
    outcomeOf(
      Array.from('bacdefa').map((key) => [key, '1']),
      2,
    ),
  ).toBe('accepted')
})
