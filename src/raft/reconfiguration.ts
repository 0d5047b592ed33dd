// Membership changes on the leader (§4.3). Voters change in two steps: a joint configuration, which needs both the old
// and the new majority, and then the new configuration. The driver proposes both, and the core rejects any step that
// could create two disjoint majorities.
import { openConfiguration } from './conf-state-codec.ts'
import type { Core } from './core.ts'
import { PeerProgress } from './progress.ts'
import { isSameVoters, memberIds } from './quorum.ts'
import { confirmRounds } from './reads.ts'
import type { ConfigurationOutcome } from './ready.ts'
import type { LeaderRole } from './roles.ts'
import { bestMatched } from './transfer.ts'
import { becomeFollower } from './transitions.ts'
import type { ConfState, LogIndex } from './types.ts'
import { isWithdrawal, mayWithdraw } from './withdrawal.ts'

type RejectionReason = Extract<ConfigurationOutcome, { kind: 'dropped' }>['reason']
const rejected = (reason: RejectionReason): ConfigurationOutcome => ({ kind: 'dropped', reason })

/**
 * Appends a configuration derived from the state after entry `basedOn`. It takes effect immediately. Until a joint
 * configuration is committed, the leader that proposed it may revert to the old voters (withdrawal.ts).
 */
export function proposeConfiguration(core: Core, data: Uint8Array, basedOn: LogIndex): ConfigurationOutcome {
  const { log, role: leader } = core
  if (leader.kind !== 'leader') return rejected('not-leader')
  if (leader.transfer !== undefined) return rejected('transferring')
  const { confState } = openConfiguration(data)
  if (mayWithdraw(core, leader) && isWithdrawal(core.confState, confState)) return append(core, leader, data)
  const { latestIndex } = log.configurations
  if (latestIndex > log.commitIndex) return rejected('change-in-flight')
  if (latestIndex > basedOn) return rejected('outdated')
  // A committed joint configuration does not prove that both majorities hold it. The old voters alone may have
  // committed it, together with a withdrawal that this leader never received. This leader therefore leaves the joint
  // configuration only after both majorities hold an entry of its term. From then on, no node with the withdrawal can
  // be elected.
  if (log.commitIndex < leader.termStartIndex) return rejected('no-commit-in-term')
  if (!isSafeStep(core.confState, confState)) return rejected('unsafe')
  return append(core, leader, data)
}

function append(core: Core, leader: LeaderRole, data: Uint8Array): ConfigurationOutcome {
  const id = { term: core.term, index: core.log.lastIndex + 1 }
  core.log.append({ ...id, kind: 'configuration', data })
  followConfiguration(core, leader)
  // The new quorum may be smaller and may already have acknowledged the pending rounds. No further response would
  // arrive to confirm those reads.
  confirmRounds(core, leader)
  return { kind: 'accepted', id }
}

/**
 * Returns whether every majority of `to` overlaps every majority of `from`. A joint configuration may be followed only
 * by one that keeps its new voters.
 */
function isSafeStep(from: ConfState, to: ConfState): boolean {
  if (to.voters.length === 0) return false
  const isSameIncoming = isSameVoters(from.voters, to.voters)
  if (from.votersOutgoing.length === 0)
    return to.votersOutgoing.length === 0 ? isSameIncoming : isSameVoters(from.voters, to.votersOutgoing)
  return isSameIncoming && (to.votersOutgoing.length === 0 || isSameVoters(from.votersOutgoing, to.votersOutgoing))
}

/**
 * Starts replicating to new members. Replication to removed members continues until they have had time to learn of
 * their removal (`tickLeaving`).
 */
function followConfiguration(core: Core, leader: LeaderRole): void {
  const ids = memberIds(core.confState)
  const peers = new Map(leader.peers)
  for (const id of ids) {
    const known = peers.get(id)
    if (known !== undefined) known.stay()
    else if (id !== core.id) peers.set(id, new PeerProgress(core.config, core.log.lastIndex + 1))
  }
  for (const [id, progress] of peers) if (!ids.includes(id)) progress.leave(core.log.lastIndex)
  leader.peers = new Map([...peers].sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Stops tracking a removed member one election timeout after its removal was committed. */
export function tickLeaving(core: Core, leader: LeaderRole): void {
  for (const [id, progress] of leader.peers) {
    if (progress.tickLeaving(core.log.commitIndex) >= core.timeoutTicks) leader.peers.delete(id)
  }
}

/**
 * A leader that is no longer a voter serves until its removal is committed (§4.2.2). Then the voter with the longest
 * log takes over.
 */
export function resignIfLeft(core: Core, leader: LeaderRole): void {
  const { confState, log } = core
  if (confState.voters.includes(core.id) || confState.votersOutgoing.length > 0) return
  if (log.configurations.latestIndex > log.commitIndex) return
  const to = bestMatched(core, leader)
  if (to !== undefined) core.out.send({ type: 'timeout-now', from: core.id, to, term: core.term })
  becomeFollower(core, core.term, undefined)
}
