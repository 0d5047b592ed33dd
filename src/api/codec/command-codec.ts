// Encodes commands and entry payloads (../FORMAT.md). The encoding is canonical: each command has exactly one encoding,
// and any other input throws a DecodeError. Decoded values are views of the input.
import { assert } from '../../lib/assert.ts'
import { ByteReader, ByteWriter, DecodeError, ownBytes, varintLength } from '../../lib/bytes.ts'
import { checkClientCommand } from '../command-validation.ts'
import type { ClientCommand, Command } from '../commands.ts'
import type { CommandGroup, EntryBatch, GroupTag } from '../log-entries.ts'
import { decodeText, encodeText, natural } from './primitives.ts'
import { WIRE_LIMITS } from '../limits.ts'
import { ANNOTATION_NUMBER, AUTH_STAMP_NUMBER, type Operation } from '../operations/types.ts'
import { operationOf, OPERATIONS } from '../operations/table.ts'
import type { ChangeAnnotation } from '../change-metadata.ts'
import { lengthOfPutOrDelete } from './put-codec.ts'
import { checkAuthStamp, decodeAuthStamp, type AuthStamp } from '../auth-stamp.ts'

export { checkClientCommand } from '../command-validation.ts'

/**
 * The first byte of a payload. In format 2 (cluster version 5 and later), a wall-clock time follows the cluster time.
 */
const FORMAT = { plain: 1, timed: 2 } as const

const MEMBER_BYTES = 8
const BOOT_BYTES = 6
const BOOT_LIMIT = 2 ** 48

/** A group of encoded commands, as the leader receives it from its own write path or from a follower. */
export interface EncodedGroup {
  readonly tag: GroupTag
  /** One or more commands, concatenated. */
  readonly body: Uint8Array
}

export interface EncodedEntry {
  readonly clusterTimeMs: number
  /** Present from cluster version 5. */
  readonly wallMs?: number | undefined
  readonly groups: readonly EncodedGroup[]
}

// ------------------------------------------------------------------------------------------------------------ encoding

/** Appends one command. */
export function encodeCommand(writer: ByteWriter, command: Command): void {
  const { number, codec } = operationOf(command)
  if ('annotation' in command && command.annotation !== undefined) encodeAnnotation(writer, command.annotation)
  codec.encode(writer.uint8(number), command)
}

function encodeAnnotation(writer: ByteWriter, { client, note }: ChangeAnnotation): void {
  writer.uint8(ANNOTATION_NUMBER)
  encodeText(writer, client)
  encodeText(writer, note)
}

/** The exact number of bytes that {@link encodeCommand} appends. */
export function encodedCommandLength(command: Command): number {
  if ((command.op === 'put' || command.op === 'delete') && command.annotation === undefined)
    return 1 + lengthOfPutOrDelete(command)
  const writer = new ByteWriter()
  encodeCommand(writer, command)
  return writer.length
}

/** Encodes the payload of a `normal` entry. The same bytes are written to the log, sent to followers and applied. */
export function encodeEntry(entry: EncodedEntry): Buffer {
  const clusterTimeMs = natural(entry.clusterTimeMs, 'a cluster time')
  const { wallMs } = entry
  const writer = new ByteWriter(encodedEntryLength(entry))
  writer.uint8(wallMs === undefined ? FORMAT.plain : FORMAT.timed).varint(clusterTimeMs)
  if (wallMs !== undefined) writer.varint(natural(wallMs, 'a time'))
  writer.varint(entry.groups.length)
  for (const { tag, body } of entry.groups) {
    assert(body.length > 0, 'a group without a command')
    encodeTag(writer, tag)
    writer.varint(body.length).bytes(body)
  }
  return ownBytes(writer.finish())
}

function encodedEntryLength(entry: EncodedEntry): number {
  let length = 1 + varintLength(entry.clusterTimeMs) + varintLength(entry.groups.length)
  if (entry.wallMs !== undefined) length += varintLength(entry.wallMs)
  for (const { tag, body } of entry.groups) {
    length += MEMBER_BYTES + BOOT_BYTES + varintLength(tag.number) + varintLength(body.length) + body.length
  }
  return length
}

