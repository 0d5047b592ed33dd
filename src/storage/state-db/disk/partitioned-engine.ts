// Combines the databases of one state into one engine: the main database, and record partitions that each cover a range
// of revisions.
//
// Records are written in key order. In a separate database, LevelDB moves them directly to a deep level and rarely
// compacts them again (docs/internals/decisions/record-layout.md). Once history is compacted past a partition that has
// its own database, its live records are copied to the first partition and its files are removed, without deleting
// individual records (src/storage/state-db/history/README.md#partitions).
import { assert } from '../../../lib/assert.ts'
import type { Revision } from '../../../kv/types.ts'
import { Database } from './database.ts'
import type {
  CompactedSlice,
  Engine,
  EngineBatch,
  EngineRow,
  PartitionName,
  EngineRange,
  RewriteTask,
  SliceRequest,
  StateBatch,
  StateEngine,
} from './engine.ts'
import { StateCorruptionError } from '../format/errors.ts'
import { isRecordKey, recordKey, revisionOfKey } from '../format/keys.ts'

export const FIRST_PARTITION: PartitionName = { number: 0, from: 0, hasOwnDatabase: false }

/** Stores the partitions of a state. */
export interface PartitionStore {
  /** The location, for use in messages. */
  readonly where: string
  /** All partitions, in any order. */
  list(): Promise<readonly PartitionName[]>
  /** Creates a partition atomically and durably. */
  make(name: PartitionName): Promise<void>
  /** Opens the database of the first partition, or of a partition that has its own. */
  open(name: PartitionName): Promise<Engine>
  /** Removes a partition atomically. Its database must already be closed. */
  remove(name: PartitionName): Promise<void>
}

interface Partition {
  readonly name: PartitionName
  /** The lowest key that the partition can contain. */
  readonly firstKey: Buffer
  readonly database: Database
}

const partitionIn = (database: Database, name: PartitionName): Partition => ({
  name,
  firstKey: recordKey({ revision: name.from, sub: 0 }),
  database,
})

async function using<T>(databases: Iterable<Database>, work: () => Promise<T>): Promise<T> {
  for (const database of databases) database.hold()
  try {
    return await work()
  } finally {
    for (const database of databases) database.release()
  }
}

/** An immutable list of a state's databases that routes each key to its database. */
class Layout {
  readonly main: Database
  /** The partitions in ascending order. */
  readonly partitions: readonly Partition[]
  readonly #last: Partition

  constructor(main: Database, partitions: readonly Partition[]) {
    this.main = main
    this.partitions = partitions
    this.#last = partitions.at(-1)!
  }

  /** The databases in write order, starting with the first partition and ending with the main database. */
  get databases(): ReadonlySet<Database> {
    return new Set([...this.partitions.map(({ database }) => database), this.main])
  }

  of(key: Uint8Array): Database {
    return isRecordKey(key) ? this.partitionOf(key).database : this.main
  }

  partitionOf(recordKey: Uint8Array): Partition {
    const revision = revisionOfKey(recordKey)
    if (revision >= this.#last.name.from) return this.#last
    return this.partitions.findLast(({ name }) => name.from <= revision)!
  }

  next(partition: Partition): Partition | undefined {
    return this.partitions[this.partitions.indexOf(partition) + 1]
  }
}

class PartitionedBatch implements StateBatch {
  readonly #layout: Layout
  readonly #withoutWrites: PartitionedEngine['withoutWrites']
  readonly #batches = new Map<Database, EngineBatch>()

  constructor(layout: Layout, withoutWrites: PartitionedEngine['withoutWrites']) {
    this.#layout = layout
    this.#withoutWrites = withoutWrites
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#batchOf(this.#layout.of(key)).put(key, value)
  }

  keep(key: Uint8Array, value: Uint8Array): void {
    this.#batchOf(this.#layout.partitions[0]!.database).put(key, value)
  }

  delete(key: Uint8Array): void {
    this.#batchOf(this.#layout.of(key)).delete(key)
  }

  async write(): Promise<void> {
    await this.#withoutWrites(async () => {
      for (const database of this.#layout.databases) await this.#batches.get(database)?.write()
    })
  }

  #batchOf(database: Database): EngineBatch {
    let batch = this.#batches.get(database)
    if (batch === undefined) {
      batch = database.batch()
      this.#batches.set(database, batch)
    }
    return batch
  }
}

export class PartitionedEngine implements StateEngine {
  #store: PartitionStore
  #layout: Layout
  /** All partitions on disk, including dropped ones that have not been removed yet. */
  readonly #stored: Set<Partition>
  /**
   * Partitions are removed one at a time and in order, because a gap after a crash would look like corruption. Removals
   * wait for a rewrite.
   */
  #removing: Promise<void> = Promise.resolve()
  /** The database of the previous partition. */
  #previous: Database
  #flushing: Promise<void> = Promise.resolve()
  /** The tail of the queue of writes and other exclusive tasks. */
  #lastTask: Promise<unknown> = Promise.resolve()
  /** During a rewrite, adds a partition to the new state before it gets any records. */
  #onNewPartition: ((partition: Partition) => Promise<void>) | undefined

