// Medians and ranges of the benchmark.
import { describe, expect, test } from 'vitest'
import { median, percentile, summarize } from '../../../scripts/bench/statistics.ts'

describe('the median', () => {
  test.each([
    [[3], 3],
    [[9, 1, 5], 5],
    [[4, 1, 3, 2], 2.5],
    [[10, 9, 100], 10],
  ])('of %j is %d', (samples, expected) => {
    expect(median(samples)).toBe(expected)
  })

  test('of no samples is an error', () => {
    expect(() => median([])).toThrow(RangeError)
  })
})

test('a summary has median, extremes and count', () => {
  expect(summarize([2, 8, 4])).toEqual({ median: 4, min: 2, max: 8, count: 3 })
})

test('a percentile is the sample with the nearest rank, in numeric order', () => {
  const samples = Array.from({ length: 200 }, (_, at) => 200 - at)
  expect([50, 99, 100].map((percent) => percentile(samples, percent))).toEqual([100, 198, 200])
  expect(percentile([Infinity, 3, 20], 99)).toBe(Infinity)
  expect(() => percentile([], 99)).toThrow(RangeError)
})
