// Detects a leader with a divergent history. Every leader has all committed entries (Leader Completeness, §3.6.3). If a
// leader's log conflicts with entries committed here, one of the two members has lost or replaced acknowledged entries:
// it was started from an old copy of its data directory, or its disk lost a synced write. Network faults never cause
// this, as the simulation and the exploration assert.
//
// Terms do not show which member is wrong, so the majority decides. This node neither follows nor responds to such a
// leader. If most members disagree with the leader, it loses its quorum (§6.2) and another is elected. If it still
// leads after `LASTING_TIMEOUTS`, a majority agrees with it, and this node must stop.
import type { Core } from './core.ts'
import { ACCEPTED, type StepOutcome } from './ready.ts'
import { becomeFollower } from './transitions.ts'
import type { Divergence, LogEntry, EntryId, LogIndex, NodeId } from './types.ts'

/**
 * The number of election timeouts after which a divergence is considered permanent. A leader without a quorum steps
 * down by its second quorum check, and the third timeout allows for clock drift.
 */
const LASTING_TIMEOUTS = 3

/**
 * Checks whether this node may follow the sender of a message, based on the sender's last index and on `entry`. `entry`
 * is the last entry in the message that is at or below this node's commit index. If there is none, it is the message's
 * `prev`.
 */
export function checkLeader(
  core: Core,
  { from, lastIndex }: { readonly from: NodeId; readonly lastIndex: LogIndex },
  entry?: EntryId,
): StepOutcome {
  const known = core.divergence
  if (known?.found.leader === from && known.found.term === core.term) return refused(core, known)
  if (entry !== undefined && core.log.excludes(entry)) return diverged(core, from, entry)
  // Compare with `termCommitIndex` rather than `commitIndex`, because the message may predate the latest commits of
  // this term. Entries committed before the term began are in every leader's log.
  return lastIndex < core.termCommitIndex ? diverged(core, from, { index: lastIndex, term: undefined }) : ACCEPTED
}

/**
 * Returns the index before a committed entry that the leader should resend for comparison, or undefined if there is
 * nothing to compare. Content must be compared because a member started from an old copy can vote twice in one term,
 * which produces two histories with the same terms. The comparison is requested only once, with the first rejected
 * append, because the leader may have compacted the entry.
 */
export function indexBeforeComparison(core: Core): LogIndex | undefined {
  if (core.isHistoryCompared) return undefined
  core.isHistoryCompared = true
  const index = core.log.lastIndexWithData
  return index === undefined ? undefined : index - 1
}

/** Compares the leader's entries with this node's committed ones. */
export function checkContent(core: Core, from: NodeId, entries: readonly LogEntry[]): StepOutcome {
  const other = core.log.findDifferentContent(entries)
  return other === undefined ? ACCEPTED : diverged(core, from, other)
}

/** Checks that an offered snapshot, taken after entry `state`, is consistent with this node's history. */
export const checkState = (core: Core, from: NodeId, state: EntryId): StepOutcome =>
  core.log.excludes(state) ? diverged(core, from, state) : ACCEPTED

function diverged(core: Core, leader: NodeId, { index, term }: Divergence['shown']): StepOutcome {
  const { log, role } = core
  const committed = { term: log.termAt(log.commitIndex) ?? 0, index: log.commitIndex }
  core.divergence = { found: { leader, term: core.term, committed, shown: { index, term } }, ticks: 0 }
  if (role.kind === 'follower' && role.leaderId === leader) becomeFollower(core, core.term, undefined)
  return refused(core, core.divergence)
}

function refused(core: Core, { found, ticks }: NonNullable<Core['divergence']>): StepOutcome {
  // The leader's timeout may have grown, although this node's has not.
  const isLasting = ticks >= LASTING_TIMEOUTS * Math.max(core.timeoutTicks, core.config.neededTimeoutTicksMax ?? 0)
  return { kind: 'dropped', reason: 'contradiction', divergence: { ...found, isLasting } }
}
