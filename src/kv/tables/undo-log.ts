// Undoes a rejected transaction's changes to the lease table. Each change records its inverse, and `rollback` runs the
// inverses in reverse order. Callers check `isRecording` first, to avoid creating closures outside transactions.
import { assert } from '../../lib/assert.ts'

export class UndoLog {
  #steps: (() => void)[] | undefined

  get isRecording(): boolean {
    return this.#steps !== undefined
  }

  begin(): void {
    assert(this.#steps === undefined, 'the undo log does not support nesting')
    this.#steps = []
  }

  note(step: () => void): void {
    this.#steps?.push(step)
  }

  commit(): void {
    this.#steps = undefined
  }

  rollback(): void {
    const steps = this.#steps ?? []
    this.#steps = undefined
    for (let at = steps.length - 1; at >= 0; at--) steps[at]!()
  }
}
