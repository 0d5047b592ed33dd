// Checks the models in test/raft/models with Spin: every search, and every variant that removes a rule.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { exit, stderr, stdout } from 'node:process'
import { fileURLToPath } from 'node:url'
import { DEFAULT_SCOPE, SEARCHES, type ModelProperty, type ModelSearch } from '../../test/raft/models/searches.ts'
import { describeSize, findProblem } from '../../test/raft/models/verdict.ts'
import { parseCommandLine } from '../command-line.ts'

const HELP = `npx tsx scripts/simulation/check-models.ts [options]

Checks the models of Raft in test/raft/models. Needs spin and gcc. Exits with 1 if a search is incomplete or finds a
counterexample, or if a variant does not violate the expected property.
  --only NAME  run one search with its variants, or one variant
  --keep       keep each counterexample, and print the command that replays it

Searches: ${SEARCHES.map(({ name }) => name).join(', ')}
`

const MODELS = fileURLToPath(new URL('../../test/raft/models', import.meta.url))
const TIMEOUT_MS = 600_000
const MEMORY_MIB_MAX = 4_096
const DEPTH_MAX = 10_000
/** Variants try these depth limits first, which finds a short counterexample quickly. */
const SHALLOW_DEPTHS = [12, 16, 20, 24, 28, 32]

interface Job {
  readonly search: ModelSearch
  /** The rule that a variant removes. */
  readonly rule?: string
  readonly expected?: ModelProperty
}

function jobsOf(search: ModelSearch): Job[] {
  const variants = Object.entries(search.variants).map(([rule, expected]) => ({ search, rule, expected }))
  return [{ search }, ...variants]
}

/** Returns the output of a program. Throws if it fails or times out. */
function run(directory: string, program: string, args: readonly string[]): string {
  const result = spawnSync(program, args, {
    cwd: directory,
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  })
  if (result.error !== undefined) throw new Error(`${program} did not finish: ${result.error.message}`)
  const output = result.stdout + result.stderr
  if (result.status !== 0) throw new Error(`${program} ended with ${result.signal ?? result.status}\n${output}`)
  return output
}

function verify(directory: string, constants: readonly string[], isVariant: boolean): string {
  cpSync(MODELS, directory, { recursive: true })
  run(directory, 'spin', [...constants, '-a', 'cluster.pml'])
  // All steps use global variables, so partial order reduction would gain nothing. A variant stops too early for
  // compiler optimizations to pay.
  const flags = [isVariant ? '-O0' : '-O2', '-w', '-DSAFETY', '-DNOREDUCE', `-DMEMLIM=${MEMORY_MIB_MAX}`]
  run(directory, 'gcc', [...flags, '-o', 'pan', 'pan.c'])
  // -E: a run may end once its bounds are used up. -n: omit the list of unused code. -m: the depth limit.
  const search = (depth: number): string => run(directory, join(directory, 'pan'), ['-E', '-n', `-m${depth}`])
  for (const depth of isVariant ? SHALLOW_DEPTHS : []) {
    const output = search(depth)
    if (!output.includes('errors: 0')) return output
  }
  return search(DEPTH_MAX)
}

/** Prints the result of one job, and returns whether it was as expected. */
function check({ search, rule, expected }: Job, shouldKeep: boolean): boolean {
  const scope = { ...DEFAULT_SCOPE, ...search.scope, WITHOUT: rule ?? 0 }
  const constants = Object.entries(scope).map(([name, value]) => `-D${name}=${value}`)
  const directory = mkdtempSync(join(tmpdir(), 'quorate-models-'))
  const startedAtMs = performance.now()
  stdout.write((rule === undefined ? search.name : `  without ${rule}`).padEnd(38))
  let output = ''
  let problem: string | undefined
  try {
    output = verify(directory, constants, rule !== undefined)
    problem = findProblem(output, expected)
  } catch (error) {
    problem = (error as Error).message
  }
  const success = expected === undefined ? 'complete, no violation' : `violates ${expected}`
  const seconds = Math.round((performance.now() - startedAtMs) / 1_000)
  stdout.write(`${problem === undefined ? success : `FAILED: ${problem}`} (${describeSize(output)}, ${seconds} s)\n`)
  if (output.includes('wrote cluster.pml.trail') && (shouldKeep || problem !== undefined))
    stdout.write(`    cd ${directory} && spin ${constants.join(' ')} -t -p -g cluster.pml\n`)
  else rmSync(directory, { recursive: true })
  return problem === undefined
}

const { only, keep } = parseCommandLine(HELP, {
  options: { only: { type: 'string' }, keep: { type: 'boolean', default: false }, help: { type: 'boolean' } },
})
const jobs = SEARCHES.flatMap(jobsOf).filter(
  ({ search, rule }) => only === undefined || only === search.name || only === rule,
)
if (jobs.length === 0) {
  stderr.write(`There is no search or variant named "${only}". test/raft/models/searches.ts lists them.\n`)
  exit(2)
}
const missing = [
  ['spin', '-V'],
  ['gcc', '--version'],
].flatMap(([program, flag]) => (spawnSync(program!, [flag!]).status === 0 ? [] : [program]))
if (missing.length > 0) {
  stderr.write(`Cannot run ${missing.join(' or ')}. On Debian or Ubuntu, run: apt-get install spin gcc libc6-dev\n`)
  exit(2)
}

const failed = jobs.filter((job) => !check(job, keep))
stdout.write(`${jobs.length - failed.length} of ${jobs.length} results are as expected\n`)
exit(failed.length === 0 ? 0 : 1)
