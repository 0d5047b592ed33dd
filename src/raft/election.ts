// Leader election (§3.4) with pre-votes (§9.6), leader stickiness (§4.2.3) and the leader's quorum check (§6.2).
//
// A vote counts only once it is durable, which may take longer than any timeout. Four rules let the election finish:
// - The election timer of a node does not run while it persists a term or a vote.
// - Such a node grants no pre-vote. A later term would discard that work, and a rival in its term would split the vote.
// - A candidate whose disk is slow announces its term, so that the other nodes do not compete for it.
// - A candidate that has timed out keeps counting late votes until the term changes.
import { unreachable } from '../lib/assert.ts'
import type { Core } from './core.ts'
import type {
  RequestPreVote,
  RequestPreVoteResponse,
  RequestVote,
  RequestVoteResponse,
  TimeoutNow,
} from './messages.ts'
import { winsTieBreak, tickFastElection, yieldToCandidate } from './fast-election.ts'
import { isLearner, voterIds, voteResult } from './quorum.ts'
import { ACCEPTED, dropped, type StepOutcome } from './ready.ts'
import type { FastElection, LeaderRole, PreCandidateRole } from './roles.ts'
import {
  abandonPreVote,
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  electionVotesOf,
  forgetLeader,
  voteFor,
} from './transitions.ts'
import type { EntryId, NodeId } from './types.ts'
import { hasLeadershipQuorum } from './withdrawal.ts'

/** A node does not campaign while a write is this many election timeouts old, so that faster nodes go first. */
const OVERDUE_TIMEOUTS = 2
/** A repeated pre-vote waits this much longer, because each node derives its timeout from its own measurements. */
const REPEAT_MARGIN_HEARTBEATS = 2

function isWriteOverdue(core: Core): boolean {
  return core.write !== undefined && core.write.ticks >= OVERDUE_TIMEOUTS * core.config.electionTimeoutTicks
}

/** True if this node cannot take its next step in an election before a write has finished. */
export function isPersistingElection({ role, isVoteDurable }: Core): boolean {
  return !isVoteDurable || (role.kind === 'candidate' && !role.isRequested)
}

/**
 * Whether this node may campaign: it is a voter (configurations.ts), its state and log are complete, no snapshot is
 * being installed, and no write is overdue. `isBlockingLearner` has the only exception to the first condition.
 */
function isPromotable(core: Core): boolean {
  if (!core.log.configurations.mayCampaign(core.id, core.log.commitIndex)) return false
  return isFitToLead(core)
}

function isFitToLead(core: Core): boolean {
  return core.standing === 'full' && core.pendingSnapshot === undefined && !isWriteOverdue(core)
}

/**
 * True if the leader was heard from within the minimum election timeout and its process has not been reported as
 * exited. While this holds, the node grants no votes (§4.2.3).
 */
export function isLeaderLeaseActive(core: Core): boolean {
  const { role } = core
  if (role.kind === 'leader') return true
  if (role.kind !== 'follower' || role.leaderId === undefined || role.fastElection !== undefined) return false
  return core.electionTicks < core.timeoutTicks
}

export function tickElection(core: Core): void {
  if (core.leaderId === undefined && isPersistingElection(core)) return announceSlowCandidacy(core)
  core.electionTicks++
  const fastElection = tickFastElection(core)
  const isTimedOut = core.electionTicksLeft <= 0
  if (!isTimedOut && fastElection === undefined) return repeatEarlyPreVote(core)
  if (isPromotable(core)) preCampaign(core, isTimedOut ? undefined : fastElection)
  else if (isTimedOut) forgetLeader(core)
}

/**
 * The other nodes adopt the term from a rejected pre-vote. Those with slow disks then wait while they persist it, and
 * those with fast disks can hold the next election instead of splitting this one.
 */
function announceSlowCandidacy(core: Core): void {
  const { role, write, config } = core
  if (role.kind !== 'candidate' || role.isTransfer || write?.ticks !== config.heartbeatTicks) return
  for (const to of otherVoters(core))
    core.out.send({ type: 'request-pre-vote-response', from: core.id, to, term: core.term, isGranted: false })
}

