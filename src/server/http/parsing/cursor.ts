// A cursor is an opaque token for the next page of a listing. It contains the listing's revision, the remaining range,
// and a hash of the parameters, which must be the same for every page. cursor-signer.ts protects it against changes.
import type { KeyRange } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { ByteReader, ByteWriter, DecodeError, fromBase64url } from '../../../lib/bytes.ts'
import { Hasher64 } from '../../../lib/hash.ts'

/** The parameters that must be identical for all pages. The limit may vary. */
export interface ListingParameters {
  readonly range: KeyRange
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly separator: string | undefined
  readonly contains?: string | undefined
  readonly revision: number | undefined
}

export interface ListingCursor {
  readonly revision: number
  readonly rest: KeyRange
}

const VERSION = 1

/** Maximum length of a range bound. The successor of a maximum-length key is one byte longer than the key. */
const BOUND_BYTES_MAX = WIRE_LIMITS.keyBytesMax + 1

export const invalidCursor = (): QuorateError =>
  new QuorateError('BAD_PARAMETER', 'Invalid cursor: use the cursor of the previous page.')

/**
 * Layout: version, revision, a flag for whether the range is bounded, the length and bytes of both bounds, and the
 * hash.
 */
export function encodeCursor({ revision, rest }: ListingCursor, parameters: ListingParameters): string {
  const writer = new ByteWriter()
    .uint8(VERSION)
    .varint(revision)
    .uint8(rest.to === undefined ? 0 : 1)
  for (const bound of [rest.from, rest.to ?? '']) writer.varint(bound.length).latin1(bound)
  const { hi, lo } = hashOf(parameters)
  return writer.int32(hi).int32(lo).finish().toString('base64url')
}

export function decodeCursor(text: string, parameters: ListingParameters): ListingCursor {
  const bytes = fromBase64url(text)
  if (bytes === undefined) throw invalidCursor()
  const { cursor, hi, lo } = read(bytes)
  const { rest } = cursor
  const hash = hashOf(parameters)
  if (hash.hi !== hi || hash.lo !== lo)
    throw new QuorateError(
      'BAD_PARAMETER',
      'The cursor belongs to a listing with different parameters; use the same parameters as for the first page.',
    )
  const { range } = parameters
  const isInside = rest.from >= range.from && (range.to === undefined || (rest.to !== undefined && rest.to <= range.to))
  if (!isInside || (parameters.revision !== undefined && parameters.revision !== cursor.revision)) throw invalidCursor()
  return cursor
}

function read(bytes: Buffer): { cursor: ListingCursor; hi: number; lo: number } {
  try {
    const reader = new ByteReader(bytes)
    const version = reader.uint8()
    const revision = reader.varint()
    const hasEnd = reader.uint8()
    const from = bound(reader)
    const to = bound(reader)
    const hi = reader.int32()
    const lo = reader.int32()
    reader.end()
    if (version !== VERSION || hasEnd > 1 || (hasEnd === 0) !== (to === '')) throw new DecodeError('not canonical')
    return { cursor: { revision, rest: { from, to: hasEnd === 1 ? to : undefined } }, hi, lo }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw invalidCursor()
  }
}

function bound(reader: ByteReader): string {
  const length = reader.varint()
  if (length > BOUND_BYTES_MAX) throw new DecodeError('a bound is longer than a key')
  return reader.latin1(length)
}

function hashOf(parameters: ListingParameters): { hi: number; lo: number } {
  const { range, reverse, keysOnly, separator, contains, revision } = parameters
  const hasher = new Hasher64()
    .latin1(range.from)
    .number(range.to === undefined ? 0 : 1)
    .latin1(range.to ?? '')
    .number((reverse ? 1 : 0) + (keysOnly ? 2 : 0) + (separator === undefined ? 0 : 4))
    .latin1(separator ?? '')
    .number(revision ?? -1)
  return (contains === undefined ? hasher : hasher.latin1(contains)).finish()
}
