// Seeds with slowness that never ends. `npm run simulate -- --slow` runs any number of them.
import { it } from 'vitest'
import { seedsOr } from '../../../support/seed.ts'
import { runSeedTwice } from '../determinism.ts'
import { expectPassed } from '../expect-passed.ts'
import { runSeed } from '../run-seed.ts'

it.each(seedsOr(6))('a slow cluster keeps working: seed %i', async (seed) => {
  expectPassed(await (seed === 2 ? runSeedTwice : runSeed)(seed, { isSlow: true }), '--slow ')
})
