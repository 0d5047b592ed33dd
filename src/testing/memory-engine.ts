// An in-memory storage engine, backed by a sorted map. A batch becomes visible and durable when the injected scheduler
// completes its write, so a simulated crash loses only the write in progress.
import { ownCopy } from '../lib/bytes.ts'
import { firstIndex } from '../lib/first-index.ts'
import { assert, present } from '../lib/assert.ts'
import type {
  CompactedSlice,
  Engine,
  EngineBatch,
  EngineRow,
  EngineStore,
  PartitionName,
  EngineRange,
  StateEngine,
} from '../storage/state-db/disk/engine.ts'
import { StateDirectoryError } from '../storage/state-db/format/errors.ts'
import { PartitionedEngine, type PartitionStore } from '../storage/state-db/disk/partitioned-engine.ts'

/** Runs one disk operation at a time that the simulator chooses. It may reject to simulate a disk failure. */
export type ScheduleWork = <T>(kind: 'read' | 'write', work: () => T) => Promise<T>

const inMicrotask: ScheduleWork = async (_kind, work) => {
  await Promise.resolve()
  return work()
}

/** A sorted copy-on-write map. Keys are strings with one code unit per byte, so they sort in byte order. */
class Contents {
  #values: Map<string, Buffer>
  #sorted: string[]
  /** True while the map and the list are shared with a copy. They must be cloned before the next change. */
  #isShared = false

  constructor(values = new Map<string, Buffer>(), sorted: string[] = []) {
    this.#values = values
    this.#sorted = sorted
  }

  get values(): ReadonlyMap<string, Buffer> {
    return this.#values
  }

  get sorted(): readonly string[] {
    return this.#sorted
  }

  /** Returns a copy-on-write copy. */
  copy(): Contents {
    this.#isShared = true
    const copy = new Contents(this.#values, this.#sorted)
    copy.#isShared = true
    return copy
  }

  put(key: string, value: Buffer): void {
    this.#copyOf()
    if (!this.#values.has(key)) this.#sorted.splice(this.lowerBound(key), 0, key)
    this.#values.set(key, value)
  }

  delete(key: string): void {
    this.#copyOf()
    if (this.#values.delete(key)) this.#sorted.splice(this.lowerBound(key), 1)
  }

  #copyOf(): void {
    if (!this.#isShared) return
    this.#values = new Map(this.#values)
    this.#sorted = [...this.#sorted]
    this.#isShared = false
  }

  /** Position of the first key at or above `key`. */
  lowerBound(key: string): number {
    return firstIndex(this.sorted, (other) => other >= key)
  }
}

const text = (key: Uint8Array): string => Buffer.from(key).toString('latin1')

/** Each reader gets a new buffer, as it would from a disk. */
const copyOf = (value: Buffer): Buffer => Buffer.from(value)

type Write = { readonly key: string; readonly value: Buffer | undefined }

class MemoryEngine implements Engine {
  readonly #contents: Contents
  readonly #schedule: ScheduleWork
  #isWriting = false
  #isClosed = false
  /** Counts the reads in progress that started before the last write finished. `#reads` counts later ones. */
  #readsBefore = { count: 0 }
  #reads = { count: 0 }

  constructor(contents: Contents, schedule: ScheduleWork) {
    this.#contents = contents
    this.#schedule = schedule
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const names = keys.map(text)
    return await this.#read(() =>
      names.map((name) => {
        const value = this.#contents.values.get(name)
        return value === undefined ? undefined : copyOf(value)
      }),
    )
  }

  async rows({ gte, lt, isReverse = false }: EngineRange, rowsMax: number): Promise<readonly EngineRow[]> {
    return await this.#read(() => {
      const { sorted, values } = this.#contents
      const from = this.#contents.lowerBound(text(gte))
      const to = Math.max(from, this.#contents.lowerBound(text(lt)))
      const keys = isReverse
        ? sorted.slice(Math.max(from, to - rowsMax), to).toReversed()
        : sorted.slice(from, Math.min(to, from + rowsMax))
      return keys.map((key) => [Buffer.from(key, 'latin1'), copyOf(present(values.get(key), 'a value'))])
    })
  }

  batch(): EngineBatch {
    const operations: Write[] = []
    return {
      put: (key, value) => void operations.push({ key: text(key), value: ownCopy(value) }),
      delete: (key) => void operations.push({ key: text(key), value: undefined }),
      write: async () => await this.#write(operations),
    }
  }

  /** Deleted rows take no space here, so no range has anything to free. */
  async approximateSize(range?: EngineRange): Promise<number> {
    if (range !== undefined) return 0
    let size = 0
    for (const [key, value] of this.#contents.values) size += key.length + value.length
    return size
  }

  async compactSlice(): Promise<CompactedSlice> {
    return { bytes: 0, rest: undefined }
  }

  async flushMemtable(): Promise<void> {
    this.#assertOpen()
  }

  async close(): Promise<void> {
    this.#assertOpen()
    assert(!this.#isWriting, 'the engine is closed during a write')
    this.#isClosed = true
  }

  async #read<T>(work: () => T): Promise<T> {
    this.#assertOpen()
    const reads = this.#reads
    reads.count++
    try {
      return await this.#schedule('read', work)
    } finally {
      reads.count--
    }
  }

  async #write(operations: readonly Write[]): Promise<void> {
    this.#assertOpen()
    if (operations.length === 0) return
    assert(!this.#isWriting, 'two writes at a time')
    assert(this.#readsBefore.count === 0, 'a read outlives two writes: LevelDB may return old values from then on')
    this.#isWriting = true
    try {
      await this.#schedule('write', () => {
        for (const { key, value } of operations) {
          if (value === undefined) this.#contents.delete(key)
          else this.#contents.put(key, value)
        }
      })
    } finally {
      this.#isWriting = false
      this.#readsBefore = this.#reads
      this.#reads = { count: 0 }
    }
  }

  #assertOpen(): void {
    assert(!this.#isClosed, 'the engine is used after it was closed')
  }
}

/** The durable content of one state. */
class StoredContents {
  readonly main: Contents
  readonly partitions: Map<number, { readonly name: PartitionName; readonly records: Contents }>

