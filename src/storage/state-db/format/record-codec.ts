// Encodes pointers (keyspace k) and records (keyspace z). FORMAT.md describes the fields. A value does not repeat what
// its key contains: the user key of a pointer, or the revision and sub of a record.
import { type ByteReader, DecodeError, type ByteWriter, type KeyString } from '../../../lib/bytes.ts'
import type { ChangeMetadata } from '../../../api/change-metadata.ts'
import type { KeyPointer, KeyRecord, RetainedVersions, RetentionStep, Revision, RevisionId } from '../../../kv/types.ts'
import { openValue, StoredPairs } from './stored-value.ts'
import { revisionOf, writePointerKey, writeRecordKey } from './keys.ts'

export const POINTER_FLAG = { tombstone: 1, plain: 2, weighed: 4, retained: 8, timer: 16 } as const
const POINTER_FLAGS_KNOWN = 31
/** The size of a typical stored pointer. */
const POINTER_BYTES = 64

/** Writes a pointer with its key. */
export function encodePointer(pairs: StoredPairs, key: KeyString, pointer: KeyPointer): void {
  writePointerKey(pairs.begin(), key)
  const writer = pairs
    .beginValue()
    .uint8(pointerFlags(pointer))
    .varint(pointer.at.revision)
    .varint(pointer.at.sub)
    .varint(pointer.createRevision)
    .varint(pointer.version)
    .varint(pointer.changes)
    .int32(pointer.digest.hi)
    .int32(pointer.digest.lo)
    .varint(pointer.skips.length)
  for (const skip of pointer.skips) writer.varint(skip.revision).varint(skip.sub)
  const { sinceS, weight, retained } = pointer
  if (sinceS !== undefined && weight !== undefined) writer.varint(sinceS).varint(weight)
  if (pointer.timer !== undefined) writer.varint(pointer.timer)
  if (retained !== undefined) writeRetainedVersions(writer, retained, pointer.at.revision)
  pairs.seal()
}

/** Returns a pointer as a stored value. */
export function encodedPointer(key: KeyString, pointer: KeyPointer): Buffer {
  const pairs = new StoredPairs(key.length + POINTER_BYTES)
  encodePointer(pairs, key, pointer)
  return pairs.value
}

const pointerFlags = ({ isTombstone, isPlain, weight, retained, timer }: KeyPointer): number =>
  (isTombstone ? POINTER_FLAG.tombstone : 0) |
  (isPlain ? POINTER_FLAG.plain : 0) |
  (weight === undefined ? 0 : POINTER_FLAG.weighed) |
  (retained === undefined ? 0 : POINTER_FLAG.retained) |
  (timer === undefined ? 0 : POINTER_FLAG.timer)

export const decodePointer = (key: Buffer, stored: Buffer): KeyPointer => readPointer(openValue(key, stored))

/** `at` is the offset of a payload that has been verified. */
export const isTombstoneAt = (bytes: Buffer, at: number): boolean => (bytes[at]! & POINTER_FLAG.tombstone) !== 0

/** `at` is the offset of a payload that has been verified. */
export function revisionOfPointerAt(bytes: Buffer, at: number): Revision {
  let revision = 0
  for (let next = at + 1, scale = 1; next < bytes.length; next++, scale *= 128) {
    revision += (bytes[next]! & 0x7f) * scale
    if (bytes[next]! < 0x80) break
  }
  return revision
}

export function readPointer(reader: ByteReader): KeyPointer {
  const flags = flagsOf(reader, POINTER_FLAGS_KNOWN)
  const at = revisionId(reader)
  const createRevision = reader.varint()
  const version = reader.varint()
  const changes = reader.varint()
  const digest = { hi: reader.int32(), lo: reader.int32() }
  const count = reader.varint()
  if (count > reader.remaining) throw new DecodeError(`${count} skips in ${reader.remaining} bytes`)
  const skips: RevisionId[] = []
  for (let skip = 0; skip < count; skip++) skips.push(revisionId(reader))
  const isWeighed = (flags & POINTER_FLAG.weighed) !== 0
  const sinceS = isWeighed ? reader.varint() : undefined
  const weight = isWeighed ? reader.varint() : undefined
  const timer = (flags & POINTER_FLAG.timer) === 0 ? undefined : reader.varint()
  const retained = (flags & POINTER_FLAG.retained) === 0 ? undefined : readRetainedVersions(reader, at.revision)
  reader.end()
  const isTombstone = (flags & POINTER_FLAG.tombstone) !== 0
  const isPlain = (flags & POINTER_FLAG.plain) !== 0
  return { at, createRevision, version, changes, isTombstone, isPlain, skips, digest, sinceS, weight, retained, timer }
}

