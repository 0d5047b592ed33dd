// Tests that `combine` may keep or return its argument, although the collector reuses arrays.
import { expect, test } from 'vitest'
import { Collector } from '../../src/mapreduce/collector.ts'

const combine = (_key: string, values: Iterable<unknown>) => values

test.each([
  ['numbers', [1, 2, 3, 4, 5, 6]],
  ['texts', ['a', 'b', 'c', 'd', 'e', 'f']],
])('combine may return the array of %s that it received', (_what, [a, b, c, d, e, f]) => {
  const lines: string[] = []
  const file = { add: (_reducer: number, own: Iterable<string>) => void lines.push(...own), finish() {}, close() {} }
  const collector = new Collector({ module: { combine }, reducers: 1, open: () => file })
  for (const [key, value] of [
    ['x', a],
    ['x', b],
    ['y', c],
    ['y', d],
    ['z', e],
    ['z', f],
  ])
    collector.add(key, value)
  collector.finish()
  const pairs = lines.map((line) => JSON.parse(line))
  expect(pairs).toEqual([
    ['x', [a, b]],
    ['y', [c, d]],
    ['z', [e, f]],
  ])
})
