// Checks linearizability under load. A few clients read and write a few keys through all nodes, over plain HTTP. The
// measurement is valid only if the recorded history is linearizable.
import { setTimeout as pause } from 'node:timers/promises'
import { Pool } from 'undici'
import { checkHistory } from '../../test/system/linearizability/checker.ts'
import { HistoryRecorder } from '../../test/system/linearizability/history.ts'
import {
  registerModel,
  type RegisterInput,
  type RegisterOutput,
} from '../../test/system/linearizability/models/register.ts'
import { read, write, type Requester, type Recorder, type Register } from './history-requests.ts'
import type { Dialect } from './load/requests.ts'

/** Number of keys in use at a time. */
const KEYS = 5
/** Each client makes one request at a time; together they contend for every key. */
const CLIENTS_PER_NODE = 3
const TIMEOUT_MS = 10_000
/** A history of this length reveals systematic errors and can be checked within a second. */
const OPERATIONS_MAX = 20_000
/** Timeout of the last read of each key through each node. An election may be in progress. */
const LAST_READ_MS = 30_000
const LAST_READ_PAUSE_MS = 100

export interface CheckedHistory {
  readonly operations: number
  /** Writes with an unknown outcome. */
  readonly unknown: number
}

export interface GateOptions {
  readonly dialect: Dialect
  /** Delay between a client's requests, which limits their effect on the measurement. */
  readonly pauseMs: number
  readonly timeoutMs: number
  /** Timeout of the last reads. */
  readonly lastReadMs?: number
}

/** Records a history from its creation until `finish` is called. */
export class HistoryGate {
  readonly #what: string
  readonly #options: GateOptions
  readonly #askers: readonly Requester[]
  readonly #clients: readonly Promise<void>[]
  readonly #registers: Register[] = []
  /** Every write has a unique value, so a read identifies the write that it observed. */
  #values = 0
  #operations = 0
  #isRecording = true
  #keys = 0
  readonly #run = new Date().toISOString()

  constructor(urls: readonly string[], what: string, options: GateOptions) {
    this.#what = what
    this.#options = options
    const { dialect, timeoutMs } = options
    const pools = urls.map(
      (url) => new Pool(url, { connectTimeout: timeoutMs, headersTimeout: timeoutMs, bodyTimeout: timeoutMs }),
    )
    this.#askers = pools.map((pool, node) => ({ pool, dialect, name: `node ${node + 1}` }))
    this.takeFreshKeys()
    this.#clients = this.#askers.flatMap((asker, node) =>
      Array.from({ length: CLIENTS_PER_NODE }, (_, at) => this.#record(asker, node * CLIENTS_PER_NODE + at)),
    )
  }

  /**
   * Switches to new keys. Called after a fault: writes with an unknown outcome make a history expensive to check, so
   * there should be few for each key. `finish` reads the old keys as well.
   */
  takeFreshKeys(): void {
    this.#keys++
    for (let at = 0; at < KEYS; at++) {
      const key = `checked/${this.#run}/${this.#keys}/${at}`
      this.#registers.push({ key, recorder: new HistoryRecorder<RegisterInput, RegisterOutput>() })
    }
  }

  /**
   * Stops recording, reads every key through every node, and checks the history. Throws if it is not linearizable or no
   * request completed.
   */
  async finish(): Promise<CheckedHistory> {
    try {
      await this.#stop()
      for (const asker of this.#askers) {
        for (const register of this.#registers) await this.#readAtLast(asker, register)
      }
    } finally {
      await this.close()
    }
    return judge(
      this.#what,
      this.#registers.map(({ recorder }) => recorder),
    )
  }

  /** Stops recording without a check. May be called repeatedly. */
  async close(): Promise<void> {
    await this.#stop()
    for (const { pool } of this.#askers) if (!pool.destroyed) await pool.destroy()
  }

  async #stop(): Promise<void> {
    this.#isRecording = false
    await Promise.all(this.#clients)
  }

  async #record(node: Requester, number: number): Promise<void> {
    const asker = { ...node, name: `client ${number + 1}` }
    for (let turn = number; this.#isRecording && this.#operations < OPERATIONS_MAX; turn++) {
      const register = this.#registers.at(-1 - (turn % KEYS))!
      this.#operations++
      // Reads and writes alternate.
      if (Math.floor(turn / KEYS) % 2 === number % 2) await write(asker, register, ++this.#values)
      else await read(asker, register)
      if (this.#options.pauseMs > 0) await pause(this.#options.pauseMs)
    }
  }

  async #readAtLast(asker: Requester, register: Register): Promise<void> {
    const endMs = performance.now() + (this.#options.lastReadMs ?? LAST_READ_MS)
    do {
      if (await read(asker, register)) return
      await pause(LAST_READ_PAUSE_MS)
    } while (performance.now() < endMs)
    throw new Error(`${asker.name} did not answer a read of ${register.key} after ${this.#what}`)
  }
}

/** Records a history while `load` runs, and then checks it. */
export async function checkBeside(
  urls: readonly string[],
  what: string,
  load: Promise<unknown>,
  options: Partial<GateOptions> = {},
): Promise<CheckedHistory> {
  const gate = new HistoryGate(urls, what, { dialect: 'quorate', pauseMs: 0, timeoutMs: TIMEOUT_MS, ...options })
  try {
    await load
    return await gate.finish()
  } finally {
    await gate.close()
  }
}

function judge(what: string, recorders: readonly Recorder[]): CheckedHistory {
  let operations = 0
  let unknown = 0
  for (const recorder of recorders) {
    const history = recorder.operations()
    operations += history.filter(({ outcome }) => outcome.kind === 'completed').length
    unknown += history.filter(({ input, outcome }) => input.op === 'write' && outcome.kind === 'unknown').length
    const result = checkHistory(registerModel, history)
    if (result.verdict === 'linearizable') continue
    const reason = result.verdict === 'undecided' ? result.reason : result.explanation
    throw new Error(`the history recorded during ${what} is ${result.verdict}: ${reason}`)
  }
  if (operations === 0) throw new Error(`no request was answered during ${what}: there is no history to check`)
  return { operations, unknown }
}
