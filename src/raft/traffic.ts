// Counts the bytes of an unfinished message as contact. On a thin link, one large message can take longer than an
// election timeout, and delay the heartbeats and responses behind it. Traffic only holds timers. It never confirms a
// read or an entry, because it has no term.
import type { Core } from './core.ts'
import type { FollowerRole } from './roles.ts'
import type { NodeId } from './types.ts'

/**
 * A follower trusts traffic for this many election timeouts without a whole message. A former leader may still be
 * sending a snapshot, which must not prevent an election.
 */
const TRAFFIC_TIMEOUTS_MAX = 20

export function reportTraffic(core: Core, peer: NodeId): void {
  const { role } = core
  if (role.kind === 'follower' && role.leaderId === peer) return holdElectionTimer(core, role, peer)
  const progress = role.kind === 'leader' ? role.peers.get(peer) : undefined
  if (progress === undefined) return
  progress.isHeard = true
  progress.silentTicks = 0
}

/** Acts in place of each overdue heartbeat. */
function holdElectionTimer(core: Core, role: FollowerRole, leaderId: NodeId): void {
  if (core.electionTicks <= core.config.heartbeatTicks || role.fastElection !== undefined) return
  if (role.trafficTicks >= TRAFFIC_TIMEOUTS_MAX * core.timeoutTicks) return
  role.trafficTicks += core.electionTicks
  core.electionTicks = 0
  if (!core.isVoteDurable) return
  // The leader needs a response for its quorum check. This one acknowledges nothing.
  core.out.send({
    type: 'append-entries-response',
    from: core.id,
    to: leaderId,
    term: core.term,
    readRound: 0,
    result: { kind: 'accepted', matchIndex: 0 },
    isSpaceLow: core.isSpaceLow,
    isCommitAwaited: core.isCommitAwaited,
  })
}
