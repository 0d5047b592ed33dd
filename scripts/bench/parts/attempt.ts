// Runs the measurements of a part. If a measurement fails, the failure is recorded and the part continues.
import type { BenchContext } from './part.ts'

export class Attempts {
  readonly failures: string[] = []
  readonly #context: BenchContext
  readonly #part: string

  constructor(context: BenchContext, part: string) {
    this.#context = context
    this.#part = part
  }

  /** Returns the result of `work`, or undefined if it failed. The reason is recorded. */
  async make<T>(what: string, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (error) {
      this.failures.push(`${what}: ${String(error)}`)
      this.#context.progress(`${this.#part}: FAILED: ${this.failures.at(-1)}`)
      return undefined
    }
  }
}
