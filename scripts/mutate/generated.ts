// Tests generated mutants: selects them and their tests, runs the schedule, and prints the results.
import { readFileSync, rmSync } from 'node:fs'
import process, { stderr, stdout } from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { ALL_LINES, changesSince, checkoutFiles, filesUnder, type LineRange } from './checkout.ts'
import { Executor } from './executor.ts'
import { Findings } from './findings.ts'
import { mutantsOf, sampleOf, withSwitches, type Mutant } from './mutants.ts'
import { UsageError, type MutantOptions } from './options.ts'
import { describeMutant, reportOf, summaryOf } from './report.ts'
import { Schedule, type ScheduledStep } from './schedule.ts'
import { canCatchMutants, describeTests, isSlow, nearestFirst, withWholeRuns, type TestFile } from './test-files.ts'
import { coveringTests, Trial } from './trial.ts'
import { createWorkspace, type Workspace } from './workspace.ts'

type Texts = ReadonlyMap<string, string>
type Changes = ReadonlyMap<string, readonly LineRange[]>

const RESULTS = '.mutants'
/** The limit of one test without mutants. vitest's own timeout is shorter, but cannot stop an endless loop. */
const BASELINE_MS = 600_000
/** The same with passengers. After it, the baseline runs again without them. */
const PASSENGERS_MS = 60_000
const PROGRESS_MS = 15_000
const SIGNALS_PROCESSES = /process\.kill\((?!process\.pid)|listProcesses/

function progress(text: string): void {
  const seconds = Math.floor(process.uptime())
  stderr.write(`[${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}] ${text}\n`)
}

/** Returns whether all mutants were caught, and no test failed without one. The caller must then exit. */
export async function testGeneratedMutants(options: MutantOptions): Promise<boolean> {
  if (process.platform === 'win32') throw new UsageError('Generated mutants need process groups. Use WSL on Windows.')
  const changes = changesSince(options.base ?? 'HEAD')
  const files = checkoutFiles()
  const texts = new Map(
    files.filter((file) => /^(?:src|test|scripts)\//.test(file)).map((file) => [file, readFileSync(file, 'utf8')]),
  )
  const tests = selectTests(options, texts, changes)
  const mutants = await selectMutants(options, texts, changes)
  if (options.list || mutants.length === 0) {
    for (const mutant of mutants) stdout.write(`${describeMutant(mutant)}\n`)
    return true
  }

  const switched = new Map<string, string>()
  const candidates = new Map<Mutant, readonly TestFile[]>()
  for (const file of new Set(mutants.map((mutant) => mutant.file))) {
    const own = mutants.filter((mutant) => mutant.file === file)
    switched.set(file, await withSwitches(file, texts.get(file)!, own))
    const nearest = withWholeRuns(nearestFirst(file, tests, new Set(changes.keys())))
    for (const mutant of own) candidates.set(mutant, nearest)
  }
  if (options.fresh) rmSync(RESULTS, { recursive: true, force: true })
  const findings = new Findings(RESULTS, mutants, tests)
  const schedule = new Schedule(candidates, findings)
  const workspace = createWorkspace(files, switched)

  const report = (): void => void stdout.write(`${reportOf(schedule.statuses(), findings.unreliable)}\n`)
  process.on('exit', report)
  await runSchedule(schedule, findings, workspace, options)
  process.off('exit', report)
  report()
  return findings.unreliable.size === 0 && schedule.statuses().every(({ verdict }) => verdict === 'caught')
}

function selectTests({ tests, slow }: MutantOptions, texts: Texts, changes: Changes): TestFile[] {
  const all = [...texts.keys()].filter(canCatchMutants)
  const paths =
    tests === undefined
      ? all.filter((path) => slow || !isSlow(path) || changes.has(path))
      : filesUnder(tests, all, 'test file that can catch mutants (see scripts/mutate/README.md)')
  return describeTests(paths, texts)
}

async function selectMutants(options: MutantOptions, texts: Texts, changes: Changes): Promise<Mutant[]> {
  const sources = [...texts.keys()].filter((file) => /^src\/.*(?<!\.d)\.c?ts$/.test(file))
  const named = filesUnder(options.sources ?? ['src'], sources, 'TypeScript file in src')
  const files = named.filter((file) => options.base === undefined || changes.has(file))
  if (files.length === 0) progress(`No selected source file differs from ${options.base}, so there is nothing to test`)
  else progress(`Generating the mutants of ${files.length} ${files.length === 1 ? 'file' : 'files'}`)
  const all: Mutant[] = []
  for (const file of files) {
    const text = texts.get(file)!
    if (SIGNALS_PROCESSES.test(text)) progress(`Skipping ${file}, because a mutant could kill unrelated processes`)
    else all.push(...(await mutantsOf(file, text, options.base === undefined ? ALL_LINES : changes.get(file)!)))
    // Signals are handled only between turns of the event loop.
    await sleep(0)
  }
  const sample = sampleOf(all, options.sample, options.seed)
  progress(`Selected ${sample.length} of ${all.length} mutants`)
  return sample
}

async function runSchedule(
  schedule: Schedule,
  findings: Findings,
  workspace: Workspace,
  options: MutantOptions,
): Promise<void> {
  const idle: Executor[] = []
  const running = new Map<ScheduledStep, Promise<void>>()
  const run = async (step: ScheduledStep): Promise<void> => {
    const executor = idle.pop() ?? new Executor(workspace)
    const startMs = performance.now()
    await runStep(step, executor, findings)
    schedule.finish(step, performance.now() - startMs)
    running.delete(step)
    idle.push(executor)
  }
  const showProgress = (): void => {
    const statuses = schedule.statuses()
    progress(
      `${summaryOf(statuses)}; at most ${statuses.reduce((sum, { remaining }) => sum + remaining, 0)} test runs left`,
    )
  }
  showProgress()
  const timer = setInterval(showProgress, PROGRESS_MS)
  const deadline = performance.now() + options.minutes * 60_000
  while (performance.now() < deadline) {
    const step = running.size < options.jobs ? schedule.take() : undefined
    if (step !== undefined) running.set(step, run(step))
    else if (running.size === 0) break
    else await Promise.race([...running.values(), sleep(1_000)])
  }
  clearInterval(timer)
}

async function runBaseline({ test, passengers }: ScheduledStep, executor: Executor, findings: Findings): Promise<void> {
  const { path } = test
  const active = passengers.map(({ id }) => id)
  const shared = active.length === 0 ? undefined : await executor.run({ path, active }, () => PASSENGERS_MS)
  if (shared === undefined || shared.failure !== undefined)
    return findings.addBaseline(test, await executor.run({ path, active: [] }, () => BASELINE_MS))
  findings.addBaseline(test, shared)
  for (const id of active) if (coveringTests(shared, [id]).length > 0) findings.addOutcome(id, test, { kind: 'passed' })
}

async function runStep(step: ScheduledStep, executor: Executor, findings: Findings): Promise<void> {
  const { kind, test, mutants } = step
  if (kind === 'baseline') return runBaseline(step, executor, findings)
  const trial = new Trial(executor.run.bind(executor), test, findings.baselineOf(test)!)
  for await (const [id, outcome] of trial.outcomesOf(mutants.map((mutant) => mutant.id))) {
    findings.addOutcome(id, test, outcome)
    if (outcome.kind === 'caught')
      progress(`Caught ${describeMutant(mutants.find((mutant) => mutant.id === id)!)}\n    ${findings.catchOf(id)}`)
  }
}
