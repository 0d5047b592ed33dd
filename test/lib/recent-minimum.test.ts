// Compares the windowed minimum with a list of all samples.
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { RecentMinimum } from '../../src/lib/recent-minimum.ts'
import { seedsOr } from '../support/seed.ts'

test.each([0, 50, 500])('is the lowest sample of the last %i ms, including the sample before them', (windowMs) => {
  for (const seed of seedsOr(20)) {
    const random = new Prng(seed)
    const minimum = new RecentMinimum(windowMs)
    const samples = []
    for (let atMs = 0; samples.length < 200; atMs += random.below(random.chance(1, 10) ? 1_000 : 30)) {
      const ms = random.below(40)
      const before = samples.findLastIndex((sample) => atMs - sample.atMs >= windowMs)
      samples.push({ ms, atMs })
      const counted = samples.slice(Math.max(before, 0)).map((sample) => sample.ms)
      expect(minimum.record(ms, atMs), `seed ${seed}`).toBe(Math.min(...counted))
    }
  }
})
