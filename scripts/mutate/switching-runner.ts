// The vitest runner in a test process. It activates mutants, selects tests, and logs what they reach. The log is
// written synchronously, so that it is complete even if a test never yields. After a run, it waits for the next one.
import fs from 'node:fs'
import { resolve } from 'node:path'
import process from 'node:process'
import { TestRunner, vi, type RunnerTask, type RunnerTestFile } from 'vitest'
import { startTests } from 'vitest/internal/browser'

export interface RunRequest {
  readonly path: string
  readonly active: readonly string[]
  /** The ids of the tests to run. By default, all run. */
  readonly tests?: readonly string[]
  /** Consecutive runs with the same pool share a process. Without one, the run gets a process of its own. */
  readonly pool?: string | undefined
}

export interface TestRecord {
  readonly id: string
  readonly name: string
  readonly hasFailed: boolean
  readonly ms: number
  readonly reached: readonly string[]
}

export interface FileFacts {
  /** The mutants reached while loading modules and in the hooks of suites. They can affect every test. */
  readonly reachedOutsideTests: readonly string[]
  /** Those of them that have an effect only in a new process. */
  readonly reachedWhileLoading: readonly string[]
  /** The files of one pool can run in the same process. */
  readonly pool?: string | undefined
}

export type RunEvent =
  | { readonly kind: 'loading'; readonly pid: number }
  | { readonly kind: 'loaded' }
  | { readonly kind: 'started'; readonly id: string; readonly name: string }
  | { readonly kind: 'ended'; readonly test: TestRecord }
  | { readonly kind: 'finished'; readonly facts: FileFacts; readonly error: string | undefined }

const POLL_MS = 5

// Tests may replace these functions.
const { existsSync, readFileSync, rmSync, writeSync } = fs
const now = performance.now.bind(performance)
const { setTimeout } = globalThis

const directory = process.env['QUORATE_MUTANT_RUN']!
const events = fs.openSync(`${directory}/events`, 'a')
const log = (event: RunEvent): void => void writeSync(events, `${JSON.stringify(event)}\n`)

/** Takes the request that the executor has written. */
function beginRun() {
  const request = JSON.parse(readFileSync(`${directory}/request`, 'utf8')) as RunRequest
  rmSync(`${directory}/request`)
  log({ kind: 'loading', pid: process.pid })
  const outsideTests = new Set<string>()
  return {
    request,
    active: new Set(request.active),
    startTimes: new Map<RunnerTask, number>(),
    whileLoading: new Set<string>(),
    outsideTests,
    /** Concurrent tests share one set. */
    reached: outsideTests,
    isLoaded: false,
    isStopping: false,
    unhandled: [] as unknown[],
  }
}

let run = beginRun()

function isMutantActive(id: string): boolean {
  // A module that one test imports lazily is evaluated only once, but the later tests use it too.
  if (!run.reached.has(id) && (!run.isLoaded || new Error(id).stack?.includes('runInlinedModule') === true)) {
    run.outsideTests.add(id)
    run.whileLoading.add(id)
  }
  run.reached.add(id)
  return run.active.has(id)
}

/** Returns whether any test of the task remains. */
function skipOthers(task: RunnerTask, wanted: ReadonlySet<string>): boolean {
  const remains =
    task.type === 'test' ? wanted.has(task.id) : task.tasks.filter((child) => skipOthers(child, wanted)).length > 0
  if (!remains) task.mode = 'skip'
  return remains
}

const errorsOutsideTests = (task: RunnerTask): unknown[] =>
  task.type === 'test' ? [] : [...(task.result?.errors ?? []), ...task.tasks.flatMap(errorsOutsideTests)]

Object.defineProperty(globalThis, 'isMutantActive', { value: isMutantActive })
process.env['TMPDIR'] = `${directory}/tmp`
for (const event of ['uncaughtException', 'unhandledRejection'])
  process.on(event, (error: unknown) => {
    // A listener besides this one and vitest's belongs to a test that expects the error.
    if (process.listenerCount(event) <= 2) run.unhandled.push(error)
  })

export default class SwitchingRunner extends TestRunner {
  #isServing = false

  /** Like a setup file, the test file is evaluated for each run. */
  override importFile(path: string): unknown {
    return super.importFile(path, 'setup')
  }

  onCollected([file]: RunnerTask[]): void {
    if (run.request.tests !== undefined) skipOthers(file!, new Set(run.request.tests))
    run.isLoaded = true
    log({ kind: 'loaded' })
  }

  override onBeforeRunTask(test: RunnerTask): Promise<void> {
    if (run.isStopping) test.mode = 'skip'
    return super.onBeforeRunTask(test)
  }

  override onBeforeTryTask(...[test, options]: Parameters<TestRunner['onBeforeTryTask']>): void {
    super.onBeforeTryTask(test, options)
    if (run.startTimes.size === 0) run.reached = new Set()
    run.startTimes.set(test, now())
    log({ kind: 'started', id: test.id, name: test.name })
  }

  /** Unlike `onAfterRunTask`, this is also called for a test that skips itself. */
  override async onAfterRetryTask(...[test, options]: Parameters<TestRunner['onAfterRetryTask']>): Promise<void> {
    await super.onAfterRetryTask(test, options)
    const { id, name, result } = test
    const [ms, hasFailed] = [Math.round(now() - run.startTimes.get(test)!), result?.state === 'fail']
    log({ kind: 'ended', test: { id, name, ms, hasFailed, reached: [...run.reached] } })
    run.isStopping ||= hasFailed && (run.request.active.length > 0 || run.request.tests !== undefined)
    run.startTimes.delete(test)
    if (run.startTimes.size === 0) run.reached = run.outsideTests
  }

  /** The first call never returns. The executor kills the process. */
  // oxlint-disable-next-line typescript/no-misused-promises -- vitest awaits this hook.
  override async onAfterRunFiles(files: RunnerTestFile[]): Promise<void> {
    super.onAfterRunFiles(files)
    vi.useRealTimers().restoreAllMocks().resetConfig()
    // A rejection is reported as unhandled only in a later turn of the event loop.
    await new Promise((done) => setTimeout(done))
    const errors = [...files.flatMap(errorsOutsideTests), ...run.unhandled]
    const error = errors.length === 0 ? undefined : String((errors[0] as Partial<Error> | undefined)?.message)
    const pool = this.config.isolate ? run.request.path : this.config.name
    const facts = { reachedOutsideTests: [...run.outsideTests], reachedWhileLoading: [...run.whileLoading], pool }
    run.active.clear()
    log({ kind: 'finished', facts, error })
    if (!this.#isServing) await this.#serve()
  }

  async #serve(): Promise<never> {
    this.#isServing = true
    for (;;) {
      while (!existsSync(`${directory}/request`)) await new Promise((done) => setTimeout(done, POLL_MS))
      run = beginRun()
      await startTests([resolve(run.request.path)], this)
    }
  }
}
