// The keys of the YCSB workloads follow Zipf's law and are scrambled as in YCSB, and reads have the requested share.
import { expect, test } from 'vitest'
import { operationSequence, scramble, ZIPFIAN_CONSTANT, zipfianRank } from '../../../scripts/bench/load/zipfian.ts'

const KEYS = 10_000
const LENGTH = 50_000

/** Sums `1 / rank ** 0.99` for the first ranks: term by term up to 10,000, and as an integral beyond. */
function zeta(ranks: number): number {
  const exact = Math.min(ranks, 10_000)
  let sum = 0
  for (let rank = 1; rank <= exact; rank++) sum += rank ** -ZIPFIAN_CONSTANT
  const power = 1 - ZIPFIAN_CONSTANT
  return sum + ((ranks + 0.5) ** power - (exact + 0.5) ** power) / power
}

test.each([1, 2, 10, 1_000, 1e6, 1e9])("the %d most popular ranks have the share that Zipf's law gives them", (top) => {
  const ranks = Array.from({ length: LENGTH }, (_, at) => zipfianRank((at + 0.5) / LENGTH))
  const share = ranks.filter((rank) => rank < top).length / LENGTH
  expect(Math.abs(share - zeta(top) / zeta(1e10))).toBeLessThan(top <= 2 ? 0.0001 : 0.01)
})

test("ranks are hashed to the numbers in YCSB's first keys", () => {
  expect([0, 1, 2].map((rank) => scramble(rank))).toEqual([
    6284781860667377211n,
    8517097267634966620n,
    1820151046732198393n,
  ])
})

test('the most popular keys are the scrambled first ranks, and most other keys occur too', () => {
  const counts = new Map<number, number>()
  for (const key of operationSequence({ length: LENGTH, keys: KEYS, readShare: 1, seed: 1 }))
    counts.set(key, (counts.get(key) ?? 0) + 1)
  const [first, second] = [...counts].toSorted(([, a], [, b]) => b - a)
  expect([first![0], second![0]]).toEqual([7211, 6620])
  expect(first![1] / LENGTH).toBeCloseTo(1 / zeta(1e10), 2)
  expect(counts.size).toBeGreaterThan(0.9 * KEYS)
  expect([...counts.keys()].filter((key) => !Number.isInteger(key) || key < 0 || key >= KEYS)).toEqual([])
})

test.each([0.5, 0.95])(
  'a share of %d of the operations are reads, and the others update existing keys',
  (readShare) => {
    const sequence = operationSequence({ length: 20_000, keys: KEYS, readShare, seed: 2 })
    expect(Math.abs(sequence.filter((number) => number < KEYS).length / 20_000 - readShare)).toBeLessThan(0.01)
    expect(Math.max(...sequence)).toBeLessThan(2 * KEYS)
  },
)
