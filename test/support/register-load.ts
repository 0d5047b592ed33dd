// Reads and writes a few keys over plain HTTP through every endpoint, and checks that the history is linearizable.
// Requests are never retried, so each one takes the path that its endpoint offers.
import { Pool } from 'undici'
import { read, type Register, type Requester, write } from '../../scripts/bench/history-requests.ts'
import type { Prng } from '../../src/lib/prng.ts'
import { checkHistory } from '../system/linearizability/checker.ts'
import { HistoryRecorder, outputOf } from '../system/linearizability/history.ts'
import { registerModel } from '../system/linearizability/models/register.ts'
import { until } from './real-cluster.ts'
import { pauseFor } from './scale.ts'

const TIMEOUT_MS = 3_000
const PAUSE_MS_MAX = 400

export class RegisterLoad {
  readonly #requesters: readonly Requester[]
  readonly #clients: readonly Promise<void>[]
  readonly #registers: Register[] = []
  /** Every write has a unique value, so a read identifies the write that it observed. */
  #values = 0
  #isRunning = true

  constructor(urls: readonly string[], prng: Prng) {
    const timeouts = { connectTimeout: TIMEOUT_MS, headersTimeout: TIMEOUT_MS, bodyTimeout: TIMEOUT_MS }
    this.#requesters = urls.map((url) => ({ pool: new Pool(url, timeouts), dialect: 'quorate', name: url }))
    this.nextKey()
    this.#clients = this.#requesters.map((requester) => this.#run(requester, prng.fork('client')))
  }

  /** Continues with a new key. The last value of the previous key must then survive until the final read. */
  nextKey(): void {
    this.#registers.push({ key: `register/${this.#registers.length}`, recorder: new HistoryRecorder() })
  }

  async close(): Promise<void> {
    await this.stop()
    await Promise.all(this.#requesters.map(({ pool }) => pool.destroy()))
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await Promise.all(this.#clients)
  }

  /** Reads every key through every endpoint, and throws unless the history is linearizable. */
  async check(): Promise<{ completed: number; unknownWrites: number }> {
    const counts = { completed: 0, unknownWrites: 0 }
    for (const register of this.#registers) {
      await Promise.all(this.#requesters.map((one) => until(`${one.name} serves a read`, () => read(one, register))))
      const history = register.recorder.operations()
      const seen = new Set(history.map(outputOf).map((output) => output?.kind === 'read' && output.value))
      // An operation without a response that no read has observed cannot change the verdict, but slows the search.
      const relevant = history.filter(
        ({ input, outcome }) => outcome.kind !== 'unknown' || (input.op === 'write' && seen.has(input.value)),
      )
      const result = checkHistory(registerModel, relevant)
      if (result.verdict !== 'linearizable') {
        const reason = result.verdict === 'undecided' ? result.reason : result.explanation
        throw new Error(`the history of ${register.key} is ${result.verdict}: ${reason}`)
      }
      for (const { input, outcome } of history) {
        if (outcome.kind === 'completed') counts.completed++
        if (outcome.kind === 'unknown' && input.op === 'write') counts.unknownWrites++
      }
    }
    return counts
  }

  async #run(requester: Requester, prng: Prng): Promise<void> {
    while (this.#isRunning) {
      const register = this.#registers.at(-1)!
      if (prng.chance(1, 2)) await write(requester, register, ++this.#values)
      else await read(requester, register)
      await pauseFor(prng.below(PAUSE_MS_MAX))
    }
  }
}
