// The storage engine interfaces beneath the state.
//
// - `Engine` is one ordered map of bytes: a LevelDB database (leveldb-engine.ts), or an in-memory map for tests and the
//   simulator (testing/memory-engine.ts).
// - `StateEngine` combines the main database of a state with its record databases (partitioned-engine.ts).
// - `EngineStore` holds numbered states.
import type { Revision } from '../../../kv/types.ts'
import type { Distrust } from '../../../node/ports.ts'
import type { EngineCallRunner } from './engine-limiter.ts'

/** An atomic group of writes. `put` and `delete` copy the bytes. */
export interface EngineBatch {
  put(key: Uint8Array, value: Uint8Array): void
  delete(key: Uint8Array): void
  /**
   * Resolves when the batch is durable. Writes must not overlap, because engines do not order them. A batch cannot be
   * reused.
   */
  write(): Promise<void>
}

export type EngineRow = readonly [key: Buffer, value: Buffer]

/** A key range. It lies either entirely in the records or entirely in the main database. */
export interface EngineRange {
  readonly gte: Buffer
  readonly lt: Buffer
  /** Scan in descending order. */
  readonly isReverse?: boolean
  /** A hint that the keys are probably valid UTF-8, which LevelDB returns faster. It does not affect the result. */
  readonly expectsText?: boolean
}

/** Memory limit for one call of `rows`. */
export const ROWS_BYTES = 256 * 1024

export interface SliceRequest {
  /** The size of the files to compact. The engine applies its own bounds, so 0 requests the smallest slice. */
  readonly wantedBytes: number
  /** Called while the disk responds. */
  readonly onProgress: () => void
}

export const bytesOfRows = (rows: readonly (readonly [Buffer | string, Buffer])[]): number =>
  rows.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0)

/** Whether a result of `rows` is known to reach the end of its range. The rows must not be records. */
export const isLastChunk = (rows: readonly EngineRow[], rowsMax: number): boolean =>
  rows.length < rowsMax && bytesOfRows(rows) < ROWS_BYTES

export interface CompactedSlice {
  /** The size of the slice on disk before it was compacted. */
  readonly bytes: number
  /** The part of the range that remains to be compacted, if any. */
  readonly rest: EngineRange | undefined
}

/**
 * An ordered map of bytes, without snapshots: each call is short and observes one point in time between its start and
 * its end (read-fence.ts explains why). For a consistent view of everything, copy the state with
 * {@link EngineStore.copy}.
 */
export interface Engine {
  /**
   * Returns the values in the order of `keys`, with undefined for missing keys. All values from the same database
   * reflect the same point in time. The caller owns the returned buffers.
   */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>
  batch(): EngineBatch
  /**
   * Returns the first rows of a range, up to `rowsMax`. The result is empty only if the range is empty. Except
   * for records, which are partitioned, it is shorter only if the range has no more rows or if it exceeds `ROWS_BYTES`.
   */
  rows(range: EngineRange, rowsMax: number): Promise<readonly EngineRow[]>
  /**
   * A cheap estimate of the bytes on disk. A range must lie in one database. Its size includes the deleted rows that
   * `compactSlice` would free, but not the latest writes.
   */
  approximateSize(range?: EngineRange): Promise<number>
  /**
   * Frees the space of deleted rows at the start of a range. It counts as a write. It rejects without any effect if the
   * disk has too little free space.
   */
  compactSlice(range: EngineRange, request: SliceRequest): Promise<CompactedSlice>
  /** Frees the memtable of a database that will receive few further writes. */
  flushMemtable(): Promise<void>
  /**
   * Call before `close` if the data is needed again. An open database does not read its logs, so if they are damaged,
   * only its memory has the latest batches. This saves them, or rejects.
   */
  saveUnlogged?(): Promise<void>
  /** Must not be called while other calls are in progress. */
  close(): Promise<void>
}

/** Identifies a partition, which holds the records from revision `from` up to the start of the next partition. */
export interface PartitionName {
  /**
   * Partitions are numbered from 0. The numbers are contiguous, except for a gap after the first partition if old
   * partitions have been dropped.
   */
  readonly number: number
  readonly from: Revision
  /** If false, the partition's records are stored in the first partition's database. */
  readonly hasOwnDatabase: boolean
}

/**
 * A batch across all databases of a state. Records become durable before the main database, so a crash may leave
 * unreferenced records but never a dangling reference.
 */
