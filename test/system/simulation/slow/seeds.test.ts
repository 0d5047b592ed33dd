// Seeds with slowness that never ends. `npm run simulate -- --slow` runs any number of them.
import { it } from 'vitest'
import { IS_SEED_GIVEN, seedsOr } from '../../../support/seed.ts'
import { runSeedTwice } from '../determinism.ts'
import { expectPassed } from '../expect-passed.ts'
import { runSeed } from '../run-seed.ts'

/** Seed 176 bootstraps a cluster whose disks and links are all as slow as allowed. */
const SEEDS = [...seedsOr(6), ...(IS_SEED_GIVEN ? [] : [176])]

it.each(SEEDS)('a slow cluster keeps working: seed %i', async (seed) => {
  expectPassed(await (seed === 2 ? runSeedTwice : runSeed)(seed, { isSlow: true }), '--slow ')
})
