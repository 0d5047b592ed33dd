// Encodes the cluster configuration for log entries, the stored state and snapshots. A configuration without
// `membership` has the encoding of cluster version 1.
import type { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { HEX_ID } from '../lib/identifiers.ts'
import { latin1, listOf, struct, textMatching } from '../lib/encodings.ts'
import { beginConfiguration, openConfiguration, readConfState, writeConfState } from '../raft/conf-state-codec.ts'
import type { ConfState } from '../raft/types.ts'
import type { ClusterConfiguration, MemberInfo, MembershipState } from './configuration.ts'

const id = textMatching('id in a configuration', HEX_ID)
const MEMBERS = listOf(struct<MemberInfo>({ id, name: latin1, peer: latin1 }))
const MEMBERSHIP = struct<MembershipState>({
  instanceId: id,
  standbys: listOf(id),
  successions: listOf(struct({ member: id, successor: latin1 })),
  removed: listOf(struct({ id, name: latin1 })),
})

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
  MEMBERS.write(writer, members)
  return membership === undefined ? writer : MEMBERSHIP.write(writer, membership)
}

function readMembers(reader: ByteReader, confState: ConfState): ClusterConfiguration {
  const members = MEMBERS.read(reader)
  return reader.remaining === 0 ? { confState, members } : { confState, members, membership: MEMBERSHIP.read(reader) }
}