  private constructor(store: PartitionStore, layout: Layout) {
    this.#store = store
    this.#layout = layout
    this.#previous = layout.partitions[0]!.database
    this.#stored = new Set(layout.partitions)
  }

  /** Creates the first partition or opens the existing ones, then opens the main database. */
  static async open(
    store: PartitionStore,
    mode: 'existing' | 'new',
    openMain: () => Promise<Engine>,
  ): Promise<PartitionedEngine> {
    if (mode === 'new') await store.make(FIRST_PARTITION)
    const names = inOrder(store.where, await store.list())
    const opened: Engine[] = []
    const open = async (opening: Promise<Engine>): Promise<Database> => {
      opened.push(await opening)
      return new Database(opened.at(-1)!)
    }
    try {
      const first = await open(store.open(FIRST_PARTITION))
      const partitions: Partition[] = []
      for (const name of names)
        partitions.push(partitionIn(name.hasOwnDatabase ? await open(store.open(name)) : first, name))
      return new PartitionedEngine(store, new Layout(await open(openMain()), partitions))
    } catch (error) {
      for (const engine of opened) await engine.close()
      throw error
    }
  }

  get partitions(): readonly PartitionName[] {
    return this.#layout.partitions.map(({ name }) => name)
  }

  async beginPartition(from: Revision, hasOwnDatabase: boolean): Promise<void> {
    const { partitions } = this.#layout
    const last = partitions.at(-1)!
    assert(from > last.name.from, `a partition would begin at ${from}, and the one before it at ${last.name.from}`)
    const name = { number: last.name.number + 1, from, hasOwnDatabase }
    const partition = await this.withoutWrites(async () => {
      await this.#store.make(name)
      const database = hasOwnDatabase ? new Database(await this.#store.open(name)) : partitions[0]!.database
      const made = partitionIn(database, name)
      this.#stored.add(made)
      await this.#onNewPartition?.(made)
      return made
    })
    this.#layout = new Layout(this.#layout.main, [...this.#layout.partitions, partition])
    this.#previous = last.database
  }

  /** Flushes the previous partition's database, which receives no more records. */
  async flushMemtable(): Promise<void> {
    const previous = this.#previous
    this.#flushing = using([previous], async () => await previous.flushMemtable())
    await this.#flushing
  }

  async dropPartitionsBelow(revision: Revision): Promise<void> {
    const { main, partitions } = this.#layout
    const [first, ...others] = partitions
    const dropped = others.filter((_partition, nth) => (others[nth + 1]?.name.from ?? Infinity) <= revision)
    const left = others.slice(dropped.length)
    const oldest = left[0]?.name
    if (oldest !== undefined && oldest.from > revision && oldest.number !== FIRST_PARTITION.number + 1)
      throw new StateCorruptionError(this.#store.where, `partition ${oldest.number - 1} of its records is missing`)
    this.#layout = new Layout(main, [first!, ...left])
    for (const partition of dropped) this.#removing = this.#removing.then(() => this.#remove(partition))
    await this.#removing
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const layout = this.#layout
    const databases = keys.map((key) => layout.of(key))
    const involved = new Set(databases)
    return await using(involved, async () => {
      if (involved.size === 1) return await databases[0]!.getMany(keys)
      const values = Array.from<Buffer | undefined>({ length: keys.length })
      // The databases are read sequentially, so that one call occupies only one pool thread.
      for (const database of involved) {
        const indexes = [...databases.keys()].filter((nth) => databases[nth] === database)
        const found = await database.getMany(indexes.map((nth) => keys[nth]!))
        for (const [at, nth] of indexes.entries()) values[nth] = found[at]
      }
      return values
    })
  }

  batch(): StateBatch {
    return new PartitionedBatch(this.#layout, (work) => this.withoutWrites(work))
  }

  async rows(range: EngineRange, rowsMax: number): Promise<readonly EngineRow[]> {
    const { gte, lt, isReverse } = range
    if (!isRecordKey(gte)) return await this.#layout.main.rows(range, rowsMax)
    assert(isReverse !== true, 'records are read in their order')
    for (let low = gte; Buffer.compare(low, lt) < 0;) {
      const layout = this.#layout
      const partition = layout.partitionOf(low)
      const next = layout.next(partition)?.firstKey
      const end = next === undefined || Buffer.compare(lt, next) < 0 ? lt : next
      const { database } = partition
      const from = low
      const rows = await using([database], () => database.rows({ gte: from, lt: end }, rowsMax))
      if (rows.length > 0) return rows
      low = end
    }
    return []
  }

  async withoutWrites<T>(work: () => Promise<T>): Promise<T> {
    const task = this.#lastTask.then(work)
    this.#lastTask = task.catch(() => {})
    return await task
  }

  async rewrite(target: StateEngine, task: RewriteTask): Promise<void> {
    assert(target instanceof PartitionedEngine, 'a state is rewritten into an engine of another kind')
    const removals = this.#removing
    const rewriting = Promise.allSettled([removals]).then(() => this.#rewrite(target, task))
    this.#removing = Promise.allSettled([rewriting]).then(() => removals)
    this.#removing.catch(() => {}) // A failed removal was reported to the caller of `dropPartitionsBelow`.
    await rewriting
  }

  async approximateSize(range?: EngineRange): Promise<number> {
    const databases = range === undefined ? this.#layout.databases : [this.#layout.of(range.gte)]
    return await using(databases, async () => {
      let size = 0
      for (const database of databases) size += await database.approximateSize(range)
      return size
    })
  }

  /** It excludes copies as well as writes, because a slice may write to the log of its database. */
  async compactSlice({ gte, lt }: EngineRange, request: SliceRequest): Promise<CompactedSlice> {
    return await this.withoutWrites(async () => {
      const layout = this.#layout
      const database = layout.of(gte)
      const next = isRecordKey(gte) ? layout.next(layout.partitionOf(gte))?.firstKey : undefined
      const end = next === undefined || Buffer.compare(lt, next) <= 0 ? lt : next
      const { bytes, rest } = await using([database], () => database.compactSlice({ gte, lt: end }, request))
      return { bytes, rest: rest === undefined && end === lt ? undefined : { gte: rest?.gte ?? end, lt } }
    })
  }

  /** Stops at the first failure, because the main database must not get ahead of the records. */
  async saveUnlogged(): Promise<void> {
    await Promise.allSettled([this.#removing, this.#flushing])
    for (const { engine } of this.#layout.databases) await engine.saveUnlogged?.()
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#removing, this.#flushing])
    for (const database of this.#layout.databases) await database.close()
  }

  /** Copies only the records that exist at the start. If it also copied the mirrored ones, it might never catch up. */
  async #rewrite(target: PartitionedEngine, task: RewriteTask): Promise<void> {
    const { main, partitions } = this.#layout
    const first = partitions[0]!
    /** Maps each database to its inactive engine: the mirror before the switch, the old engine after it. */
    const unused = new Map([
      [main, target.#layout.main.engine],
      [first.database, target.#layout.partitions[0]!.database.engine],
    ])
    const failures: unknown[] = []
    const mirrorPartition = async ({ name, database }: Partition): Promise<void> => {
      await target.#store.make(name)
      if (!name.hasOwnDatabase) return
      const mirror = await target.#store.open(name)
      unused.set(database, mirror)
      database.beginMirror(mirror)
    }
    const checkMirrors = (): void => {
      if (failures.length > 0) throw failures[0]
      for (const database of unused.keys()) database.checkMirror()
    }
    const switchToTarget = async (): Promise<void> => {
      this.#onNewPartition = undefined
      checkMirrors()
      await task.commit()
      for (const database of unused.keys()) unused.set(database, database.switchToMirror())
      this.#store = target.#store
    }
    try {
      // This makes damaged logs unnecessary, so the state opens again even if its repair is interrupted.
      for (const database of this.#layout.databases) await database.flushMemtable()
      for (const [database, mirror] of unused) database.beginMirror(mirror)
      for (const partition of this.#stored) if (partition !== first) await mirrorPartition(partition)
      const existing = [...unused.keys()]
      this.#onNewPartition = (partition) =>
        mirrorPartition(partition).catch((error: unknown) => void failures.push(error))
      await task.settle()
      const ends = new Map<Database, Buffer>()
      for (const database of existing) ends.set(database, await task.step(() => database.endOfRows()))
      for (const [database, end] of ends) await database.fillMirror(task, end)
      // After a failed write to a mirror, a mismatch says nothing about this state.
      await task.verify().finally(checkMirrors)
      await this.withoutWrites(switchToTarget)
    } finally {
      this.#onNewPartition = undefined
      // A new partition may still be opening its mirror.
      await this.#lastTask
      for (const database of unused.keys()) database.abandonMirror()
      try {
        await task.settle()
      } finally {
        for (const [database, engine] of unused) await database.closeUnused(engine)
      }
    }
  }

  async #remove(partition: Partition): Promise<void> {
    const { name, database } = partition
    this.#stored.delete(partition)
    if (name.hasOwnDatabase) await database.close()
    await this.withoutWrites(() => this.#store.remove(name))
  }
}

/** Sorts the partitions and checks that none is missing. A gap is allowed only directly after the first partition. */
function inOrder(where: string, names: readonly PartitionName[]): readonly PartitionName[] {
  const [first, ...others] = names.toSorted((a, b) => a.number - b.number)
  const isContiguous = others.every(({ number }, nth) => number === others[0]!.number + nth)
  if (first?.number === FIRST_PARTITION.number && isContiguous) return [first, ...others]
  throw new StateCorruptionError(where, 'a partition of its records is missing')
}
