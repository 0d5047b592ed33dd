// The write-behind table: committed changes that are not yet known to be on disk, in generations. A generation collects whole
// entries and then becomes one batch. There are at most two: one being written and one being filled.
//
// A generation that is on disk is dropped, unless a read started before that: the read may return an older value from disk, and
// is corrected with the generation.
import { assert } from '../../../lib/assert.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { ClusterConfiguration, DigestCheckpoint } from '../../../node/ports.ts'
import type { Change, KeyRecord, KvMeta, Revision, RevisionId } from '../../../kv/types.ts'
import { EncodedChanges } from './encoded-changes.ts'
import type { ChangesPart } from './encoded-changes.ts'
import type { EngineRow } from '../disk/engine.ts'
import { EMPTY_OVERLAY, overlayWith } from './overlay.ts'
import type { Overlay } from './overlay.ts'
import { purgeItemOf, PurgeListWriter } from '../disk/purge-list.ts'
import { RowChanges } from '../disk/rows.ts'
import type { RowChange } from '../disk/rows.ts'
import { ABSENT } from '../format/known-key.ts'
import type { KnownKey } from '../format/known-key.ts'

/** Memory per removal, in addition to its bytes. */
const REMOVAL_BYTES = 32
/** A new generation reuses a buffer of at most this many times the size of the last generation. */
const SPARE_FACTOR_MAX = 4
/** Memory per key in the map of latest changes, measured and rounded up. */
const FOUND_KEY_BYTES = 120

export class Generation {
  readonly number: number
  /** All changes, in order. */
  readonly changes: EncodedChanges
  /** A reader holds a reference to `changes`: the buffer must not be reused. */
  isShared = false
  readonly rows = new RowChanges()
  /** Lists for the later removal of the records that these changes replaced. */
  readonly purgeLists = new PurgeListWriter()
  /** Removals for this batch, except those of pointers. The pointers to the removed records were deleted by an earlier batch. */
  readonly removal: PendingRemoval
  /** Metadata after the last entry; undefined if there is none. */
  meta: KvMeta | undefined
  checkpoints: readonly DigestCheckpoint[] | undefined
  /** The last configuration that an entry of this generation has brought. */
  configuration: ClusterConfiguration | undefined
  /** Removals for the next generation. Their pointers are deleted with this one. */
  readonly nextRemoval = nothingRemoved()
  /** Keys whose pointers are deleted, because their tombstones are not needed. */
  readonly #removed = new Set<KeyString>()
  /**
   * The latest change per key, for the first `#foundCount` changes. Updated on demand, because the cache answers most look-ups.
   */
  readonly #latest = new Map<KeyString, number>()
  #foundCount = 0
  /** Contains the first `#frozenCount` changes. */
  #overlay: Overlay = EMPTY_OVERLAY
  #frozenCount = 0

  /** `changes` must be empty. */
  constructor(number: number, removal: PendingRemoval, changes: EncodedChanges) {
    this.number = number
    this.removal = removal
    this.changes = changes
  }

  get sizeBytes(): number {
    const found = this.#latest.size * FOUND_KEY_BYTES
    return this.changes.sizeBytes + found + this.rows.sizeBytes + this.removal.bytes + this.nextRemoval.bytes
  }

  get isEmpty(): boolean {
    return this.meta === undefined && this.removal.bytes === 0 && this.nextRemoval.bytes === 0
  }

  find(key: KeyString): KnownKey | undefined {
    const change = this.#latestOf(key)
    if (change === undefined) return this.#removed.has(key) ? ABSENT : undefined
    this.isShared = true
    return this.changes.knownKey(change)
  }