function preCampaign(core: Core, fastElection: FastElection | undefined): void {
  becomePreCandidate(core, fastElection)
  requestPreVotes(core)
  countPreVotes(core)
}

/**
 * A follower near the leader may time out after 400 ms, while a distant one ignores requests for 900 ms. The minimum
 * timeout of a pre-candidate covers its longest link, so it can tell that it has asked too early.
 */
function hasAskedEarly(core: Core, { fastElection, waitedTicks }: PreCandidateRole): boolean {
  return fastElection === undefined && waitedTicks < core.timeoutTicks && isPromotable(core)
}

/**
 * Asks again when every voter should respond, instead of waiting for the next timeout. This happens only once, and
 * discards the earlier responses. More requests, or grants collected over a long time, depose leaders on lossy links.
 */
function repeatEarlyPreVote(core: Core): void {
  const { role, timeoutTicks, config } = core
  if (role.kind !== 'pre-candidate' || role.hasRepeated || !hasAskedEarly(core, role)) return
  if (role.waitedTicks + core.electionTicks < timeoutTicks + REPEAT_MARGIN_HEARTBEATS * config.heartbeatTicks) return
  role.hasRepeated = true
  for (const id of otherVoters(core)) role.votes.delete(id)
  requestPreVotes(core)
}

function requestPreVotes(core: Core): void {
  const last = core.log.last
  for (const to of otherVoters(core)) {
    core.out.send({ type: 'request-pre-vote', from: core.id, to, term: core.term + 1, last })
  }
}

/** A candidate counts its own vote and requests the others once its term, vote and log are durable (§3.8). */
export function requestDueVotes(core: Core): void {
  const role = core.role
  if (role.kind !== 'candidate' || role.isRequested || !core.isVoteDurable) return
  if (core.log.persistedIndex < core.log.lastIndex) return
  role.isRequested = true
  role.votes.set(core.id, true)
  const last = core.log.last
  for (const to of otherVoters(core)) {
    core.out.send({
      type: 'request-vote',
      from: core.id,
      to,
      term: core.term,
      last,
      isTransfer: role.isTransfer,
    })
  }
  countVotes(core, role.votes)
}

function otherVoters(core: Core): readonly NodeId[] {
  return voterIds(core.confState).filter((id) => id !== core.id)
}

/**
 * The candidate need not be in this node's configuration: a lagging voter may not know a member that was added, and the
 * cluster may need this vote (§4.1). The candidate's configuration decides which votes count.
 */
export function handleRequestVote(core: Core, message: RequestVote): StepOutcome {
  if (!mayVoteFor(core, message.from, message.last)) {
    core.out.send({
      type: 'request-vote-response',
      from: core.id,
      to: message.from,
      term: core.term,
      isGranted: false,
    })
    return ACCEPTED
  }
  if (core.role.kind !== 'follower') becomeFollower(core, core.term, undefined)
  voteFor(core, message.from)
  core.restartElectionTimer()
  if (core.role.kind === 'follower') {
    core.role.isGrantPending = true
    core.role.fastElection = undefined
  }
  return ACCEPTED
}

/** Sends a granted vote once it is durable: otherwise a restarted node could vote twice in one term (§3.8). */
export function grantDueVote(core: Core): void {
  const role = core.role
  if (role.kind !== 'follower' || !role.isGrantPending || !core.isVoteDurable || core.votedFor === undefined) return
  role.isGrantPending = false
  core.out.send({
    type: 'request-vote-response',
    from: core.id,
    to: core.votedFor,
    term: core.term,
    isGranted: true,
  })
}

export function handleRequestPreVote(core: Core, message: RequestPreVote): StepOutcome {
  const isPossible =
    message.term > core.term
      ? core.standing !== 'amnesiac' && core.log.isUpToDate(message.last)
      : message.term === core.term && !isPersistingElection(core) && mayVoteFor(core, message.from, message.last)
  const isGranted = isPossible && !winsTieBreak(core, message)
  if (isGranted) yieldToCandidate(core)
  // The repeat would coincide with the rival's request, and split the vote.
  if (isGranted && core.role.kind === 'pre-candidate' && hasAskedEarly(core, core.role)) abandonPreVote(core, core.role)
  core.out.send({
    type: 'request-pre-vote-response',
    from: core.id,
    to: message.from,
    term: isGranted ? message.term : core.term,
    isGranted,
  })
  if (isBlockingLearner(core, message)) preCampaign(core, undefined)
  return ACCEPTED
}

