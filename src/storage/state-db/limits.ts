// Memory and batch limits of a state.
import type { PartitionLimits } from './history/partition-rule.ts'

export interface StateDbLimits {
  readonly cacheBytesMax: number
  /** The memory of the index that lets scans skip deleted keys. */
  readonly sparseBytesMax: number
  /** Apply waits while the write-behind table is larger than this. */
  readonly tableBytesMax: number
  /** A batch is written when it reaches `batchBytes`, or when its oldest change has waited for `batchDelayMs`. */
  readonly batchBytes: number
  readonly batchDelayMs: number
  readonly partitions: PartitionLimits
}
