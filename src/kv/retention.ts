// Decides how much history to keep: the limits are age, number of revisions and bytes, and the strictest one counts. Retention observes applied
// entries and proposes a revision for the `compact` command. Only that command, which goes through the log, changes the state.
import { countWritten, writtenAtOrBefore } from './revision-gaps.ts'
import type { Change, KeyRecord, KvMeta, Revision } from './types.ts'

export interface RetentionLimits {
  /** The age in cluster time. Milliseconds. */
  readonly ageMs: number
  readonly revisions: number
  /** Keys and values written, including current ones. */
  readonly bytes: number
}

export const DEFAULT_RETENTION: RetentionLimits = {
  ageMs: 90 * 24 * 60 * 60 * 1000,
  revisions: 1_000_000,
  bytes: 512 * 1024 * 1024,
}

/** Number of samples within each limit. A proposal is late by at most this part of the limit. */
const SAMPLES_A_LIMIT = 256
/** Approximate size of a record without key and value: counters, references, checksums. */
const RECORD_OVERHEAD_BYTES = 64

/** What a record counts towards the limit of bytes. */
export const historyBytesOf = ({ key, contentType, value }: KeyRecord): number =>
  RECORD_OVERHEAD_BYTES + key.length + contentType.length + (value?.length ?? 0)

/** The latest revision at a cluster time. */
interface Sample {
  readonly clusterTimeMs: number
  readonly revision: Revision
  /** Bytes written since this node was started. Negative before that. */
  readonly bytes: number
}

const sampleOf = ({ clusterTimeMs, revision, advance }: KvMeta, bytes: number): Sample => ({
  clusterTimeMs,
  revision: writtenAtOrBefore(advance, revision),
  bytes,
})

/** A revision from before this node was started. */
export interface PastSample {
  readonly revision: Revision
  /** Bytes written from there to the start. */
  readonly bytes: number
  /** Time from there to the start. Milliseconds. */
  readonly ageMs: number
}

/**
 * Every node observes, so that a new leader has samples. What was written before its start, it learns from `recall`. Until then, earlier changes
 * count as written at the start.
 */
export class Retention {
  readonly #limits: RetentionLimits
  /** Oldest first. Of those past a limit only the newest is kept, so there are at most 3 * (SAMPLES_A_LIMIT + 1) + 1. */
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

  /** Adds what was written before the start. `past`: oldest first. */
  recall(past: readonly PastSample[]): void {
    const samples: Sample[] = []
    for (const { revision, bytes, ageMs } of past) {
      const sample = { clusterTimeMs: this.#start.clusterTimeMs - ageMs, revision, bytes: -bytes }
      const last = samples.at(-1)
      if (revision < this.#start.revision && (last === undefined || this.#isFar(last, sample))) samples.push(sample)
    }
    this.#samples.unshift(...samples)
    this.#forget()
  }

  /** For tests of the bound above. */
  get sampleCount(): number {
    return this.#samples.length
  }

  /** Must be called after each applied entry. */
  observe(meta: KvMeta, changes: readonly Change[]): void {
    let { bytes } = this.#now
    for (const { record } of changes) bytes += historyBytesOf(record)
    this.#advance = meta.advance
    this.#now = sampleOf(meta, bytes)
    this.#compactRevision = meta.compactRevision
    const last = this.#samples.at(-1)
    if (last === undefined || this.#isFar(last, this.#now)) this.#samples.push(this.#now)
    this.#forget()
  }

  /** The revision to compact at. Undefined if no limit has passed, or if the history is already compacted that far. */
  compactTarget(): Revision | undefined {
    const oldest = this.#samples[0]
    if (oldest === undefined || !this.#isPast(oldest, this.#now, 1)) return undefined
    return oldest.revision > this.#compactRevision ? oldest.revision : undefined
  }

  /** Drops the samples past a limit except the newest, which is the next proposal. */
  #forget(): void {
    const recent = this.#samples.findIndex((sample) => !this.#isPast(sample, this.#now, 1))
    const past = recent === -1 ? this.#samples.length : recent
    if (past > 1) this.#samples.splice(0, past - 1)
  }

  /** Another sample is due: there is a new revision, and 1/SAMPLES_A_LIMIT of a limit has passed since `last`. */
  #isFar(last: Sample, now: Sample): boolean {
    return now.revision > last.revision && this.#isPast(last, now, SAMPLES_A_LIMIT)
  }

  /** At least one limit, divided by `parts`, has passed from the sample to `now`. */
  #isPast(sample: Sample, now: Sample, parts: number): boolean {
    const { ageMs, revisions, bytes } = this.#limits
    return (
      (now.clusterTimeMs - sample.clusterTimeMs) * parts >= ageMs ||
      countWritten(this.#advance, sample.revision, now.revision) * parts >= revisions ||
      (now.bytes - sample.bytes) * parts >= bytes
    )
  }
}
