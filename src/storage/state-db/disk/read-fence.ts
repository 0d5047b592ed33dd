// Prevents reads of a database from overlapping two writes. Each read of LevelDB holds a snapshot while it runs. If a compaction
// meets two versions of a key that a snapshot separates, LevelDB 1.20 may place the old version above the latest one
// (google/leveldb issue 320): later reads then return the old one.
//
// Rule: a write starts only after all reads have ended that started before the end of the previous write. This is sufficient
// because the data of a write stays in LevelDB's memory until a later write starts, and compactions see only files. So all data
// in files is older than every snapshot at that time, and only the latest version of each key survives a compaction. Reads never
// wait.
import { deferred } from '../../../lib/deferred.ts'
import { CallsUnderWay } from './calls-under-way.ts'

export class ReadFence {
  /** Reads that started before the last write ended. */
  #older = new CallsUnderWay()
  /** Reads that started later. */
  #recent = new CallsUnderWay()
  #writing: Promise<void> = Promise.resolve()

  async read<T>(call: () => Promise<T>): Promise<T> {
    const reads = this.#recent
    reads.begin()
    try {
      return await call()
    } finally {
      reads.end()
    }
  }

  /** Writes run one at a time, in the order of the calls. */
  async write<T>(call: () => Promise<T>): Promise<T> {
    const before = this.#writing
    const done = deferred<void>()
    this.#writing = done.promise
    await before
    try {
      await this.#older.over()
      return await call()
    } finally {
      ;[this.#older, this.#recent] = [this.#recent, this.#older]
      done.resolve()
    }
  }
}
