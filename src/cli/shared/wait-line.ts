// Shows on stderr what a command is waiting for: as one line that is redrawn on a terminal, and as a log otherwise.
import { write, type OutputStream } from './data-io.ts'
import { printable, redrawLine } from './output.ts'

/** Without a terminal, the text is printed at most this often, and only if it has changed. */
const LOG_MS = 5_000

export class WaitLine {
  readonly #output: OutputStream | undefined
  #logged = { text: '', atMs: performance.now() }

  /** Nothing is shown with --json, because stderr is then reserved for the error object. */
  constructor(output: OutputStream, json: true | undefined) {
    this.#output = json === true ? undefined : output
  }

  async show(text: string): Promise<void> {
    const output = this.#output
    if (output === undefined) return
    if (output.isTTY === true) await redrawLine(output, text)
    else if (text !== this.#logged.text && performance.now() - this.#logged.atMs >= LOG_MS) {
      this.#logged = { text, atMs: performance.now() }
      await write(output, `${printable(text)}\n`)
    }
  }

  /** Erases the line. Call it before writing any other output. */
  async end(): Promise<void> {
    if (this.#output?.isTTY === true) await redrawLine(this.#output, '')
  }
}
