// What is known about each mutant and test file, and how long that remains valid.
import { join } from 'node:path'
import { digest } from './digest.ts'
import type { Mutant } from './mutants.ts'
import type { FileRun, RunFailure } from './run-log.ts'
import { SavedResults } from './saved-results.ts'
import type { TestFile } from './test-files.ts'
import type { TrialOutcome } from './trial.ts'

const describe = ({ kind, detail }: RunFailure): string => `${kind}: ${detail}`
const passKey = (mutant: string, { version, isWhole }: TestFile): string =>
  `${mutant}${version}${isWhole === true ? ' whole' : ''}`

export class Findings {
  /** The failures without mutants, by test file. The next run tries these files again. */
  readonly unreliable = new Map<string, string>()
  readonly #baselines: SavedResults<FileRun>
  readonly #catches: SavedResults<string>
  readonly #passes: SavedResults<true>
  readonly #baselineKeys = new Map<string, string>()

  constructor(directory: string, mutants: readonly Mutant[], tests: readonly TestFile[]) {
    this.#baselines = new SavedResults(join(directory, 'baselines.jsonl'))
    this.#catches = new SavedResults(join(directory, 'catches.jsonl'))
    this.#passes = new SavedResults(join(directory, 'passes.jsonl'))
    // A baseline has the coverage of only those mutants that were compiled in.
    for (const test of tests) {
      const reachable = mutants.filter(({ file }) => test.distances.has(file))
      this.#baselineKeys.set(test.path, digest(test.version, ...reachable.map(({ id }) => id)))
    }
  }

  baselineOf(test: TestFile): FileRun | undefined {
    return this.#baselines.get(this.#baselineKeys.get(test.path)!)
  }

  /** Describes the failure that caught the mutant. */
  catchOf(mutant: string): string | undefined {
    return this.#catches.get(mutant)
  }

  hasPassed(mutant: string, test: TestFile): boolean {
    return this.#passes.has(passKey(mutant, test))
  }

  /** Includes test files that have changed since, or that this run does not select. */
  passCountOf(mutant: string): number {
    return [...this.#passes.keys()].filter((key) => key.startsWith(mutant)).length
  }

  addBaseline(test: TestFile, run: FileRun): void {
    const failed = run.tests.find(({ hasFailed }) => hasFailed)
    if (run.failure !== undefined) this.unreliable.set(test.path, describe(run.failure))
    else if (failed !== undefined) this.unreliable.set(test.path, `failed: ${failed.name}`)
    this.#keep(test, this.#baselines, this.#baselineKeys.get(test.path)!, run)
  }

  addOutcome(mutant: string, test: TestFile, outcome: TrialOutcome): void {
    if (outcome.kind === 'caught') return this.#catches.save(mutant, `${test.path} ${describe(outcome.failure)}`)
    if (outcome.kind === 'unreliable') this.unreliable.set(test.path, describe(outcome.failure))
    this.#keep(test, this.#passes, passKey(mutant, test), true)
  }

  #keep<Value>(test: TestFile, results: SavedResults<Value>, key: string, value: Value): void {
    if (this.unreliable.has(test.path)) results.set(key, value)
    else results.save(key, value)
  }
}
