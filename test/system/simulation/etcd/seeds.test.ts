// Seeds with clients of the etcd API. `npm run simulate -- --etcd` runs any number of them.
import { expect, it } from 'vitest'
import { rotating } from '../../../support/cases.ts'
import { seedsOr } from '../../../support/seed.ts'
import { runSeedTwice } from '../determinism.ts'
import { expectPassed } from '../expect-passed.ts'
import { runSeed } from '../run-seed.ts'
import { addCounts } from '../situations.ts'

const SEEDS = rotating(seedsOr(40), 8)

it("the etcd API keeps etcd's guarantees under faults", async () => {
  const counts = {}
  for (const seed of SEEDS) {
    const result = await (seed === 1 ? runSeedTwice : runSeed)(seed, { isAboutEtcd: true })
    expectPassed(result, '--etcd ')
    addCounts(counts, result.situations)
  }
  if (SEEDS.length < 8) return
  const exercised = ['etcd-read', 'etcd-write', 'etcd-event', 'etcd-progress', 'etcd-watch-resumed']
  // Only about one seed in eight compacts a watch.
  const faults = ['partition', 'restart', ...(SEEDS.length > 16 ? ['etcd-watch-compacted'] : [])]
  expect(Object.keys(counts)).toEqual(expect.arrayContaining([...exercised, ...faults]))
})

// Its client creates a watch while the node still has an earlier request queued after a pause.
it('seed 850321064 confirms watches in order', async () => {
  expectPassed(await runSeed(850321064, { isAboutEtcd: true }), '--etcd ')
})
