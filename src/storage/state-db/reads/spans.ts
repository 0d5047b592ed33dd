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

export const isInSpan = ({ from, to }: KeySpan, key: KeyString): boolean => key >= from && key < to

/** A bound may be a slice of a request, which it would keep in memory. */
export const copyOf = (bound: KeyString): KeyString => Buffer.from(bound, 'utf16le').toString('utf16le')

export const overlapOf = (a: KeySpan, b: KeySpan): KeySpan => ({
  from: a.from > b.from ? a.from : b.from,
  to: a.to < b.to ? a.to : b.to,
})

/** The part of `span` that a scan has covered when it has returned `key`. */
export const spanThrough = ({ from, to }: KeySpan, key: KeyString, isReverse: boolean): KeySpan =>
  isReverse ? { from: key, to } : { from, to: `${key}\0` }

/** The part of `span` that a scan covers before it reaches `later`. */
export const spanBefore = (span: KeySpan, later: KeySpan, isReverse: boolean): KeySpan =>
  overlapOf(span, isReverse ? { from: later.to, to: END } : { from: '', to: later.from })

/** The part of `span` that remains when a scan has covered `earlier`. */
export const spanAfter = (span: KeySpan, earlier: KeySpan, isReverse: boolean): KeySpan =>
  spanBefore(span, earlier, !isReverse)
