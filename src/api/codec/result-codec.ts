// Encodes results (../FORMAT.md) for session storage and for batch responses. The encoding is canonical.
import { assert } from '../../lib/assert.ts'
import { ByteReader, ByteWriter, DecodeError, varintLength } from '../../lib/bytes.ts'
import type { CommandResult, KeyEntry } from '../command-results.ts'
import * as e from './primitives.ts'
import { decodeAny, encodeAny, RESULTS, type AnyResult } from './result-table.ts'

export function encodeResult(result: CommandResult): Buffer {
  assert(result.kind !== 'replayed' || result.result.kind !== 'replayed', 'a replayed result cannot be replayed')
  if (isPlainPut(result)) return encodePlainPut(new ByteWriter(plainPutLength(result)), result).finish()
  const writer = new ByteWriter(64)
  encodeAny(writer, result)
  return writer.finish()
}

/**
 * Whether the encoding of a result is longer than `bytesMax`. A transaction can return the same values many times, so
 * the encoding may be thousands of times larger than the result in memory. The result is therefore encoded only if its
 * keys and values fit into `bytesMax`.
 */
export const isResultLongerThan = (result: CommandResult, bytesMax: number): boolean =>
  entryBytesOf(result) > bytesMax || encodeResult(result).length > bytesMax

/** A lower bound on the encoded length: the total size of the keys and values in the result. */
function entryBytesOf(result: AnyResult): number {
  if (result.kind === 'txn') return result.results.reduce((sum, inner) => sum + entryBytesOf(inner), 0)
  if (result.kind === 'range') return result.entries.reduce((sum, entry) => sum + bytesOf(entry), 0)
  return 'previous' in result && result.previous !== undefined ? bytesOf(result.previous) : 0
}

const bytesOf = ({ key, value }: KeyEntry): number => key.length + value.length

/** Appends the result, prefixed with its length. */
export function appendResult(writer: ByteWriter, result: CommandResult): void {
  if (isPlainPut(result)) encodePlainPut(writer.varint(plainPutLength(result)), result)
  else e.encodeBytes(writer, encodeResult(result))
}

export function decodeResult(bytes: Uint8Array): CommandResult {
  const reader = new ByteReader(bytes)
  const result = decodeResultIn(reader, bytes.length)
  reader.end()
  return result
}

/** Decodes a result of exactly `length` bytes. */
export function decodeResultIn(reader: ByteReader, length: number): CommandResult {
  const end = reader.offset + length
  const result = decodeAny(reader, 0)
  if (reader.offset !== end) throw new DecodeError(bytesMismatch(end - reader.offset))
  if (result.kind === 'range') throw new DecodeError('a range is not the result of a command')
  return result
}

const bytesMismatch = (left: number): string =>
  left > 0 ? `${left} bytes too many` : `truncated: ${-left} bytes of a result are missing`

// Nearly all results are puts without a previous entry. They have a hand-written encoder, because their length is known
// in advance.

type PlainPut = CommandResult & { kind: 'put' }

const isPlainPut = (result: CommandResult): result is PlainPut => result.kind === 'put' && result.previous === undefined

const plainPutLength = ({ revision }: PlainPut): number => 2 + varintLength(revision)

const encodePlainPut = (writer: ByteWriter, { isCreated, revision }: PlainPut): ByteWriter =>
  writer
    .uint8(RESULTS.put.number)
    .uint8(isCreated ? 1 : 0)
    .varint(e.natural(revision, 'a revision'))
