// Tells the leader when to compact, so that the history stays within its limits. After a restart or a snapshot, this
// node has history that it did not see being written, so it samples that history from disk.
import { historyBytesOf, Retention, type HistorySample, type RetentionLimits } from '../../kv/index.ts'
import { addWritten, countWritten, writtenAtOrBefore } from '../../kv/history/revision-gaps.ts'
import type { KeyChange, KvMeta, Revision } from '../../kv/types.ts'
import type { StateStore } from '../ports.ts'

/** The number of samples read at startup. Sampling delays a compaction by at most 1/SAMPLES of the history. */
const SAMPLES = 256
/** Bounds that read a single revision, or the start of a very large one. */
const BOUNDS = { recordsMax: 1, bytesMax: 1 }

export class HistoryLimits {
  readonly #limits: RetentionLimits
  readonly #wallMs: () => number
  #retention: Retention

  /** `store` is the current state. `wallMs` returns the wall-clock time. */
  constructor(limits: RetentionLimits, store: StateStore, wallMs: () => number) {
    this.#limits = limits
    this.#wallMs = wallMs
    this.#retention = this.#begin(store)
  }

  observe(meta: KvMeta, changes: readonly KeyChange[], omittedBytes: number): void {
    this.#retention.observe(meta, changes, omittedBytes)
  }

  onInstalled(store: StateStore): void {
    this.#retention = this.#begin(store)
  }

  /** The revision to compact at, if a limit is exceeded. */
  target(): Revision | undefined {
    return this.#retention.compactTarget()
  }

  #begin(store: StateStore): Retention {
    const retention = new Retention(this.#limits, store.meta)
    // Errors are ignored here. A failed store reports its own error, and a closed store has been replaced.
    sampleHistory(store, this.#wallMs()).then(
      (older) => retention.recall(older),
      () => {},
    )
    return retention
  }
}

/**
 * A sampled revision. `bytes` is the amount written between this sample and the next. `atMs` is the wall-clock time at
 * which the following revision was written.
 */
interface Reading {
  readonly revision: Revision
  readonly bytes: number
  readonly atMs: number | undefined
}

/** Samples the stored history, oldest first. `wallMs` is the current wall-clock time. */
export async function sampleHistory(
  store: Pick<StateStore, 'meta' | 'changesFrom'>,
  wallMs: number,
): Promise<readonly HistorySample[]> {
  const { compactRevision, clusterTimeMs, advance } = store.meta
  const end = writtenAtOrBefore(advance, store.meta.revision)
  const first = Math.max(compactRevision, 1)
  const written = countWritten(advance, first, end)
  const count = Math.min(SAMPLES, written)
  const found: Reading[] = []
  for (let nth = 0; nth < count; nth++) {
    const revision = addWritten(advance, first, Math.floor((written * nth) / count))
    const next = addWritten(advance, first, Math.floor((written * (nth + 1)) / count))
    const page = await store.changesFrom(revision + 1, BOUNDS)
    // The revision has been compacted meanwhile.
    if (page === undefined) continue
    const ofOne = page.records.reduce((sum, record) => sum + historyBytesOf(record), 0)
    const isEmpty = (page.records[0]?.at.revision ?? Infinity) > next
    const atMs = page.records[0]?.origin?.atMs
    found.push({ revision, bytes: isEmpty ? 0 : ofOne * countWritten(advance, revision, next), atMs })
  }
  const latest = await store.changesFrom(end, BOUNDS)
  const endMs = Math.min(wallMs, latest?.records[0]?.origin?.atMs ?? 0)
  const ages = knownAges(found, endMs, clusterTimeMs)
  const samples: HistorySample[] = []
  let bytes = 0
  let ageMs = 0
  for (const [nth, reading] of [...found.entries()].reverse()) {
    bytes += reading.bytes
    ageMs = ages[nth] ?? ageMs
    samples.push({ revision: reading.revision, bytes, ageMs })
  }
  return samples.reverse()
}

/**
 * Returns the age of each sample relative to `endMs`. If the time of a sample is unknown, its age is undefined, and the
 * caller uses the age of the next sample.
 *
 * A wrong clock must not make the history look old, because the history would then be compacted too early. Each age is
 * therefore capped at the age of the previous sample and at the age of the cluster. A time after `endMs` counts as
 * unknown.
 */
function knownAges(
  readings: readonly Reading[],
  endMs: number,
  clusterTimeMs: number,
): readonly (number | undefined)[] {
  let oldestMs = clusterTimeMs
  return readings.map(({ atMs = Infinity }) => {
    if (atMs > endMs) return undefined
    oldestMs = Math.min(oldestMs, endMs - atMs)
    return oldestMs
  })
}
