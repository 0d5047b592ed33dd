// Runs the recovery campaign. TRACE=1 prints every event.
import { env, stdout } from 'node:process'
import { afterAll, expect, test } from 'vitest'
import { rotating } from '../../support/cases.ts'
import { IS_SEED_GIVEN, seedsOr } from '../../support/seed.ts'
import { runSeed } from './run-seed.ts'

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

afterAll(() => {
  if (!IS_SEED_GIVEN) return
  for (const [kind, { ms, seed }] of worst)
    print(`${kind.padEnd(20)} ${(ms / 1_000).toFixed(1).padStart(5)} s  seed ${seed}`)
})
