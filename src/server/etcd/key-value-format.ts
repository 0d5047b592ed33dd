// Encodes a stored entry as an element of `RangeResponse.kvs`, with the same bytes as protobuf.ts.
import { copySpan, type ByteSpan, type EntryFormat } from '../../api/codec/entry-format.ts'
import { varintLength, writeVarint } from '../../lib/bytes.ts'

/** A tag is the field number times 8, plus 2 if a length follows. */
const TAG = { kvs: 0x12, key: 0x0a, createRevision: 0x10, modRevision: 0x18, version: 0x20, value: 0x2a } as const
const NO_VALUE: ByteSpan = { at: 0, end: 0 }

/** Only the value can be a default, which is omitted. */
export const keyValueFormat: EntryFormat = (entry, target, _view, start) => {
  const { bytes, key, value = NO_VALUE, createRevision, modRevision, version } = entry
  const numbers = 3 + varintLength(createRevision) + varintLength(modRevision) + varintLength(version)
  let at = putNumber(target, start, TAG.kvs, lengthOf(key) + numbers + lengthOf(value))
  at = putSpan(target, at, TAG.key, bytes, key)
  at = putNumber(target, at, TAG.createRevision, createRevision)
  at = putNumber(target, at, TAG.modRevision, modRevision)
  at = putNumber(target, at, TAG.version, version)
  return putSpan(target, at, TAG.value, bytes, value)
}

const lengthOf = ({ at, end }: ByteSpan): number => (at === end ? 0 : 1 + varintLength(end - at) + end - at)

function putNumber(target: Buffer, at: number, tag: number, number: number): number {
  target[at] = tag
  return writeVarint(target, at + 1, number)
}

const putSpan = (target: Buffer, at: number, tag: number, source: Buffer, span: ByteSpan): number =>
  span.at === span.end ? at : copySpan(source, span, target, putNumber(target, at, tag, span.end - span.at))
