// Parses entries, keys and values from JSON, where they appear as text if they are valid UTF-8 and as base64url
// otherwise. The parsers return undefined for invalid input.
import { isCount, type JsonObject } from '../../lib/objects.ts'
import { fromBase64url, ownBytes } from '../../lib/bytes.ts'
import { Entry, OCTET_STREAM } from './entry.ts'
import type { Key } from './keys.ts'

/** True for a timestamp string. */
export const isTime = (value: unknown): value is string => typeof value === 'string' && !Number.isNaN(Date.parse(value))

export const isStringArray = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((text) => typeof text === 'string')

/**
 * Parses an entry. `key` overrides the key in the document, which is otherwise required. With `keysOnly`, the value is
 * optional.
 */
export function entryOfJson(entry: JsonObject, key?: Key, options: { keysOnly?: boolean } = {}): Entry | undefined {
  const { modRevision, createRevision, version, contentType = OCTET_STREAM, lease, ttlMs } = entry
  const name = key ?? keyOfJson(entry)
  const value = valueOfJson(entry) ?? (options.keysOnly === true ? new Uint8Array(0) : undefined)
  if (name === undefined || value === undefined) return undefined
  if (!isCount(modRevision) || !isCount(createRevision) || !isCount(version)) return undefined
  if (typeof contentType !== 'string' || (lease !== undefined && typeof lease !== 'string')) return undefined
  if (ttlMs !== undefined && !isCount(ttlMs)) return undefined
  // Entries written before cluster version 5 have no time, author or note.
  const modifiedAt = dateOf(entry['modifiedAt'])
  return new Entry({
    key: name,
    value,
    contentType,
    revision: modRevision,
    createRevision,
    version,
    lease,
    ttlMs,
    modifiedAt,
    modifiedBy: modifiedAt && (textOf(entry['account']) ?? textOf(entry['client'])),
    note: modifiedAt && textOf(entry['note']),
  })
}

function dateOf(time: unknown): Date | undefined {
  const atMs = typeof time === 'string' ? Date.parse(time) : NaN
  return Number.isNaN(atMs) ? undefined : new Date(atMs)
}

const textOf = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined)

export function keyOfJson({ key, key64 }: JsonObject): Key | undefined {
  if (typeof key === 'string') return key
  const bytes = typeof key64 === 'string' ? fromBase64url(key64) : undefined
  return bytes && ownBytes(bytes)
}

/** For a value that is returned outside an `Entry`, which makes its own copy. */
export function ownValueOfJson(document: JsonObject): Uint8Array | undefined {
  const value = valueOfJson(document)
  return value && ownBytes(value)
}

export function valueOfJson({ value, value64 }: JsonObject): Uint8Array | undefined {
  if (typeof value === 'string') return Buffer.from(value, 'utf8')
  if (typeof value64 !== 'string') return undefined
  // The decoder skips invalid characters. Comparing the length is much cheaper than encoding the bytes again.
  const bytes = Buffer.from(value64, 'base64url')
  return Math.ceil((bytes.length * 4) / 3) === value64.length ? bytes : undefined
}
