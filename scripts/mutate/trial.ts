// Decides which mutants a test file catches. A failure counts only if the same tests pass without the mutant.
import type { FileRun, RunFailure, TimeLimits } from './run-log.ts'
import type { RunRequest, TestRecord } from './switching-runner.ts'
import type { TestFile } from './test-files.ts'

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

const passingTests = ({ tests }: FileRun): TestRecord[] => tests.filter(({ hasFailed }) => !hasFailed)

const halvesOf = (ids: readonly string[]): (readonly string[])[] =>
  [ids.slice(0, ids.length >> 1), ids.slice(ids.length >> 1)].filter((half) => half.length > 0)

export class Trial {
  readonly #runFile: RunFile
  readonly #path: string
  readonly #baseline: FileRun
  readonly #isWhole: boolean
  #pool: string | undefined

  /** `baseline` is a run of the whole file without mutants. */
  constructor(runFile: RunFile, { path, isWhole = false }: Pick<TestFile, 'path' | 'isWhole'>, baseline: FileRun) {
    this.#isWhole = isWhole
    this.#pool = isWhole ? undefined : baseline.pool
    this.#runFile = runFile
    this.#path = path
    this.#baseline = baseline
  }

  /** Activates the mutants together. Only a single mutant can be caught. */
  async *outcomesOf(mutants: readonly string[]): AsyncGenerator<[mutant: string, TrialOutcome]> {
    const tests = this.#isWhole ? passingTests(this.#baseline) : coveringTests(this.#baseline, mutants)
    if (mutants.length === 1) {
      yield [mutants[0]!, await this.#judge(mutants, tests)]
      return
    }
    const run = await this.#run(mutants, tests)
    // One mutant can keep the tests from reaching another.
    const passed = mutants.filter((id) => coveringTests(run, [id]).length > 0)
    for (const id of passed) yield [id, { kind: 'passed' }]
    const rest = mutants.filter((id) => !passed.includes(id))
    const failed = tests.find(({ id }) => id === run.failure?.started.at(-1))
    const suspects = rest.filter((id) => failed !== undefined && coveringTests(this.#baseline, [id]).includes(failed))
    const caught = failed && (await this.#firstCatch(suspects, failed))
    if (caught !== undefined) yield caught
    for (const group of caught === undefined ? halvesOf(rest) : [rest.filter((id) => id !== caught[0])])
      yield* this.outcomesOf(group)
  }

  /** Bisects with only the test that has failed, because the whole file can take minutes. */
  async #firstCatch(suspects: readonly string[], test: TestRecord): Promise<[string, TrialOutcome] | undefined> {
    if (suspects.length === 1) {
      const outcome = await this.#judge(suspects, [test])
      return outcome.kind === 'caught' ? [suspects[0]!, outcome] : undefined
    }
    const [first, second] = halvesOf(suspects)
    if (first === undefined) return undefined
    return this.#firstCatch((await this.#run(first, [test])).failure === undefined ? second! : first, test)
  }

  async #judge(active: readonly string[], tests: readonly TestRecord[]): Promise<TrialOutcome> {
    const first = await this.#run(active, tests)
    // An earlier run may have cached a value, so that the process no longer reaches the mutant.
    if (first.failure === undefined && coveringTests(first, active).length === 0 && this.#stopSharing())
      return this.#judge(active, tests)
    if (first.failure === undefined) return { kind: 'passed' }
    // A busy machine, a flaky test or the remains of another mutant are unlikely to cause a second failure.
    const suspect = tests.filter(({ id }) => id === first.failure!.started.at(-1))
    const { failure: alone } =
      suspect.length > 0 && tests.length > 1 && !this.#isWhole ? await this.#run(active, suspect, 2) : {}
    const failure = alone ?? (await this.#run(active, tests, 2)).failure
    if (failure === undefined) return { kind: 'passed' }
    // If a hook failed, it may belong to the next test.
    const count = tests.findLastIndex(({ id }) => failure.started.includes(id)) + 2
    const control = await this.#run([], alone === undefined ? tests.slice(0, count) : suspect, 2)
    if (control.failure === undefined) return { kind: 'caught', failure }
    if (this.#stopSharing()) return this.#judge(active, tests)
    // A test may depend on an earlier one that was not selected.
    const all = passingTests(this.#baseline)
    return tests.length < all.length ? await this.#judge(active, all) : { kind: 'unreliable', failure: control.failure }
  }

  /** Gives each later run a new process. Returns false if they already get one. */
  #stopSharing(): boolean {
    const wasSharing = this.#pool !== undefined
    this.#pool = undefined
    return wasSharing
  }

  #run(active: readonly string[], tests: readonly TestRecord[], patience = 1): Promise<FileRun> {
    const usualMs = (id?: string): number => tests.find((test) => test.id === id)?.ms ?? this.#baseline.hooksMs
    const pool = active.some((id) => this.#baseline.reachedWhileLoading.includes(id)) ? undefined : this.#pool
    const request = { path: this.#path, active, tests: tests.map(({ id }) => id), pool }
    return this.#runFile(request, (id) => patience * (3_000 + 3 * usualMs(id)))
  }
}