/**
 * Writes the retained versions, which are the last field of a pointer. `revision` is the revision that the pointer
 * refers to.
 */
function writeRetainedVersions(
  writer: ByteWriter,
  { count, weight, from, end, bytes }: RetainedVersions,
  revision: Revision,
): void {
  writer
    .varint(count)
    .varint(weight)
    .varint(revision - end)
    .varint(end - from)
    .bytes(bytes)
}

function readRetainedVersions(reader: ByteReader, revision: Revision): RetainedVersions {
  const [count, weight, sinceEnd] = [reader.varint(), reader.varint(), reader.varint()]
  const end = revision - sinceEnd
  const from = end - reader.varint()
  if (count === 0 || from < 0) throw new DecodeError('retained versions are empty or start before the first revision')
  // The bytes are copied, because the pointer may outlive the buffer that it is read from.
  return { count, weight, from, end, bytes: Buffer.from(reader.bytes(reader.remaining)) }
}

/** Reads only the revision and sub-revision that a pointer refers to. */
export function readPointerTarget(reader: ByteReader): RevisionId {
  reader.skip(1)
  return revisionId(reader)
}

export const RECORD_FLAG = {
  value: 1,
  contentType: 2,
  lease: 4,
  predecessor: 8,
  predecessorIsTombstone: 16,
  skip: 32,
  origin: 64,
  retentionStep: 128,
} as const
const RECORD_FLAGS_KNOWN = 255

/** Flags for the optional strings in change metadata. */
export const METADATA_FLAG = { account: 1, client: 2, note: 4 } as const
const METADATA_FLAGS_KNOWN = 7

/** Writes a record with its key. */
export function encodeRecord(pairs: StoredPairs, record: KeyRecord): void {
  writeRecordKey(pairs.begin(), record.at)
  writeRecord(pairs.beginValue(), record)
  pairs.seal()
}

/** Writes the payload of a record. */
export function writeRecord(writer: ByteWriter, record: KeyRecord): void {
  const { value, contentType, lease, predecessor, skip, origin, retentionStep } = record
  writer
    .uint8(recordFlags(record))
    .varint(record.createRevision)
    .varint(record.version)
    .varint(record.key.length)
    .latin1(record.key)
  if (predecessor !== undefined) writer.varint(predecessor.revision).varint(predecessor.sub)
  if (skip !== undefined) writer.varint(skip.revision).varint(skip.sub)
  if (origin !== undefined) writeChangeMetadata(writer, origin)
  if (retentionStep !== undefined) writeRetentionStep(writer, retentionStep, record.at.revision)
  if (contentType !== '') writeText(writer, contentType)
  if (lease !== '') writeText(writer, lease)
  if (value !== undefined) writer.bytes(value)
}

/** The record's value is a view of `stored`. */
export const decodeRecord = (key: Buffer, stored: Buffer): KeyRecord =>
  readRecord(openValue(key, stored), revisionOf(key))

/** The record's value is a view of the reader's bytes. */
export function readRecord(reader: ByteReader, at: RevisionId): KeyRecord {
  const flags = flagsOf(reader, RECORD_FLAGS_KNOWN)
  const createRevision = reader.varint()
  const version = reader.varint()
  const userKey = reader.latin1(reader.varint())
  const hasPredecessor = (flags & RECORD_FLAG.predecessor) !== 0
  const isTombstone = (flags & RECORD_FLAG.predecessorIsTombstone) !== 0
  const predecessor = hasPredecessor ? { revision: reader.varint(), sub: reader.varint(), isTombstone } : undefined
  const skip = (flags & RECORD_FLAG.skip) === 0 ? undefined : revisionId(reader)
  const origin = (flags & RECORD_FLAG.origin) === 0 ? undefined : readChangeMetadata(reader)
  const retentionStep = (flags & RECORD_FLAG.retentionStep) === 0 ? undefined : readRetentionStep(reader, at.revision)
  const contentType = (flags & RECORD_FLAG.contentType) === 0 ? '' : readText(reader)
  const lease = (flags & RECORD_FLAG.lease) === 0 ? '' : readText(reader)
  const value = (flags & RECORD_FLAG.value) === 0 ? undefined : reader.bytes(reader.remaining)
  reader.end()
  return {
    at,
    key: userKey,
    value,
    contentType,
    createRevision,
    version,
    lease,
    predecessor,
    skip,
    origin,
    retentionStep,
  }
}

