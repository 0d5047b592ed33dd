// Reporters for vitest. `Results` appends one line per test file to a file, which count-tests.mjs sums up.
import { appendFileSync } from 'node:fs'
import type { Reporter, SerializedError, TestModule } from 'vitest/node'

/** Maximum length of an error message in the final summary. */
const REASON_MAX = 600

export class Results implements Reporter {
  readonly #path: string

  constructor(path: string) {
    this.#path = path
  }

  onTestModuleEnd(module: TestModule): void {
    this.#note(lineOf(module))
  }

  onTestRunEnd(_modules: readonly TestModule[], errors: readonly SerializedError[]): void {
    for (const { message } of errors) this.#note({ file: message, failed: ['an error'] })
  }

  #note(line: { readonly file: string; readonly failed: readonly string[] }): void {
    appendFileSync(this.#path, `${JSON.stringify(line)}\n`)
  }
}

/** Prints why tests were skipped, which the default reporter omits. */
export class Skips implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    for (const module of modules)
      for (const skip of skipsOf(module)) console.log(`SKIPPED ${module.relativeModuleId}: ${skip}`)
  }
}

/** A test that a filter has excluded is not listed. */
function skipsOf(module: TestModule): string[] {
  const reasons = [...module.children.allTests()].flatMap((test) => {
    const result = test.result()
    if (result.state !== 'skipped') return []
    return result.note ?? (test.options.mode === 'run' ? 'no reason was given' : [])
  })
  return [...new Set(reasons)].map((reason) => `${reason} (${reasons.filter((one) => one === reason).length} skipped)`)
}

function lineOf(module: TestModule) {
  const namesOf = (state: 'passed' | 'failed'): string[] =>
    [...module.children.allTests(state)].map(({ fullName }) => fullName)
  const { collectDuration, duration } = module.diagnostic()
  const failed = namesOf('failed')
  // A failed hook or import is not attributed to any test.
  if (failed.length === 0 && module.state() === 'failed') failed.push('the file')
  const errors = [
    ...module.errors(),
    ...[...module.children.allTests('failed')].flatMap((test) => test.result().errors ?? []),
  ]
  const reasons = errors.map(({ message }) => message.slice(0, REASON_MAX))
  const [file, ms] = [module.relativeModuleId, collectDuration + duration]
  return { file, ms, passed: namesOf('passed'), failed, reasons, skips: skipsOf(module) }
}
