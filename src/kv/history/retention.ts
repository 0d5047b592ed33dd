// Decides how much history to keep. The limits are age, number of revisions and bytes, and whichever is reached first
// applies. Retention observes applied entries and suggests a revision for the `compact` command. It never changes the
// state itself: only that command does, through the log.
import { countWritten, writtenAtOrBefore } from './revision-gaps.ts'
import type { KeyChange, KeyRecord, KvMeta, Revision } from '../types.ts'

export interface RetentionLimits {
  /** Measured in cluster time. */
  readonly ageMs: number
  readonly revisions: number
  /** Total size of the keys and values written, including current ones. */
  readonly bytes: number
}

export const DEFAULT_RETENTION: RetentionLimits = {
  ageMs: 90 * 24 * 60 * 60 * 1000,
  revisions: 1_000_000,
  bytes: 512 * 1024 * 1024,
}

/** The number of samples taken per limit. Sampling delays a compaction by at most 1/SAMPLES_PER_LIMIT of the limit. */
const SAMPLES_PER_LIMIT = 256
/** Approximate size of a record without its key and value: counters, references and checksums. */
const RECORD_OVERHEAD_BYTES = 64

/** The size that a record counts towards the byte limit. */
export const historyBytesOf = ({ key, contentType, value }: KeyRecord): number =>
  RECORD_OVERHEAD_BYTES + key.length + contentType.length + (value?.length ?? 0)

/** The latest revision at a given cluster time. */
interface Sample {
  readonly clusterTimeMs: number
  readonly revision: Revision
  /** Bytes written since this node started. It is negative for samples from before the node started. */
  readonly bytes: number
}

const sampleOf = ({ clusterTimeMs, revision, advance }: KvMeta, bytes: number): Sample => ({
  clusterTimeMs,
  revision: writtenAtOrBefore(advance, revision),
  bytes,
})

/** A revision written before this node started. */
export interface HistorySample {
  readonly revision: Revision
  /** Bytes written between that revision and the node's startup. */
  readonly bytes: number
  /** Time between that revision and the node's startup. */
  readonly ageMs: number
}

/**
 * Samples the history to find the next compaction target. It runs on every node, so that a new leader already has
 * samples. `recall` supplies samples from before the node started. Until it is called, earlier changes count as written
 * at startup.
 */
export class Retention {
  readonly #limits: RetentionLimits
  /**
   * The samples, oldest first. Of those beyond a limit, only the newest is kept, so the list has at most 3 *
   * (SAMPLES_PER_LIMIT + 1) + 1 items.
   */
  #samples: Sample[]
  readonly #start: Sample
  #now: Sample
  #compactRevision: Revision
  #advance: KvMeta['advance']

  constructor(limits: RetentionLimits, meta: KvMeta) {
    this.#limits = limits
    this.#advance = meta.advance
    this.#start = sampleOf(meta, 0)
    this.#now = this.#start
    this.#samples = [this.#now]
    this.#compactRevision = meta.compactRevision
  }

  /** Adds samples from before the start, which must be ordered oldest first. */
  recall(older: readonly HistorySample[]): void {
    const samples: Sample[] = []
    for (const { revision, bytes, ageMs } of older) {
      const sample = { clusterTimeMs: this.#start.clusterTimeMs - ageMs, revision, bytes: -bytes }
      const last = samples.at(-1)
      if (revision < this.#start.revision && (last === undefined || this.#isSampleDue(last, sample)))
        samples.push(sample)
    }
    this.#samples.unshift(...samples)
    this.#dropOldSamples()
  }

  /** Lets tests verify the bound on the number of samples. */
  get sampleCount(): number {
    return this.#samples.length
  }

  /** Must be called after each applied entry. */
  observe(meta: KvMeta, changes: readonly KeyChange[], omittedBytes = 0): void {
    let bytes = this.#now.bytes + omittedBytes
    for (const { record } of changes) bytes += historyBytesOf(record)
    this.#advance = meta.advance
    this.#now = sampleOf(meta, bytes)
    this.#compactRevision = meta.compactRevision
    const last = this.#samples.at(-1)
    if (last === undefined || this.#isSampleDue(last, this.#now)) this.#samples.push(this.#now)
    this.#dropOldSamples()
  }

  /** The revision to compact at. Undefined if no limit is exceeded, or if the history is already compacted that far. */
  compactTarget(): Revision | undefined {
    const oldest = this.#samples[0]
    if (oldest === undefined || !this.#exceedsLimit(oldest, this.#now, 1)) return undefined
    return oldest.revision > this.#compactRevision ? oldest.revision : undefined
  }

  /** Drops the samples that are beyond a limit, except for the newest, which is the next compaction target. */
  #dropOldSamples(): void {
    const recent = this.#samples.findIndex((sample) => !this.#exceedsLimit(sample, this.#now, 1))
    const older = recent === -1 ? this.#samples.length : recent
    if (older > 1) this.#samples.splice(0, older - 1)
  }

  /** A sample is due when there is a new revision and 1/SAMPLES_PER_LIMIT of any limit has been used since `last`. */
  #isSampleDue(last: Sample, now: Sample): boolean {
    return now.revision > last.revision && this.#exceedsLimit(last, now, SAMPLES_PER_LIMIT)
  }

  /** Whether the distance from the sample to `now` reaches any limit divided by `parts`. */
  #exceedsLimit(sample: Sample, now: Sample, parts: number): boolean {
    const { ageMs, revisions, bytes } = this.#limits
    return (
      (now.clusterTimeMs - sample.clusterTimeMs) * parts >= ageMs ||
      countWritten(this.#advance, sample.revision, now.revision) * parts >= revisions ||
      (now.bytes - sample.bytes) * parts >= bytes
    )
  }
}
