// Estimates how much of the surveyed history is garbage (src/storage/state-db/history/README.md#disk-space).
import type { Revision, RevisionId } from '../../../kv/types.ts'
import { keyAfter, type EngineRange } from '../disk/engine.ts'
import type { TrustedMeta } from '../disk/stored-state.ts'
import { recordKey } from '../format/keys.ts'

/** The number of obsolete records per portion whose size is looked up. */
const SAMPLES_PER_PORTION = 32

/** An obsolete record that stands for `count` records. */
export interface RecordSample {
  readonly at: RevisionId
  readonly count: number
}

export function samplesOf(records: readonly RevisionId[]): RecordSample[] {
  const count = Math.ceil(records.length / SAMPLES_PER_PORTION)
  return records.filter((_, nth) => nth % count === 0).map((at) => ({ at, count }))
}

export class GarbageEstimate {
  /** The changes below this revision have been walked, whether or not their obsolete records were deleted. */
  surveyedBelow: Revision
  /** The estimated size of the obsolete records that were found since the last pass became due. */
  obsoleteBytes: number
  /** What the last pass left below its progress. It is 0 without a hint, so the first pass finds any older garbage. */
  keptBytes: number
  readonly #unmeasured: RecordSample[] = []

  constructor({ historyProgress, garbageHint }: Pick<TrustedMeta, 'historyProgress' | 'garbageHint'>) {
    this.surveyedBelow = garbageHint?.surveyedBelow ?? historyProgress
    this.obsoleteBytes = garbageHint?.obsoleteBytes ?? 0
    this.keptBytes = garbageHint?.keptBytes ?? 0
  }

  /** Counts what a walk has found, unless it repeated a survey. */
  walked(end: Revision, obsolete: readonly RecordSample[]): void {
    if (end <= this.surveyedBelow) return
    this.surveyedBelow = end
    for (const sample of obsolete) this.#unmeasured.push(sample)
  }

  async measureSamples(sizeOf: (range: EngineRange) => Promise<number>): Promise<void> {
    for (const { at, count } of this.#unmeasured.splice(0)) {
      const gte = recordKey(at)
      this.obsoleteBytes += count * (await sizeOf({ gte, lt: keyAfter(gte) }))
    }
  }

  /** Growth bounds the garbage among newer records. Only the samples notice that older ones become obsolete. */
  bytesAmong(surveyedBytes: number): number {
    return Math.max(this.obsoleteBytes, surveyedBytes - this.keptBytes)
  }
}
