// One pass over the changes in a revision range below the compact revision. The purge lists name the record that each
// change replaced, and the walk removes those records. It also removes tombstones, together with their pointers if the
// key has no later change.
//
// Nothing is deleted in a partition that will be dropped. Its live records are copied to the first database instead,
// where they are deleted individually once they become obsolete. Removals are written with the next batches of the
// write-behind table, and the last of them stores the progress; after a crash, the pass is repeated with the same
// result. Removals are grouped into few batches, because LevelDB compacts a file that contains a few deletions with all
// the data between them.
import type { KeyString } from '../../../lib/bytes.ts'
import { writtenAtOrAfter } from '../../../kv/history/revision-gaps.ts'
import type { KvMeta, Revision, RevisionId } from '../../../kv/types.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import { ChangeOrder } from '../table/change-order.ts'
import { corruptionAt } from '../format/decode-stored.ts'
import type { EngineRow, StateEngine } from '../disk/engine.ts'
import type { KeyReader } from '../reads/key-reader.ts'
import { purgeListKey, purgeListsFrom, recordKey, revisionOfKey } from '../format/keys.ts'
import { CHANGES_PER_LIST, readPurgeList, type PurgeItem } from '../disk/purge-list.ts'
import { isSameChange } from '../format/known-key.ts'
import { decode } from '../disk/stored-state.ts'
import type { HistoryRemoval, WriteBehindTable } from '../table/table.ts'

/** The number of purge lists read per slice. Each list covers up to 128 changes, usually from one batch. */
const LISTS_PER_SLICE = { min: 4, max: 128 }
/**
 * A slice visits this many changes for each one that was committed since the previous slice. Shorter pauses are not
 * enough on a saturated node, which commits thousands of changes while a slice waits for one read. The number is above
 * two, because a survey is repeated. It is below the rate that the pauses aim for (history-remover.ts), so that slices
 * shrink again when pauses are enough.
 */
const VISITS_PER_CHANGE_MIN = 4
/**
 * The sizes of records are unknown, so a slice copies more of them only while they turn out to be small. It exceeds the
 * usual number only to copy one record for each change that was committed since the previous slice.
 */
const RECORDS_PER_SLICE = { min: 4, usual: 32, max: 512 }
/**
 * Removals are passed to the write-behind table whenever this many records or copied bytes have accumulated, and at the
 * end of the walk.
 */
const RECORDS_PER_PORTION = 4_096
const COPIED_BYTES_PER_PORTION = 512 * 1024

export interface WalkOptions {
  readonly engine: StateEngine
  /** The location of the state, for use in messages. */
  readonly where: string
  readonly limiter: EngineLimiter
  readonly table: WriteBehindTable
  readonly keys: KeyReader
  readonly remove: (removal: HistoryRemoval) => void
  /** Returns the metadata as of the last committed entry. */
  readonly meta: () => KvMeta
  /** Returns a counter of committed changes. Only differences are meaningful. */
  readonly changesMade: () => number
}

export interface WalkBounds {
  readonly from: Revision
  /** The end of the range (exclusive). */
  readonly end: Revision
  /**
   * True if the range is an entire partition with its own database, which will be dropped. Otherwise records are
   * deleted individually.
   */
  readonly isDropped: boolean
}

export interface Tombstone {
  readonly key: KeyString
  readonly at: RevisionId
}

export class HistoryWalk {
  readonly #options: WalkOptions
  readonly #bounds: WalkBounds
  /** The changes in the partition being dropped, with a flag for those that have been replaced. */
  readonly #dropped = new ChangeOrder()
  readonly #purgedLists: RevisionId[] = []
  /** Records to be deleted individually. */
  readonly #records: RevisionId[] = []
  #at: RevisionId
  /**
   * The next expected revision. Every revision that was not skipped has a change, so a gap means a missing purge list,
   * which would cause live records to be dropped.
   */
  #expected: Revision
  /** The counter of committed changes at the previous slice. */
  #changesSeen: number

  constructor(options: WalkOptions, bounds: WalkBounds) {
    this.#options = options
    this.#bounds = bounds
    this.#at = { revision: bounds.from, sub: 0 }
    this.#expected = bounds.from
    this.#changesSeen = options.changesMade()
  }

