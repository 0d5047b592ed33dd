// Memory and batch limits of a state.
import type { PartitionLimits } from './history/partition-rule.ts'

export interface StateDbLimits {
  readonly cacheBytesMax: number
  /** The memory that the pointer index may use in addition to the unused part of the cache. */
  readonly indexSpareBytes: number
  readonly indexPageBytes: number
  /** Apply waits while the write-behind table is larger than this. */
  readonly tableBytesMax: number
  /** A batch is written when it reaches `batchBytes`, or when its oldest change has waited for `batchDelayMs`. */
  readonly batchBytes: number
  readonly batchDelayMs: number
  /** The syncs of a small batch cost more than its changes, and a crash replays it quickly, so it waits this long. */
  readonly smallBatchDelayMs: number
  readonly partitions: PartitionLimits
}
