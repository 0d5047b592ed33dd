// Encodes a page of a listing in binary (../FORMAT.md), which is cheaper to write and to parse than JSON.
import { ByteReader, ByteWriter, DecodeError, EMPTY_BYTES, writeVarint, type KeyString } from '../../lib/bytes.ts'
import type { ChangeMetadata } from '../change-metadata.ts'
import type { KeyEntry } from '../command-results.ts'
import { copySpan, type ByteSpan, type EncodedEntries, type EntryFormat } from './entry-format.ts'
import { decodeFlags } from './layout.ts'
import * as e from './primitives.ts'

export const BINARY_PAGE = 'application/vnd.quorate.page'

export interface BinaryPage<Entry> {
  /** The revision of the listing. */
  readonly revision: number
  /** The entries are encoded without values and change metadata. */
  readonly keysOnly: boolean
  /** Undefined on the last page. */
  readonly cursor: string | undefined
  readonly entries: readonly Entry[]
  readonly prefixes: readonly KeyString[]
}

export interface PageEntry extends KeyEntry {
  /** Remaining TTL of the entry's lease in milliseconds, if known. */
  readonly ttlMs: number | undefined
}

export type TtlLookup = (entry: KeyEntry) => number | undefined

const VERSION = 1

const IS_KEYS_ONLY = 1

const HAS_CONTENT_TYPE = 1
const HAS_LEASE = 2
const HAS_TTL = 4
const HAS_METADATA = 8

/** The size of a typical entry, without its key and value. */
const ENTRY_BYTES = 48
/** The latest time that a `Date` can represent. */
const TIME_MS_MAX = 8.64e15

export function encodePage(page: BinaryPage<KeyEntry | EncodedEntries>, ttlMsOf: TtlLookup): Buffer {
  const { revision, keysOnly, cursor = '', entries, prefixes } = page
  let size = ENTRY_BYTES + cursor.length
  let count = 0
  for (const entry of entries) {
    count += 'bytes' in entry ? entry.count : 1
    size += 'bytes' in entry ? entry.bytes.length : ENTRY_BYTES + entry.key.length + (keysOnly ? 0 : entry.value.length)
  }
  const writer = new ByteWriter(size).uint8(VERSION)
  writer.uint8(keysOnly ? IS_KEYS_ONLY : 0).varint(e.natural(revision, 'a revision'))
  e.encodeText(writer, cursor)
  writer.varint(count)
  for (const entry of entries) {
    if ('bytes' in entry) writer.bytes(entry.bytes)
    else encodePageEntry(writer, entry, keysOnly, ttlMsOf(entry))
  }
  e.encodeList(writer, prefixes, e.encodeKey)
  return writer.finish()
}

function encodePageEntry(writer: ByteWriter, entry: KeyEntry, keysOnly: boolean, ttlMs: number | undefined): void {
  const { contentType, lease } = entry
  const origin = keysOnly ? undefined : entry.origin
  writer.uint8(
    (contentType === '' ? 0 : HAS_CONTENT_TYPE) |
      (lease === '' ? 0 : HAS_LEASE) |
      (ttlMs === undefined ? 0 : HAS_TTL) |
      (origin === undefined ? 0 : HAS_METADATA),
  )
  e.encodeKey(writer, entry.key)
  writer.varint(entry.createRevision).varint(entry.modRevision).varint(entry.version)
  if (!keysOnly) e.encodeBytes(writer, entry.value)
  e.encodeContentType(writer, contentType)
  if (lease !== '') e.encodeId(writer, lease)
  if (ttlMs !== undefined) writer.varint(e.natural(ttlMs, 'a time to live'))
  if (origin !== undefined) e.encodeMetadata(writer, origin)
}

/** Writes the same bytes as `encodePageEntry`. */
export const pageFormat: EntryFormat = (entry, target, _view, start) => {
  const { bytes, value, contentType, origin } = entry
  const typeLength = contentType.end - contentType.at
  target[start] = (typeLength === 0 ? 0 : HAS_CONTENT_TYPE) | (origin === undefined ? 0 : HAS_METADATA)
  let at = putSpan(bytes, entry.key, target, start + 1)
  at = writeVarint(target, writeVarint(target, at, entry.createRevision), entry.modRevision)
  at = writeVarint(target, at, entry.version)
  if (value !== undefined) at = putSpan(bytes, value, target, at)
  if (typeLength > 0) {
    target[at] = typeLength
    at = copySpan(bytes, contentType, target, at + 1)
  }
  if (origin === undefined) return at
  const { atMs, account, client, note } = origin
  at = putSpan(bytes, account.end > account.at ? account : client, target, writeVarint(target, at, atMs))
  return putSpan(bytes, note, target, at)
}

const putSpan = (source: Buffer, span: ByteSpan, target: Buffer, at: number): number =>
  copySpan(source, span, target, writeVarint(target, at, span.end - span.at))

/** The values are views of `bytes`. */
export function decodePage(bytes: Uint8Array): BinaryPage<PageEntry> {
  const reader = new ByteReader(bytes)
  const version = reader.uint8()
  if (version !== VERSION) throw new DecodeError(`unknown page version ${version}`)
  const keysOnly = decodeFlags(reader, IS_KEYS_ONLY) !== 0
  const revision = reader.varint()
  const cursor = e.decodeText(reader)
  const entries = e.decodeList(reader, () => decodePageEntry(reader, keysOnly))
  const prefixes = e.decodeList(reader, e.decodeKey)
  reader.end()
  return { revision, keysOnly, cursor: cursor === '' ? undefined : cursor, entries, prefixes }
}

function decodePageEntry(reader: ByteReader, keysOnly: boolean): PageEntry {
  const flags = decodeFlags(reader, HAS_CONTENT_TYPE | HAS_LEASE | HAS_TTL | (keysOnly ? 0 : HAS_METADATA))
  if ((flags & (HAS_TTL | HAS_LEASE)) === HAS_TTL)
    throw new DecodeError(`a time to live without a lease, at offset ${reader.offset - 1}`)
  return {
    key: e.decodeKey(reader),
    createRevision: reader.varint(),
    modRevision: reader.varint(),
    version: reader.varint(),
    value: keysOnly ? EMPTY_BYTES : e.decodeBytes(reader),
    contentType: (flags & HAS_CONTENT_TYPE) === 0 ? '' : e.decodeContentType(reader),
    lease: (flags & HAS_LEASE) === 0 ? '' : e.decodeLease(reader),
    ttlMs: (flags & HAS_TTL) === 0 ? undefined : reader.varint(),
    origin: (flags & HAS_METADATA) === 0 ? undefined : decodeOrigin(reader),
  }
}

function decodeOrigin(reader: ByteReader): ChangeMetadata {
  const origin = e.decodeMetadata(reader)
  if (origin.atMs > TIME_MS_MAX) throw new DecodeError(`a time that is out of range, before offset ${reader.offset}`)
  return origin
}
