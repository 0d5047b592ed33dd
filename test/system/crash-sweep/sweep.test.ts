// The crash sweep cuts the power at every disk operation of a few fixed scenarios. The disk keeps all, none, a random
// part or a torn prefix of the unsynced data. The node then restarts, and every client guarantee is checked. For a
// sample of operations, power fails again during recovery.
//
// SWEEP_AT=n covers only operation n, and SEED=n changes the random parts.
import { env } from 'node:process'
import { describe, expect, test } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import type { Survival } from '../../../src/testing/simulated-file-system.ts'
import { setMemoryTtlMax } from '../../support/memory-ttl.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import type { Machine } from './machine.ts'
import { Scenario } from './scenario.ts'
import { MEMORY_TTL_MS_MAX, TTL_CASES } from './ttl-cases.ts'

interface Life {
  readonly name: string
  readonly size: number
  /** The scenario must install a snapshot, or it does not test what it is meant to. */
  readonly isInstalling?: boolean
  /** The scenario must overwrite entries on the victim. */
  readonly isTruncating?: boolean
  /** After a power failure, the remaining steps do nothing. */
  readonly live: (scenario: Scenario, victim: Machine) => Promise<void>
}

const startAll = async (scenario: Scenario): Promise<void> => {
  for (const machine of scenario.machines) await scenario.start(machine)
  await scenario.until(() => scenario.leader !== undefined)
}

const LIVES: readonly Life[] = [
  {
    name: 'a single node: first start, writes over several segments, compaction, another term',
    size: 1,
    async live(scenario, victim) {
      await startAll(scenario)
      scenario.writeExpiring(victim)
      await scenario.write(victim, 9)
      await scenario.writeTtlCases(victim)
      await scenario.pass(30)
      await scenario.write(victim, 3)
      if (victim.isOff) return
      await scenario.settled(victim.restart({ keep: 'all' }), victim)
      await scenario.until(() => scenario.leader !== undefined)
      await scenario.write(victim, 2)
      // The new leader finds the short timer on its disk, and expires it.
      await scenario.pass(120)
    },
  },
  {
    name: 'a follower of three: registration, writes, compaction',
    size: 3,
    async live(scenario) {
      await startAll(scenario)
      scenario.writeExpiring(scenario.leader)
      await scenario.write(scenario.leader, 5)
      await scenario.writeTtlCases(scenario.leader)
      await scenario.pass(120)
      await scenario.write(scenario.leader, 3)
    },
  },
  {
    name: 'a leader cut off with entries of its own: truncation, then a state from the new leader',
    size: 3,
    isInstalling: true,
    isTruncating: true,
    async live(scenario, victim) {
      await startAll(scenario)
      await scenario.write(scenario.leader, 2)
      await scenario.makeLeader(victim)
      scenario.isolate(victim)
      await scenario.write(victim, 1, 300)
      const isReplaced = (): boolean =>
        scenario.machines.some((one) => one !== victim && one.node?.status().role === 'leader')
      await scenario.until(isReplaced)
      const rival = scenario.machines.find((one) => one !== victim && one.node?.status().role === 'leader')
      await scenario.write(rival, 2)
      scenario.isolate(victim, true)
      await scenario.pass(400)
      scenario.isolate(victim)
      await scenario.pass(500)
      const other = scenario.machines.find((one) => one !== victim && one.node?.status().role === 'leader')
      scenario.writeExpiring(other)
      await scenario.writeTtlCases(other)
      await scenario.write(other, 10)
      await scenario.pass(100)
      scenario.isolate(victim, true)
      await scenario.pass(1_500)
      await scenario.write(scenario.leader, 2)
    },
  },
]

const cases = casesOf('sweep')
const SURVIVALS: readonly [string, (at: number) => Survival, isBatchKept: boolean][] = [
  ['everything', () => ({ keep: 'all' }), true],
  ['nothing', () => ({ keep: 'none' }), false],
  ['a random part', (at) => ({ keep: 'random', prng: new Prng(`${cases}/${at}`) }), false],
  ['a torn last write', () => ({ keep: 'torn', bytesOfLastWrite: 700 }), true],
]

