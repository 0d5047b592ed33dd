// The replicated state machine is a deterministic function from the log to the state, with etcd's data model. It uses
// no clock, random numbers or I/O: time comes from the entries, and everything it reads is prefetched.
import type { EntryBatch } from '../api/log-entries.ts'
import { assert } from '../lib/assert.ts'
import { ZERO_DIGEST } from './digest.ts'
import { EntryExecution } from './execution/entry-execution.ts'
import { CoordinationTables } from './tables/coordination-tables.ts'
import { marksWithoutVersions } from './history/retention-marks.ts'
import type { AppliedId, AwaitedBytes, Execution, KvMeta, KvState, LoadedRow, CoordinationState } from './types.ts'

/** The metadata before the first entry. It is the same on all initial members. */
export function initialMeta(): KvMeta {
  return {
    term: 0,
    index: 0,
    clusterTimeMs: 0,
    revision: 1,
    compactRevision: 0,
    clusterVersion: 1,
    digest: ZERO_DIGEST,
    liveKeys: 0,
    lastToken: 0,
    retained: marksWithoutVersions(0),
  }
}

/**
 * Applies entries strictly in sequence. After a `put`, the KvState must return that change from `pointer` and
 * `latestRecord`, because later commands in the same entry depend on it.
 */
export class KvStateMachine {
  #meta: KvMeta
  readonly #tables: CoordinationTables

  /** `rows` must contain all stored rows of the state. */
  constructor(meta: KvMeta, rows: Iterable<LoadedRow>) {
    this.#meta = meta
    this.#tables = new CoordinationTables(rows)
  }

  /** The metadata after the last applied entry. */
  get meta(): KvMeta {
    return this.#meta
  }

  /** Leases, sessions and locks. The node may read them only between entries. */
  get coordination(): CoordinationState {
    return this.#tables
  }

  /**
   * Starts applying a `normal` entry. A rejected command produces a result, not an exception. An exception means that
   * an invariant is broken, and the node must stop.
   */
  begin(batch: EntryBatch, id: AppliedId, state: KvState, awaitedBytes: AwaitedBytes = () => Infinity): Execution {
    const before = this.#metaAt(id, batch.clusterTimeMs)
    const onFinish = (meta: KvMeta): void => {
      this.#meta = meta
    }
    return new EntryExecution({ batch, before, state, tables: this.#tables, onFinish, awaitedBytes })
  }

  /** Applies a no-op or configuration entry, which only advances the index and the term. */
  applyNonNormal(id: AppliedId): KvMeta {
    this.#meta = this.#metaAt(id, 0)
    return this.#meta
  }

  #metaAt(id: AppliedId, stampMs: number): KvMeta {
    const before = this.#meta
    if (id.index !== before.index + 1) assert(false, `entry ${id.index} cannot follow entry ${before.index}`)
    if (id.term < before.term)
      assert(false, `entry ${id.index} of term ${id.term} cannot follow one of term ${before.term}`)
    // Lists every field, because a spread is slow (docs/internals/architecture.md#per-operation-code).
    return {
      term: id.term,
      index: id.index,
      clusterTimeMs: Math.max(before.clusterTimeMs, stampMs),
      revision: before.revision,
      compactRevision: before.compactRevision,
      clusterVersion: before.clusterVersion,
      digest: before.digest,
      liveKeys: before.liveKeys,
      lastToken: before.lastToken,
      retained: before.retained,
      advance: before.advance,
    }
  }
}
