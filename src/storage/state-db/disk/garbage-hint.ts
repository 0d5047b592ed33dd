// A node's estimate of the garbage among its records, stored so that a restart need not compact them to find out. It
// only schedules work: without it, the node frees all garbage after its next start.
import { DecodeError, type ByteWriter } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import { NODE_KEY } from '../format/keys.ts'
import { openValue } from '../format/stored-value.ts'

export interface GarbageHint {
  /** If either differs from the state's, records were deleted that the hint does not cover, as by an older release. */
  readonly historyProgress: Revision
  readonly sweptBelow: Revision
  readonly surveyedBelow: Revision
  readonly keptBytes: number
  readonly obsoleteBytes: number
}

export function writeGarbageHint(writer: ByteWriter, hint: GarbageHint): void {
  const { historyProgress, sweptBelow, surveyedBelow, keptBytes, obsoleteBytes } = hint
  writer.varint(historyProgress).varint(sweptBelow).varint(surveyedBelow).varint(keptBytes).varint(obsoleteBytes)
}

/** Returns undefined if the hint is corrupt or outdated. */
export function readGarbageHint(
  stored: Buffer,
  historyProgress: Revision,
  sweptBelow: Revision,
): GarbageHint | undefined {
  try {
    const reader = openValue(NODE_KEY.garbage, stored)
    if (reader.varint() !== historyProgress || reader.varint() !== sweptBelow) return undefined
    const [surveyedBelow, keptBytes, obsoleteBytes] = [reader.varint(), reader.varint(), reader.varint()]
    return { historyProgress, sweptBelow, surveyedBelow, keptBytes, obsoleteBytes }
  } catch (error) {
    if (error instanceof DecodeError) return undefined
    throw error
  }
}
