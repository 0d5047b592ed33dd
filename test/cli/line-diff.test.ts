// Tests the line diff.
import { expect, it } from 'vitest'
import { diffParts } from '../../src/cli/history/line-diff.ts'
import { Prng } from '../../src/lib/prng.ts'
import { SEED } from '../support/seed.ts'

const shown = (before, after) => diffParts(before, after).map((part) => part.join('|'))

it('shows three lines of context, and distant changes as separate hunks', () => {
  const lines = Array.from({ length: 30 }, (_, at) => `line ${at}`)
  const changed = lines.with(5, 'new').toSpliced(20, 1)
  expect(shown(lines.join('\n'), changed.join('\n'))).toEqual([
    ' line 2| line 3| line 4|-line 5|+new| line 6| line 7| line 8',
    ' line 17| line 18| line 19|-line 20| line 21| line 22| line 23',
  ])
  expect(shown('a\nb\nc', 'a\nx\nb\nc\n')).toEqual([' a|+x| b| c|+'])
  expect(shown('same\ntext', 'same\ntext')).toEqual([])
})

it('transforms any text into any other', () => {
  const seed = `diff ${SEED}`
  const prng = new Prng(seed)
  // The texts are so short that at most six equal lines separate two changes.
  const text = () => Array.from({ length: prng.below(7) + 1 }, () => prng.pick(['a', 'b', 'c'])).join('\n')
  for (let round = 0; round < 500; round++) {
    const [before, after] = [text(), text()]
    // Short texts are shown in full, except for equal lines at either end.
    const lines = diffParts(`${before}\n!`, `${after}\n?`).flat()
    const side = (sign) => lines.flatMap((line) => (line[0] === ' ' || line[0] === sign ? [line.slice(1)] : []))
    const message = `${seed}: ${JSON.stringify([before, after])}`
    expect(`${before}\n!`.endsWith(side('-').join('\n')), message).toBe(true)
    expect(`${after}\n?`.endsWith(side('+').join('\n')), message).toBe(true)
  }
})

const longText = (name) => Array.from({ length: 3_000 }, (_, at) => `${name} ${at}`).join('\n')

it('shows very long, entirely different texts as replaced', () => {
  expect(diffParts(longText('old'), longText('new'))[0]).toHaveLength(6_000)
})

it('shows two distant changes in a long text as two changes', () => {
  const changed = longText('old').split('\n').with(1, 'a').with(2_998, 'b').join('\n')
  expect(
    diffParts(longText('old'), changed)
      .flat()
      .filter((line) => line[0] !== ' '),
  ).toHaveLength(4)
})
