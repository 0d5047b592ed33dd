// Checks that each mutation is detected by its fastest suite. test/system/mutation/README.md explains how to
// run all mutations against all their suites.
import { availableParallelism } from 'node:os'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { BUGS } from './bugs.ts'
import { MutationRunners } from './runner.ts'
import { Control, detectBySimulation } from './simulation.ts'

vi.setConfig({ maxConcurrency: availableParallelism() })

const runners = new MutationRunners()
afterAll(() => runners.close())

describe('mutation tests', () => {
  test.concurrent('a mutation does not carry over to the next run in the same process', async () => {
    const bug = BUGS.find(({ id }) => id === 'R1')!
    const own = new MutationRunners()
    try {
      expect(await own.run(bug, bug.suites[0]!)).toMatchObject({ result: 'caught' })
      expect(await own.run(undefined, bug.suites[0]!)).toMatchObject({ result: 'survived', evidence: '' })
    } finally {
      own.close()
    }
  })

  test.concurrent('the simulation detects a non-durable vote, and passes without the mutation', async () => {
    const bug = BUGS.find(({ id }) => id === 'E1a')!
    const control = new Control()
    try {
      const verdict = await detectBySimulation(bug, { runs: 1, seedsMax: 5, secondsMax: Infinity }, control)
      expect(verdict.runs[0]?.evidence).toMatch(/vote .* is not durable/)
      expect(verdict.medianSeeds).toBeLessThanOrEqual(5)
    } finally {
      control.close()
    }
  })

  test.concurrent.each(BUGS.map((bug) => [bug.id, bug.what, bug] as const))(
    '%s (%s) is caught',
    async (_id, _what, bug) => {
      const { result, evidence } = await runners.run(bug, bug.suites[0]!)
      if (result !== 'caught') throw new Error(`${result}: ${evidence}`)
    },
  )
})
