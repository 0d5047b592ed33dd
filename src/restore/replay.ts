// Applies log entries to an offline state, exactly as a node would.
import type { StoreCatalog } from '../api/stores.ts'
import { asError } from '../lib/errors.ts'
import type { AuthState } from '../kv/types.ts'
import { Applier, type AppliedEntry } from '../node/driver/applier.ts'
import type { Clock, StateStore } from '../node/ports.ts'
import type { LogEntry, LogIndex } from '../raft/index.ts'

export class Replay {
  readonly #store: StateStore
  readonly #applier: Applier
  #waiting: { readonly index: LogIndex; readonly reached: PromiseWithResolvers<void> } | undefined
  #failure: Error | undefined
  #last: AppliedEntry | undefined

  constructor(store: StateStore, clock: Clock) {
    this.#store = store
    this.#applier = new Applier(clock, store, {
      awaitedBytes: () => 0,
      onApplied: (applied) => void (this.#last = applied),
      onProgress: () => {
        if (this.#waiting !== undefined && store.meta.index >= this.#waiting.index) this.#waiting.reached.resolve()
      },
      fail: (error) => this.#fail(error),
    })
    store.onFailure((error) => this.#fail(error))
  }

  get auth(): AuthState {
    return this.#applier.coordination.auth
  }

  get catalog(): StoreCatalog {
    return this.#applier.coordination.catalog
  }

  /** The effects of the last applied entry. */
  get last(): AppliedEntry | undefined {
    return this.#last
  }

  /** Resolves when the entries are applied. They must follow the state without a gap. */
  async apply(entries: readonly LogEntry[]): Promise<void> {
    const last = entries.at(-1)
    if (last === undefined) return
    if (this.#failure !== undefined) throw this.#failure
    const reached = Promise.withResolvers<void>()
    this.#waiting = { index: last.index, reached }
    this.#applier.enqueue(entries)
    await reached.promise
    this.#waiting = undefined
  }

  /** Resolves when the state is durable. */
  async finish(): Promise<void> {
    this.#applier.stop()
    await this.#store.drain()
  }

  #fail(error: unknown): void {
    this.#failure = asError(error)
    this.#waiting?.reached.reject(this.#failure)
  }
}
