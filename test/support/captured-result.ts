// The answer to a call with a callback; there is at most one.
import { assert } from '../../src/lib/assert.ts'

export class CapturedResult<T> {
  readonly answers: T[] = []

  get answer(): T | undefined {
    assert(this.answers.length <= 1, `a caller was answered ${this.answers.length} times`)
    return this.answers[0]
  }
}