  constructor(main = new Contents(), partitions: StoredContents['partitions'] = new Map()) {
    this.main = main
    this.partitions = partitions
  }

  get all(): readonly Contents[] {
    return [this.main, ...[...this.partitions.values()].map(({ records }) => records)]
  }

  copy(): StoredContents {
    const partitions = [...this.partitions].map(
      ([number, { name, records }]) => [number, { name, records: records.copy() }] as const,
    )
    return new StoredContents(this.main.copy(), new Map(partitions))
  }
}

class MemoryPartitions implements PartitionStore {
  readonly where: string
  readonly #partitions: StoredContents['partitions']
  readonly #schedule: ScheduleWork

  constructor(where: string, { partitions }: StoredContents, schedule: ScheduleWork) {
    this.where = where
    this.#partitions = partitions
    this.#schedule = schedule
  }

  async list(): Promise<readonly PartitionName[]> {
    return [...this.#partitions.values()].map(({ name }) => name)
  }

  async make(name: PartitionName): Promise<void> {
    const records = new Contents()
    await this.#schedule('write', () => void this.#partitions.set(name.number, { name, records }))
  }

  async open({ number }: PartitionName): Promise<Engine> {
    return new MemoryEngine(present(this.#partitions.get(number), 'a partition').records, this.#schedule)
  }

  async remove({ number }: PartitionName): Promise<void> {
    await this.#schedule('write', () => void this.#partitions.delete(number))
  }
}

/**
 * In-memory state directories, by number. To simulate a restart, create a store `from` the old one, which copies the
 * durable content.
 */
export class MemoryStore implements EngineStore {
  readonly #states = new Map<number, StoredContents>()
  readonly #schedule: ScheduleWork

  constructor(options: { schedule?: ScheduleWork; from?: MemoryStore } = {}) {
    this.#schedule = options.schedule ?? inMicrotask
    for (const [number, contents] of options.from?.states() ?? []) this.#states.set(number, contents)
  }

  describe(number: number): string {
    return `memory/${number}`
  }

  async list(): Promise<readonly number[]> {
    return [...this.#states.keys()].sort((a, b) => a - b)
  }

  async isBlank(number: number): Promise<boolean> {
    return (this.#states.get(number)?.main.values.size ?? 0) === 0
  }

  async open(number: number, mode: 'existing' | 'new'): Promise<StateEngine> {
    const found = this.#states.get(number)
    if ((found !== undefined) !== (mode === 'existing')) {
      const what = found === undefined ? 'is missing' : 'exists already'
      throw new StateDirectoryError('INCOMPLETE', `the state in ${this.describe(number)} ${what}`)
    }
    const stored = found ?? new StoredContents()
    this.#states.set(number, stored)
    const partitions = new MemoryPartitions(this.describe(number), stored, this.#schedule)
    return await PartitionedEngine.open(partitions, mode, async () => new MemoryEngine(stored.main, this.#schedule))
  }

  async copy(from: number, to: number): Promise<void> {
    this.#states.set(to, present(this.#states.get(from), 'the state').copy())
  }

  async sync(): Promise<void> {}

  async setAside(number: number): Promise<void> {
    await this.remove(number)
  }

  /** Does nothing, because `setAside` deletes the state. */
  async removeSetAside(): Promise<void> {}

  async remove(number: number): Promise<void> {
    this.#states.delete(number)
  }

  /** Yields a copy of each state, because the crashed process may still use the originals. */
  *states(): Generator<readonly [number, StoredContents]> {
    for (const [number, stored] of this.#states) yield [number, stored.copy()]
  }

  /** Corrupts stored values to simulate a failing disk. Returns the number of values that remain. */
  damage(number: number, change: (key: Buffer, value: Buffer) => Buffer | undefined): number {
    const { all } = present(this.#states.get(number), 'the state')
    for (const contents of all) {
      for (const [key, value] of contents.values) {
        const changed = change(Buffer.from(key, 'latin1'), copyOf(value))
        if (changed === undefined) contents.delete(key)
        else contents.put(key, changed)
      }
    }
    return all.reduce((count, { values }) => count + values.size, 0)
  }
}
