// Lets a front end encode the entries of a listing from their stored bytes, so that no object is created per key.

/** A part of a `StoredEntry`'s bytes. It is empty if the entry lacks that field. */
export interface ByteSpan {
  readonly at: number
  readonly end: number
}

/** An entry without a lease. It is valid only during the call that receives it. */
export interface StoredEntry {
  readonly bytes: Buffer
  readonly key: ByteSpan
  /** Undefined in a listing of keys only. */
  readonly value: ByteSpan | undefined
  /** ASCII. */
  readonly contentType: ByteSpan
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** Undefined if the change has no metadata, and in a listing of keys only. The texts are UTF-8. */
  readonly origin:
    | { readonly atMs: number; readonly account: ByteSpan; readonly client: ByteSpan; readonly note: ByteSpan }
    | undefined
}

/** The target of an `EntryFormat` has room for this many bytes, plus twice those of the entry's spans. */
export const ENTRY_FRAME_BYTES_MAX = 320
/** An `EntryFormat` returns this for an entry that it wants as an object instead. */
export const NOT_ENCODED = -1

/** Writes an entry at an offset, and returns the offset of its end. `view` covers the same bytes as `target`. */
export type EntryFormat = (entry: StoredEntry, target: Buffer, view: DataView, at: number) => number

/** Consecutive entries in the format that the request has given. */
export interface EncodedEntries {
  readonly kind: 'encoded'
  readonly count: number
  readonly bytes: Uint8Array
}

/** Up to this length, a loop is faster than the native function. */
const LOOPED_BYTES_MAX = 40

/** Returns the offset of the end. */
export function copySpan(source: Buffer, { at, end }: ByteSpan, target: Buffer, start: number): number {
  const length = end - at
  if (length > LOOPED_BYTES_MAX) source.copy(target, start, at, end)
  else for (let nth = 0; nth < length; nth++) target[start + nth] = source[at + nth]!
  return start + length
}
