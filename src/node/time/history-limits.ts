// Keeps the history within its limits: tells the leader when to compact. A start, or a state from another member, brings history that this node has
// not seen being written; it is sampled on disk.
import { historyBytesOf, Retention } from '../../kv/index.ts'
import type { PastSample, RetentionLimits } from '../../kv/index.ts'
import { addWritten, countWritten, writtenAtOrBefore } from '../../kv/revision-gaps.ts'
import type { Change, KvMeta, Revision } from '../../kv/types.ts'
import type { StateStore } from '../ports.ts'

/** Read after a start. A compaction is late by at most this part of the history. */
const SAMPLES = 256
/** One revision; of a larger one its first records. */
const BOUNDS = { recordsMax: 1, bytesMax: 1 }

export class HistoryLimits {
  readonly #limits: RetentionLimits
  readonly #wallMs: () => number
  #retention: Retention

  /** `store`: the present state. `wallMs`: the time of day. */
  constructor(limits: RetentionLimits, store: StateStore, wallMs: () => number) {
    this.#limits = limits
    this.#wallMs = wallMs
    this.#retention = this.#begin(store)
  }

  observe(meta: KvMeta, changes: readonly Change[]): void {
    this.#retention.observe(meta, changes)
  }

  onInstalled(store: StateStore): void {
    this.#retention = this.#begin(store)
  }

  /** The revision to compact at, if a limit has passed. */
  target(): Revision | undefined {
    return this.#retention.compactTarget()
  }

  #begin(store: StateStore): Retention {
    const retention = new Retention(this.#limits, store.meta)
    // A store that fails or closes reports that itself, and is replaced or ends the node.
    sampleHistory(store, this.#wallMs()).then(
      (past) => retention.recall(past),
      () => {},
    )
    return retention
  }
}

/** A revision of the history, with what was written from there to the next one. `atMs`: the time of day at which it was still the latest. */
interface Reading {
  readonly revision: Revision
  readonly bytes: number
  readonly atMs: number | undefined
}

/** Revisions of the present history, oldest first. `wallMs`: the time of day. */
export async function sampleHistory(
  store: Pick<StateStore, 'meta' | 'changesFrom'>,
  wallMs: number,
): Promise<readonly PastSample[]> {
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
    // Compacted meanwhile.
    if (page === undefined) continue
    const ofOne = page.records.reduce((sum, record) => sum + historyBytesOf(record), 0)
    const isEmpty = (page.records[0]?.at.revision ?? Infinity) > next
    const atMs = page.records[0]?.origin?.atMs
    found.push({ revision, bytes: isEmpty ? 0 : ofOne * countWritten(advance, revision, next), atMs })
  }
  const latest = await store.changesFrom(end, BOUNDS)
  const endMs = Math.min(wallMs, latest?.records[0]?.origin?.atMs ?? 0)
  const ages = knownAges(found, endMs, clusterTimeMs)
  const samples: PastSample[] = []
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
 * How long before `endMs` each was the latest, where its time is known; otherwise it counts as old as the next one. A wrong clock must not make the
 * history look old, because that would end it. So no revision is older than those before it, or than the cluster, and a time after `endMs` is unknown.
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
