// Runs fixed seeds, of which `npm test` includes the first few, and the range in QUORATE_SIM_SEEDS=from-to. All
// invariants must hold and every history must be linearizable. A failure reports its seed, which `npm run simulate --
// --seed N --trace` replays.
import { env } from 'node:process'
import { describe, it } from 'vitest'
import { isWanted } from '../../support/cases.ts'
import { expectPassed } from './expect-passed.ts'
import { runSeed } from './run-seed.ts'

/** `npm test` runs the first two. */
const FIXED = Array.from({ length: 24 }, (_, at) => at + 1).filter((seed) => isWanted(seed <= 2))

/** Seeds that concentrate on membership changes. `npm test` runs the first. */
const CHANGES = Array.from({ length: 24 }, (_, at) => at + 1).filter((seed) => isWanted(seed === 1))

function fresh(): readonly number[] {
  const [, from, to] = /^(\d+)-(\d+)$/.exec(env['QUORATE_SIM_SEEDS'] ?? '') ?? []
  return from === undefined ? [] : Array.from({ length: Number(to) - Number(from) + 1 }, (_, at) => Number(from) + at)
}

describe('a cluster under faults keeps its guarantees', () => {
  for (const seed of [...FIXED, ...fresh()]) {
    it(`seed ${seed}`, async () => expectPassed(await runSeed(seed)))
  }

  for (const seed of CHANGES) {
    it(`seed ${seed} with --changes`, async () =>
      expectPassed(await runSeed(seed, { isAboutChanges: true }), '--changes '))
  }

  if (isWanted(true))
    it('also without faults', async () => {
      expectPassed(await runSeed(1, { isCalm: true, safetyMs: 10_000 }))
    })
})
