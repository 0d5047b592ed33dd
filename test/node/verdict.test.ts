// Deciding from the digests of all members which of them have a corrupt state.
import { describe, expect, it } from 'vitest'
import { compareDigests } from '../../src/node/integrity/verdict.ts'

/** `says('a', { 10: 'x' })` means that member a has digest x at index 10. */
const says = (member, sums, isIndependent = true) => ({
  member,
  isIndependent,
  sums: new Map(Object.entries(sums).map(([index, sum]) => [Number(index), sum])),
})

const among = (voters) => (members) => members.filter((id) => voters.includes(id)).length * 2 > voters.length

const three = among(['a', 'b', 'c'])
const five = among(['a', 'b', 'c', 'd', 'e'])

describe('comparing digests', () => {
  it('finds equal states, and reports the latest index that a majority has', () => {
    const verdict = compareDigests(
      [says('a', { 10: 'x', 20: 'y' }), says('b', { 10: 'x', 20: 'y' }), says('c', { 10: 'x' })],
      three,
    )
    expect(verdict).toEqual({ kind: 'equal', index: 20 })
  })

  it('is inconclusive while no majority has a digest for the same index', () => {
    expect(compareDigests([], three)).toEqual({ kind: 'unknown' })
    expect(compareDigests([says('a', { 10: 'x' }), says('b', { 11: 'z' }), says('c', { 12: 'x' })], three)).toEqual({
      kind: 'unknown',
    })
  })

  it.each(['a', 'b', 'c'])('trusts the majority, not %s', (wrong) => {
    const all = ['a', 'b', 'c']
    const verdict = compareDigests(
      all.map((id) => says(id, { 10: id === wrong ? 'z' : 'x' })),
      three,
    )
    expect(verdict).toEqual({ kind: 'wrong', index: 10, wrong: [wrong], right: all.filter((id) => id !== wrong) })
  })

  it('finds two corrupt members of five, equal or not, and a corrupt learner, which has no vote', () => {
    const right = ['a', 'b', 'c'].map((id) => says(id, { 10: 'x' }))
    for (const other of ['y', 'z'])
      expect(compareDigests([...right, says('d', { 10: 'y' }), says('e', { 10: other })], five)).toMatchObject({
        kind: 'wrong',
        wrong: ['d', 'e'],
      })
    expect(compareDigests([...right, says('learner', { 10: 'y' })], three)).toMatchObject({
      kind: 'wrong',
      wrong: ['learner'],
    })
    const voters = [says('a', { 10: 'x' }), says('b', { 10: 'y' })]
    expect(compareDigests([...voters, says('l1', { 10: 'y' }), says('l2', { 10: 'y' })], three).kind).toBe('undecided')
  })

  it('decides nothing without a majority', () => {
    const differing = { kind: 'undecided', index: 10 }
    expect(compareDigests([says('a', { 10: 'x' }), says('b', { 10: 'y' })], three)).toMatchObject(differing)
    const all = [says('a', { 10: 'x' }), says('b', { 10: 'y' }), says('c', { 10: 'z' })]
    expect(compareDigests(all, three)).toMatchObject(differing)
  })

  it('gives no vote to a state that was copied from another member', () => {
    // b has received its snapshot from a, which is corrupt.
    const repeating = [says('a', { 10: 'y' }), says('b', { 10: 'y' }, false), says('c', { 10: 'x' })]
    expect(compareDigests(repeating, three).kind).toBe('undecided')
    const corrupted = [says('a', { 10: 'x' }), says('b', { 10: 'y' }, false), says('c', { 10: 'x' })]
    expect(compareDigests(corrupted, three)).toMatchObject({ kind: 'wrong', wrong: ['b'] })
  })

  it('decides at the first index with a clear majority, because a mismatch persists', () => {
    // a diverged after index 10, and b after index 20.
    const sums = [says('a', { 10: 'z', 20: 'zz' }), says('b', { 10: 'x', 20: 'yy' }), says('c', { 10: 'x', 20: 'xx' })]
    expect(compareDigests(sums, three)).toMatchObject({ kind: 'wrong', index: 10, wrong: ['a'] })
    const unordered = [says('a', { 100: 'z' }), ...['b', 'c', 'd'].map((id) => says(id, { 98: 'x', 100: 'x' }))]
    expect(compareDigests([...unordered, says('e', { 98: 'y' })], five)).toMatchObject({ index: 98, wrong: ['e'] })
    const late = [says('a', { 10: 'z', 20: 'z' }), says('b', { 10: 'x', 20: 'x' }), says('c', { 20: 'x' })]
    expect(compareDigests(late, three)).toMatchObject({ kind: 'wrong', index: 20, wrong: ['a'] })
  })
})
