// Reads the pages of a range from a pinned state, for listings, streams and the initial entries of watches.
import type { KeyRange } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { isEmptyRange, rangeOfKey, rangeOfPrefix, restOfRange } from '../../api/ranges.ts'
import type { Revision } from '../../kv/types.ts'
import { assert } from '../../lib/assert.ts'
import type { ListedItem, ListRequest } from '../facade.ts'
import type { ListItem, ListPage, ListQuery, StateView } from '../ports.ts'
import { ExpiryFilter } from './expiry-filter.ts'
import { withoutPurged } from './purged.ts'
import type { RevisionPin } from './revision-pin.ts'

type Shape = Pick<ListRequest, 'range' | 'reverse' | 'keysOnly' | 'separator' | 'matches'>

type Bounds = Pick<ListQuery, 'itemsMax' | 'bytesMax' | 'isDue' | 'format'>

/** Reads a range in pages of bounded size. A page is empty only if `matches` or expiry has removed all of its keys. */
export class RangePager {
  readonly #state: RevisionPin
  readonly #shape: Shape
  readonly #bounds: Bounds
  readonly #filter: ExpiryFilter
  #rest: KeyRange | undefined

  constructor(state: RevisionPin, shape: Shape, bounds: Bounds, filter = new ExpiryFilter()) {
    this.#state = state
    this.#shape = shape
    this.#bounds = bounds
    this.#filter = filter
    this.#rest = shape.range
  }

  /** Returns a function that rewinds to the current position. */
  mark(): () => void {
    const [rest, rewindFilter] = [this.#rest, this.#filter.mark()]
    return () => {
      this.#rest = rest
      rewindFilter()
    }
  }

  async next(): Promise<readonly ListedItem[] | undefined> {
    while (this.#rest !== undefined) {
      const range = this.#rest
      const page = await this.#state.use((view) => pageOf(view, this.#shape, range, this.#state.revision, this.#bounds))
      this.#rest = page.rest
      if (page.items.length > 0 || this.#shape.matches !== undefined) return await this.#filter.apply(page.items)
    }
    return undefined
  }
}

/** Keys that are read at a time to replace the expired ones of a page. */
const REFILL_ITEMS = 256

/**
 * Reads one page of a listing. Later keys replace those that have expired, until the page is full or `isOver` returns
 * true for the number of its items.
 */
export async function readPage(
  state: RevisionPin,
  shape: Shape,
  bounds: Bounds,
  filter: ExpiryFilter,
  isOver: (count: number) => boolean,
): Promise<{ readonly items: readonly ListedItem[]; readonly rest: KeyRange | undefined }> {
  const readFirst = bounds.itemsMax > WIRE_LIMITS.pageEntriesMax ? largePageOf : pageOf
  const first = await state.use((view) => readFirst(view, shape, shape.range, state.revision, bounds))
  const items = await filter.apply(first.items)
  let { rest } = first
  if (items.length === first.items.length) return { items, rest }
  let count = items.reduce((sum, item) => sum + countOf(item), 0)
  let bytes = items.reduce((sum, item) => sum + bytesOf(item), count * ITEM_OVERHEAD_BYTES)
  // Without a format, each item is one key, so the page can end at any of them.
  const refill = { ...bounds, itemsMax: REFILL_ITEMS, format: undefined }
  while (rest !== undefined && !isOver(count)) {
    const range = rest
    const part = await state.use((view) => pageOf(view, shape, range, state.revision, refill))
    for (const item of await filter.apply(part.items)) {
      bytes += bytesOf(item) + ITEM_OVERHEAD_BYTES
      if (count === bounds.itemsMax || (count > 0 && bytes > bounds.bytesMax))
        return { items, rest: restOfRange(range, keysOf(item), shape.reverse) }
      items.push(item)
      count++
    }
    rest = part.rest
    if (count === bounds.itemsMax) break
  }
  return { items, rest }
}

function keysOf(item: ListedItem): KeyRange {
  assert(item.kind !== 'encoded', 'a page without a format has encoded entries')
  return item.kind === 'entry' ? rangeOfKey(item.entry.key) : rangeOfPrefix(item.prefix)
}

const countOf = (item: ListItem | ListedItem): number => (item.kind === 'encoded' ? item.count : 1)

async function pageOf(
  view: StateView,
  { reverse, keysOnly, separator, matches }: Shape,
  range: KeyRange,
  revision: Revision,
  bounds: Bounds,
): Promise<ListPage> {
  if (isEmptyRange(range)) return { items: [], rest: undefined }
  const page = await view.list({ range, revision, reverse, keysOnly, separator, matches, ...bounds })
  return withoutPurged(view.purges, page, keysOnly === true)
}

/**
 * Joins ordinary pages while they are full. Each gets only the bytes that the earlier ones have left, counting their
 * overhead too, so the result needs no more memory than the largest ordinary page.
 */
const largePageOf: typeof pageOf = async (view, shape, range, revision, bounds) => {
  const items: ListItem[] = []
  let { itemsMax: itemsLeft, bytesMax: bytesLeft } = bounds
  let rest: KeyRange | undefined = range
  do {
    const itemsMax = Math.min(itemsLeft, WIRE_LIMITS.pageEntriesMax)
    const part = await pageOf(view, shape, rest, revision, { ...bounds, itemsMax, bytesMax: bytesLeft })
    const count = part.items.reduce((sum, item) => sum + countOf(item), 0)
    bytesLeft -= part.items.reduce((sum, item) => sum + bytesOf(item), count * ITEM_OVERHEAD_BYTES)
    // An ordinary page returns its first item even if that does not fit.
    if (items.length > 0 && part.items.length === 1 && bytesLeft < 0) break
    items.push(...part.items)
    rest = part.rest
    if (count < itemsMax) break
    itemsLeft -= count
  } while (rest !== undefined && itemsLeft > 0 && bytesLeft > 0 && bounds.isDue?.() !== true)
  // A purge may have been applied since the first part was read.
  return withoutPurged(view.purges, { items, rest }, shape.keysOnly === true)
}

/** The memory of an entry apart from its data, in the node or in the client that decodes it. */
const ITEM_OVERHEAD_BYTES = 256

function bytesOf(item: ListItem | ListedItem): number {
  if (item.kind === 'prefix') return item.prefix.length
  if (item.kind === 'encoded') return item.bytes.length
  const { key, value, contentType, origin } = item.kind === 'entry' ? item.entry : item.record
  const metadataBytes = origin === undefined ? 0 : Buffer.byteLength(origin.client + origin.note)
  return key.length + (value?.length ?? 0) + contentType.length + metadataBytes
}
