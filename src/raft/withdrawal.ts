// Withdraws an uncommitted joint configuration: the leader that proposed it appends a configuration with the old
// voters. Without this, a healthy majority could be left without a leader if the change depends on a member that has
// just crashed. docs/internals/decisions/withdrawn-changes.md has the safety argument.
import type { Core } from './core.ts'
import { hasQuorum, isSameVoters } from './quorum.ts'
import type { LeaderRole } from './roles.ts'
import type { ConfState, NodeId } from './types.ts'

/**
 * Whether this leader may revert to the old voters. It must have committed an entry in its term. That proves that it
 * proposed the joint configuration itself, so no earlier leader can have moved on to the new voters.
 */
export function mayWithdraw({ confState, log }: Core, leader: LeaderRole): boolean {
  const { latestIndex } = log.configurations
  return (
    confState.votersOutgoing.length > 0 && latestIndex > log.commitIndex && log.commitIndex >= leader.termStartIndex
  )
}

/** Whether `to` has the voters from before the joint configuration `from`. */
export const isWithdrawal = (from: ConfState, to: ConfState): boolean =>
  to.votersOutgoing.length === 0 && isSameVoters(from.votersOutgoing, to.voters)

/**
 * Returns whether the leader has heard from enough voters to remain leader. While it can withdraw a change, a majority
 * of the old voters is enough, because no other node can be elected without such a majority.
 */
export function hasLeadershipQuorum(core: Core, leader: LeaderRole, isHeard: (id: NodeId) => boolean): boolean {
  const { confState } = core
  if (hasQuorum(confState, isHeard)) return true
  return mayWithdraw(core, leader) && hasQuorum({ ...confState, voters: confState.votersOutgoing }, isHeard)
}