export interface StateBatch extends EngineBatch {
  /**
   * Writes a record to the first partition's database, so that it remains readable after its own partition is dropped.
   */
  keep(key: Uint8Array, value: Uint8Array): void
}

/** All databases of one state. Records are partitioned by revision, so that old history can be dropped in bulk. */
export interface StateEngine extends Engine {
  batch(): StateBatch
  /** The partitions in ascending order. The first one starts at revision 0 and is never dropped. */
  readonly partitions: readonly PartitionName[]
  /** Starts a new partition at a revision that has no records yet. Call it between writes. */
  beginPartition(from: Revision, hasOwnDatabase: boolean): Promise<void>
  /**
   * Drops all partitions that end at or below `revision`, except the first. Their records are then looked up in the
   * first partition's database. Resolves when in-flight reads have finished and the files are removed.
   */
  dropPartitionsBelow(revision: Revision): Promise<void>
  /** Runs `work` while no write is in progress and no partition is created or dropped. */
  withoutWrites<T>(work: () => Promise<T>): Promise<T>
  /**
   * Copies all rows into a new, empty state while reads and writes continue, then switches to that state's databases
   * and closes the old ones. Takes ownership of `target`. If it rejects before the commit, nothing has changed.
   */
  rewrite(target: StateEngine, task: RewriteTask): Promise<void>
}

/** Callbacks that control a rewrite. */
export interface RewriteTask {
  /** Returns the value to store for an existing row. */
  readonly transform: (row: EngineRow) => Buffer
  /** Runs one step of the copy. A rejection cancels the rewrite. */
  readonly step: <T>(copy: () => Promise<T>) => Promise<T>
  /** Resolves when all batches created so far have been written. */
  readonly settle: () => Promise<void>
  /** Checks the complete new state while writes continue. A rejection cancels the rewrite. */
  readonly verify: () => Promise<void>
  /** Makes the new state current on disk. No write is in progress during the call. */
  readonly commit: () => Promise<void>
}

/** Holds numbered states: the current state, received states, and copies for snapshots. */
export interface EngineStore {
  /** Returns the location of a state, for use in messages. */
  describe(number: number): string
  /** The numbers of all states, complete or not, ascending. */
  list(): Promise<readonly number[]>
  /** Whether the state is empty because its creation was interrupted. */
  isBlank(number: number): Promise<boolean>
  /** Mode `existing` fails if the state is missing; mode `new` fails if it exists. */
  open(number: number, mode: 'existing' | 'new'): Promise<StateEngine>
  /**
   * Creates state `to` as a copy of the files of state `from`. Call it inside {@link StateEngine.withoutWrites}. With
   * hard links, it takes little space regardless of size. The copy is not durable.
   */
  copy(from: number, to: number, mode?: 'repairing'): Promise<void>
  /** Does the part of `copy` that grows with the size of the state, while writes continue. */
  prepareCopy?(from: number, to: number): Promise<void>
  /** Whether a power failure has torn a write to this closed state. A `repairing` copy omits that write. */
  isTorn?(number: number): Promise<boolean>
  /** Throws if opening this copy would silently skip damaged writes. */
  checkCopy?(number: number): Promise<void>
  /** Syncs the directories of a complete, closed state. */
  sync(number: number): Promise<void>
  /** Stores in a state why it is distrusted. A file fault never replaces an earlier reason. */
  label?(number: number, distrust: Distrust): Promise<void>
  /** Moves a distrusted state out of the list. Does nothing if another one is already set aside. */
  setAside(number: number): Promise<void>
  /** Removes the state kept by `setAside`, if any. */
  removeSetAside(): Promise<void>
  /** Removes a state. Does nothing if it does not exist. */
  remove(number: number): Promise<void>
}

/** Reads all rows of a range in chunks. Each chunk is consistent, but different chunks may reflect different times. */
export async function* scanRows(
  engine: Engine,
  limiter: EngineCallRunner,
  { gte, lt }: EngineRange,
  rowsMax: number,
): AsyncGenerator<readonly EngineRow[]> {
  for (let from = gte; ;) {
    const rows = await limiter.run(() => engine.rows({ gte: from, lt }, rowsMax))
    const last = rows.at(-1)
    if (last === undefined) return
    yield rows
    from = keyAfter(last[0])
  }
}

/** Returns the smallest key greater than `key`. */
export const keyAfter = (key: Buffer): Buffer => Buffer.concat([key, Buffer.of(0)])
