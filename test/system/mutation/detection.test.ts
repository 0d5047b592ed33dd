// The starred bugs of the zoo are caught by their fastest suite. All of them by all of theirs: npm run mutate.
// QUORATE_MUTATION_SHARD=2/3 hunts the second third of them.
import { env } from 'node:process'
import { afterAll, describe, expect, test } from 'vitest'
import { BUGS } from './bugs.ts'
import { MutationRunners } from './runner.ts'
import { Control, detectBySimulation } from './simulation.ts'

const [part = 1, parts = 1] = (env['QUORATE_MUTATION_SHARD'] ?? '').split('/').filter(Boolean).map(Number)
const STARRED = BUGS.filter(({ isStarred }) => isStarred === true).filter((_, at) => at % parts === part - 1)

const runners = new MutationRunners()
afterAll(() => runners.close())

describe('the zoo', () => {
  test.concurrent('a bug that was planted is gone in the next hunt, although the same process does both', async () => {
    const bug = BUGS.find(({ id }) => id === 'R1')!
    const own = new MutationRunners()
    try {
      expect(await own.hunt(bug, bug.suites[0]!)).toMatchObject({ result: 'caught' })
      expect(await own.hunt(undefined, bug.suites[0]!)).toMatchObject({ result: 'survived', evidence: '' })
    } finally {
      own.close()
    }
  }, 150_000)

  test.concurrent('a vote that is not durable is caught by simulation too, and only where it is planted', async () => {
    const bug = BUGS.find(({ id }) => id === 'E1a')!
    const control = new Control()
    try {
      const verdict = await detectBySimulation(bug, { runs: 1, seedsMax: 5, secondsMax: 60 }, control)
      expect(verdict.runs[0]?.evidence).toMatch(/vote .* is not durable/)
      expect(verdict.medianSeeds).toBeLessThanOrEqual(5)
    } finally {
      control.close()
    }
  }, 150_000)

  test.concurrent.each(STARRED.map((bug) => [bug.id, bug.what, bug] as const))(
    '%s (%s) is caught',
    async (_id, _what, bug) => {
      const { result, evidence } = await runners.hunt(bug, bug.suites[0]!)
      if (result !== 'caught') throw new Error(`${result}: ${evidence}`)
    },
    150_000,
  )
})
