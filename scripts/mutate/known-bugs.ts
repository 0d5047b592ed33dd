// Applies each mutation in test/system/mutation, and runs the suites that must catch it.
import { stdout } from 'node:process'
import { tableText } from '../../src/cli/shared/table.ts'
import type { Bug } from '../../test/system/mutation/bug.ts'
import { BUGS } from '../../test/system/mutation/bugs.ts'
import { MutationRunners } from '../../test/system/mutation/runner.ts'
import { Control, detectBySimulation, type Verdict } from '../../test/system/mutation/simulation.ts'
import { UsageError, type KnownBugOptions } from './options.ts'

const HEAD = ['id', 'mutation', 'suite', 'result', 'cost', 'evidence']

const shortNameOf = (suite: string): string => suite.replace(/^test\//, '').replace(/\.test\.ts$/, '')

const costOf = ({ runs, medianSeeds, medianSeconds }: Verdict): string =>
  medianSeeds === undefined
    ? runs.map(({ seeds, cpuSeconds }) => `${seeds} seeds, ${cpuSeconds.toFixed(0)} s`).join('; ')
    : `${medianSeeds} seeds, ${medianSeconds!.toFixed(1)} s`

function storyOf({ runs }: Verdict): string {
  const each = runs.map(({ seed, seeds }) => (seed === undefined ? `none in ${seeds}` : String(seeds))).join(', ')
  const first = runs.find(({ seed }) => seed !== undefined)
  const story =
    first === undefined ? runs.map(({ evidence }) => evidence).join(' ') : `${first.seed}: ${first.evidence}`
  return `seeds: ${each}. ${first === undefined ? '' : 'Seed '}${story}`
}

function bugsNamed(wanted: readonly string[] | undefined): Bug[] {
  const unknown = wanted?.filter((id) => !BUGS.some((bug) => bug.id === id)) ?? []
  if (unknown.length > 0)
    throw new UsageError(`Unknown mutation: ${unknown.join(', ')}. Use --list to see all mutations.`)
  return BUGS.filter(({ id }) => wanted?.includes(id) ?? true)
}

/** Returns whether every suite caught its mutations. */
export async function testKnownBugs(options: KnownBugOptions): Promise<boolean> {
  const { only, effort, jobs } = options
  const bugs = bugsNamed(only)
  if (options.list) {
    for (const bug of bugs)
      stdout.write(`${bug.id.padEnd(7)} ${bug.what} (${bug.suites.map(shortNameOf).join(', ')})\n`)
    return true
  }
  const control = options.simulate ? new Control() : undefined
  const runners = new MutationRunners()

  const rows = new Map<Bug, string[][]>()
  /** Mutations that a suite did not catch, with the suite's name. */
  const missed: string[] = []
  let seen = 0

  function note(bug: Bug, by: string, result: string, cost: string, evidence: string): void {
    stdout.write(`${bug.id.padEnd(7)} ${by.padEnd(36)} ${result.padEnd(9)} ${cost}\n`)
    rows.get(bug)!.push([bug.id, bug.what, by, result, cost, evidence.replace(/\s+/g, ' ').slice(0, 160)])
  }

  async function examine(bug: Bug): Promise<void> {
    rows.set(bug, [])
    const suites = options.quick ? bug.suites.slice(0, 1) : bug.suites
    for (const suite of options.suites ? suites : []) {
      const { result, seconds, evidence } = await runners.run(bug, suite)
      if (result !== 'caught') missed.push(`${bug.id} (${shortNameOf(suite)})`)
      note(bug, shortNameOf(suite), result, `${seconds.toFixed(1)} s`, evidence)
    }
    if (control === undefined) return
    if (bug.beyondSimulation !== undefined) return note(bug, 'simulation', 'skipped', '', bug.beyondSimulation)
    const verdict = await detectBySimulation(bug, effort, control)
    if (verdict.medianSeeds !== undefined) seen++
    note(
      bug,
      'simulation',
      verdict.medianSeeds === undefined ? 'survived' : 'caught',
      costOf(verdict),
      storyOf(verdict),
    )
  }

  const queue = [...bugs]
  await Promise.all(
    Array.from({ length: jobs }, async () => {
      for (let bug = queue.shift(); bug !== undefined; bug = queue.shift()) await examine(bug)
    }),
  )
  control?.close()
  runners.close()

  if (only === undefined)
    stdout.write(
      tableText(
        HEAD,
        bugs.flatMap((bug) => rows.get(bug)!),
      ),
    )
  if (options.simulate) {
    const reachable = bugs.filter(({ beyondSimulation }) => beyondSimulation === undefined)
    stdout.write(
      `${seen} of ${reachable.length} caught by simulation, ${bugs.length - reachable.length} not modelled by it\n`,
    )
  }
  if (options.suites)
    stdout.write(
      `${bugs.length} mutations applied, ${missed.length} missed by a suite${missed.length === 0 ? '' : `: ${missed.join(', ')}`}\n`,
    )
  return missed.length === 0
}
