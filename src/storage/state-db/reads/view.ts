// A read-only view of the state, for listings and historical reads. It covers all revisions that were readable when it
// was opened, regardless of later compactions. A page is read in two steps: first the locations of its records, from
// the pointers, and then as many records as fit.
import { ALL_KEYS, afterPrefix, isInRange } from '../../../api/ranges.ts'
import type { KeyRange } from '../../../api/commands.ts'
import { assert } from '../../../lib/assert.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { Purges } from '../../../kv/history/purges.ts'
import type { KeyRecord, KvMeta, Revision } from '../../../kv/types.ts'
import type {
  ChangedKeysPage,
  ChangedKeysQuery,
  ChangesPage,
  ChangesQuery,
  ListItem,
  ListPage,
  ListQuery,
  StateView,
} from '../../../node/ports.ts'
import { StateClosedError } from '../format/errors.ts'
import { changedKeys } from './changed-keys.ts'
import { rangeHistory } from './range-history.ts'
import type { CountScan } from './key-counts.ts'
import type { KeyScan, ScannedKey } from './key-scan.ts'
import { retainedRecord } from './retained-versions.ts'
import type { OpenViews } from './open-views.ts'
import { type ScanThrottle, ThrottledScan } from './scan-throttle.ts'
import type { PinnedState, RecordLocation } from './pinned-state.ts'

/** Keys scanned per step of a listing. */
const KEYS_PER_TURN = 128
/** Keys scanned per step of a count or a search, which read few records or none. */
const KEYS_PER_COUNT = 256
/** Extra keys to request for a page, because some may be tombstones. Each tombstone found adds another. */
const KEYS_SPARE = 16

/** A search page examines at most this many keys, which takes about 30 ms. */
const KEYS_SEARCHED = 16_384

type PageSlot =
  | ({ readonly kind: 'record' } & RecordLocation)
  | { readonly kind: 'prefix'; readonly prefix: KeyString }
  /** The search reached its limit after this key. */
  | { readonly kind: 'end'; readonly key: KeyString }

export class PinnedView implements StateView {
  readonly purges: Purges
  readonly revision: Revision
  readonly compactRevision: Revision
  readonly forgottenBelow: Revision
  readonly #liveKeys: number
  /** The version of the range counts when the view was opened. */
  readonly #countsVersion: number
  readonly #state: PinnedState
  readonly #views: OpenViews
  readonly #throttledScan: ThrottledScan
  readonly #calls = new Set<Promise<unknown>>()
  #closing: Promise<void> | undefined

  constructor(state: PinnedState, meta: KvMeta, scanThrottle: ScanThrottle, views: OpenViews, purges: Purges) {
    this.purges = purges
    this.#state = state
    this.#views = views
    this.revision = meta.revision
    this.compactRevision = meta.compactRevision
    this.forgottenBelow = meta.retained.forgottenBelow
    this.#liveKeys = meta.liveKeys
    this.#countsVersion = views.counts.version
    this.#throttledScan = new ThrottledScan(scanThrottle)
    views.add(this)
  }

  get missesRecreatedKeys(): boolean {
    return this.#views.shadowed.isFull
  }

