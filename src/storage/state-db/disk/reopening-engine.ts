// LevelDB keeps one key name per block in memory. If names are as long as a block, that index is as large as the data.
// Larger blocks would slow down the uncached reads of every store, and the block size of an open database is fixed.
// This engine therefore reopens its database once, with larger blocks, after it has received many long names.
import type { CompactedSlice, Engine, EngineBatch, EngineRange, EngineRow, SliceRequest } from './engine.ts'
import { InFlightCalls } from './in-flight-calls.ts'

const SHORT_NAME_BYTES_MAX = 512
/** The total size of longer names that causes the switch. */
const LONG_NAME_BYTES_MAX = 8 * 1_048_576

/** The caller must write one batch at a time, as `Database` does. */
export class ReopeningEngine implements Engine {
  #engine: Engine
  /** Undefined once the database has been reopened. */
  #reopen: (() => Promise<Engine>) | undefined
  /** Calls wait for this. If it fails, all later calls fail too. */
  #reopening: Promise<void> | undefined
  readonly #calls = new InFlightCalls()
  /** Unwritten batches of `#engine`, which closing it would discard. */
  #openBatches = 0
  #longNameBytes = 0

  constructor(engine: Engine, reopen: () => Promise<Engine>) {
    this.#engine = engine
    this.#reopen = reopen
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#call((engine) => engine.getMany(keys))
  }

  rows(range: EngineRange, rowsMax: number): Promise<readonly EngineRow[]> {
    return this.#call((engine) => engine.rows(range, rowsMax))
  }

  approximateSize(range?: EngineRange): Promise<number> {
    return this.#call((engine) => engine.approximateSize(range))
  }

  compactSlice(range: EngineRange, request: SliceRequest): Promise<CompactedSlice> {
    return this.#call((engine) => engine.compactSlice(range, request))
  }

  flushMemtable(): Promise<void> {
    return this.#call((engine) => engine.flushMemtable())
  }

  saveUnlogged(): Promise<void> {
    return this.#call(async (engine) => await engine.saveUnlogged?.())
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#reopening])
    this.#reopen = undefined
    await this.#engine.close()
  }

  batch(): EngineBatch {
    if (this.#reopen === undefined) return this.#engine.batch()
    if (this.#longNameBytes > LONG_NAME_BYTES_MAX) return this.#deferredBatch()
    const batch = this.#engine.batch()
    this.#openBatches++
    return {
      put: (key, value) => batch.put(this.#counted(key), value),
      delete: (key) => batch.delete(this.#counted(key)),
      write: () => batch.write().finally(() => this.#openBatches--),
    }
  }

  #counted(key: Uint8Array): Uint8Array {
    if (key.length > SHORT_NAME_BYTES_MAX) this.#longNameBytes += key.length
    return key
  }

  /** Keeps copies of its operations until it is written, and then reopens the database first if that is possible. */
  #deferredBatch(): EngineBatch {
    const operations: (readonly [Buffer, Buffer?])[] = []
    return {
      put: (key, value) => void operations.push([Buffer.from(key), Buffer.from(value)]),
      delete: (key) => void operations.push([Buffer.from(key)]),
      write: async () => {
        if (this.#reopen !== undefined && this.#openBatches === 0)
          await (this.#reopening ??= this.#replace(this.#reopen))
        const batch = this.#engine.batch()
        for (const [key, value] of operations) {
          if (value === undefined) batch.delete(key)
          else batch.put(key, value)
        }
        await batch.write()
      },
    }
  }

  async #replace(reopen: () => Promise<Engine>): Promise<void> {
    await this.#calls.over()
    await this.#engine.saveUnlogged?.()
    await this.#engine.close()
    this.#engine = await reopen()
    this.#reopen = this.#reopening = undefined
  }

  async #call<T>(call: (engine: Engine) => Promise<T>): Promise<T> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#calls.begin()
    try {
      return await call(this.#engine)
    } finally {
      this.#calls.end()
    }
  }
}
