// Removes the values discarded by an explicit compaction, such as a secret written by mistake. Retained versions can be
// arbitrarily old, so the sweep scans all records below the compaction's revision and deletes those that no read can
// need. It does not rely on references to a record, so it also finds a version that was just evicted. Repeating it
// after a crash deletes the same records.
import { isRetainedDeletion, decodeVersions } from '../../../kv/history/retained-versions.ts'
import { compareIds } from '../../../kv/history/skip-list.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord, KvMeta, Revision, RevisionId } from '../../../kv/types.ts'
import { scanRows, type StateEngine } from '../disk/engine.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { recordKey } from '../format/keys.ts'
import { decodeRecord } from '../format/record-codec.ts'
import type { OpenViews } from '../reads/open-views.ts'
import type { StateReader } from '../reads/state-reader.ts'
import type { HistoryRemoval } from '../table/table.ts'
import { removePointers, type WalkOptions } from './history-walk.ts'

const RECORDS_PER_SLICE = 128
/**
 * Removals are passed to the write-behind table whenever this many records have accumulated, and at the end of the
 * sweep.
 */
const RECORDS_PER_PORTION = 4_096

export interface SweepOptions extends Pick<WalkOptions, 'table' | 'keys'> {
  readonly engine: StateEngine
  readonly limiter: EngineLimiter
  readonly where: string
  readonly views: OpenViews
  /** Returns the metadata as of the last committed entry. */
  readonly meta: () => KvMeta
  readonly state: StateReader
  /** The highest revision in a completed batch. */
  readonly persistedRevision: () => Revision
  readonly remove: (removal: HistoryRemoval) => void
}

export class VersionSweep {
  readonly #options: SweepOptions
  /** The revision of the last explicit compaction that has been swept. */
  #sweptBelow: Revision

  constructor(options: SweepOptions, sweptBelow: Revision) {
    this.#options = options
    this.#sweptBelow = sweptBelow
  }

  get isRequested(): boolean {
    const { weighedFrom, forgottenBelow } = this.#options.meta().retained
    return weighedFrom > 0 && forgottenBelow > this.#sweptBelow
  }

  /** True if an explicit compaction is pending, all affected values are on disk, and no open view can read them. */
  get isDue(): boolean {
    const { meta, views, persistedRevision } = this.#options
    const { forgottenBelow } = meta().retained
    return this.isRequested && persistedRevision() >= forgottenBelow && views.oldestRetained >= forgottenBelow
  }

  /**
   * Processes one slice per iteration. History removal must not run concurrently, because the sweep needs the history
   * to find the value that was current at the compact revision.
   */
  async *slices(): AsyncGenerator<void> {
    const { engine, limiter, where, meta, remove } = this.#options
    const { compactRevision, retained } = meta()
    const { forgottenBelow } = retained
    const range = { gte: recordKey({ revision: 0, sub: 0 }), lt: recordKey({ revision: forgottenBelow, sub: 0 }) }
    let forgotten: RevisionId[] = []
    for await (const rows of scanRows(engine, limiter, range, RECORDS_PER_SLICE)) {
      const records = rows.map(([key, stored]) => decodeStored(where, key, stored, decodeRecord))
      await removePointers(this.#options, records.filter(isRetainedDeletion))
      for (const at of await this.#forgottenOf(records, compactRevision, forgottenBelow)) forgotten.push(at)
      if (forgotten.length >= RECORDS_PER_PORTION) {
        remove({ records: forgotten })
        forgotten = []
      }
      yield
    }
    remove({ records: forgotten, sweptBelow: forgottenBelow })
    this.#sweptBelow = forgottenBelow
  }

  async #forgottenOf(
    records: readonly KeyRecord[],
    compactRevision: Revision,
    forgottenBelow: Revision,
  ): Promise<readonly RevisionId[]> {
    const { state } = this.#options
    // Tombstones that are not retained are left to history removal.
    const values = records.filter((record) => record.value !== undefined || isRetainedDeletion(record))
    const known = await state.findAll(values.map(({ key }) => key))
    const scanned = values.flatMap(({ key }, nth) => (known[nth] === undefined ? [] : [{ key, known: known[nth] }]))
    const current = new Map<KeyString, RevisionId>()
    for (const location of await state.locationsAt(scanned, compactRevision))
      if (location !== undefined) current.set(location.key, location.at)
    const forgotten: RevisionId[] = []
    for (const [nth, { key, at }] of values.entries()) {
      const isHere = (location: RevisionId | undefined): boolean =>
        location !== undefined && compareIds(location, at) === 0
      const retained = decodeVersions(known[nth]?.pointer?.retained)
      const isKept = retained.some((value) => value.end > forgottenBelow && isHere(value.at))
      if (!isKept && !isHere(current.get(key))) forgotten.push(at)
    }
    return forgotten
  }
}
