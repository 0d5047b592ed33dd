// One run of the restore campaign.
import { expect } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { Trace } from '../simulation/trace.ts'
import { Checker } from './checker.ts'
import { changeLeader, crashAfterBase, loseObject, outage, restartAll, setClock } from './faults.ts'
import { Workload } from './workload.ts'
import { World, type Scenario } from './world.ts'

const EVENTS = 16
const FINAL_RESTORES = 6
/** Covers the scheduler's pause after a failure, and the transfer of the backup duty. */
const CATCH_UP_MS = 100_000
/** Covers the search for gaps, and the growing pauses between repairs. */
const REPAIR_MS = 1_200_000

type Event = readonly [name: string, weight: number, run: () => Promise<void> | void]

/** Of four consecutive seeds, two have gaps, and two have wrong clocks. */
const scenarioOf = (seed: number, prng: Prng): Scenario => ({
  size: prng.chance(1, 3) ? 1 : 3,
  schedule: {
    everyMs: prng.pick([25_000, 60_000, 3_600_000]),
    logEveryMs: prng.pick([2_000, 10_000]),
    keepMs: prng.pick([120_000, 86_400_000]),
  },
  segmentEntries: prng.between(2, 5),
  isLossy: seed % 2 === 0,
  hasWrongClocks: seed % 4 === 3 || seed % 4 === 0,
})

function eventsOf(world: World, workload: Workload, checker: Checker): Event[] {
  const { prng, scenario } = world
  const ifLossy = (weight: number): number => (scenario.isLossy ? weight : 0)
  const loseAndCheck = async (): Promise<void> => {
    loseObject(world)
    await checker.checkNewest()
  }
  return [
    ['burst', 6, () => workload.burst(prng.between(1, 15))],
    ['idle', 4, () => world.pass(prng.below(25_000))],
    ['leases', 3, () => workload.leases()],
    ['compact', 1, () => workload.compact()],
    ['skip-revisions', 1, () => workload.skipRevisions()],
    ['change-leader', 3, () => changeLeader(world, workload)],
    ['restart-all', 1, () => restartAll(world)],
    ['crash-after-base', 1, () => crashAfterBase(world, workload)],
    ['outage', 2, () => outage(world, workload)],
    ['check', 3, () => checker.checkRandomTarget(false)],
    ['purge', ifLossy(1), () => workload.purge()],
    ['lose-object', ifLossy(4), loseAndCheck],
    ['set-clock', scenario.hasWrongClocks ? 4 : 0, () => setClock(world)],
  ]
}

export async function runSeed(seed: number, print?: (line: string) => void) {
  const prng = new Prng(`restore ${seed}`)
  const trace = new Trace()
  trace.onLine = print
  const scenario = scenarioOf(seed, prng)
  const world = await World.start(scenario, prng, trace)
  world.note('scenario', JSON.stringify(scenario))
  const workload = new Workload(world)
  await workload.burst(3)
  await world.until(() => world.bucket.newestManifest !== undefined)
  const checker = new Checker(world)
  const first = (await checker.oldestBase())!

  const events = eventsOf(world, workload, checker).flatMap((event) => Array.from({ length: event[1] }, () => event))
  for (let count = 0; count < EVENTS; count++) {
    const [name, , run] = world.pick(events)
    world.note(name)
    await run()
    await world.pass(prng.below(3_000))
  }

  world.note('backlog')
  await workload.backlog()
  world.note('catch-up')
  await workload.send([workload.put()])
  await world.pass(CATCH_UP_MS)
  await world.leader()
  const isCurrent = async (): Promise<boolean> => (await checker.checkNewest()) === world.model.last.revision
  for (let waitedMs = 0; !(await isCurrent()); waitedMs += CATCH_UP_MS) {
    // The cluster does not reread old segments, so only the next scheduled base backup covers a damaged one.
    if (world.bucket.hasDamage && scenario.schedule.everyMs > REPAIR_MS) break
    expect(waitedMs, 'the time until the newest state can be restored').toBeLessThan(scenario.isLossy ? REPAIR_MS : 0)
    await world.pass(CATCH_UP_MS)
  }
  if (!scenario.isLossy) await checker.checkRetention(first)
  for (let count = 0; count < FINAL_RESTORES; count++) await checker.checkRandomTarget(true)
  await checker.checkExpiryBeforeWrite()
  expect([...world.cluster.failures.values(), ...world.errors]).toEqual([])
  return { hash: trace.hash, counts: checker.counts }
}
