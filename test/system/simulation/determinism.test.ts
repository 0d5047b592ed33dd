// A seed fully determines a run. Otherwise a failure could not be reproduced.
import { describe, expect, it } from 'vitest'
import { runSeedTwice } from './determinism.ts'
import { expectPassed } from './expect-passed.ts'
import { runSeed } from './run-seed.ts'

const SHORT = { safetyMs: 8_000 }

describe('a seed', () => {
  it.each([101, 102, 103, 104, 106, 110])('produces the same events each time: %i', async (seed) => {
    expectPassed(await runSeedTwice(seed, SHORT))
  })

  it('produces different events from another seed', async () => {
    const hashes = new Set<string>()
    for (const seed of [107, 108, 109]) hashes.add((await runSeed(seed, { ...SHORT, nodes: 3 })).traceHash)
    expect(hashes.size).toBe(3)
  })
})
