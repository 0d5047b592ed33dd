// Encodes keys, values and entries as JSON. Bytes are sent as text if they are valid UTF-8, and as base64url otherwise.
import { isUtf8 } from 'node:buffer'
import type { KeyEntry } from '../../../api/command-results.ts'
import type { ChangeMetadata } from '../../../api/change-metadata.ts'
import { asBuffer, keyToBytes, type KeyString } from '../../../lib/bytes.ts'
import { isoTime } from '../../../lib/iso-time.ts'
import type { UnauthenticatedNode } from './responder.ts'

/** Decodes UTF-8, or returns undefined if it is invalid. A byte-order mark is kept, because it is part of the value. */
const textOf = (bytes: Uint8Array): string | undefined => (isUtf8(bytes) ? asBuffer(bytes).toString('utf8') : undefined)

/** Returns `{name: text}` or `{name64: base64url}`. */
export function bytesField(name: string, bytes: Uint8Array): Readonly<Record<string, string>> {
  const text = textOf(bytes)
  return text === undefined ? { [`${name}64`]: asBuffer(bytes).toString('base64url') } : { [name]: text }
}

export const keyField = (key: KeyString): object => ({ ...bytesField('key', keyToBytes(key)) })

/** Returns `{name: [texts]}`, plus `name64` for any keys that are not valid UTF-8. */
export function keysField(name: string, keys: readonly KeyString[]): Readonly<Record<string, readonly string[]>> {
  const texts: string[] = []
  const others: string[] = []
  for (const key of keys) {
    const bytes = keyToBytes(key)
    const text = textOf(bytes)
    if (text === undefined) others.push(bytes.toString('base64url'))
    else texts.push(text)
  }
  return others.length === 0 ? { [name]: texts } : { [name]: texts, [`${name}64`]: others }
}

/** Truncates to at most `length` bytes without splitting a UTF-8 character. */
export function truncateUtf8(bytes: Uint8Array, length: number): Uint8Array {
  let end = Math.min(length, bytes.length)
  while (end < bytes.length && end > 0 && (bytes[end]! & 0xc0) === 0x80) end--
  return bytes.subarray(0, end)
}

/** Controls how much of an entry a response includes. */
export interface EntryShape {
  /** Omits the value and the change metadata, so that a listing does not have to read the records. */
  readonly keysOnly?: boolean
  /** Truncates the value to this many bytes and adds its full size as `bytes`. */
  readonly valueBytes?: number | undefined
}

export interface EntryOptions extends EntryShape {
  /** Remaining TTL of the entry's lease, if known. */
  readonly ttlMs?: number | undefined
}

/** Converts an entry to the `Entry` schema. Empty fields are omitted. */
export function entryDocument(entry: KeyEntry, { keysOnly = false, valueBytes, ttlMs }: EntryOptions = {}): object {
  // Avoid an object literal with a spread: on Node.js 20, each property after a spread creates a new hidden class per
  // object.
  const document: Record<string, unknown> = bytesField('key', keyToBytes(entry.key))
  if (!keysOnly) Object.assign(document, bytesField('value', truncateUtf8(entry.value, valueBytes ?? Infinity)))
  if (valueBytes !== undefined) document['bytes'] = entry.value.length
  if (entry.contentType !== '') document['contentType'] = entry.contentType
  document['createRevision'] = entry.createRevision
  document['modRevision'] = entry.modRevision
  document['version'] = entry.version
  if (entry.lease !== '') document['lease'] = entry.lease
  if (ttlMs !== undefined) document['ttlMs'] = ttlMs
  return keysOnly || entry.origin === undefined
    ? document
    : Object.assign(document, changeMetadataDocument(entry.origin))
}

/** Converts change metadata to JSON fields. Empty fields are omitted. */
export function changeMetadataDocument({ atMs, account, client, note }: ChangeMetadata): object {
  const document: Record<string, string> = { modifiedAt: isoTime(atMs) }
  if (account !== '') document['account'] = account
  if (client !== '') document['client'] = client
  if (note !== '') document['note'] = note
  return document
}

export const entryOrNull = (entry: KeyEntry | undefined, shape?: EntryShape): object | null =>
  entry === undefined ? null : entryDocument(entry, shape)

