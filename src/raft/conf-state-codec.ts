// Encodes the part of a configuration that the core reads. A `configuration` entry starts with a layout version and
// this part; the rest is opaque to the core. The on-disk state uses the same encoding.
import { ByteReader, ByteWriter, DecodeError } from '../lib/bytes.ts'
import type { ConfState, NodeId } from './types.ts'

const LAYOUT = 1
/** Ids are 16 hex digits, or shorter names in tests of the core. */
const ID = /^[0-9a-z]{1,16}$/

/** Starts the data of a configuration entry. */
export const beginConfiguration = (confState: ConfState): ByteWriter =>
  writeConfState(new ByteWriter().uint8(LAYOUT), confState)

/** Reads what `beginConfiguration` wrote, and leaves the reader positioned at the opaque remainder. */
export function openConfiguration(data: Uint8Array): { readonly confState: ConfState; readonly rest: ByteReader } {
  const rest = new ByteReader(data)
  const layout = rest.uint8()
  if (layout !== LAYOUT) throw new DecodeError(`a configuration has layout ${layout}; this release reads ${LAYOUT}`)
  return { confState: readConfState(rest), rest }
}

export function writeConfState(writer: ByteWriter, confState: ConfState): ByteWriter {
  for (const ids of [confState.voters, confState.votersOutgoing, confState.learners, confState.learnersNext]) {
    writer.varint(ids.length)
    for (const id of ids) writer.varint(id.length).latin1(id)
  }
  return writer.uint8(confState.autoLeave ? 1 : 0)
}

export function readConfState(reader: ByteReader): ConfState {
  const [voters, votersOutgoing, learners, learnersNext] = [
    readIds(reader),
    readIds(reader),
    readIds(reader),
    readIds(reader),
  ]
  const autoLeave = reader.uint8()
  if (autoLeave > 1) throw new DecodeError(`the auto-leave flag has the invalid value ${autoLeave}`)
  return { voters, votersOutgoing, learners, learnersNext, autoLeave: autoLeave === 1 }
}

function readIds(reader: ByteReader): readonly NodeId[] {
  const count = reader.varint()
  if (count > reader.remaining) throw new DecodeError(`${count} ids in ${reader.remaining} bytes`)
  return Array.from({ length: count }, () => {
    const id = reader.latin1(reader.varint())
    if (!ID.test(id)) throw new DecodeError('a member id is invalid')
    return id
  })
}
