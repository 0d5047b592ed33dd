// Limits concurrent LevelDB calls to three across all states of a node. They share the process's pool of eight threads:
// DNS lookups may occupy four, and one must always be free for the Raft log.
import { ConcurrencyLimiter } from '../../../lib/concurrency-limiter.ts'

export const ENGINE_CALLS_MAX = 3

/** Runs engine calls. Implemented by the limiter and by wrappers that also throttle. */
export type EngineCallRunner = Pick<EngineLimiter, 'run'>

export class EngineLimiter extends ConcurrencyLimiter {
  #started = 0
  /** The numbers of the running calls, oldest first. */
  readonly #running: number[] = []
  #progress = 0

  constructor() {
    super(ENGINE_CALLS_MAX)
  }

  /** A number that identifies the oldest running call and its progress. It stays the same while that call hangs. */
  get oldestCall(): number | undefined {
    return this.#running.length === 0 ? undefined : this.#running[0]! + this.#progress
  }

  /** Reports that a call with many disk operations has advanced, so that it is not mistaken for a hung disk. */
  noteProgress(): void {
    this.#progress++
  }

  override run<T>(work: () => Promise<T>): Promise<T> {
    return super.run(async () => {
      const number = this.#started++
      this.#running.push(number)
      try {
        return await work()
      } finally {
        this.#running.splice(this.#running.indexOf(number), 1)
      }
    })
  }
}
