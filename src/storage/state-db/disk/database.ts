// One database of a state. It enforces the read fence, and can migrate to another engine while in use: writes go to
// both engines while the existing rows are copied.
import { present } from '../../../lib/assert.ts'
import { InFlightCalls } from './in-flight-calls.ts'
import {
  keyAfter,
  type CompactedSlice,
  type Engine,
  type EngineBatch,
  type EngineRow,
  type EngineRange,
  type RewriteTask,
  type SliceRequest,
} from './engine.ts'
import { ReadFence } from './read-fence.ts'

/** Rows copied per migration step. Writes wait during a step. */
const ROWS_PER_STEP = 1_024
const FIRST_KEY = Buffer.of(0)
const KEYS_END = Buffer.of(255)

/** The engine that is about to replace the current one. */
interface Mirror {
  readonly engine: Engine
  /** Set if a write to the mirror failed, which leaves it incomplete. */
  failure?: { readonly error: unknown }
}

/** A database is reference-counted: `close` waits until every `hold` has been released. */
export class Database implements Omit<Engine, 'close'> {
  #engine: Engine
  #mirror: Mirror | undefined
  readonly #fence = new ReadFence()
  readonly #users = new InFlightCalls()

  constructor(engine: Engine) {
    this.#engine = engine
  }

  get engine(): Engine {
    return this.#engine
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return await this.#fence.read(() => this.#engine.getMany(keys))
  }

  async rows(range: EngineRange, rowsMax: number): Promise<readonly EngineRow[]> {
    return await this.#fence.read(() => this.#engine.rows(range, rowsMax))
  }

  batch(): EngineBatch {
    const batch = this.#engine.batch()
    if (this.#mirror !== undefined) return this.#mirrored(batch, this.#mirror)
    return {
      put: (key, value) => batch.put(key, value),
      delete: (key) => batch.delete(key),
      write: () => this.#fence.write(() => batch.write()),
    }
  }

  async approximateSize(range?: EngineRange): Promise<number> {
    return await this.#engine.approximateSize(range)
  }

  /**
   * The whole slice counts as one write for the read fence, for two reasons:
   * - LevelDB flushes its memtable at an unknown time during the call. A write before that time would reach a file
   *   while older reads are still in progress.
   * - A later flush could place a file between the inputs of a manual compaction, where its output would overlap it.
   */
  async compactSlice(range: EngineRange, request: SliceRequest): Promise<CompactedSlice> {
    return await this.#fence.write(() => this.#engine.compactSlice(range, request))
  }

  /** Counts as a write for the read fence, because LevelDB writes its memtable to a file. */
  async flushMemtable(): Promise<void> {
    await this.#fence.write(async () => {
      const mirror = this.#mirror
      await this.#engine.flushMemtable()
      await mirror?.engine.flushMemtable().catch((error: unknown) => this.#failMirror(mirror, error))
    })
  }

  hold(): void {
    this.#users.begin()
  }

  release(): void {
    this.#users.end()
  }

  /** Closes the database. The caller must not start new calls afterwards. */
  async close(): Promise<void> {
    await this.#users.over()
    await this.#engine.close()
  }

  /** Mirrors all batches created from now on to `engine`, which must be empty. */
  beginMirror(engine: Engine): void {
    this.#mirror = { engine }
  }

  /** Returns the lowest key above all rows. */
  async endOfRows(): Promise<Buffer> {
    const [last] = await this.rows({ gte: FIRST_KEY, lt: KEYS_END, isReverse: true }, 1)
    return last === undefined ? FIRST_KEY : keyAfter(last[0])
  }

  /**
   * Copies the rows below `end` to the mirror. Batches that were created before `beginMirror` must have been written.
   */
  async fillMirror({ step, transform }: RewriteTask, end: Buffer): Promise<void> {
    const { engine } = present(this.#mirror, 'the mirror')
    // No write runs between the read and the write of a step, so a copied row never replaces a newer one.
    const copySome = async (gte: Buffer): Promise<Buffer | undefined> => {
      this.checkMirror()
      const rows = await this.#engine.rows({ gte, lt: end }, ROWS_PER_STEP)
      const values = rows.map(transform)
      const batch = engine.batch()
      for (const [nth, [key]] of rows.entries()) batch.put(key, values[nth]!)
      await batch.write()
      const last = rows.at(-1)
      if (last === undefined) await engine.flushMemtable()
      return last && keyAfter(last[0])
    }
    for (let from: Buffer | undefined = FIRST_KEY; from !== undefined;) {
      const gte: Buffer = from
      from = await step(() => this.#fence.write(() => copySome(gte)))
    }
  }

  /** Throws if a write to the mirror has failed. */
  checkMirror(): void {
    const failure = this.#mirror?.failure
    if (failure !== undefined) throw failure.error
  }

  /** Replaces the current engine with the mirror. Returns the previous engine. */
  switchToMirror(): Engine {
    const previous = this.#engine
    this.#engine = present(this.#mirror, 'the mirror').engine
    this.#mirror = undefined
    return previous
  }

  abandonMirror(): void {
    this.#mirror = undefined
  }

  /** Closes an engine that this database no longer uses, after the calls that may still be using it have finished. */
  async closeUnused(engine: Engine): Promise<void> {
    // The fence starts the second write only after all reads that began before the first write have finished.
    await this.#fence.write(() => Promise.resolve())
    await this.#fence.write(() => engine.close())
  }

  /** Before the switch, a mirror failure only aborts the rewrite. */
  #failMirror(mirror: Mirror, error: unknown): void {
    if (this.#engine === mirror.engine) throw error
    mirror.failure ??= { error }
  }

  #mirrored(batch: EngineBatch, mirror: Mirror): EngineBatch {
    const copy = mirror.engine.batch()
    const writeBoth = async (): Promise<void> => {
      await batch.write()
      await copy.write().catch((error: unknown) => this.#failMirror(mirror, error))
    }
    return {
      put: (key, value) => {
        batch.put(key, value)
        copy.put(key, value)
      },
      delete: (key) => {
        batch.delete(key)
        copy.delete(key)
      },
      write: () => this.#fence.write(writeBoth),
    }
  }
}
