// Half-open key ranges in byte order. A range without `to` is unbounded.
import type { KeyString } from '../lib/bytes.ts'
import type { KeyRange } from './commands.ts'

/** The range of all keys. Keys are never empty, so the empty string sorts before all of them. */
export const ALL_KEYS: KeyRange = { from: '', to: undefined }

export const rangeOfKey = (key: KeyString): KeyRange => ({ from: key, to: `${key}\0` })

/** The range of all keys with this prefix. The empty prefix matches every key. */
export function rangeOfPrefix(prefix: KeyString): KeyRange {
  return { from: prefix, to: afterPrefix(prefix) }
}

/** The keys that have the prefix and lie within the bounds. If there can be none, `to` does not sort after `from`. */
export function rangeWithin(prefix: KeyString, from: KeyString = '', to?: KeyString): KeyRange {
  const end = afterPrefix(prefix)
  return { from: from > prefix ? from : prefix, to: to !== undefined && (end === undefined || to < end) ? to : end }
}

/** The smallest key that sorts after all keys with this prefix. Undefined if there is none, as for 0xff 0xff. */
export function afterPrefix(prefix: KeyString): KeyString | undefined {
  for (let last = prefix.length - 1; last >= 0; last--) {
    const unit = prefix.charCodeAt(last)
    if (unit < 0xff) return prefix.slice(0, last) + String.fromCharCode(unit + 1)
  }
  return undefined
}

export const isInRange = (range: KeyRange, key: KeyString): boolean =>
  key >= range.from && (range.to === undefined || key < range.to)

export const isAllKeys = (range: KeyRange): boolean => range.from === '' && range.to === undefined

export const isEmptyRange = (range: KeyRange): boolean => range.to !== undefined && range.to <= range.from

/** Returns the key if the range can contain only that key, otherwise undefined. */
export function singleKeyOf(range: KeyRange): KeyString | undefined {
  return range.from !== '' && range.to === `${range.from}\0` ? range.from : undefined
}

export const rangesOverlap = (a: KeyRange, b: KeyRange): boolean =>
  (a.to === undefined || b.from < a.to) && (b.to === undefined || a.from < b.to)

/** How a change affects the number of keys in a range. A creation has version 1, and a deletion has version 0. */
export function growthOf(range: KeyRange, change: { readonly key: KeyString; readonly version: number }): number {
  if (change.version > 1 || !isInRange(range, change.key)) return 0
  return change.version === 1 ? 1 : -1
}

/** No key sorts before a single zero byte. */
export const coversAllKeys = ({ from, to }: KeyRange): boolean => from <= '\0' && to === undefined

/** What remains of a listing's range when the keys of `next` come next. */
export function restOfRange({ from, to }: KeyRange, next: KeyRange, reverse: boolean): KeyRange {
  if (!reverse) return { from: next.from > from ? next.from : from, to }
  return { from, to: next.to === undefined || (to !== undefined && to < next.to) ? to : next.to }
}
