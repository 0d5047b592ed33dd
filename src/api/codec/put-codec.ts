// Hand-written encoders for puts and deletes, which make up nearly all commands. ../operations/key-operations.ts
// defines the same encodings as layouts, and a test checks that the two agree.
import { varintLength, type ByteReader, type ByteWriter } from '../../lib/bytes.ts'
import { FLAGS, KEEPS_TTL } from './command-fields.ts'
import type { DeleteCommand, Fence, LeaseId, DedupId, PutCommand } from '../commands.ts'
import * as e from './primitives.ts'
import { decodeFlags } from './layout.ts'

const OUTER_FLAGS = FLAGS.condition | FLAGS.dedup | FLAGS.fence
const PUT_FLAGS = 0xff
const DELETE_FLAGS = OUTER_FLAGS | FLAGS.wantsPrevious

export function encodePut(writer: ByteWriter, command: PutCommand): void {
  const { contentType, lease, ttlMs, keepsTtl } = command
  writer.uint8(
    sharedFlags(command) |
      (contentType === '' ? 0 : FLAGS.contentType) |
      (hasLease(lease) ? FLAGS.lease : 0) |
      (ttlMs === undefined ? 0 : FLAGS.ttl) |
      (keepsTtl === true ? KEEPS_TTL : 0),
  )
  encodeShared(writer, command)
  e.encodeContentType(writer, contentType)
  if (hasLease(lease)) e.encodeId(writer, lease)
  if (ttlMs !== undefined) writer.varint(e.natural(ttlMs, 'a time to live'))
  writer.varint(command.value.length).bytes(command.value)
}

export function encodeDelete(writer: ByteWriter, command: DeleteCommand): void {
  writer.uint8(sharedFlags(command))
  encodeShared(writer, command)
}

const sharedFlags = ({ condition, wantsPrevious, dedup, fence }: PutCommand | DeleteCommand): number =>
  e.conditionFlags(condition) |
  (wantsPrevious ? FLAGS.wantsPrevious : 0) |
  (dedup === undefined ? 0 : FLAGS.dedup) |
  (fence === undefined ? 0 : FLAGS.fence)

function encodeShared(writer: ByteWriter, { dedup, fence, key, condition }: PutCommand | DeleteCommand): void {
  if (dedup !== undefined) e.encodeDedupId(writer, dedup)
  if (fence !== undefined) e.encodeFence(writer, fence)
  e.encodeKey(writer, key)
  e.encodeCondition(writer, condition)
}

/** `undefined` and the empty string both mean no lease, and have the same encoding. */
const hasLease = (lease: LeaseId | undefined): lease is LeaseId => lease !== undefined && lease !== ''

/** The encoded length in bytes, excluding the operation number. */
export function lengthOfPutOrDelete(command: PutCommand | DeleteCommand): number {
  const { key, condition, dedup, fence } = command
  let length = 1 + varintLength(key.length) + key.length + e.conditionLength(condition)
  if (dedup !== undefined) length += e.dedupIdLength(dedup)
  if (fence !== undefined) length += e.fenceLength(fence)
  if (command.op === 'delete') return length
  if (command.contentType !== '') length += 1 + command.contentType.length
  if (hasLease(command.lease)) length += 8
  if (command.ttlMs !== undefined) length += varintLength(command.ttlMs)
  return length + varintLength(command.value.length) + command.value.length
}

export function decodePut(reader: ByteReader, depth: number): PutCommand {
  const flags = decodeFlags(reader, depth > 0 ? PUT_FLAGS & ~OUTER_FLAGS : PUT_FLAGS)
  const dedup = (flags & FLAGS.dedup) === 0 ? undefined : e.decodeDedupId(reader)
  const fence = (flags & FLAGS.fence) === 0 ? undefined : e.decodeFence(reader)
  const key = e.decodeKey(reader)
  const condition = e.decodeCondition(reader, flags)
  const contentType = (flags & FLAGS.contentType) === 0 ? '' : e.decodeContentType(reader)
  const wantsPrevious = (flags & FLAGS.wantsPrevious) !== 0
  const lifetime = (flags & (FLAGS.lease | FLAGS.ttl)) === 0 ? undefined : decodeLifetime(reader, flags)
  const value = reader.bytes(reader.varint())
  // Nearly all puts have one of these two shapes. Spreading the absent fields would cost more than the rest of
  // decoding.
  if (fence === undefined && lifetime === undefined) {
    if (dedup === undefined) return { op: 'put', key, value, contentType, condition, wantsPrevious }
    return { op: 'put', key, value, contentType, condition, wantsPrevious, dedup }
  }
  return { op: 'put', key, value, contentType, condition, wantsPrevious, ...lifetime, ...present(dedup, fence) }
}

function decodeLifetime(reader: ByteReader, flags: number): Pick<PutCommand, 'lease' | 'ttlMs' | 'keepsTtl'> {
  if ((flags & FLAGS.lease) === 0) return { ttlMs: reader.varint() }
  return (flags & FLAGS.ttl) === 0 ? { lease: e.decodeLease(reader) } : { keepsTtl: true }
}

const present = (dedup: DedupId | undefined, fence: Fence | undefined): { dedup?: DedupId; fence?: Fence } => ({
  ...(dedup === undefined ? {} : { dedup }),
  ...(fence === undefined ? {} : { fence }),
})

export function decodeDelete(reader: ByteReader, depth: number): DeleteCommand {
  const flags = decodeFlags(reader, depth > 0 ? FLAGS.wantsPrevious : DELETE_FLAGS)
  const dedup = (flags & FLAGS.dedup) === 0 ? undefined : e.decodeDedupId(reader)
  const fence = (flags & FLAGS.fence) === 0 ? undefined : e.decodeFence(reader)
  const key = e.decodeKey(reader)
  const condition = e.decodeCondition(reader, flags)
  const wantsPrevious = (flags & FLAGS.wantsPrevious) !== 0
  if (dedup === undefined && fence === undefined) return { op: 'delete', key, condition, wantsPrevious }
  return { op: 'delete', key, condition, wantsPrevious, ...present(dedup, fence) }
}