/** The first machine to start becomes the first leader, and is the victim in the third scenario. */
const victimOf = (scenario: Scenario): Machine => scenario.machine(scenario.machines.length === 1 ? 'n1' : 'n2')

interface Crash {
  readonly at: number
  readonly survival: Survival
  readonly isBatchKept: boolean
  /** A second crash, after this many recovery operations. */
  readonly again?: number
}

/** Whether every planned crash happened. */
async function crash(life: Life, { at, survival, isBatchKept, again }: Crash): Promise<boolean> {
  const scenario = new Scenario(life.size)
  const victim = victimOf(scenario)
  victim.powerOffAt = at
  victim.isBatchKept = isBatchKept
  scenario.haltWhenOff(victim)
  await life.live(scenario, victim)
  let hasCrashed = victim.isOff
  if (again !== undefined) hasCrashed = (await scenario.crashAgain(victim, survival, again)) && hasCrashed
  await scenario.recoverAndCheck(victim, survival)
  await scenario.close()
  return hasCrashed
}

async function operationsOf(life: Life): Promise<number> {
  const scenario = new Scenario(life.size)
  const victim = victimOf(scenario)
  await life.live(scenario, victim)
  const { operations, installs, superseded } = victim
  // The victim has applied the expiry during the scenario, so the crashes cover its writes too.
  expect(scenario.expiringWrites).toBe(2)
  expect(scenario.ttlResults).toBe(TTL_CASES.length)
  const timerKeys = await victim.timerKeys()
  expect(timerKeys).toContain('key1')
  expect(timerKeys).not.toContain('expiring1')
  await scenario.recoverAndCheck(victim, { keep: 'none' })
  await scenario.close()
  if (life.isInstalling === true) expect(installs).toBeGreaterThan(0)
  if (life.isTruncating === true) expect(superseded).toBeGreaterThan(0)
  return operations
}

/** One in this many operations gets a second crash. */
const AGAIN_EVERY = 5
/** The approximate number of operations in a recovery. */
const RECOVERY_OPERATIONS = 25

/** Returns the crashes to try at one operation. */
function crashesAt(at: number): [string, Crash][] {
  const crashes = SURVIVALS.map(([kept, survival, isBatchKept]): [string, Crash] => [
    `${kept} kept`,
    { at, survival: survival(at), isBatchKept },
  ])
  if (at % AGAIN_EVERY !== 0) return crashes
  const prng = new Prng(`${cases}/${at}/again`)
  const again = prng.between(1, RECOVERY_OPERATIONS)
  const twice: Crash = { at, survival: { keep: 'random', prng }, isBatchKept: prng.chance(1, 2), again }
  return [...crashes, [`a random part kept, and again ${again} operations later`, twice]]
}

/** The operations covered by this run. */
function chosen(operations: number): readonly number[] {
  const only = env['SWEEP_AT']
  if (only !== undefined) return [Number(only)]
  return Array.from({ length: operations }, (_, at) => at + 1)
}

describe('a crash at any operation preserves all guarantees', () => {
  test.each(LIVES.map((life) => [life.name, life] as const))('%s', async (_, life) => {
    using _threshold = setMemoryTtlMax(MEMORY_TTL_MS_MAX)
    const operations = await operationsOf(life)
    expect(operations).toBeGreaterThan(40)
    let [planned, twice] = [0, 0]
    for (const at of chosen(operations)) {
      for (const [what, how] of crashesAt(at)) {
        if (how.again !== undefined) planned++
        try {
          if ((await crash(life, how)) && how.again !== undefined) twice++
        } catch (error) {
          throw new Error(`SEED=${SEED} SWEEP_AT=${at}, ${what}: ${(error as Error).message}`, { cause: error })
        }
      }
    }
    expect(twice).toBeGreaterThanOrEqual(Math.floor(planned / 3))
  })
})
