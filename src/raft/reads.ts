// Linearizable reads without log entries (§6.4), in rounds. A read joins the next round. When the round opens, its read
// index is the current commit index. Appends and heartbeats carry the round number, and their responses return it.
// Responses from a quorum prove that this node was still the leader when the round opened, so its index is safe to read
// at.
//
// A leader opens no round before it has committed an entry of its own term: until then its commit index may be too low
// (§6.4).
import type { Core } from './core.ts'
import { askForProbe } from './following.ts'
import { REQUESTS_MAX, type LeaderRead } from './leader-reads.ts'
import type { ReadIndexRequest, ReadIndexResponse } from './messages.ts'
import { isMember, isQuorum, quorumIndex } from './quorum.ts'
import { ACCEPTED, dropped, type ReadIndexOutcome, type StepOutcome } from './ready.ts'
import type { FollowerRole, LeaderRole } from './roles.ts'
import type { LogIndex, NodeId, ReadId } from './types.ts'

export function readIndex(core: Core, id: ReadId): ReadIndexOutcome {
  const role = core.role
  // A leader that removes itself keeps serving reads until the removal is committed (§4.2.2).
  if (role.kind === 'leader') {
    role.reads.add({ kind: 'local', id })
    return { kind: 'accepted' }
  }
  if (!isMember(core.confState, core.id)) return { kind: 'dropped', reason: 'not-member' }
  if (core.standing === 'stateless') return { kind: 'dropped', reason: 'stateless' }
  if (role.kind !== 'follower' || role.leaderId === undefined) return { kind: 'dropped', reason: 'no-leader' }
  role.reads.add(id)
  if (role.reads.size > REQUESTS_MAX) abortOldest(core, role)
  core.out.send({
    type: 'read-index',
    from: core.id,
    to: role.leaderId,
    term: core.term,
    id,
    boot: core.config.boot,
  })
  return { kind: 'accepted' }
}

function abortOldest(core: Core, { reads, answeredReads }: FollowerRole): void {
  for (const oldest of reads) {
    reads.delete(oldest)
    answeredReads.delete(oldest)
    core.out.abortRead(oldest)
    return
  }
}

export function handleReadIndex(core: Core, message: ReadIndexRequest): StepOutcome {
  const leader = core.role
  if (leader.kind !== 'leader') return dropped('unexpected')
  if (!leader.peers.has(message.from)) return dropped('not-a-member')
  const read: LeaderRead = { kind: 'remote', id: message.id, from: message.from, boot: message.boot }
  if (needsRound(core, leader, message.from)) return leader.reads.add(read) ? ACCEPTED : dropped('overloaded')
  confirm(core, read, core.log.commitIndex)
  return ACCEPTED
}

/**
 * A follower's request proves what its response to a round would: it was still in this term after its reads had
 * arrived. So is the leader. If the two are a quorum, no later leader was elected before those reads began.
 * This requires that requests are never relayed, and that no read joins a request after it was first sent.
 */
function needsRound(core: Core, { termStartIndex, peers }: LeaderRole, follower: NodeId): boolean {
  if (!isQuorum(core.confState, [core.id, follower])) return true
  const { commitIndex } = core.log
  // A follower that lacks the commit index needs the round's heartbeat anyway.
  return commitIndex < termStartIndex || peers.get(follower)!.sentCommitIndex < commitIndex
}

export function handleReadIndexResponse(core: Core, message: ReadIndexResponse): StepOutcome {
  if (message.boot !== core.config.boot) return dropped('stale-boot')
  if (core.role.kind !== 'follower' || core.role.leaderId !== message.from) return dropped('unexpected')
  const { role } = core
  const { id, index } = message
  if (!role.reads.has(id)) return dropped('unexpected')
  if (role.answeredReads.size === 0 && !isStateProven(core, role)) askForProbe(core, role, 0)
  role.answeredReads.set(id, index)
  return ACCEPTED
}

/**
 * Returns true if the leader's log is known to hold all entries committed on this node, which proves that the applied
 * state belongs to the leader's history.
 */
const isStateProven = ({ log }: Core, { matchedIndex }: FollowerRole): boolean => matchedIndex >= log.commitIndex

/**
 * Confirms reads for which the leader has sent an index, once this node's history is known to match the leader's. The
 * index alone is not enough, because a node with a divergent history may already have applied more entries than that
 * (divergence.ts).
 */
export function confirmForwardedReads(core: Core): void {
  const { role } = core
  if (role.kind !== 'follower' || role.answeredReads.size === 0 || !isStateProven(core, role)) return
  for (const [id, index] of role.answeredReads) if (role.reads.delete(id)) core.out.confirmRead(id, index)
  role.answeredReads.clear()
}

/**
 * Opens a round for the waiting reads. Returns true if it did, in which case the caller must send messages with the new
 * round number.
 */
export function openRound(core: Core, leader: LeaderRole): boolean {
  if (!leader.reads.isWaiting || core.log.commitIndex < leader.termStartIndex) return false
  leader.reads.open(core.log.commitIndex)
  return true
}

/** Confirms the reads of all rounds that a quorum of voters has acknowledged. */
export function confirmRounds(core: Core, leader: LeaderRole): void {
  const confirmed = quorumIndex(core.confState, (id) =>
    id === core.id ? leader.reads.number : (leader.peers.get(id)?.ackedRound ?? 0),
  )
  for (const round of leader.reads.takeConfirmed(confirmed)) {
    for (const read of round.reads) confirm(core, read, round.index)
  }
}

function confirm(core: Core, read: LeaderRead, index: LogIndex): void {
  if (read.kind === 'local') return core.out.confirmRead(read.id, index)
  const { from: to, id, boot } = read
  core.out.send({ type: 'read-index-response', from: core.id, to, term: core.term, id, boot, index })
}