  /** Keys whose pointers are deleted. */
  removedKeys(): readonly KeyString[] {
    // Only tombstones on disk are removed, so a change of the key in this generation is newer than its removal.
    return [...this.#removed].filter((key) => this.#latestOf(key) === undefined)
  }

  /** Adds one entry. */
  add({ changes, encoded, rows }: EntryChanges, meta: KvMeta): void {
    this.changes.append(encoded)
    if (encoded.count < changes.length) this.changes.addAll(changes.slice(encoded.count))
    for (const { record } of changes) {
      if (record.predecessor !== undefined) this.changes.replace(record.predecessor)
      this.purgeLists.add(purgeItemOf(record))
    }
    for (const row of rows) this.rows.add(row)
    this.meta = meta
  }

  #latestOf(key: KeyString): number | undefined {
    const { changes } = this
    for (; this.#foundCount < changes.count; this.#foundCount++)
      this.#latest.set(changes.key(this.#foundCount), this.#foundCount)
    return this.#latest.get(key)
  }

  remove({ kept = [], records = [], keys = [], purgedLists = [], progress, sweptBelow }: HistoryRemoval): void {
    const next = this.nextRemoval
    for (const key of keys) this.#removed.add(key)
    for (const row of kept) next.kept.push(row)
    for (const at of records) next.records.push(at)
    for (const last of purgedLists) next.purgedLists.push(last)
    next.progress = progress ?? next.progress
    next.sweptBelow = sweptBelow ?? next.sweptBelow
    const removals = kept.length + records.length + keys.length + purgedLists.length
    const notes = (progress === undefined ? 0 : 1) + (sweptBelow === undefined ? 0 : 1)
    next.bytes += REMOVAL_BYTES * (removals + notes)
    for (const [key, value] of kept) next.bytes += key.length + value.length
  }

  /** The changes so far, sorted by key. Updated only if there are new ones. */
  freeze(): Overlay {
    this.isShared = true
    const { changes } = this
    const changed = new Map<KeyString, KnownKey>()
    for (; this.#frozenCount < changes.count; this.#frozenCount++)
      changed.set(changes.key(this.#frozenCount), changes.knownKey(this.#frozenCount))
    this.#overlay = overlayWith(this.#overlay, changed)
    return this.#overlay
  }
}

interface PendingRemoval {
  readonly kept: EngineRow[]
  readonly records: RevisionId[]
  readonly purgedLists: RevisionId[]
  progress: Revision | undefined
  sweptBelow: Revision | undefined
  bytes: number
}

const nothingRemoved = (): PendingRemoval => ({
  kept: [],
  records: [],
  purgedLists: [],
  progress: undefined,
  sweptBelow: undefined,
  bytes: 0,
})

/** An immutable copy of the table. */
export interface FrozenTable {
  /** Newest first. */
  readonly layers: readonly Overlay[]
  /** All changes that are not known to be on disk, newest part first. Later changes may be added to them. */
  readonly changes: readonly EncodedChanges[]
}

/** The changes of one entry. */
export interface EntryChanges {
  /** In order. */
  readonly changes: readonly Change[]
  /** The first of these changes, usually all, encoded. */
  readonly encoded: EncodedChanges
  /** In order. */
  readonly rows: readonly RowChange[]
}

/** Records, pointers and lists to be removed or moved because they are history. Local to the node, so not part of an entry. */
export interface HistoryRemoval {
  /** Records to be copied to the first database, because their partition will be dropped. */
  readonly kept?: readonly EngineRow[]
  readonly records?: readonly RevisionId[]
  /** Keys whose pointers are deleted. */
  readonly keys?: readonly KeyString[]
  /** Each list is identified by its last change. */
  readonly purgedLists?: readonly RevisionId[]
  /** History below this revision has been removed. */
  readonly progress?: Revision
  /** All values are gone that were forgotten by an order up to this revision. */
  readonly sweptBelow?: Revision
}

export class Table {
  #gathering = new Generation(1, nothingRemoved(), new EncodedChanges())
  #writing: Generation | undefined
  /** Buffer of a written generation, reused by the next one. */
  #spare: EncodedChanges | undefined
  /** On disk, but newer than the start of a read in progress. Oldest first. */
  #retained: Generation[] = []
  /** Number of reads in progress, by the oldest generation that was not on disk when they started. */
  readonly #marks = new Map<number, number>()

  get gathering(): Generation {
    return this.#gathering
  }

  get writing(): Generation | undefined {
    return this.#writing
  }

  get sizeBytes(): number {
    let size = this.#gathering.sizeBytes + (this.#writing?.sizeBytes ?? 0)
    for (const generation of this.#retained) size += generation.sizeBytes
    return size
  }

  /**
   * Finds a key among the changes that are not known to be on disk. With a mark, also among those that were not on disk when the
   * mark was taken: they are newer than the result of a read from that time.
   */
  find(key: KeyString, since = Infinity): KnownKey | undefined {
    const live = this.#gathering.find(key) ?? this.#writing?.find(key)
    if (live !== undefined) return live
    for (let at = this.#retained.length - 1; at >= 0; at--) {
      const generation = this.#retained[at]!
      if (generation.number < since) return undefined
      const known = generation.find(key)
      if (known !== undefined) return known
    }
    return undefined
  }

  /** An immutable copy of all changes that are not known to be on disk. */
  freeze(): FrozenTable {
    const parts = this.#newestFirst().filter(({ changes }) => changes.count > 0)
    return { layers: parts.map((part) => part.freeze()), changes: parts.map(({ changes }) => changes) }
  }

  /** The record of one change, unless it is known to be on disk. */
  recordAt(at: RevisionId): KeyRecord | undefined {
    return this.#gathering.changes.find(at) ?? this.#writing?.changes.find(at)
  }

  /** All changes from revision `from` on that are not known to be on disk, in order. */
  recordsFrom(from: Revision): readonly ChangesPart[] {
    const start = { revision: from, sub: 0 }
    const parts = this.#newestFirst().reverse()
    for (const part of parts) part.isShared = true
    return parts.map(({ changes }) => ({ changes, from: changes.lowerBound(start), to: changes.count }))
  }

  /** Adds one entry. */
  commit(entry: EntryChanges, meta: KvMeta): void {
    this.#gathering.add(entry, meta)
  }

  remove(removal: HistoryRemoval): void {
    this.#gathering.remove(removal)
  }

  /** Closes the current generation, which becomes the next batch, and starts a new one. */
  cut(): Generation {
    assert(this.#writing === undefined, 'a second generation was cut while one is being written')
    const generation = this.#gathering
    this.#writing = generation
    this.#gathering = new Generation(
      generation.number + 1,
      generation.nextRemoval,
      this.#changesLike(generation.changes),
    )
    return generation
  }

  /** The batch is on disk. */
  written(): void {
    const generation = this.#writing
    assert(generation !== undefined, 'no generation is being written')
    this.#writing = undefined
    if (this.#oldestMark() <= generation.number) this.#retained.push(generation)
    else this.#forget(generation)
  }

  /** Call at the start of a read from disk. All later commits are kept until {@link release}. */
  mark(): number {
    const mark = (this.#writing ?? this.#gathering).number
    this.#marks.set(mark, (this.#marks.get(mark) ?? 0) + 1)
    return mark
  }

  release(mark: number): void {
    const count = this.#marks.get(mark)
    assert(count !== undefined, `the mark ${mark} was released twice`)
    if (count > 1) this.#marks.set(mark, count - 1)
    else this.#marks.delete(mark)
    if (this.#retained.length === 0) return
    const oldest = this.#oldestMark()
    while (this.#retained.length > 0 && this.#retained[0]!.number < oldest) this.#forget(this.#retained.shift()!)
  }

  /** Generations that are not known to be on disk. */
  #newestFirst(): Generation[] {
    return this.#writing === undefined ? [this.#gathering] : [this.#gathering, this.#writing]
  }

  #forget(generation: Generation): void {
    if (!generation.isShared) this.#spare = generation.changes
  }

  /** An empty list with room for about as many changes. */
  #changesLike(before: EncodedChanges): EncodedChanges {
    const spare = this.#spare
    if (spare === undefined) return new EncodedChanges(before)
    this.#spare = undefined
    spare.clear(SPARE_FACTOR_MAX * before.encodedBytes)
    return spare
  }

  #oldestMark(): number {
    let oldest = Infinity
    for (const mark of this.#marks.keys()) oldest = Math.min(oldest, mark)
    return oldest
  }
}