/**
 * A learner that is asked for its vote has missed or overwritten the entry that promotes it. If its log is also newer,
 * the candidate may be unable to win without it, and may in turn reject every other voter. The learner then campaigns
 * itself. Its own vote does not count, and it transfers leadership once it has committed an entry (`resignIfLeft`).
 */
function isBlockingLearner(core: Core, { term, last }: RequestPreVote): boolean {
  const { log } = core
  if (term <= core.term || !isLearner(core.confState, core.id) || !isFitToLead(core)) return false
  return !log.isUpToDate(last) && log.termAt(last.index) !== last.term
}

/**
 * A node grants one vote per term, to the first candidate whose log is at least as up to date as its own (§3.4,
 * §3.6.1).
 */
function mayVoteFor(core: Core, candidate: NodeId, last: EntryId): boolean {
  if (core.standing === 'amnesiac') return false
  const isFree = core.votedFor === undefined && core.leaderId === undefined
  return (core.votedFor === candidate || isFree) && core.log.isUpToDate(last)
}

export function handleRequestPreVoteResponse(core: Core, message: RequestPreVoteResponse): StepOutcome {
  if (core.role.kind !== 'pre-candidate') return dropped('unexpected')
  if (message.isGranted !== (message.term === core.term + 1)) return dropped('unexpected')
  if (!core.role.votes.has(message.from)) core.role.votes.set(message.from, message.isGranted)
  countPreVotes(core)
  return ACCEPTED
}

export function handleRequestVoteResponse(core: Core, message: RequestVoteResponse): StepOutcome {
  const votes = electionVotesOf(core.role)
  if (votes === undefined) return dropped('unexpected')
  if (!votes.has(message.from)) votes.set(message.from, message.isGranted)
  countVotes(core, votes)
  return ACCEPTED
}

function countPreVotes(core: Core): void {
  if (core.role.kind !== 'pre-candidate') return
  const result = voteResult(core.confState, core.role.votes)
  switch (result) {
    case 'won':
      return becomeCandidate(core, false)
    case 'lost':
      return abandonPreVote(core, core.role)
    case 'pending':
      return undefined
    default:
      return unreachable(result)
  }
}

function countVotes(core: Core, votes: ReadonlyMap<NodeId, boolean>): void {
  const result = voteResult(core.confState, votes)
  switch (result) {
    case 'won':
      return becomeLeader(core)
    case 'lost':
      return becomeFollower(core, core.term, undefined)
    case 'pending':
      return undefined
    default:
      return unreachable(result)
  }
}

/**
 * The leader is transferring leadership to this node, which campaigns immediately. It skips the pre-vote, which the
 * other nodes would reject while they still hear from the leader (§3.10).
 */
export function handleTimeoutNow(core: Core, message: TimeoutNow): StepOutcome {
  if (core.role.kind !== 'follower') return dropped('unexpected')
  if (core.role.leaderId !== undefined && core.role.leaderId !== message.from) return dropped('contradiction')
  if (!isPromotable(core)) return dropped('not-promotable')
  becomeCandidate(core, true)
  return ACCEPTED
}

/** A leader that has not heard from a quorum for an election timeout steps down (§6.2). */
export function checkQuorum(core: Core, leader: LeaderRole): void {
  leader.quorumCheckTicks++
  if (leader.quorumCheckTicks < core.timeoutTicks) return
  leader.quorumCheckTicks = 0
  const isHeard = (id: NodeId): boolean => id === core.id || leader.peers.get(id)?.isHeard === true
  if (!hasLeadershipQuorum(core, leader, isHeard)) return becomeFollower(core, core.term, undefined)
  for (const progress of leader.peers.values()) progress.isHeard = false
}
