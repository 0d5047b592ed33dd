// Changes of role (§3.3). Each transition replaces the role object and aborts the pending reads of the old role.
import { assert } from '../lib/assert.ts'
import { EMPTY_BYTES } from '../lib/bytes.ts'
import { newFollower, type Core } from './core.ts'
import { PeerProgress } from './progress.ts'
import { memberIds } from './quorum.ts'
import { LeaderReads } from './leader-reads.ts'
import type { FastElection, PreCandidateRole, RoleState } from './roles.ts'
import type { NodeId, Term } from './types.ts'

export function becomeFollower(core: Core, term: Term, leaderId: NodeId | undefined): void {
  assert(term >= core.term, `the term cannot fall from ${core.term} to ${term}`)
  if (term > core.term) setVote(core, term, undefined)
  leaveRole(core, newFollower(leaderId))
  core.restartElectionTimer()
}

/** Follows the leader of the current term, after its first message. */
export function followLeader(core: Core, leaderId: NodeId): void {
  if (core.role.kind === 'follower' && core.role.leaderId === undefined) core.role.leaderId = leaderId
  else becomeFollower(core, core.term, leaderId)
}

/**
 * Called when the leader is silent and this node may not campaign, for example because it is a learner. Pending reads
 * are aborted. The election timer keeps running, so the node campaigns as soon as it becomes eligible.
 */
export function forgetLeader(core: Core): void {
  if (core.role.kind === 'follower' && core.role.leaderId !== undefined) leaveRole(core, newFollower(undefined))
}

/**
 * Begins a pre-vote, which changes no term (§9.6). In a fast election the election timer keeps running, so that a
 * failed attempt does not delay the regular one.
 */
export function becomePreCandidate(core: Core, fastElection: FastElection | undefined): void {
  assert(core.role.kind !== 'leader', 'a leader does not campaign')
  const electionVotes = electionVotesOf(core.role)
  const votes = new Map([[core.id, true]])
  const waitedTicks = core.electionTicks
  leaveRole(core, { kind: 'pre-candidate', votes, fastElection, electionVotes, waitedTicks, hasRepeated: false })
  if (fastElection === undefined) core.restartElectionTimer()
}

/** The votes that this node has received in the current term, or undefined if it is not waiting for any. */
export function electionVotesOf(role: RoleState): Map<NodeId, boolean> | undefined {
  if (role.kind === 'candidate') return role.isRequested ? role.votes : undefined
  return role.kind === 'pre-candidate' ? role.electionVotes : undefined
}

/** The pre-vote was lost: the node becomes a follower without a leader. */
export function abandonPreVote(core: Core, { fastElection }: PreCandidateRole): void {
  leaveRole(core, { ...newFollower(undefined), fastElection })
  if (fastElection === undefined) core.restartElectionTimer()
}

/**
 * Starts an election in the next term (§3.4). The node requests votes and counts its own once term and vote are
 * durable.
 */
export function becomeCandidate(core: Core, isTransfer: boolean): void {
  assert(core.role.kind !== 'leader', 'a leader does not campaign')
  setVote(core, core.term + 1, core.id)
  leaveRole(core, { kind: 'candidate', votes: new Map(), isTransfer, isRequested: false })
  core.restartElectionTimer()
}

/**
 * Becomes leader and appends a no-op entry. Committing it also commits the entries of earlier terms (§3.6.2) and allows
 * reads (§6.4).
 */
export function becomeLeader(core: Core): void {
  assert(electionVotesOf(core.role) !== undefined, `a ${core.role.kind} cannot win an election`)
  assert(core.votedFor === core.id, `the leader of term ${core.term} voted for ${core.votedFor}`)
  const termStartIndex = core.log.lastIndex + 1
  const peers = new Map<NodeId, PeerProgress>()
  for (const id of memberIds(core.confState)) {
    if (id !== core.id) peers.set(id, new PeerProgress(core.config, termStartIndex))
  }
  leaveRole(core, {
    kind: 'leader',
    peers,
    termStartIndex,
    reads: new LeaderReads(),
    transfer: undefined,
    heartbeatTicks: 0,
    isNewsDue: false,
    isHeartbeatDue: false,
    quorumCheckTicks: 0,
    outpacedTicks: 0,
    isHandingOver: false,
  })
  core.log.append({ term: core.term, index: termStartIndex, kind: 'no-op', data: EMPTY_BYTES })
}

/** Votes for a candidate of the current term. */
export function voteFor(core: Core, candidate: NodeId): void {
  if (core.votedFor === candidate) return
  setVote(core, core.term, candidate)
}

function setVote(core: Core, term: Term, votedFor: NodeId | undefined): void {
  assert(
    term > core.term || core.votedFor === undefined,
    `in term ${term} this node voted for ${core.votedFor} and cannot vote for ${votedFor}`,
  )
  if (term > core.term) core.termCommitIndex = core.log.commitIndex
  core.term = term
  core.votedFor = votedFor
  core.voteVersion++
}

function leaveRole(core: Core, next: RoleState): void {
  const role = core.role
  if (role.kind === 'follower') for (const id of role.reads) core.out.abortRead(id)
  if (role.kind === 'leader') for (const id of role.reads.localIds()) core.out.abortRead(id)
  core.role = next
}
