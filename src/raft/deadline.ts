// Tells the driver how long it may postpone ticks, so that an idle node does not wake for each one.
import type { Core } from './core.ts'
import { lacksCommitIndex } from './replication.ts'

/**
 * Returns the number of ticks until the next one that must be on time, unless an input arrives first. The result is at
 * least 1. The ticks before that one may be delivered late, but must precede the next input.
 */
export function ticksUntilDue(core: Core): number {
  const { role, config } = core
  // A follower gets its postponed ticks before its write completes, so it needs no timer to measure that write.
  if ((core.write !== undefined && role.kind !== 'follower') || core.standing !== 'full') return 1
  if (role.kind === 'leader') {
    if (role.transfer !== undefined) return 1
    for (const progress of role.peers.values()) if (lacksCommitIndex(core, progress)) return 1
    return Math.min(config.heartbeatTicks - role.heartbeatTicks, Math.max(1, core.timeoutTicks - role.quorumCheckTicks))
  }
  if (role.kind !== 'candidate' && role.fastElection !== undefined) return 1
  if (role.kind === 'pre-candidate' && !role.hasRepeated && role.waitedTicks < core.timeoutTicks) return 1
  // Postponed ticks also count if the whole cluster was paused, so they must not add up to an election timeout.
  return Math.max(1, Math.min(core.electionTicksLeft, config.electionTimeoutTicks >> 1))
}