/** A listing includes the remaining TTL of an entry's lease only if it lists the current entries. */
export const listedTtlMs = (
  node: UnauthenticatedNode,
  { lease, expiresAtMs }: KeyEntry,
  isNow: boolean,
): number | undefined => (isNow && lease !== '' ? node.leaseTtlMs(lease, expiresAtMs) : undefined)

/** Encodes a common prefix as a JSON object. */
export const prefixText = (prefix: KeyString): string => `{${keyMember('prefix', prefix)}}`

// ------------------------------------------------------------------------------------------------------- fast encoding

/** Matches ASCII text that needs no escaping in JSON. */
const PLAIN = /^[ !#-[\]-~]*$/
/** For values longer than this, decoding and `JSON.stringify` are faster than the regular expression. */
const PLAIN_BYTES_MAX = 1_024

/**
 * Equivalent to `JSON.stringify(entryDocument(entry, { ...shape, ttlMs }))`, but faster and with fewer allocations,
 * which matters for streams. `ttlMs` is a separate parameter because merging it into the options would create a hidden
 * class per entry.
 */
export function entryText(entry: KeyEntry, { keysOnly = false, valueBytes }: EntryShape = {}, ttlMs?: number): string {
  const shown = valueBytes === undefined ? entry.value : truncateUtf8(entry.value, valueBytes)
  const content = keysOnly ? '' : `,${bytesMember('value', shown)}`
  const size = valueBytes === undefined ? '' : `,"bytes":${entry.value.length}`
  return `{${keyMember('key', entry.key)}${content}${size}${metadataMembers(entry, keysOnly, ttlMs)}}`
}

/** Bytes of a value that are encoded at a time. A multiple of three, so that base64 pieces can be concatenated. */
const PIECE_BYTES = 48 * 1_024

/** Yields `entryText(entry)` without its braces, in pieces, so that a large value is never encoded as a whole. */
export function* entryMemberPieces(entry: KeyEntry): Generator<string> {
  const value = asBuffer(entry.value)
  const isText = isUtf8(value)
  yield `${keyMember('key', entry.key)},"${isText ? 'value' : 'value64'}":"`
  for (let rest = value; rest.length > 0;) {
    const length = isText ? truncateUtf8(rest, PIECE_BYTES).length : PIECE_BYTES
    yield isText ? JSON.stringify(rest.toString('utf8', 0, length)).slice(1, -1) : rest.toString('base64url', 0, length)
    rest = rest.subarray(length)
  }
  yield `"${metadataMembers(entry, false, undefined)}`
}

/** The members that follow the value, each preceded by a comma. */
function metadataMembers(entry: KeyEntry, keysOnly: boolean, ttlMs: number | undefined): string {
  const { contentType, createRevision, modRevision, version, lease } = entry
  const type = contentType === '' ? '' : `,"contentType":${JSON.stringify(contentType)}`
  const numbers = `,"createRevision":${createRevision},"modRevision":${modRevision},"version":${version}`
  const owner = lease === '' ? '' : `,"lease":${JSON.stringify(lease)}`
  const ttl = ttlMs === undefined ? '' : `,"ttlMs":${ttlMs}`
  const origin = keysOnly || entry.origin === undefined ? '' : `,${changeMetadataMembers(entry.origin)}`
  return `${type}${numbers}${owner}${ttl}${origin}`
}

function changeMetadataMembers(origin: ChangeMetadata): string {
  const { atMs, account, client, note } = origin
  if (account !== '' || client !== '' || note !== '') return jsonMembers(changeMetadataDocument(origin))
  return `"modifiedAt":"${isoTime(atMs)}"`
}

const keyMember = (name: string, key: KeyString): string =>
  PLAIN.test(key) ? `"${name}":"${key}"` : jsonMembers(bytesField(name, keyToBytes(key)))

function bytesMember(name: string, bytes: Uint8Array): string {
  if (bytes.length <= PLAIN_BYTES_MAX) {
    const text = asBuffer(bytes).toString('latin1')
    if (PLAIN.test(text)) return `"${name}":"${text}"`
  }
  const text = textOf(bytes)
  if (text === undefined) return `"${name}64":"${asBuffer(bytes).toString('base64url')}"`
  return `"${name}":${JSON.stringify(text)}`
}

/** Serializes an object without the enclosing braces. */
export const jsonMembers = (object: object): string => JSON.stringify(object).slice(1, -1)
