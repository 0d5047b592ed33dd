// Runs the recovery campaign. TRACE=1 prints every event.
import { env, stdout } from 'node:process'
import { afterAll, expect, test } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { testCluster } from '../../../src/testing/index.ts'
import { rotating } from '../../support/cases.ts'
import { IS_SEED_GIVEN, seedsOr } from '../../support/seed.ts'
import { restoreDisks, takeBackup } from './machines.ts'
import { Nemesis } from './nemesis.ts'
import { runSeed } from './run-seed.ts'
import { World } from './world.ts'

const SEEDS = rotating(seedsOr(6)).map(String)
const print = (line: string): void => void stdout.write(`${line}\n`)

const worst = new Map<string, { ms: number; seed: string }>()

test.each(SEEDS)('every object recovers and closes in seed %s', async (seed) => {
  const { violations, recoveryMs } = await runSeed(seed, env['TRACE'] === undefined ? undefined : print)
  for (const [kind, ms] of recoveryMs) if (ms > (worst.get(kind)?.ms ?? -1)) worst.set(kind, { ms, seed })
  expect(violations, `replay with SEED=${seed} TRACE=1`).toEqual([])
})

test('a seed replays exactly', async () => {
  const first = await runSeed(SEEDS[0]!)
  expect((await runSeed(SEEDS[0]!)).hash).toBe(first.hash)
})

test('a job that finishes before its client has noticed a restore is run again, with a report', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1, realTime: false })
  const world = new World(cluster)
  const nemesis = new Nemesis(world, new Prng('job'))
  const backup = await world.drive('the backup', takeBackup(world))
  const problems: string[] = []
  const options = { ttlMs: 60_000, onProblem: ({ message }: Error) => void problems.push(message) }
  const job = cluster.client().runOnce('job', 1, () => world.sleep(Infinity, world.calm), options)
  await world.pass(100)
  await nemesis.destroy()
  await world.drive('the restore', restoreDisks(world, backup))
  await nemesis.startAll()
  world.markLastFault()
  expect(await world.drive('the job', job)).toBe(true)
  expect(problems).toEqual([expect.stringMatching(/is run again.*session/)])
})

afterAll(() => {
  if (!IS_SEED_GIVEN) return
  for (const [kind, { ms, seed }] of worst)
    print(`${kind.padEnd(20)} ${(ms / 1_000).toFixed(1).padStart(5)} s  seed ${seed}`)
})
