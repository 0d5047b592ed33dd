// Arithmetic on revisions that accounts for gaps. `advance-revision` skips revisions, so from cluster version 6 on the
// difference between two revisions can exceed the number of revisions that were written between them.
import type { Revision, RevisionAdvance } from '../types.ts'

/**
 * Maximum number of gaps. A gap is never removed, because each node deletes compacted history at its own pace and must
 * be able to tell a gap from lost records.
 */
const GAPS_MAX = 256

/** The state after advancing from revision `current` to a higher `floor`. Undefined if that needs too many gaps. */
export function advanceTo(
  before: RevisionAdvance | undefined,
  current: Revision,
  floor: Revision,
): RevisionAdvance | undefined {
  const gaps = [...(before?.gaps ?? [])]
  if (floor > current) {
    const after = gaps.at(-1)?.through === current ? gaps.pop()!.after : current
    gaps.push({ after, through: floor })
  }
  return gaps.length > GAPS_MAX ? undefined : { floor, gaps }
}

const gapAt = (advance: RevisionAdvance | undefined, revision: Revision) =>
  advance?.gaps.find(({ after, through }) => after < revision && revision <= through)

/** The highest revision up to `revision` that was not skipped. The store has the same contents at both revisions. */
export const writtenAtOrBefore = (advance: RevisionAdvance | undefined, revision: Revision): Revision =>
  gapAt(advance, revision)?.after ?? revision

/** The lowest revision from `revision` on that was not skipped. */
export function writtenAtOrAfter(advance: RevisionAdvance | undefined, revision: Revision): Revision {
  const gap = gapAt(advance, revision)
  return gap === undefined ? revision : gap.through + 1
}

/** The number of revisions after `from` and up to `to` that were not skipped. */
export function countWritten(advance: RevisionAdvance | undefined, from: Revision, to: Revision): number {
  let count = to - from
  if (advance === undefined) return count
  for (const { after, through } of advance.gaps) count -= Math.max(0, Math.min(through, to) - Math.max(after, from))
  return count
}

/** The revision that is `count` written revisions after `from`: the inverse of `countWritten`. */
export function addWritten(advance: RevisionAdvance | undefined, from: Revision, count: number): Revision {
  let revision = from + count
  for (const { after, through } of advance?.gaps ?? []) {
    const start = Math.max(after, from)
    if (through > start && revision > start) revision += through - start
  }
  return revision
}
