// A map that persists in an append-only file, so that an interrupted run can continue.
import { appendFileSync, mkdirSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'

export class SavedResults<Value> extends Map<string, Value> {
  readonly #path: string

  constructor(path: string) {
    super()
    this.#path = path
    mkdirSync(dirname(path), { recursive: true })
    for (const line of readFileSync(path, { encoding: 'utf8', flag: 'a+' }).split('\n')) {
      try {
        this.set(...(JSON.parse(line) as [string, Value]))
      } catch {
        // An interruption can leave an incomplete line. Its result is computed again.
      }
    }
  }

  /** In contrast, `set` keeps a value only for this run. */
  save(key: string, value: Value): void {
    this.set(key, value)
    appendFileSync(this.#path, `\n${JSON.stringify([key, value])}`)
  }
}