function encodeTag(writer: ByteWriter, tag: GroupTag): void {
  const member = Buffer.from(tag.member, 'hex')
  assert(tag.member.length === 2 * MEMBER_BYTES && member.length === MEMBER_BYTES, `not a member id: ${tag.member}`)
  const boot = natural(tag.boot, 'a boot')
  assert(boot < BOOT_LIMIT, `not a boot: ${boot}`)
  writer.bytes(member).uint32(boot % 2 ** 32)
  const high = Math.floor(boot / 2 ** 32)
  writer.uint8(high & 0xff).uint8(high >>> 8)
  writer.varint(natural(tag.number, 'a forward number'))
}

// ------------------------------------------------------------------------------------------------------------ decoding

/** Decodes the payload of a `normal` entry. Values are views of `data`. */
export function decodeEntry(data: Uint8Array): EntryBatch {
  const reader = new ByteReader(data)
  const format = reader.uint8()
  if (format !== FORMAT.plain && format !== FORMAT.timed)
    throw new DecodeError(
      `an entry of format ${format}; this release reads formats ${FORMAT.plain} and ${FORMAT.timed}`,
    )
  const clusterTimeMs = reader.varint()
  const wallMs = format === FORMAT.timed ? reader.varint() : undefined
  const count = reader.varint()
  const groups: CommandGroup[] = []
  for (let group = 0; group < count; group++) {
    const tag = decodeTag(reader)
    const length = reader.varint()
    const { authStamp, commands } = decodeGroup(reader.bytes(length))
    groups.push({ tag, authStamp, commands })
  }
  reader.end()
  return wallMs === undefined ? { clusterTimeMs, groups } : { clusterTimeMs, wallMs, groups }
}

/** Decodes only the timestamps of a payload. Returns undefined for an unknown format, which apply reports later. */
export function timesOf(data: Uint8Array): Pick<EntryBatch, 'clusterTimeMs' | 'wallMs'> | undefined {
  const reader = new ByteReader(data)
  const format = reader.uint8()
  if (format !== FORMAT.plain && format !== FORMAT.timed) return undefined
  return { clusterTimeMs: reader.varint(), wallMs: format === FORMAT.timed ? reader.varint() : undefined }
}

function decodeTag(reader: ByteReader): GroupTag {
  const member = reader.bytes(MEMBER_BYTES).toString('hex')
  const low = reader.uint32()
  const high = reader.uint8() + reader.uint8() * 256
  return { member, boot: high * 2 ** 32 + low, number: reader.varint() }
}

/** Decodes the body of a group, which has at least one command. Values are views of `bytes`. */
function decodeGroup(bytes: Uint8Array): { authStamp: AuthStamp | undefined; commands: Command[] } {
  const reader = new ByteReader(bytes)
  const authStamp = bytes[0] === AUTH_STAMP_NUMBER ? decodeAuthStamp(reader) : undefined
  if (reader.remaining === 0) throw new DecodeError('a group without a command')
  const commands: Command[] = []
  while (reader.remaining > 0) commands.push(decodeCommand(reader))
  if (authStamp !== undefined) checkAuthStamp(authStamp, commands.length)
  return { authStamp, commands }
}

export const decodeCommands = (bytes: Uint8Array): Command[] => decodeGroup(bytes).commands

/** Decodes and validates the body of a group that a peer has forwarded. */
export function decodeClientCommands(bytes: Uint8Array): ClientCommand[] {
  const commands = decodeCommands(bytes)
  for (const command of commands) checkClientCommand(command, WIRE_LIMITS.anyTxnOperationsMax)
  return commands as ClientCommand[]
}

/** The operations that are allowed outside a transaction, indexed by operation number. */
const ROWS: (Operation<Command> | undefined)[] = []
for (const row of Object.values(OPERATIONS))
  if (row.usage !== 'inside') ROWS[row.number] = row as unknown as Operation<Command>

/** Decodes the next command. The caller must validate commands that come from clients. */
export function decodeCommand(reader: ByteReader): Command {
  const first = reader.uint8()
  const annotation = first === ANNOTATION_NUMBER ? decodeAnnotation(reader) : undefined
  const number = annotation === undefined ? first : reader.uint8()
  const row = ROWS[number]
  if (row === undefined) throw new DecodeError(`unknown operation ${number} at offset ${reader.offset - 1}`)
  const command = row.codec.decode(reader, 0)
  return annotation === undefined ? command : Object.assign(command, { annotation })
}

/** The caller has already consumed the annotation's operation number. */
function decodeAnnotation(reader: ByteReader): ChangeAnnotation {
  const annotation = { client: decodeText(reader), note: decodeText(reader) }
  if (annotation.client === '' && annotation.note === '') throw new DecodeError('an empty annotation')
  return annotation
}
