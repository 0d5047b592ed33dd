// Reads a page of records in ascending order from the range cache. It scans what is not cached, and then offers those
// parts to the cache.
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord } from '../../../kv/types.ts'
import type { ListPage, ListQuery } from '../../../node/ports.ts'
import type { ScannedKey } from './key-scan.ts'
import type { PageReader, PageSlot, RecordSlot } from './page-reader.ts'
import { mayBeWorthStoring, type Fill, type RangeCache, type RangePart } from './range-cache.ts'
import { isEmptySpan, isInSpan, overlapOf, rangeOfSpan, spanOf } from './spans.ts'

/** The last scan covers the rest of the page, because one scan is cheaper than many between small blocks. */
const SCANS_MAX = 4

/** Whether the range cache serves this kind of listing. */
export const isCacheable = ({ reverse, keysOnly, separator, matches }: ListQuery): boolean =>
  !reverse && keysOnly !== true && separator === undefined && matches === undefined

/** The state of `reader` must have been pinned after the last commit. */
export async function cachedPage(ranges: RangeCache, reader: PageReader, query: ListQuery): Promise<ListPage> {
  const { revision } = query
  const fill = ranges.beginFill(spanOf(query.range), revision)
  const noteChanged = (keys: readonly ScannedKey[]): void => {
    if (fill === undefined) return
    for (const { key, known } of keys) if (known.pointer!.at.revision > revision) ranges.noteInFill(fill, key)
  }
  try {
    const { slots, parts } = await readParts(ranges, reader, query, noteChanged)
    const page = await reader.pageOf(query, slots)
    if (fill !== undefined) offer(ranges, fill, parts, page)
    return page
  } finally {
    if (fill !== undefined) ranges.endFill(fill)
  }
}

/** Returns the page's items in order, plus at least the first item of the next page or an `end`, if any. */
async function readParts(
  ranges: RangeCache,
  reader: PageReader,
  query: ListQuery,
  onFound: (keys: readonly ScannedKey[]) => void,
): Promise<{ readonly slots: readonly PageSlot[]; readonly parts: readonly RangePart[] }> {
  const { revision, itemsMax } = query
  const parts: RangePart[] = []
  let slots: readonly PageSlot[] = []
  let scans = 0
  for (let rest = spanOf(query.range); !isEmptySpan(rest) && slots.length <= itemsMax;) {
    const itemsLeft = itemsMax - slots.length
    const next = ranges.nextPart(rest, revision, itemsLeft + 1)
    const part = next.records === undefined && ++scans === SCANS_MAX ? { ...next, span: rest } : next
    const { span, records, loose } = part
    if (records === undefined) {
      const scan = reader.state.scan(rangeOfSpan(span), false, revision)
      slots = slots.concat(await reader.slots({ ...query, itemsMax: itemsLeft }, scan, onFound))
    } else slots = slots.concat(merged(records, await lookUp(reader, loose, query, onFound)))
    parts.push(part)
    if (slots.at(-1)?.kind === 'end') break
    rest = { from: span.to, to: rest.to }
  }
  return { slots, parts }
}

async function lookUp(
  reader: PageReader,
  names: readonly KeyString[],
  { revision }: ListQuery,
  onFound: (keys: readonly ScannedKey[]) => void,
): Promise<readonly RecordSlot[]> {
  if (names.length === 0) return []
  const found = await reader.state.findAllAt(names, revision)
  const keys = names.flatMap((key, nth) => (found[nth] === undefined ? [] : [{ key, known: found[nth] }]))
  onFound(keys)
  const locations = await reader.locationsAt(keys, revision)
  const existing = locations.filter((location) => location !== undefined)
  return existing.map(({ key, at, record, weight }) => ({ kind: 'record', key, at, record, weight }))
}

/** Merges two lists that are in key order and have no key in common. */
function merged(records: readonly KeyRecord[], others: readonly RecordSlot[]): readonly RecordSlot[] {
  const slots: RecordSlot[] = []
  let next = 0
  for (const record of records) {
    while (next < others.length && others[next]!.key < record.key) slots.push(others[next++]!)
    slots.push({ kind: 'record', key: record.key, at: record.at, record, weight: undefined })
  }
  return slots.concat(others.slice(next))
}

function offer(ranges: RangeCache, fill: Fill, parts: readonly RangePart[], { items, rest }: ListPage): void {
  const listed = { from: fill.span.from, to: rest?.from ?? fill.span.to }
  for (const part of parts) {
    if (!mayBeWorthStoring(part)) continue
    const span = overlapOf(part.span, listed)
    const records: KeyRecord[] = []
    for (const item of items) if (item.kind === 'record' && isInSpan(span, item.record.key)) records.push(item.record)
    ranges.store(fill, { ...part, span }, records)
  }
}