  /** Processes one slice per iteration and yields its number of changes. */
  async *slices(): AsyncGenerator<number> {
    const { from, end, isDropped } = this.#bounds
    const { remove } = this.#options
    while (this.#at.revision < end) {
      const lists = await this.#lists()
      if (lists.length === 0) break
      const tombstones: Tombstone[] = []
      let changes = 0
      for (const items of lists) {
        // A revision may span two batches, so a list can be read by two walks.
        const within = items.filter(({ at }) => at.revision >= from && at.revision < end)
        for (const item of within) this.#visit(item, tombstones)
        changes += within.length
        const last = items.at(-1)!.at
        if (last.revision < end) this.#purgedLists.push(last)
        this.#at = { revision: last.revision, sub: last.sub + 1 }
      }
      await removePointers(this.#options, tombstones)
      if (this.#records.length >= RECORDS_PER_PORTION) remove({ records: this.#records.splice(0) })
      // A repeated walk needs no list whose records are deleted, unless it has to find the live ones.
      if (!isDropped && this.#purgedLists.length >= RECORDS_PER_PORTION)
        remove({ records: this.#records.splice(0), purgedLists: this.#purgedLists.splice(0) })
      yield changes
    }
    if (isDropped) yield* this.#keep()
    remove({ records: this.#records, purgedLists: this.#purgedLists, progress: end })
  }

  /** Returns the number of changes committed since the previous call. */
  #takeNewChanges(): number {
    const seen = this.#changesSeen
    this.#changesSeen = this.#options.changesMade()
    return this.#changesSeen - seen
  }

  /** Reads the next purge lists. */
  async #lists(): Promise<readonly (readonly PurgeItem[])[]> {
    const { engine, limiter, where } = this.#options
    const wanted = Math.ceil((VISITS_PER_CHANGE_MIN * this.#takeNewChanges()) / CHANGES_PER_LIST)
    const count = Math.min(Math.max(LISTS_PER_SLICE.min, wanted), LISTS_PER_SLICE.max)
    const rows = await limiter.run(() => engine.rows(purgeListsFrom(this.#at), count))
    return rows.map(([key, stored]) => decode(where, key, stored, readPurgeList))
  }

  #visit({ at, replaced, left = [], tombstoneOf }: PurgeItem, tombstones: Tombstone[]): void {
    if (this.#bounds.isDropped) {
      this.#checkRevision(at.revision)
      this.#dropped.add(at)
    }
    if (replaced !== undefined) this.#removeRecord(replaced)
    for (const id of left) this.#removeRecord(id)
    if (tombstoneOf === undefined) return
    this.#removeRecord(at)
    tombstones.push({ key: tombstoneOf, at })
  }

  #removeRecord(record: RevisionId): void {
    const { isDropped, from } = this.#bounds
    if (isDropped && record.revision >= from) this.#dropped.replace(record)
    else this.#records.push(record)
  }

  #checkRevision(revision: Revision): void {
    if (revision > this.#expected && revision > writtenAtOrAfter(this.#options.meta().advance, this.#expected)) {
      const key = purgeListKey({ revision: this.#expected, sub: 0 })
      throw corruptionAt(this.#options.where, key, `the purge lists up to revision ${revision} are missing`)
    }
    this.#expected = revision + 1
  }

  /** Copies the records that were not replaced into the first database. */
  async *#keep(): AsyncGenerator<number> {
    const { engine, limiter, where, remove, meta } = this.#options
    const { weighedFrom, forgottenBelow } = meta().retained
    // Below this revision, an explicit compaction may have removed records (version-sweep.ts).
    const sweptBelow = weighedFrom === 0 ? 0 : forgottenBelow
    const dropped = this.#dropped
    this.#checkRevision(this.#bounds.end)
    const kept: EngineRow[] = []
    let bytes = 0
    let keysMax = RECORDS_PER_SLICE.min
    for (let next = 0; next < dropped.count;) {
      const first = next
      const keys: Buffer[] = []
      for (; next < dropped.count && keys.length < keysMax; next++)
        if (!dropped.isReplaced(next)) keys.push(recordKey(dropped.at(next)))
      const stored = await limiter.run(() => engine.getMany(keys))
      const readBytes = stored.reduce((sum, value) => sum + (value?.length ?? 0), 0)
      const wanted = Math.min(Math.max(RECORDS_PER_SLICE.usual, this.#takeNewChanges()), RECORDS_PER_SLICE.max)
      keysMax = readBytes > COPIED_BYTES_PER_PORTION ? RECORDS_PER_SLICE.min : Math.min(2 * keysMax, wanted)
      for (const [nth, key] of keys.entries()) {
        const value = stored[nth]
        if (value === undefined && revisionOfKey(key) < sweptBelow) continue
        if (value === undefined) throw corruptionAt(where, key, 'a record that is not replaced is missing')
        kept.push([key, value])
        bytes += key.length + value.length
      }
      if (bytes >= COPIED_BYTES_PER_PORTION) {
        remove({ kept: kept.splice(0) })
        bytes = 0
      }
      yield next - first
    }
    remove({ kept })
  }
}

/** Removes the pointers to tombstones, except for keys that have changed since. */
export async function removePointers(
  { table, keys, remove }: Pick<WalkOptions, 'table' | 'keys' | 'remove'>,
  tombstones: readonly Tombstone[],
): Promise<void> {
  if (tombstones.length === 0) return
  const mark = table.mark()
  try {
    const pointers = await keys.pointers(tombstones.map(({ key }) => key))
    // There is no await from here on, so no commit can happen between the check and the removal.
    const gone = tombstones.filter(({ key, at }, index) => {
      const newer = table.find(key, mark)
      const pointer = newer === undefined ? pointers[index] : newer.pointer
      return pointer !== undefined && isSameChange(pointer.at, at)
    })
    remove({ keys: gone.map(({ key }) => key) })
  } finally {
    table.release(mark)
  }
}
