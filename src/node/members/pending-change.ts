// Tracks a voter change that this leader has proposed but not committed. Until it commits, every write needs a majority
// of both the old and the new voters. If too few of the new voters persist it, the leader withdraws the change and
// continues with the old voters.
import { majority } from '../../raft/quorum.ts'
import type { LogIndex, NodeId } from '../../raft/index.ts'
import { changeVoters, type ManagedConfiguration } from './changes.ts'
import type { PeerHealth } from './peer-health.ts'

/** A new voter that needs this many times its store timeout to persist a change is presumed hung or down. */
const WITHDRAW_AFTER_TIMEOUTS = 2

export interface PendingChange {
  readonly before: ManagedConfiguration
  readonly joint: ManagedConfiguration
  readonly index: LogIndex
  readonly sinceMs: number
  /** Set when an operator cancels the change. It is then withdrawn as soon as possible. */
  isCancelled: boolean
}

/**
 * Returns the learners that the change removes along with voters. They may already have learned of their removal, so a
 * withdrawal does not restore them.
 */
export function removedWith({ before, joint }: PendingChange): readonly NodeId[] {
  return before.confState.learners.filter((id) => joint.membership.removed.some((member) => member.id === id))
}

/** The configuration that withdraws the change by restoring the old voters. */
export function withdrawal(pending: PendingChange): ManagedConfiguration {
  const gone = removedWith(pending)
  return gone.length === 0 ? pending.before : changeVoters(pending.before, { remove: gone })
}

/** The names of the new voters that have blocked the commit for too long. Empty while the change may still succeed. */
export function blockingVoters(
  { joint, index, sinceMs }: PendingChange,
  health: Pick<PeerHealth, 'matchIndex' | 'storeTimeoutMs'>,
  nowMs: number,
): readonly string[] {
  const { voters } = joint.confState
  const missing = voters.filter(
    (id) => health.matchIndex(id) < index && nowMs - sinceMs >= WITHDRAW_AFTER_TIMEOUTS * health.storeTimeoutMs(id),
  )
  if (voters.length - missing.length >= majority(voters.length)) return []
  return joint.members.filter(({ id }) => missing.includes(id)).map(({ name }) => name)
}
