// Holds the reads and writes of the entry being applied. Apply is synchronous, so its reads are prefetched and held
// here until the commit, because the cache might evict them. Later commands in the entry see its writes immediately;
// all other readers see them after the commit.
import { singleKeyOf } from '../../api/ranges.ts'
import { assert } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { KeyChange, KeyPointer, KeyRecord, KvMeta, RangeRead, ReadSet, StateRow } from '../../kv/types.ts'
import type { Cache } from './cache/cache.ts'
import { EncodedChanges } from './table/encoded-changes.ts'
import type { KeyReader } from './reads/key-reader.ts'
import { isRevisionBefore, isRowKey } from './format/keys.ts'
import { EMPTY_OVERLAY, overlayWith } from './table/overlay.ts'
import type { Overlay } from './table/overlay.ts'
import type { OpenViews } from './reads/open-views.ts'
import type { PinnedState } from './reads/pinned-state.ts'
import { isFullyLoaded } from './format/known-key.ts'
import type { KnownKey } from './format/known-key.ts'
import type { RowChange } from './disk/rows.ts'
import type { EntryChanges, WriteBehindTable } from './table/table.ts'

/** Buffers up to this size are reused for the next entry. */
const KEPT_BYTES_MAX = 2 * 1024 * 1024
/**
 * Changes are encoded as they are staged, which spreads the work over the steps of a long entry. This stops once the
 * entry's values exceed this size. The write-behind table then encodes the remaining changes directly, which avoids a
 * second copy of large values.
 */
const ENCODED_VALUE_BYTES_MAX = 2 * 1024 * 1024
/** A range scan yields to the event loop after this many keys. */
const KEYS_PER_TURN = 512

export interface StagingOptions {
  readonly table: WriteBehindTable
  readonly cache: Cache
  readonly keys: KeyReader
  /** Pins the committed state with the staged changes layered over it. */
  readonly pin: (staged: Overlay) => PinnedState
  readonly views: OpenViews
  readonly onReadEnded: () => void
}

export class Staging implements EntryChanges {
  readonly #options: StagingOptions
  changes: KeyChange[] = []
  readonly encoded = new EncodedChanges()
  rows: RowChange[] = []
  #valueBytes = 0
  /**
   * The keys visible to the entry's commands: those that were prefetched, and those it has written. Written keys always
   * have their record.
   */
  #known = new Map<KeyString, KnownKey>()
  #ranges = new Map<RangeRead, readonly KeyString[]>()

  constructor(options: StagingOptions) {
    this.#options = options
  }

  pointer(key: KeyString): KeyPointer | undefined {
    return this.#fetched(key).pointer
  }

  latestRecord(key: KeyString): KeyRecord | undefined {
    const known = this.#fetched(key)
    assert(isFullyLoaded(known), 'apply asked for a record that was not fetched')
    return known.record
  }

  keysOf(read: RangeRead): readonly KeyString[] {
    const keys = this.#ranges.get(read)
    assert(keys !== undefined, 'apply asked for a range that was not fetched')
    return keys
  }

