// The vitest runner in the process of a test file. It activates mutants, selects tests, and logs what they reach. The
// log is written synchronously, so that it is complete even if a test never yields.
import fs from 'node:fs'
import process from 'node:process'
import { TestRunner, type RunnerTask } from 'vitest'

export interface RunRequest {
  readonly path: string
  readonly active: readonly string[]
  /** The ids of the tests to run. By default, all run. */
  readonly tests?: readonly string[]
}

export interface TestRecord {
  readonly id: string
  readonly name: string
  readonly hasFailed: boolean
  readonly ms: number
  readonly reached: readonly string[]
}

export type RunEvent =
  | { readonly kind: 'loading'; readonly pid: number }
  | { readonly kind: 'loaded' }
  | { readonly kind: 'started'; readonly id: string; readonly name: string }
  | { readonly kind: 'ended'; readonly test: TestRecord }
  | { readonly kind: 'finished'; readonly reachedOutsideTests: readonly string[] }

// Tests may replace these functions.
const { writeSync } = fs
const now = performance.now.bind(performance)

const directory = process.env['QUORATE_MUTANT_RUN']!
const request = JSON.parse(fs.readFileSync(`${directory}/request`, 'utf8')) as RunRequest
const events = fs.openSync(`${directory}/events`, 'a')
const log = (event: RunEvent): void => void writeSync(events, `${JSON.stringify(event)}\n`)

const active = new Set(request.active)
const startTimes = new Map<RunnerTask, number>()
const outsideTests = new Set<string>()
/** Concurrent tests share one set. */
let reached = outsideTests

function isMutantActive(id: string): boolean {
  // A module that one test imports lazily is evaluated only once, but the later tests use it too.
  if (!reached.has(id) && new Error(id).stack?.includes('runInlinedModule') === true) outsideTests.add(id)
  reached.add(id)
  return active.has(id)
}

/** Returns whether any test of the task remains. */
function skipOthers(task: RunnerTask, wanted: ReadonlySet<string>): boolean {
  const remains =
    task.type === 'test' ? wanted.has(task.id) : task.tasks.filter((child) => skipOthers(child, wanted)).length > 0
  if (!remains) task.mode = 'skip'
  return remains
}

Object.defineProperty(globalThis, 'isMutantActive', { value: isMutantActive })
process.env['TMPDIR'] = `${directory}/tmp`
log({ kind: 'loading', pid: process.pid })

export default class SwitchingRunner extends TestRunner {
  onCollected([file]: RunnerTask[]): void {
    if (request.tests !== undefined) skipOthers(file!, new Set(request.tests))
    log({ kind: 'loaded' })
  }

  override onBeforeTryTask(test: RunnerTask): void {
    super.onBeforeTryTask(test)
    if (startTimes.size === 0) reached = new Set()
    startTimes.set(test, now())
    log({ kind: 'started', id: test.id, name: test.name })
  }

  /** Unlike `onAfterRunTask`, this is also called for a test that skips itself. */
  onAfterRetryTask(test: RunnerTask): void {
    const { id, name, result } = test
    const ms = Math.round(now() - startTimes.get(test)!)
    log({ kind: 'ended', test: { id, name, ms, hasFailed: result?.state === 'fail', reached: [...reached] } })
    startTimes.delete(test)
    if (startTimes.size === 0) reached = outsideTests
  }

  override onAfterRunFiles(): void {
    super.onAfterRunFiles()
    log({ kind: 'finished', reachedOutsideTests: [...outsideTests] })
  }
}
