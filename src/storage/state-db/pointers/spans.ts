// Key ranges with an explicit upper bound, and the operations that let a scan treat both directions alike.
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyString } from '../../../lib/bytes.ts'

/** The keys from `from` up to, but not including, `to`. */
export interface KeySpan {
  readonly from: KeyString
  readonly to: KeyString
}

/** Sorts after every key, because the code units of a key are bytes. */
export const END = '\u0100'

export const spanOf = ({ from, to }: KeyRange): KeySpan => ({ from, to: to ?? END })

export const rangeOfSpan = ({ from, to }: KeySpan): KeyRange => ({ from, to: to === END ? undefined : to })

export const isEmptySpan = ({ from, to }: KeySpan): boolean => from >= to

export const overlapOf = (a: KeySpan, b: KeySpan): KeySpan => ({
  from: a.from > b.from ? a.from : b.from,
  to: a.to < b.to ? a.to : b.to,
})

/** The part of `span` that a scan has covered when it has returned `key`. */
export const spanThrough = ({ from, to }: KeySpan, key: KeyString, isReverse: boolean): KeySpan =>
  isReverse ? { from: key, to } : { from, to: `${key}\0` }
