// The one seed of the simulation that `npm test` runs. seeds.test.ts has the others.
import { it } from 'vitest'
import { expectPassed } from './expect-passed.ts'
import { runSeed } from './run-seed.ts'

it('a cluster under faults keeps its guarantees with seed 1', async () => expectPassed(await runSeed(1)))
