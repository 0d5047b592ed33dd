// Decides whether new records go to a partition with its own database (partitioned-engine.ts). Dropping a partition
// requires copying its live records. Partitions therefore pay off when few keys are written repeatedly, so that each
// partition holds several changes per key. With many keys or a short history, deleting records individually is cheaper.
import type { Revision } from '../../../kv/types.ts'
import type { PartitionName } from '../disk/engine.ts'
import { FIRST_PARTITION } from '../disk/partitioned-engine.ts'

const MiB = 1024 * 1024

export interface PartitionLimits {
  readonly bytesMax: number
  readonly revisionsMax: number
  /** Histories with fewer revisions than this are removed by deleting records individually. */
  readonly historyMin: number
}

/** By default, a partition holds up to a quarter of the default history retention. */
export const PARTITION_LIMITS: PartitionLimits = { bytesMax: 128 * MiB, revisionsMax: 250_000, historyMin: 100_000 }

/** Minimum number of changes per key in a partition. */
const CHANGES_PER_KEY = 4
/** Once partitioning has started, it continues down to this fraction of the thresholds, to avoid flapping. */
const HYSTERESIS = 1 / 2
/** The number of times that the rule is evaluated while one partition fills up. */
const CHECKS_PER_PARTITION = 16

export interface PartitionUse {
  readonly latest: PartitionName
  /** Revision of the next record. */
  readonly revision: Revision
  /** Bytes in the latest partition so far. */
  readonly bytes: number
  /** The number of records that survive compaction: current values and retained versions. */
  readonly liveKeys: number
  /** Number of new keys per recent change. */
  readonly growth: number
  /** Number of revisions that can still be read. */
  readonly history: number
  /** Average size of a record with its key. */
  readonly recordBytes: number
}

/**
 * Chooses the destination of the next records: a new partition with its own database (`apart`), a new partition in the
 * first database (`first`), or the latest partition (undefined).
 */
export function nextPartition(use: PartitionUse, limits: PartitionLimits): 'apart' | 'first' | undefined {
  const { latest, revision, bytes, liveKeys, growth, history, recordBytes } = use
  const changes = Math.min(limits.revisionsMax, limits.bytesMax / recordBytes)
  const projectedKeys = liveKeys + Math.max(0, growth) * changes
  const isWorthwhile = (share: number): boolean =>
    history >= limits.historyMin * share && changes >= projectedKeys * CHANGES_PER_KEY * share
  if (!isWorthwhile(latest.hasOwnDatabase ? HYSTERESIS : 1)) return latest.hasOwnDatabase ? 'first' : undefined
  // Wait until the latest partition is full, because a fluctuating key count would otherwise create many small
  // databases.
  const isFull = revision - latest.from >= limits.revisionsMax || bytes >= limits.bytesMax
  return isFull || latest.number === FIRST_PARTITION.number ? 'apart' : undefined
}

/** Accumulates batch sizes between evaluations of the rule. */
export class PartitionMeter {
  readonly #limits: PartitionLimits
  /** Bytes written to the latest partition by this process. */
  #bytes = 0
  #recent = { changes: 0, bytes: 0 }
  /** Number of keys at the last evaluation. */
  #liveKeys: number | undefined

  constructor(limits: PartitionLimits) {
    this.#limits = limits
  }

  add(changes: number, bytes: number): void {
    this.#bytes += bytes
    this.#recent = { changes: this.#recent.changes + changes, bytes: this.#recent.bytes + bytes }
  }

  next(use: Omit<PartitionUse, 'bytes' | 'growth' | 'recordBytes'>): 'apart' | 'first' | undefined {
    const { changes, bytes } = this.#recent
    const { revisionsMax, bytesMax } = this.#limits
    if (Math.max(changes / revisionsMax, bytes / bytesMax) < 1 / CHECKS_PER_PARTITION) return undefined
    const growth = (use.liveKeys - (this.#liveKeys ?? use.liveKeys)) / changes
    this.#recent = { changes: 0, bytes: 0 }
    this.#liveKeys = use.liveKeys
    const next = nextPartition({ ...use, bytes: this.#bytes, growth, recordBytes: bytes / changes }, this.#limits)
    if (next !== undefined) this.#bytes = 0
    return next
  }
}
