// The port to the databases under the state. An `Engine` is one ordered map of bytes: a LevelDB database (leveldb-engine.ts), or
// a map in memory for tests and the simulator (memory-engine.ts). A `StateEngine` combines the databases of one state: the main
// database, and those with the records of changes (partitioned-engine.ts). An `EngineStore` contains numbered states.
import type { Revision } from '../../../kv/types.ts'
import type { Gate } from './call-gate.ts'

/** Operations that take effect together. `put` copies the bytes. */
export interface EngineBatch {
  put(key: Uint8Array, value: Uint8Array): void
  delete(key: Uint8Array): void
  /** Resolves when durable. Only one write at a time: engines do not order concurrent ones. The batch cannot be reused. */
  write(): Promise<void>
}

export type EngineRow = readonly [key: Buffer, value: Buffer]

/** A range of keys: either of records or of the main database. */
export interface RangeOptions {
  readonly gte: Buffer
  readonly lt: Buffer
  /** In descending order. */
  readonly isReverse?: boolean
}

/**
 * An ordered map of bytes. There are no snapshots: each call is short and sees the state at one time between its start and its
 * end (read-fence.ts explains why). To read everything as of one time, copy the state ({@link EngineStore.copy}).
 */
export interface Engine {
  /**
   * Values in the order of the keys; undefined for missing ones. Records are consistent with each other, and so are values of the
   * main database. The caller owns the returned buffers.
   */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>
  batch(): EngineBatch
  /** The first rows of a range: at most `rowsMax`, fewer if they are large, none only if the range is empty. */
  rows(range: RangeOptions, rowsMax: number): Promise<readonly EngineRow[]>
  /** A cheap estimate of the bytes on disk. */
  approximateSize(): Promise<number>
  /** Releases write buffers, for a database that gets few writes from now on. */
  flushMemtable(): Promise<void>
  /** No call may be in progress. */
  close(): Promise<void>
}

/** A partition of the records: those from revision `from` up to the start of the next partition. */
export interface PartitionName {
  /** From 0. The oldest partitions after the first may have been dropped; there are no other gaps. */
  readonly number: number
  readonly from: Revision
  /** Whether it has its own database. Otherwise its records are in the database of the first partition. */
  readonly hasOwnDatabase: boolean
}

/**
 * A batch for a whole state. Records become durable before the main database: after a crash there may be records without a
 * reference, but never a reference without its record.
 */
export interface StateBatch extends EngineBatch {
  /** Puts a record into the database of the first partition, where it is found after its own partition is dropped. */
  keep(key: Uint8Array, value: Uint8Array): void
}

/** All databases of one state. Its records are partitioned by revision, so that old history can be dropped as a whole. */
export interface StateEngine extends Engine {
  batch(): StateBatch
  /** In ascending order. The first one starts at 0 and is never dropped. */
  readonly partitions: readonly PartitionName[]
  /** Starts a new partition at a revision that has no records yet. Call it between two writes. */
  beginPartition(from: Revision, hasOwnDatabase: boolean): Promise<void>
  /**
   * Drops all partitions that end at or below a revision, except the first. From then on their records are looked up in the
   * database of the first partition. Resolves when running reads have ended and the files are removed.
   */
  dropPartitionsBelow(revision: Revision): Promise<void>
  /** Runs `work` while no write is in progress and no partition is created or dropped. */
  withoutWrites<T>(work: () => Promise<T>): Promise<T>
  /**
   * Copies all rows into a new, empty state while reads and writes continue, then continues with the databases of that
   * state and closes its own. Takes ownership of `target`. If it rejects before the commit, nothing has changed.
   */
  rewrite(target: StateEngine, task: RewriteTask): Promise<void>
}

/** What the owner of a state contributes to its rewrite. */
export interface RewriteTask {
  /** The value to store for an existing row. */
  readonly transform: (row: EngineRow) => Buffer
  /** Runs one step of the copy. Rejects to cancel the rewrite. */
  readonly step: <T>(copy: () => Promise<T>) => Promise<T>
  /** Resolves when all batches that have been created are written. */
  readonly settle: () => Promise<void>
  /** Makes the new state the current one on disk. No write is in progress during the call. */
  readonly commit: () => Promise<void>
}

/** Numbered states: the current one, received ones, and copies for snapshots. */
export interface EngineStore {
  /** Location of a state, for messages. */
  describe(number: number): string
  /** The numbers of all states, complete or not, ascending. */
  list(): Promise<readonly number[]>
  /** Whether the state is empty because its creation was interrupted. */
  isBlank(number: number): Promise<boolean>
  /** `existing` fails if the state is missing, `new` if it exists. */
  open(number: number, mode: 'existing' | 'new'): Promise<StateEngine>
  /**
   * Creates state `to` as a copy of what state `from` has on disk. Call it within {@link StateEngine.withoutWrites}. With hard
   * links it takes little time and space, regardless of the size. Not durable.
   */
  copy(from: number, to: number): Promise<void>
  /** Makes the file names of a closed, complete state durable. */
  sync(number: number): Promise<void>
  /**
   * Keeps a state that was given up for analysis, in place of an earlier one, if there is room. Otherwise removes it. Returns its
   * location, or undefined.
   */
  setAside(number: number): Promise<string | undefined>
  /** Removes the state that `setAside` has kept, if there is one. */
  removeSetAside(): Promise<void>
  /** Removes a state. Does nothing if it does not exist. */
  remove(number: number): Promise<void>
}

/** Reads all rows of a range in pieces. Each piece is consistent in itself only. */
export async function* scanRows(
  engine: Engine,
  gate: Gate,
  { gte, lt }: RangeOptions,
  rowsMax: number,
): AsyncGenerator<readonly EngineRow[]> {
  for (let from = gte; ;) {
    const rows = await gate.run(() => engine.rows({ gte: from, lt }, rowsMax))
    const last = rows.at(-1)
    if (last === undefined) return
    yield rows
    from = keyAfter(last[0])
  }
}

/** The next possible key. */
export const keyAfter = (key: Buffer): Buffer => Buffer.concat([key, Buffer.of(0)])
