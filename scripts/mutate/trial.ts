// Decides which mutants a test file catches. A failure counts only if the same tests pass without the mutant.
import type { FileRun, RunFailure, TimeLimits } from './run-log.ts'
import type { RunRequest, TestRecord } from './switching-runner.ts'

export type RunFile = (request: RunRequest, limits: TimeLimits) => Promise<FileRun>

export type TrialOutcome =
  | { readonly kind: 'passed' }
  | { readonly kind: 'caught' | 'unreliable'; readonly failure: RunFailure }

/** Returns the tests that pass without mutants and that can be affected by one of these. */
export function coveringTests(baseline: FileRun, mutants: readonly string[]): TestRecord[] {
  if (baseline.failure !== undefined) return []
  const hasAny = (reached: readonly string[]): boolean => mutants.some((id) => reached.includes(id))
  const affectsAll = hasAny(baseline.reachedOutsideTests)
  return baseline.tests.filter(({ hasFailed, reached }) => !hasFailed && (affectsAll || hasAny(reached)))
}

export class Trial {
  readonly #runFile: RunFile
  readonly #path: string
  readonly #baseline: FileRun
  readonly #expectsPass: boolean

  /** `baseline` is a run of the whole file without mutants. With `expectsPass`, every failure must occur twice. */
  constructor(runFile: RunFile, path: string, baseline: FileRun, expectsPass: boolean) {
    this.#expectsPass = expectsPass
    this.#runFile = runFile
    this.#path = path
    this.#baseline = baseline
  }

  /** Activates the mutants together, and halves the group if a test fails. Only a single mutant can be caught. */
  async *outcomesOf(mutants: readonly string[]): AsyncGenerator<[mutant: string, TrialOutcome]> {
    const tests = coveringTests(this.#baseline, mutants)
    if (mutants.length === 1) {
      yield [mutants[0]!, await this.#judge(mutants, tests)]
      return
    }
    const run = await this.#run(mutants, tests)
    // One mutant can keep the tests from reaching another.
    const passed = mutants.filter((id) => coveringTests(run, [id]).length > 0)
    for (const id of passed) yield [id, { kind: 'passed' }]
    const rest = mutants.filter((id) => !passed.includes(id))
    for (const half of [rest.slice(0, rest.length >> 1), rest.slice(rest.length >> 1)])
      if (half.length > 0) yield* this.outcomesOf(half)
  }

  async #judge(active: readonly string[], tests: readonly TestRecord[]): Promise<TrialOutcome> {
    let { failure } = await this.#run(active, tests)
    // A busy machine or a flaky test is unlikely to cause a second failure, with twice the time.
    if (failure !== undefined && (failure.kind !== 'failed' || this.#expectsPass))
      failure = (await this.#run(active, tests, 2)).failure
    if (failure === undefined) return { kind: 'passed' }
    // If a hook failed, it may belong to the next test.
    const count = tests.findLastIndex(({ id }) => failure.started.includes(id)) + 2
    const control = await this.#run([], tests.slice(0, count), 2)
    if (control.failure === undefined) return { kind: 'caught', failure }
    // A test may depend on an earlier one that was not selected.
    const all = this.#baseline.tests.filter(({ hasFailed }) => !hasFailed)
    return tests.length < all.length ? await this.#judge(active, all) : { kind: 'unreliable', failure: control.failure }
  }

  #run(active: readonly string[], tests: readonly TestRecord[], patience = 1): Promise<FileRun> {
    const usualMs = (id?: string): number => tests.find((test) => test.id === id)?.ms ?? this.#baseline.hooksMs
    const request = { path: this.#path, active, tests: tests.map(({ id }) => id) }
    return this.#runFile(request, (id) => patience * (3_000 + 3 * usualMs(id)))
  }
}
