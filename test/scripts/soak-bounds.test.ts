// The verdict of the soak on synthetic recordings.
import { expect, it } from 'vitest'
import { continuedGrowth, exceededCeilings } from '../../scripts/soak/bounds.ts'
import { FAST_PACE, realPace, STEPS } from '../../scripts/soak/pace.ts'

function problemsOf(figures, pace = FAST_PACE) {
  const samples = Array.from({ length: STEPS }, (_, at) => ({
    step: at + 1,
    live: 30,
    private: 120,
    descriptors: 50,
    disk: 100,
    cpu: at,
    ...figures(at),
  }))
  const series = { name: 'n1', kind: 'node', samples }
  return [...exceededCeilings(series, pace), ...continuedGrowth(series, pace)]
}

it('accepts garbage, and windows that fill', () => {
  expect(problemsOf((at) => ({ private: 120 + (at % 40), live: 30 + Math.min(at, 60) / 5 }))).toEqual([])
  expect(problemsOf((at) => ({ live: 30 + at / 10 }), realPace(120))).toEqual([])
})

it.each([
  [/Live memory .* keeps growing/, (at) => ({ live: 30 + at / 10 })],
  [/Descriptors keeps growing/, (at) => ({ descriptors: 50 + at })],
  [/CPU time .* keeps growing/, (at) => ({ cpu: at ** 3 })],
  [/Private memory .* reached 319/, (at) => ({ private: 200 + at })],
  [/Disk space .* reached/, (at) => ({ disk: 10 * at })],
])('reports %s', (problem, figures) => {
  expect(problemsOf(figures)).toEqual([expect.stringMatching(problem)])
})
