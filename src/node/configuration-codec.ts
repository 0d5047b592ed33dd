// Encodes the cluster configuration for log entries, the stored state and snapshots. A configuration without
// `membership` has the encoding that release 0.1.0 reads.
import { DecodeError, type ByteReader, type ByteWriter } from '../lib/bytes.ts'
import { HEX_ID } from '../lib/identifiers.ts'
import { beginConfiguration, openConfiguration, readConfState, writeConfState } from '../raft/conf-state-codec.ts'
import type { ConfState } from '../raft/types.ts'
import type { ClusterConfiguration, MemberInfo, MembershipState } from './configuration.ts'

/** Encodes the payload of a configuration entry, which is always the complete configuration and never a delta. */
export const encodeConfiguration = (configuration: ClusterConfiguration): Buffer =>
  writeMembers(beginConfiguration(configuration.confState), configuration).finish()

export function decodeConfiguration(data: Uint8Array): ClusterConfiguration {
  const { confState, rest } = openConfiguration(data)
  const configuration = readMembers(rest, confState)
  rest.end()
  return configuration
}

export function writeConfiguration(writer: ByteWriter, configuration: ClusterConfiguration): void {
  writeMembers(writeConfState(writer, configuration.confState), configuration)
}

/** Reads to the end of the input, because only the remaining length shows whether `membership` is present. */
export const readConfiguration = (reader: ByteReader): ClusterConfiguration =>
  readMembers(reader, readConfState(reader))

function writeMembers(writer: ByteWriter, { members, membership }: ClusterConfiguration): ByteWriter {
  writeList(writer, members, ({ id, name, peer }) => writeTexts(writer, id, name, peer))
  if (membership === undefined) return writer
  const { life, standbys, successions, removed } = membership
  writeTexts(writer, life)
  writeList(writer, standbys, (id) => writeTexts(writer, id))
  writeList(writer, successions, ({ member, successor }) => writeTexts(writer, member, successor))
  writeList(writer, removed, ({ id, name }) => writeTexts(writer, id, name))
  return writer
}

function readMembers(reader: ByteReader, confState: ConfState): ClusterConfiguration {
  const members = readList(reader, (): MemberInfo => ({
    id: readId(reader),
    name: readText(reader),
    peer: readText(reader),
  }))
  return reader.remaining === 0 ? { confState, members } : { confState, members, membership: readMembership(reader) }
}

const readMembership = (reader: ByteReader): MembershipState => ({
  life: readId(reader),
  standbys: readList(reader, () => readId(reader)),
  successions: readList(reader, () => ({ member: readId(reader), successor: readText(reader) })),
  removed: readList(reader, () => ({ id: readId(reader), name: readText(reader) })),
})

function writeTexts(writer: ByteWriter, ...texts: readonly string[]): void {
  for (const text of texts) writer.varint(text.length).latin1(text)
}

const readText = (reader: ByteReader): string => reader.latin1(reader.varint())

function readId(reader: ByteReader): string {
  const id = readText(reader)
  if (!HEX_ID.test(id)) throw new DecodeError('an id is not 16 hex digits')
  return id
}

function writeList<T>(writer: ByteWriter, items: readonly T[], writeItem: (item: T) => void): void {
  writer.varint(items.length)
  for (const item of items) writeItem(item)
}

function readList<T>(reader: ByteReader, readItem: () => T): readonly T[] {
  const count = reader.varint()
  if (count > reader.remaining) throw new DecodeError(`${count} items in ${reader.remaining} bytes`)
  return Array.from({ length: count }, readItem)
}