  put(change: KeyChange): void {
    const { pointer } = change
    const { at } = change.record
    // This runs for every put, so assertion messages are built only on failure.
    if (pointer.at.revision !== at.revision || pointer.at.sub !== at.sub)
      assert(false, `a pointer at revision ${pointer.at.revision} came with a record of revision ${at.revision}`)
    const last = this.changes.at(-1)?.record.at
    if (last !== undefined && !isRevisionBefore(last, at))
      assert(false, `change ${at.revision}/${at.sub} came after change ${last.revision}/${last.sub}`)
    if (change.record.predecessor === undefined)
      this.#options.views.noteNewHistory(at, this.#known.get(change.record.key)?.pointer)
    this.#known.set(change.record.key, change)
    this.changes.push(change)
    this.#valueBytes += change.record.value?.length ?? 0
    if (this.#valueBytes <= ENCODED_VALUE_BYTES_MAX) this.encoded.add(change)
  }

  putRow(row: StateRow, value: Uint8Array | undefined, isNew: boolean): void {
    assert(isRowKey(row.key), 'a row outside the keyspaces of rows')
    this.rows.push({ row, value, isNew })
  }

  /** Moves the entry's changes into the table and updates the cache. */
  commit(meta: KvMeta): void {
    const { table, cache, views } = this.#options
    const { changes, encoded } = this
    const committed = table.active.changes
    const first = committed.count
    table.commit(this, meta)
    for (let nth = 0; nth < changes.length; nth++) {
      const { record } = changes[nth]!
      cache.set(record.key, committed.keyBytes(first + nth))
      views.counts.note(record)
    }
    this.#known = new Map()
    this.changes = []
    this.#valueBytes = 0
    encoded.clear(KEPT_BYTES_MAX)
    this.rows = []
    this.#ranges = new Map()
  }

  /** Returns whether the whole read set is in memory. If so, it is held until the commit. */
  isKnown({ pointers, records, ranges }: ReadSet): boolean {
    return (
      pointers.every((key) => this.#hold(key, this.#inMemory(key))) &&
      records.every((key) => this.#hold(key, this.#loadedInMemory(key))) &&
      ranges.every((read) => this.#resolveSingle(read))
    )
  }

  /** Fetches the read set. The same engine call also caches the keys in `ahead`, which later entries need. */
  async fetch({ pointers, records, ranges }: ReadSet, ahead: readonly KeyString[] = []): Promise<void> {
    const { table, keys, onReadEnded } = this.#options
    const mark = table.mark()
    try {
      // The lookups start together, so that one engine call fetches all missing pointers and a second one fetches the
      // records.
      const [known, whole] = await Promise.all([keys.lookUp(pointers), keys.whole(records), keys.lookUp(ahead)])
      for (const [index, key] of pointers.entries()) this.#pin(mark, key, known[index]!)
      for (const [index, key] of records.entries()) this.#pin(mark, key, whole[index]!)
    } finally {
      table.release(mark)
      onReadEnded()
    }
    for (const read of ranges) if (!this.#resolveSingle(read)) await this.#fetchRange(read)
  }

  /** Resolves a single-key range without a scan if the key is in memory. */
  #resolveSingle(read: RangeRead): boolean {
    const key = singleKeyOf(read.range)
    if (key === undefined) return false
    const known = read.wantsRecords ? this.#loadedInMemory(key) : this.#inMemory(key)
    if (known === undefined) return false
    this.#hold(key, known)
    const isListed = read.keysMax > 0 && isLive(known)
    this.#ranges.set(read, isListed ? [key] : [])
    return true
  }

  /** Apply waits for this scan, so nothing is staged or committed during it. */
  async #fetchRange(read: RangeRead): Promise<void> {
    const state = this.#options.pin(overlayWith(EMPTY_OVERLAY, this.#changed()))
    const found = await this.#walk(state, read)
    if (read.wantsRecords) await this.#attachRecords(state, found)
    for (const [key, known] of found) this.#known.set(key, known)
    this.#ranges.set(read, [...found.keys()])
  }

  async #walk(state: PinnedState, { range, reverse, keysMax }: RangeRead): Promise<Map<KeyString, KnownKey>> {
    const found = new Map<KeyString, KnownKey>()
    const scan = state.scan(range, reverse)
    while (found.size < keysMax) {
      const keys = await scan.next(Math.min(KEYS_PER_TURN, keysMax - found.size))
      if (keys.length === 0) break
      for (const { key, known } of keys) if (isLive(known)) found.set(key, this.#loadedInMemory(key) ?? known)
    }
    return found
  }

  async #attachRecords(state: PinnedState, found: Map<KeyString, KnownKey>): Promise<void> {
    const lacking = [...found].filter(([, known]) => !isFullyLoaded(known))
    const locations = lacking.map(([key, known]) => ({ key, at: known.pointer!.at, record: undefined }))
    const records = await state.records(locations)
    for (const [nth, [key, { pointer }]] of lacking.entries()) found.set(key, { pointer, record: records[nth] })
  }

  /** The entry's changes so far. */
  #changed(): Map<KeyString, KnownKey> {
    const changed = new Map<KeyString, KnownKey>()
    for (const { record } of this.changes) changed.set(record.key, this.#fetched(record.key))
    return changed
  }

  /**
   * Holds a key until the commit. Otherwise it could leave memory before apply reads it, because the table drops
   * written batches and the cache evicts keys.
   */
  #hold(key: KeyString, known: KnownKey | undefined): boolean {
    if (known === undefined) return false
    this.#known.set(key, known)
    return true
  }

  /**
   * Holds a fetched key. A held record is kept even if a later step asks only for the pointer, because nothing is
   * committed in between.
   */
  #pin(mark: number, key: KeyString, known: KnownKey): void {
    const held = this.#known.get(key)
    if (held === undefined || !isFullyLoaded(held)) this.#known.set(key, this.#options.table.find(key, mark) ?? known)
  }

  /**
   * Looks up a key in memory. A staged or held key takes precedence, because nothing newer can have been committed
   * since it was stored.
   */
  #inMemory(key: KeyString): KnownKey | undefined {
    return this.#known.get(key) ?? this.#options.keys.known(key, false)
  }

  #loadedInMemory(key: KeyString): KnownKey | undefined {
    const held = this.#known.get(key)
    const known = held !== undefined && isFullyLoaded(held) ? held : this.#options.keys.known(key, true)
    return known !== undefined && isFullyLoaded(known) ? known : undefined
  }

  #fetched(key: KeyString): KnownKey {
    const known = this.#known.get(key)
    assert(known !== undefined, 'apply asked for a key that was not fetched')
    return known
  }
}

const isLive = ({ pointer }: KnownKey): boolean => pointer !== undefined && !pointer.isTombstone
