// Displays the progress of an etcd import: as a single updating line on a terminal, and as periodic lines elsewhere.
import { write, type DataIo, type OutputStream } from '../shared/data-io.ts'
import { printable, redrawLine, writeJson } from '../shared/output.ts'
import type { ReplicationStatus } from './follower.ts'

/** Minimum interval between status lines. It is shorter for JSON, which programs consume. */
const PAUSE_MS = { text: 10_000, json: 1_000 } as const

export class StatusDisplay {
  readonly #io: DataIo
  readonly #notices: OutputStream
  readonly #isJson: boolean
  readonly #isLive: boolean
  #isDrawn = false
  #last = ''
  #lastBehind: number | undefined
  #lastAtMs = -Infinity

  constructor(io: DataIo, isJson: boolean, follows = true) {
    this.#io = io
    this.#notices = follows ? (io.liveStderr ?? io.stderr) : io.stderr
    this.#isJson = isJson
    this.#isLive = io.stderr.isTTY === true && !isJson
  }

  /** Prints a result to stdout. */
  async printResult(lines: readonly string[], json: object): Promise<void> {
    await this.clear()
    if (this.#isJson) await writeJson(this.#io, json)
    else await write(this.#io.stdout, lines.map((line) => `${line}\n`).join(''))
  }

  /** Prints a message to stderr. */
  async printNotice(text: string): Promise<void> {
    await this.clear()
    await write(this.#notices, `${printable(text)}\n`)
  }

  /** Forces the next status to be shown even if it is unchanged, as is needed after an outage. */
  reset(): void {
    this.#last = ''
    this.#lastBehind = undefined
  }

  async show(status: ReplicationStatus): Promise<void> {
    const text = lagText(status)
    if (this.#isLive) {
      this.#isDrawn = true
      await redrawLine(this.#io.stderr, text)
      return
    }
    const now = performance.now()
    const hasJustCaughtUp = status.behind === 0 && this.#lastBehind !== 0
    if (text === this.#last || (!hasJustCaughtUp && now - this.#lastAtMs < PAUSE_MS[this.#isJson ? 'json' : 'text']))
      return
    this.#last = text
    this.#lastBehind = status.behind
    this.#lastAtMs = now
    await this.printResult([text], status)
  }

  /** Erases the updating line. */
  async clear(): Promise<void> {
    if (this.#isDrawn) await redrawLine(this.#io.stderr, '')
    this.#isDrawn = false
  }
}

export function lagText({ revision, latest, behind }: ReplicationStatus): string {
  if (behind === undefined) return `copied up to revision ${revision} of etcd; checking for more changes`
  return behind === 0 ? `0 behind, at revision ${latest} of etcd` : `${behind} behind, at revision ${revision} of etcd`
}