  get(key: KeyString, revision: Revision): Promise<KeyRecord | undefined> {
    return this.#call(revision, async () => {
      const known = await this.#state.find(key)
      if (known === undefined) return undefined
      const [slot] = await this.#state.locationsAt([{ key, known }], revision)
      if (slot === undefined) return undefined
      const [record] = await this.#state.records([slot])
      return record
    })
  }

  kept(key: KeyString, revision: Revision): Promise<KeyRecord | undefined> {
    return this.#call(this.revision, () => retainedRecord(this.#state, this, key, revision))
  }

  list(query: ListQuery): Promise<ListPage> {
    assert(query.itemsMax >= 1, `a page of ${query.itemsMax} items`)
    assert(query.separator?.text !== '', 'an empty separator')
    return this.#call(query.revision, async () => {
      const { range, reverse, revision, matches, separator } = query
      const newScan = (): KeyScan => this.#state.scan(range, reverse, revision)
      if (matches !== undefined) return await this.#pageOf(query, await this.#matching(query, matches, newScan()))
      const last = this.#views.takeScan(this)
      const isNext =
        last?.rest === range &&
        last.query.reverse === reverse &&
        last.query.revision === revision &&
        separator === undefined
      const scan = isNext ? last.scan : newScan()
      const seen: ScannedKey[] = []
      const page = await this.#pageOf(query, await this.#slots(query, scan, seen))
      const { rest } = page
      if (rest !== undefined && separator === undefined) {
        scan.unread(seen.filter(({ key }) => isInRange(rest, key)))
        this.#views.keepScan(this, { rest, query, scan })
      }
      return page
    })
  }

  count(range: KeyRange, revision: Revision, beforeStep?: () => void): Promise<number> {
    return this.#call(revision, async () => {
      if (revision === this.revision && range.from === ALL_KEYS.from && range.to === undefined) return this.#liveKeys
      const { counts } = this.#views
      // Cached counts are valid only for the current revision.
      if (revision !== this.revision || counts.version !== this.#countsVersion)
        return await this.#scanned(range, revision, beforeStep)
      const { known, gaps } = counts.of(range)
      const countScan = counts.countScan()
      try {
        let count = known
        for (const gap of gaps) count += await this.#scanned(gap, revision, beforeStep, countScan)
        return count
      } finally {
        countScan.end()
      }
    })
  }

  changes(query: ChangesQuery): Promise<ChangesPage | undefined> {
    const source = { state: this.#state, reach: this, throttledScan: this.#throttledScan, cursors: this.#views.cursors }
    return this.#call(this.revision, () => rangeHistory(source, query))
  }

  changedKeys(query: ChangedKeysQuery): Promise<ChangedKeysPage> {
    return this.#call(this.revision, () => changedKeys(this.#state, query, this.#throttledScan))
  }

  /** Waits for in-flight calls, then allows the history that this view needed to be removed. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    while (this.#calls.size > 0) await Promise.allSettled(this.#calls)
    this.#views.remove(this)
  }

  /**
   * Returns the page's items in order, plus the first item of the next page, if any. Without a separator, appends
   * the scanned keys that exist at the revision to `seen`.
   */
  async #slots(query: ListQuery, scan: KeyScan, seen: ScannedKey[]): Promise<readonly PageSlot[]> {
    const { itemsMax, revision, reverse, keysOnly, separator } = query
    const slots: PageSlot[] = []
    let rolledUp: KeyString | undefined
    let absent = 0
    while (slots.length <= itemsMax) {
      const keysWanted = Math.min(KEYS_PER_TURN, itemsMax + KEYS_SPARE + absent - slots.length)
      const keys = await this.#throttledScan.turn(() => scan.next(keysWanted))
      if (keys.length === 0) break
      const locations = await this.#locationsAt(keys, revision, keysOnly)
      if (separator === undefined) seen.push(...keys.filter((_key, nth) => locations[nth] !== undefined))
      for (const slot of locations) {
        if (slot === undefined) absent++
        if (slot === undefined || (rolledUp !== undefined && slot.key.startsWith(rolledUp))) continue
        const prefix = separator && prefixOf(slot.key, separator)
        // The fields are listed explicitly, because a spread is slow.
        const { key, at, record, weight } = slot
        if (prefix === undefined) slots.push({ kind: 'record', key, at, record, weight })
        else slots.push({ kind: 'prefix', prefix })
        rolledUp = prefix
        if (slots.length > itemsMax) return slots
      }
      // Seek past a common prefix if it covers at least half of this step's keys. A prefix with fewer keys is likely to
      // end soon anyway.
      if (rolledUp === undefined || !isHalfBelow(keys, rolledUp)) continue
      const bound = reverse ? rolledUp : afterPrefix(rolledUp)
      if (bound === undefined) break
      scan.seek(bound)
    }
    return slots
  }

  /** Like `#slots`, but returns only keys that match. */
  async #matching(
    { itemsMax, revision, keysOnly, separator }: ListQuery,
    matches: (key: KeyString) => boolean,
    scan: KeyScan,
  ): Promise<readonly PageSlot[]> {
    assert(separator === undefined, 'a search cannot use a separator')
    const slots: PageSlot[] = []
    for (let searched = 0; ;) {
      const { found, count, last } = await this.#throttledScan.turn(() => scan.search(KEYS_PER_COUNT, matches))
      if (count === 0) return slots
      for (const slot of await this.#locationsAt(found, revision, keysOnly))
        if (slot !== undefined) slots.push({ kind: 'record', ...slot })
      searched += count
      if (slots.length > itemsMax) return slots
      if (searched >= KEYS_SEARCHED) return [...slots, { kind: 'end', key: last }]
    }
  }

  /** Builds a page from the items that fit, and loads their records. */
  async #pageOf({ range, reverse, itemsMax, bytesMax }: ListQuery, slots: readonly PageSlot[]): Promise<ListPage> {
    const wanted = slots.slice(0, itemsMax).filter((slot) => slot.kind === 'record')
    const items: ListItem[] = []
    let records: readonly KeyRecord[] = []
    let recordsBefore = 0
    let nth = 0
    let bytes = 0
    for (const slot of slots) {
      if (items.length === itemsMax || slot.kind === 'end') return { items, rest: restFrom(slot, range, reverse) }
      let item: ListItem
      if (slot.kind === 'prefix') item = slot
      else {
        if (nth === recordsBefore + records.length) {
          this.#assertOpen()
          const from = nth
          records = await this.#throttledScan.turn(() => this.#state.nextRecords(wanted, from))
          recordsBefore = from
        }
        item = { kind: 'record', record: records[nth++ - recordsBefore]! }
      }
      bytes += sizeOf(item)
      if (items.length > 0 && bytes > bytesMax) return { items, rest: restFrom(slot, range, reverse) }
      items.push(item)
    }
    return { items, rest: undefined }
  }

  /** Counts the keys of a range by scanning them, and reports its progress to `countScan`. */
  async #scanned(range: KeyRange, revision: Revision, beforeStep?: () => void, countScan?: CountScan): Promise<number> {
    let { from } = range
    // Each step has its own scan, so that a waiting count holds no names.
    const step = async (): Promise<{ found: number; last: KeyString | undefined }> => {
      beforeStep?.()
      const keys = await this.#state.scan({ from, to: range.to }, false, revision).next(KEYS_PER_COUNT)
      return { found: await this.#countAt(keys, revision), last: keys.at(-1)?.key }
    }
    countScan?.begin(range.from)
    for (let count = 0; ;) {
      const { found, last } = await this.#views.countSteps.run(step)
      if (this.missesRecreatedKeys) countScan?.end()
      if (last === undefined) {
        countScan?.finish(range.to)
        return count
      }
      countScan?.pass(last, found)
      from = `${last}\0`
      count += found
    }
  }

  /**
   * Counts the keys that existed at `revision`. Keys that have not changed since are counted from their pointers,
   * without allocating memory per key.
   */
  async #countAt(keys: readonly ScannedKey[], revision: Revision): Promise<number> {
    this.#assertOpen()
    let count = 0
    const changed: ScannedKey[] = []
    for (const found of keys) {
      const pointer = found.known.pointer!
      if (pointer.at.revision > revision) changed.push(found)
      else if (!pointer.isTombstone) count++
    }
    if (changed.length === 0) return count
    const slots = await this.#locationsAt(changed, revision)
    return count + slots.filter((slot) => slot !== undefined).length
  }

  async #locationsAt(
    keys: readonly ScannedKey[],
    revision: Revision,
    keysOnly = false,
  ): Promise<readonly (RecordLocation | undefined)[]> {
    this.#assertOpen()
    return await this.#state.locationsAt(keys, revision, keysOnly)
  }

  async #call<T>(revision: Revision, work: () => Promise<T>): Promise<T> {
    this.#assertOpen()
    assert(
      revision >= this.compactRevision && revision <= this.revision,
      `revision ${revision} was requested from a view of revisions ${this.compactRevision} to ${this.revision}`,
    )
    const running = work()
    this.#calls.add(running)
    try {
      return await running
    } finally {
      this.#calls.delete(running)
    }
  }

  #assertOpen(): void {
    if (this.#closing !== undefined) throw new StateClosedError()
  }
}

function prefixOf(key: KeyString, { text, offset }: { text: KeyString; offset: number }): KeyString | undefined {
  const at = key.indexOf(text, offset)
  return at === -1 ? undefined : key.slice(0, at + text.length)
}

const isHalfBelow = (keys: readonly ScannedKey[], prefix: KeyString): boolean =>
  keys.at(-1)!.key.startsWith(prefix) && keys[keys.length >>> 1]!.key.startsWith(prefix)

/** Returns the range that remains when `slot` is the next item. */
function restFrom(slot: PageSlot, { from, to }: KeyRange, reverse: boolean): KeyRange {
  if (slot.kind === 'end') return reverse ? { from, to: slot.key } : { from: `${slot.key}\0`, to }
  if (slot.kind === 'record') return reverse ? { from, to: `${slot.key}\0` } : { from: slot.key, to }
  const { prefix } = slot
  if (!reverse) return { from: prefix > from ? prefix : from, to }
  const end = afterPrefix(prefix)
  return { from, to: end === undefined || (to !== undefined && to < end) ? to : end }
}

const sizeOf = (item: ListItem): number =>
  item.kind === 'prefix' ? item.prefix.length : item.record.key.length + (item.record.value?.length ?? 0)
