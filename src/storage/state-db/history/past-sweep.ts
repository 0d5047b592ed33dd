// Removes values that a compaction by order has forgotten, such as a secret that was written by mistake. Pasts may have them from any time, so this goes
// through all records below the order's revision, and deletes those that no read can need. It does not ask who named them: a value that has just left a
// past is found as well. A repetition after a crash deletes the same ones.
import { isRetainedDeletion, valuesOf } from '../../../kv/past.ts'
import { compareIds } from '../../../kv/skip-list.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord, KvMeta, Revision, RevisionId } from '../../../kv/types.ts'
import { scanRows } from '../disk/engine.ts'
import type { StateEngine } from '../disk/engine.ts'
import type { CallGate } from '../disk/call-gate.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { recordKey } from '../format/keys.ts'
import { decodeRecord } from '../format/record-codec.ts'
import type { OpenViews } from '../reads/open-views.ts'
import type { PinnedState } from '../reads/pinned-state.ts'
import type { HistoryRemoval } from '../table/table.ts'
import { removePointers } from './history-walk.ts'
import type { WalkOptions } from './history-walk.ts'

const RECORDS_PER_SLICE = 128
/** Removals are handed to the table in portions of this many records, and at the end. */
const RECORDS_PER_PORTION = 4_096

export interface SweepOptions extends Pick<WalkOptions, 'table' | 'keys'> {
  readonly engine: StateEngine
  readonly gate: CallGate
  readonly where: string
  readonly views: OpenViews
  /** As of the last committed entry. */
  readonly meta: () => KvMeta
  /** The state as of the last committed entry. */
  readonly pin: () => PinnedState
  /** The highest revision in a completed batch. */
  readonly persistedRevision: () => Revision
  readonly remove: (removal: HistoryRemoval) => void
}

export class PastSweep {
  readonly #options: SweepOptions
  /** The revision of the last order that was carried out. */
  #sweptBelow: Revision

  constructor(options: SweepOptions, sweptBelow: Revision) {
    this.#options = options
    this.#sweptBelow = sweptBelow
  }

  /** There is an order, all values that it may forget are on disk, and no view may still read them. */
  get isDue(): boolean {
    const { meta, views, persistedRevision } = this.#options
    const { weighedFrom, forgottenBelow } = meta().past
    const isOrdered = weighedFrom > 0 && forgottenBelow > this.#sweptBelow
    return isOrdered && persistedRevision() >= forgottenBelow && views.oldestPast >= forgottenBelow
  }

  /** Works one slice per iteration. No history may be removed meanwhile: it tells what was current at the compact revision. */
  async *slices(): AsyncGenerator<void> {
    const { engine, gate, where, meta, remove } = this.#options
    const { compactRevision, past } = meta()
    const { forgottenBelow } = past
    const range = { gte: recordKey({ revision: 0, sub: 0 }), lt: recordKey({ revision: forgottenBelow, sub: 0 }) }
    let forgotten: RevisionId[] = []
    for await (const rows of scanRows(engine, gate, range, RECORDS_PER_SLICE)) {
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
    const state = this.#options.pin()
    // Other tombstones are removed with the history.
    const values = records.filter((record) => record.value !== undefined || isRetainedDeletion(record))
    const known = await state.findAll(values.map(({ key }) => key))
    const scanned = values.flatMap(({ key }, nth) => (known[nth] === undefined ? [] : [{ key, known: known[nth] }]))
    const current = new Map<KeyString, RevisionId>()
    for (const place of await state.placesAt(scanned, compactRevision))
      if (place !== undefined) current.set(place.key, place.at)
    const forgotten: RevisionId[] = []
    for (const [nth, { key, at }] of values.entries()) {
      const isHere = (place: RevisionId | undefined): boolean => place !== undefined && compareIds(place, at) === 0
      const past = valuesOf(known[nth]?.pointer?.past)
      const isKept = past.some((value) => value.end > forgottenBelow && isHere(value.at))
      if (!isKept && !isHere(current.get(key))) forgotten.push(at)
    }
    return forgotten
  }
}
