// The results that are stored for retries may take 256 MiB, so only small ones stay in memory. The *resident part* of a
// row is its encoding with every large result replaced by an empty one. Apply reads the row itself when it needs such a
// result, which happens only for a retry or a purge.
//
// Resident parts are kept as strings. A small Buffer takes more memory, and keeps a whole slab of the pool alive.
import { ByteReader, ByteWriter, EMPTY_BYTES } from '../../lib/bytes.ts'
import { decodeIdempotency, encodeIdempotency, IDEMPOTENCY_PREFIX, RESULTS_PREFIX, type RowWriter } from './rows.ts'
import type { RowKey } from '../types.ts'

export const RESIDENT_RESULT_BYTES_MAX = 128

/** Returns the replacement for an encoded result, or undefined to keep it. */
export type ResultFilter = (encoded: Uint8Array) => Uint8Array | undefined

/** An encoded result, or the key of the row that contains it. */
export type StoredResult = Uint8Array | RowKey

/** A row with stored results, as a purge sees it. */
export interface ResultRow {
  /** The key of the row, if it must be prefetched before `replace`. */
  readonly wanted: RowKey | undefined
  readonly sizeBytes: number
  replace(filter: ResultFilter, writer: RowWriter): void
}

const omitLarge: ResultFilter = (encoded) => (encoded.length > RESIDENT_RESULT_BYTES_MAX ? EMPTY_BYTES : undefined)

/** Returns `value` itself if the row has no large result. */
export function residentPartOf(key: RowKey, value: Uint8Array): Uint8Array {
  if (value.length <= RESIDENT_RESULT_BYTES_MAX) return value
  if (key.startsWith(RESULTS_PREFIX)) return filterPage(value, omitLarge) ?? value
  return key.startsWith(IDEMPOTENCY_PREFIX) ? (filterIdempotency(value, omitLarge) ?? value) : value
}

/** Replaces results in the row of a page. Returns undefined if the filter keeps them all. */
export function filterPage(value: Uint8Array, filter: ResultFilter): Uint8Array | undefined {
  const writer = new ByteWriter()
  let isChanged = false
  for (const reader = new ByteReader(value); reader.remaining > 0;) {
    const sequence = reader.varint()
    const stored = reader.bytes(reader.varint())
    const result = filter(stored) ?? stored
    isChanged ||= result !== stored
    writer.varint(sequence).varint(result.length).bytes(result)
  }
  return isChanged ? writer.finish() : undefined
}

/** Replaces the result in the row of an idempotency key. Returns undefined if the filter keeps it. */
export function filterIdempotency(value: Uint8Array, filter: ResultFilter): Uint8Array | undefined {
  const fields = decodeIdempotency(value)
  const result = filter(fields.result)
  return result && encodeIdempotency({ ...fields, result })
}

export const toResident = ({ buffer, byteOffset, length }: Uint8Array): string =>
  Buffer.from(buffer, byteOffset, length).toString('latin1')

export const fromResident = (resident: string): Buffer => Buffer.from(resident, 'latin1')
