// The command line of npm run mutate.
import { availableParallelism } from 'node:os'
import { parseCommandLine } from '../command-line.ts'

const HELP = `npm run mutate -- [options]

Plants bugs in src, and checks that a test fails. Exits with 1 unless all are caught.
  --list          list the bugs without running any test
  --jobs 2        number of parallel test processes (default: the number of cores, doubled for generated mutants)

Generated mutants (scripts/mutate/README.md). Repeat a command to continue it, or to retry its survivors.
  --changed BASE  mutate the lines that differ from this commit
  --in A,B        mutate these files or directories; with --changed, only their changed lines
  --sample N      draw N of the mutants
    --seed 1      the seed of the sample
  --slow          also run the slow tests and the default seeds of the simulation
  --tests A,B     run only these test files or directories, including their slow tests
  --minutes 15    stop after this time, and report the mutants that have not been caught yet
  --fresh         discard all saved results first

Known bugs (test/system/mutation/README.md), which are the default.
  --only L1,L2    run only these mutations
  --quick         run only the first (fastest) suite of each mutation
  --simulate      also try to detect each mutation by simulation
    --runs 3 --seeds 500 --seconds 60    number of independent runs, and the seed and CPU time limits per run
  --no-suites     skip the suites; use with --simulate
`

const FLAG = { type: 'boolean' } as const
const TEXT = { type: 'string' } as const
const LIST = { type: 'string', multiple: true } as const
const KNOWN = { only: LIST, quick: FLAG, suites: FLAG, simulate: FLAG, runs: TEXT, seeds: TEXT, seconds: TEXT }
const GENERATED = {
  changed: TEXT,
  in: LIST,
  sample: TEXT,
  seed: TEXT,
  slow: FLAG,
  tests: LIST,
  minutes: TEXT,
  fresh: FLAG,
}

export class UsageError extends Error {}

export type KnownBugOptions = Extract<ReturnType<typeof parseOptions>, { kind: 'known' }>
export type MutantOptions = Extract<ReturnType<typeof parseOptions>, { kind: 'generated' }>

export function parseOptions(args: string[]) {
  const options = { ...KNOWN, ...GENERATED, list: FLAG, jobs: TEXT, help: FLAG }
  const values = parseCommandLine(HELP, { args, allowNegative: true, options })
  const isGenerated = values.changed !== undefined || values.in !== undefined
  const misplaced = Object.keys(isGenerated ? KNOWN : GENERATED).find((name) => name in values)
  if (misplaced !== undefined)
    throw new UsageError(`--${misplaced} ${isGenerated ? 'cannot be used with' : 'needs'} --changed or --in.`)
  if (values.seed !== undefined && values.sample === undefined) throw new UsageError('--seed needs --sample.')

  const common = {
    list: values.list ?? false,
    // Many tests that generated mutants select spend most of their time waiting for sockets and timers.
    jobs: positive('integer', 'jobs', values.jobs) ?? (isGenerated ? 2 : 1) * availableParallelism(),
  }
  if (isGenerated)
    return {
      kind: 'generated',
      ...common,
      base: values.changed,
      sources: itemsOf('in', values.in),
      sample: positive('integer', 'sample', values.sample) ?? Infinity,
      seed: values.seed ?? '1',
      slow: values.slow ?? false,
      tests: itemsOf('tests', values.tests),
      minutes: positive('number', 'minutes', values.minutes) ?? 15,
      fresh: values.fresh ?? false,
    } as const
  return {
    kind: 'known',
    ...common,
    only: itemsOf('only', values.only),
    quick: values.quick ?? false,
    suites: values.suites ?? true,
    simulate: values.simulate ?? false,
    effort: {
      runs: positive('integer', 'runs', values.runs) ?? 3,
      seedsMax: positive('number', 'seeds', values.seeds) ?? 500,
      secondsMax: positive('number', 'seconds', values.seconds) ?? 60,
    },
  } as const
}

function positive(type: 'integer' | 'number', name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const value = Number(text)
  if (value > 0 && (type === 'number' || Number.isInteger(value))) return value
  throw new UsageError(`--${name} must be a positive ${type}, not ${text}.`)
}

function itemsOf(name: string, lists: readonly string[] | undefined): string[] | undefined {
  const items = lists?.flatMap((list) => list.split(','))
  if (items?.includes('') === true) throw new UsageError(`--${name} has an empty item.`)
  return items
}
