// Batches point reads. A thread pool round trip costs ten times as much as the lookup, so requests that arrive while
// earlier calls are running share one `getMany`. An isolated read starts in the next microtask, without waiting for
// others.
import type { EngineLimiter } from './engine-limiter.ts'
import type { Engine } from './engine.ts'
import { microtask } from '../../../lib/microtask.ts'
import { asError } from '../../../lib/errors.ts'

/** Maximum number of keys per call: enough to amortise the round trip, but few enough to free the thread quickly. */
const KEYS_PER_CALL = 256

type Values = readonly (Buffer | undefined)[]

interface Request {
  readonly keys: readonly Buffer[]
  /** Receives the values of the whole call. This request's values start at `from`. */
  done(outcome: Values | Error, from: number): void
}

export class PointReader {
  readonly #engine: Engine
  readonly #limiter: EngineLimiter
  #queue: Request[] = []
  #isDispatching = false

  constructor(engine: Engine, limiter: EngineLimiter) {
    this.#engine = engine
    this.#limiter = limiter
  }

  /**
   * Reads one key and calls `done` once, asynchronously. It takes a callback because a promise would cost as much as
   * the lookup itself.
   */
  get(key: Buffer, done: (outcome: Buffer | Error | undefined) => void): void {
    this.#enqueue({ keys: [key], done: (outcome, from) => done(outcome instanceof Error ? outcome : outcome[from]) })
  }

  /** All values reflect the same point in time between the call and its result. */
  getMany(keys: readonly Buffer[]): Promise<Values> {
    return new Promise((resolve, reject) => {
      const done = (outcome: Values | Error, from: number): void => {
        if (outcome instanceof Error) reject(outcome)
        else resolve(outcome.slice(from, from + keys.length))
      }
      this.#enqueue({ keys, done })
    })
  }

  #enqueue(request: Request): void {
    this.#queue.push(request)
    if (this.#isDispatching) return
    this.#isDispatching = true
    microtask(() => this.#dispatch())
  }

  /**
   * Takes requests from the queue only after the limiter admits the call, so that the call includes as many as
   * possible.
   */
  #dispatch(): void {
    void this.#limiter.run(async () => {
      const requests = this.#take()
      if (this.#queue.length > 0) microtask(() => this.#dispatch())
      else this.#isDispatching = false
      await this.#call(requests)
    })
  }

  #take(): readonly Request[] {
    let keys = 0
    let count = 0
    for (const request of this.#queue) {
      if (count > 0 && keys + request.keys.length > KEYS_PER_CALL) break
      keys += request.keys.length
      count++
    }
    return this.#queue.splice(0, count)
  }

  async #call(requests: readonly Request[]): Promise<void> {
    const keys = requests.flatMap((request) => request.keys)
    const outcome = await this.#engine.getMany(keys).catch(asError)
    let from = 0
    for (const request of requests) {
      request.done(outcome, from)
      from += request.keys.length
    }
  }
}
