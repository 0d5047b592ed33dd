// Decides which members have a corrupt state. A digest covers the whole state after one entry, so members that have
// applied the same entries must have equal digests. The majority of voters is considered correct, even if the leader
// disagrees.
import type { LogIndex, NodeId } from '../../raft/index.ts'

/** The digests that one member reported. */
export interface DigestReport {
  readonly member: NodeId
  /**
   * False if the state came from a snapshot and has not matched all voters since. Such a state may have inherited
   * corruption from the snapshot's sender.
   */
  readonly isIndependent: boolean
  /** Digests by log index. */
  readonly sums: ReadonlyMap<LogIndex, string>
}

export type Verdict =
  /** No majority has a digest for the same index. */
  | { readonly kind: 'unknown' }
  /** `index` is the latest index that was compared. */
  | { readonly kind: 'equal'; readonly index: LogIndex }
  | {
      readonly kind: 'wrong'
      readonly index: LogIndex
      readonly wrong: readonly NodeId[]
      readonly right: readonly NodeId[]
    }
  /** The digests differ, and no majority of voters agrees. */
  | { readonly kind: 'undecided'; readonly index: LogIndex; readonly members: readonly NodeId[] }

/**
 * A mismatch persists in all later digests, so the first index with a clear majority decides. `isMajority` counts only
 * voters. Learners are checked, but do not affect the majority.
 */
export function compareDigests(
  reports: readonly DigestReport[],
  isMajority: (members: readonly NodeId[]) => boolean,
): Verdict {
  const indexes = new Set(reports.flatMap(({ sums }) => [...sums.keys()]))
  let verdict: Verdict = { kind: 'unknown' }
  for (const index of [...indexes].sort((a, b) => a - b)) {
    const present = reports.filter(({ sums }) => sums.has(index))
    if (!isMajority(idsOf(present))) continue
    const groups = [...new Set(present.map(({ sums }) => sums.get(index)!))].map((sum) =>
      present.filter(({ sums }) => sums.get(index) === sum),
    )
    if (groups.length === 1) {
      if (verdict.kind !== 'undecided') verdict = { kind: 'equal', index }
      continue
    }
    const right = groups.find((group) => isMajority(idsOf(group.filter(({ isIndependent }) => isIndependent))))
    if (right !== undefined)
      return { kind: 'wrong', index, right: idsOf(right), wrong: idsOf(present.filter((one) => !right.includes(one))) }
    if (verdict.kind !== 'undecided') verdict = { kind: 'undecided', index, members: idsOf(present) }
  }
  return verdict
}

const idsOf = (reports: readonly DigestReport[]): readonly NodeId[] => reports.map(({ member }) => member)
