// Handles responses on the leader: updates match indices and advances the commit index (§3.5, §3.6.2).
import type { Core } from './core.ts'
import type { AppendEntriesResponse, HeartbeatResponse, RequestSnapshot } from './messages.ts'
import type { PeerProgress } from './progress.ts'
import { quorumIndex } from './quorum.ts'
import { confirmRounds } from './reads.ts'
import { resignIfLeft } from './reconfiguration.ts'
import { ACCEPTED, dropped, type StepOutcome } from './ready.ts'
import { needSnapshot } from './replication.ts'
import type { LeaderRole } from './roles.ts'
import { isNatural, isValidAppendResponse } from './message-checks.ts'
import { maybeSendTimeoutNow } from './transfer.ts'
import type { NodeId } from './types.ts'

export function handleAppendEntriesResponse(core: Core, message: AppendEntriesResponse): StepOutcome {
  const leader = core.role
  if (leader.kind !== 'leader') return dropped('unexpected')
  const progress = leader.peers.get(message.from)
  if (progress === undefined) return dropped('not-a-member')
  const { result } = message
  if (!isValidAppendResponse(message) || message.readRound > leader.reads.number) return dropped('malformed')
  if (result.kind === 'accepted' && result.matchIndex > core.log.lastIndex) return dropped('malformed')

  recordResponse(core, leader, progress, message)
  progress.isCommitAwaited = message.isCommitAwaited
  if (result.kind === 'rejected') {
    // Skips all entries of a conflicting term at once.
    progress.recordRejection(result.index, core.log.lastWithTermAtMost(result.hint.index, result.hint.term))
    return ACCEPTED
  }
  if (progress.recordAccept(result.matchIndex)) {
    // A peer no longer needs a snapshot once its log has caught up with the entries in the leader's memory.
    const isServed = progress.state.kind !== 'snapshot' || progress.matchIndex < core.log.base.index
    if (!isServed) progress.becomeReplicate()
    maybeCommit(core, leader)
    if (core.role === leader) maybeSendTimeoutNow(core, leader)
  }
  return ACCEPTED
}

export function handleHeartbeatResponse(core: Core, message: HeartbeatResponse): StepOutcome {
  const leader = core.role
  if (leader.kind !== 'leader') return dropped('unexpected')
  const progress = leader.peers.get(message.from)
  if (progress === undefined) return dropped('not-a-member')
  if (!isNatural(message.readRound) || message.readRound > leader.reads.number) return dropped('malformed')
  recordResponse(core, leader, progress, message)
  progress.recordHeartbeatResponse(core.log.lastIndex)
  return ACCEPTED
}

/**
 * Records a response from a peer. A response in this term proves that the peer had no newer leader when it received the
 * read round (§6.4).
 */
function recordResponse(
  core: Core,
  leader: LeaderRole,
  progress: PeerProgress,
  response: { readonly readRound: number; readonly isSpaceLow: boolean },
): void {
  progress.isHeard = true
  progress.silentTicks = 0
  progress.isSpaceLow = response.isSpaceLow
  if (response.readRound <= progress.ackedRound) return
  progress.ackedRound = response.readRound
  confirmRounds(core, leader)
}

/**
 * Commits entries that a quorum holds durably; the leader's own disk counts as one copy (§10.2.1). Only entries of the
 * current term are committed by counting copies. Entries of earlier terms are committed with them (§3.6.2).
 */
export function maybeCommit(core: Core, leader: LeaderRole): void {
  const index = quorumIndex(core.confState, (id: NodeId) =>
    id === core.id ? core.log.persistedIndex : (leader.peers.get(id)?.matchIndex ?? 0),
  )
  if (index <= core.log.commitIndex || core.log.termAt(index) !== core.term) return
  core.log.commitTo(index)
  resignIfLeft(core, leader)
}

/** Handles a snapshot request. The peer has no usable state, so it needs a snapshot regardless of its match index. */
export function handleRequestSnapshot(core: Core, message: RequestSnapshot): StepOutcome {
  const leader = core.role
  if (leader.kind !== 'leader') return dropped('unexpected')
  const progress = leader.peers.get(message.from)
  if (progress === undefined) return dropped('not-a-member')
  progress.isHeard = true
  progress.markStateless()
  if (progress.state.kind === 'snapshot') return ACCEPTED
  if (progress.state.kind === 'probe' && progress.state.pausedTicks > 0) return ACCEPTED
  needSnapshot(core, message.from, progress)
  return ACCEPTED
}
