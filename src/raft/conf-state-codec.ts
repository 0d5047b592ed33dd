// Encodes the part of a configuration that the core reads. A `configuration` entry starts with a layout version and
// this part; the rest is opaque to the core. The on-disk state uses the same encoding.
import { ByteReader, ByteWriter, DecodeError } from '../lib/bytes.ts'
import { enumeration, listOf, struct, textMatching } from '../lib/encodings.ts'
import type { ConfState } from './types.ts'

const LAYOUT = 1
/** Ids are 16 hex digits, or shorter names in tests of the core. */
const ids = listOf(textMatching('member id', /^[0-9a-z]{1,16}$/))

export const { write: writeConfState, read: readConfState } = struct<ConfState>({
  voters: ids,
  votersOutgoing: ids,
  learners: ids,
  learnersNext: ids,
  autoLeave: enumeration('auto-leave flag', [false, true]),
})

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
