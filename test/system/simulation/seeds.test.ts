// Runs seeds of the simulation. All invariants must hold and every history must be linearizable. A failure reports its
// seed, which `npm run simulate -- --seed N --trace` replays.
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { rotating, runsAllCases } from '../../support/cases.ts'
import { IS_SEED_GIVEN, seedsOr } from '../../support/seed.ts'
import { expectPassed } from './expect-passed.ts'
import { runSeed, swarmOf, type SeedResult } from './run-seed.ts'
import { addCounts, SITUATIONS } from './situations.ts'

const SEED_COUNT = 24
const SEEDS = rotating(seedsOr(SEED_COUNT))

/** Seeds that concentrate on membership changes. */
const CHANGES = rotating(seedsOr(24), 1)

/** Seeds in which the nodes save the cluster time. */
const IDLE = rotating(seedsOr(5), 1)

/** Seeds with hundreds of calls in progress. */
const BURSTS = rotating(seedsOr(10), 1)

/** These need a cluster at version 10. A later one rarely renews a timer late, because that timer is overdue. */
const OF_VERSION_10 = ['timer-renewed-late', 'overdue-before-upgrade', 'overdue-at-upgrade']

describe('a cluster under faults keeps its guarantees', () => {
  const results: SeedResult[] = []
  for (const seed of SEEDS) {
    const { upgrade, ttls } = swarmOf(new Prng(seed), {})
    const timers = ttls.clients === 0 ? '' : ' with timers'
    const from = upgrade.fromVersion === undefined ? '' : ` upgrades from cluster version ${upgrade.fromVersion}`
    const unfinished = upgrade.isUnfinished ? ' finishes an upgrade' : ''
    it(`seed ${seed}${timers}${from}${unfinished}`, async () => {
      const result = await runSeed(seed)
      results.push(result)
      expectPassed(result)
    })
  }

  it('the default seeds together reach every situation of TTLs', () => {
    if (IS_SEED_GIVEN || results.length < SEED_COUNT) return
    const wanted = Object.keys(SITUATIONS).filter(
      (name) => /timer|ttl|overdue|bounds/.test(name) && !OF_VERSION_10.includes(name),
    )
    expect(results.flatMap(({ situations }) => Object.keys(situations))).toEqual(expect.arrayContaining(wanted))
  })

  it('two seeds with timers together reach the situations of cluster version 10', async () => {
    const counts = {}
    for (const seed of [47, 52]) {
      const result = await runSeed(seed)
      expectPassed(result)
      addCounts(counts, result.situations)
    }
    expect(Object.keys(counts)).toEqual(expect.arrayContaining(OF_VERSION_10))
  })

  it('seed 136 lists a key while it leaves a shared timer', async () => expectPassed(await runSeed(136)))

  it('seed 270105100 lets a waiter whose reads fail claim its turn', async () => expectPassed(await runSeed(270105100)))

  it('seed 270109129 upgrades the reachable members beyond a majority', async () =>
    expectPassed(await runSeed(270109129)))

  it('seed 270109169 asks a leader of the previous release to finish the upgrade', async () =>
    expectPassed(await runSeed(270109169)))

  for (const seed of CHANGES) {
    it(`seed ${seed} with --changes`, async () =>
      expectPassed(await runSeed(seed, { isAboutChanges: true }), '--changes '))
  }

  it('seeds with --bursts', async () => {
    const counts = {}
    for (const seed of BURSTS) {
      const result = await runSeed(seed, { hasBursts: true })
      expectPassed(result, '--bursts ')
      addCounts(counts, result.situations)
    }
    if (BURSTS.length < 9) return
    const reached = ['burst-completed', 'call-order', 'snapshot-read', 'full-batch', 'large-put', 'body-too-large']
    expect(Object.keys(counts)).toEqual(
      expect.arrayContaining([...reached, 'late-replay', 'late-key-replay', 'burst-lock', 'burst-permit']),
    )
  })

  // A member with a slow disk confirms a session of 2 s after 6 s, so the session's first write is rejected.
  it('seed 270103020 with --bursts lets a session expire without a fault', async () =>
    expectPassed(await runSeed(270103020, { hasBursts: true }), '--bursts '))

  it('seeds with --idle', async () => {
    const counts = {}
    for (const seed of IDLE) {
      const result = await runSeed(seed, { isIdle: true })
      expectPassed(result, '--idle ')
      addCounts(counts, result.situations)
    }
    if (runsAllCases()) expect(Object.keys(counts)).toEqual(expect.arrayContaining(['time-saved', 'time-recovered']))
  })

  it('also without faults', async () => {
    expectPassed(await runSeed(1, { isCalm: true, safetyMs: 10_000 }))
  })
})