/**
 * Writes the number of evicted versions and whether the replaced value is retained, followed by the ids of the evicted
 * versions.
 */
function writeRetentionStep(writer: ByteWriter, { keepsReplaced, left }: RetentionStep, revision: Revision): void {
  writer.varint(left.length * 2 + (keepsReplaced ? 1 : 0))
  for (const value of left) writer.varint(revision - value.revision).varint(value.sub)
}

function readRetentionStep(reader: ByteReader, revision: Revision): RetentionStep {
  const head = reader.varint()
  const count = Math.floor(head / 2)
  if (count > reader.remaining)
    throw new DecodeError(`${count} evicted versions do not fit into ${reader.remaining} bytes`)
  const left: RevisionId[] = []
  for (let nth = 0; nth < count; nth++) left.push({ revision: revision - reader.varint(), sub: reader.varint() })
  return { keepsReplaced: head % 2 === 1, left }
}

function writeChangeMetadata(writer: ByteWriter, { atMs, account, client, note }: ChangeMetadata): void {
  const flags =
    (account === '' ? 0 : METADATA_FLAG.account) |
    (client === '' ? 0 : METADATA_FLAG.client) |
    (note === '' ? 0 : METADATA_FLAG.note)
  writer.varint(atMs).uint8(flags)
  for (const text of [account, client, note]) if (text !== '') writeText(writer, text)
}

function readChangeMetadata(reader: ByteReader): ChangeMetadata {
  const atMs = reader.varint()
  const flags = flagsOf(reader, METADATA_FLAGS_KNOWN)
  const textOf = (flag: number): string => ((flags & flag) === 0 ? '' : readText(reader))
  return {
    atMs,
    account: textOf(METADATA_FLAG.account),
    client: textOf(METADATA_FLAG.client),
    note: textOf(METADATA_FLAG.note),
  }
}

function recordFlags(record: KeyRecord): number {
  let flags = 0
  if (record.value !== undefined) flags |= RECORD_FLAG.value
  if (record.contentType !== '') flags |= RECORD_FLAG.contentType
  if (record.lease !== '') flags |= RECORD_FLAG.lease
  if (record.predecessor !== undefined) flags |= RECORD_FLAG.predecessor
  if (record.predecessor?.isTombstone === true) flags |= RECORD_FLAG.predecessorIsTombstone
  if (record.skip !== undefined) flags |= RECORD_FLAG.skip
  if (record.origin !== undefined) flags |= RECORD_FLAG.origin
  if (record.retentionStep !== undefined) flags |= RECORD_FLAG.retentionStep
  return flags
}

function flagsOf(reader: ByteReader, known: number): number {
  const flags = reader.uint8()
  if ((flags & ~known) !== 0) throw new DecodeError(`unknown flags ${flags} in a stored value`)
  return flags
}

const revisionId = (reader: ByteReader): RevisionId => ({ revision: reader.varint(), sub: reader.varint() })

/** Writes a length-prefixed UTF-8 string. */
export function writeText(writer: ByteWriter, text: string): void {
  // Lease ids and content types are short and ASCII, and a loop copies them faster than a native call.
  if (isShortAscii(text)) return void writer.varint(text.length).latin1(text)
  const bytes = Buffer.from(text, 'utf8')
  writer.varint(bytes.length).bytes(bytes)
}

const SHORT_TEXT_MAX = 32

function isShortAscii(text: string): boolean {
  if (text.length > SHORT_TEXT_MAX) return false
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) >= 0x80) return false
  return true
}

export const readText = (reader: ByteReader): string => reader.bytes(reader.varint()).toString('utf8')
