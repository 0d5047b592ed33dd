// Tells how far an import from etcd is: on a terminal in one line that changes, elsewhere in lines now and then.
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import { printable, writeJson } from '../shared/output.ts'
import type { Course } from './follow.ts'

/** Between two lines about the same import. Programs read those in JSON. Milliseconds. */
const PAUSE_MS = { text: 10_000, json: 1_000 } as const
const ERASE = '\r\u001B[K'

export class Board {
  readonly #io: DataIo
  readonly #isJson: boolean
  readonly #isLive: boolean
  #isDrawn = false
  #last = ''
  #lastBehind: number | undefined
  #lastAtMs = -Infinity

  constructor(io: DataIo, isJson: boolean) {
    this.#io = io
    this.#isJson = isJson
    this.#isLive = io.stderr.isTTY === true && !isJson
  }

  /** Results go to standard output. */
  async tell(lines: readonly string[], json: object): Promise<void> {
    await this.clear()
    if (this.#isJson) await writeJson(this.#io, json)
    else await write(this.#io.stdout, lines.map((line) => `${line}\n`).join(''))
  }

  /** Anything else that is worth a line. */
  async remark(text: string): Promise<void> {
    await this.clear()
    await write(this.#io.stderr, `${printable(text)}\n`)
  }

  /** After an outage, the next state is shown even if it has not changed. */
  forget(): void {
    this.#last = ''
    this.#lastBehind = undefined
  }

  async show(course: Course): Promise<void> {
    const text = textOf(course)
    if (this.#isLive) {
      this.#isDrawn = true
      await write(this.#io.stderr, `${ERASE}${text}`)
      return
    }
    const now = performance.now()
    const isNews = course.behind === 0 && this.#lastBehind !== 0
    if (text === this.#last || (!isNews && now - this.#lastAtMs < PAUSE_MS[this.#isJson ? 'json' : 'text'])) return
    this.#last = text
    this.#lastBehind = course.behind
    this.#lastAtMs = now
    await this.tell([text], course)
  }

  /** Erases the line that changes. */
  async clear(): Promise<void> {
    if (this.#isDrawn) await write(this.#io.stderr, ERASE)
    this.#isDrawn = false
  }
}

export function textOf({ revision, latest, behind }: Course): string {
  if (behind === undefined) return `copied up to revision ${revision} of etcd; looks for more`
  return behind === 0 ? `0 behind, at revision ${latest} of etcd` : `${behind} behind, at revision ${revision} of etcd`
}
