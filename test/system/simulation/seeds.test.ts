// A fixed set of seeds, of which `npm test` has the first, and as many fresh ones as QUORATE_SIM_SEEDS=from-to asks for: every
// invariant, all the time, and histories that are linearizable. A failure names its seed; `npm run simulate -- --seed N --trace` shows all of it.
import { env } from 'node:process'
import { describe, it } from 'vitest'
import { isWanted } from '../../support/cases.ts'
import { expectPassed } from './expect-passed.ts'
import { runSeed } from './run-seed.ts'

/** The first eight are in `npm test`. */
const FIXED = Array.from({ length: 24 }, (_, at) => at + 1).filter((seed) => isWanted(seed <= 8))

/** Of those that are about changes of members alone, the first three. */
const CHANGES = Array.from({ length: 24 }, (_, at) => at + 1).filter((seed) => isWanted(seed <= 3))

function fresh(): readonly number[] {
  const [, from, to] = /^(\d+)-(\d+)$/.exec(env['QUORATE_SIM_SEEDS'] ?? '') ?? []
  return from === undefined ? [] : Array.from({ length: Number(to) - Number(from) + 1 }, (_, at) => Number(from) + at)
}

describe('a cluster under faults keeps its promises', () => {
  for (const seed of [...FIXED, ...fresh()]) {
    it(`seed ${seed}`, async () => expectPassed(await runSeed(seed)))
  }

  for (const seed of CHANGES) {
    it(`seed ${seed} with --changes`, async () =>
      expectPassed(await runSeed(seed, { isAboutChanges: true }), '--changes '))
  }

  if (isWanted(true))
    it('also when nothing is broken at all', async () => {
      expectPassed(await runSeed(1, { isCalm: true, safetyMs: 10_000 }))
    })
})
