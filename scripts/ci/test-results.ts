// A vitest reporter that appends one line of results per test file to a file. count-tests.mjs sums them up.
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
  return { file: module.relativeModuleId, ms: collectDuration + duration, passed: namesOf('passed'), failed, reasons }
}
