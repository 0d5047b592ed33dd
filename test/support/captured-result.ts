// Captures the result of a callback, which must be called at most once.
import { assert } from '../../src/lib/assert.ts'

export class CapturedResult<T> {
  readonly answers: T[] = []

  get answer(): T | undefined {
    assert(this.answers.length <= 1, `a caller was answered ${this.answers.length} times`)
    return this.answers[0]
  }
}
