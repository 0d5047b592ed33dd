// Fast election: a follower campaigns before its election timeout if the transport reports that the leader's process
// has exited. Only the wait is shorter; log comparison, pre-votes and durable votes are unchanged (§3.4, §9.6). The
// fast election is cancelled when the term changes, when the follower grants a vote, or when another message arrives
// from the leader.
import type { Core } from './core.ts'
import type { RequestPreVote } from './messages.ts'
import { voterIds } from './quorum.ts'
import type { FastElection } from './roles.ts'
import { abandonPreVote } from './transitions.ts'
import type { NodeId } from './types.ts'

/** The maximum number of early attempts. After that, the follower waits for its election timeout. */
const ATTEMPTS_MAX = 3

/**
 * Returns the number of ticks between two attempts, which is also the offset between the first attempts of two
 * followers. The heartbeat interval is configured to exceed the network round trip, so a pre-vote request arrives
 * within half an interval.
 */
const stepTicks = (core: Core): number => Math.ceil(core.config.heartbeatTicks / 2)

/**
 * Starts a fast election if `peer` is this follower's leader, and returns whether it did. For a node that may not
 * campaign, the only effect is that leader stickiness no longer applies (§4.2.3). Other roles ignore the report.
 */
export function reportGone(core: Core, peer: NodeId): boolean {
  const { role } = core
  if (role.kind !== 'follower' || role.leaderId !== peer || role.fastElection !== undefined) return false
  role.fastElection = { ticks: 1 + rankWithout(core, peer) * stepTicks(core), attemptsLeft: ATTEMPTS_MAX }
  return true
}

/**
 * Returns this node's rank by id among the remaining voters. They campaign one after another, to avoid a split vote. If
 * the first candidate's log is too short, it loses and the next one campaigns. A member that is being removed goes
 * last, because it would have to transfer leadership immediately.
 */
function rankWithout(core: Core, gone: NodeId): number {
  const survivors = voterIds(core.confState).filter((id) => id !== gone)
  return survivors.includes(core.id) ? survivors.indexOf(core.id) : survivors.length
}

const fastElectionOf = ({ role }: Core): FastElection | undefined =>
  role.kind === 'follower' || role.kind === 'pre-candidate' ? role.fastElection : undefined

/** Advances the timer by one tick. Returns the fast election when its next attempt is due. */
export function tickFastElection(core: Core): FastElection | undefined {
  const fastElection = fastElectionOf(core)
  if (fastElection === undefined || fastElection.attemptsLeft === 0) return undefined
  fastElection.ticks--
  if (fastElection.ticks > 0) return undefined
  fastElection.attemptsLeft--
  fastElection.ticks = stepTicks(core)
  return fastElection
}

/**
 * Breaks the tie between two pre-candidates with equal logs: the one with the lower id rejects the other's pre-vote. It
 * does so only while it has attempts left, so that a node that cannot win does not block the next one.
 */
export function winsTieBreak(core: Core, { from, last }: RequestPreVote): boolean {
  const own = core.log.last
  const isTie = last.term === own.term && last.index === own.index
  const mayAskAgain = core.role.kind === 'pre-candidate' && (core.role.fastElection?.attemptsLeft ?? 0) > 0
  return mayAskAgain && isTie && core.id < from
}

/** Called when a pre-vote is granted: ends this node's own attempt and delays the next one, to avoid a split vote. */
export function yieldToCandidate(core: Core): void {
  const fastElection = fastElectionOf(core)
  if (fastElection === undefined) return
  if (core.role.kind === 'pre-candidate') abandonPreVote(core, core.role)
  fastElection.ticks = Math.max(fastElection.ticks, stepTicks(core))
}
