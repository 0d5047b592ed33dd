// The leader's appends and heartbeats (§3.5). They are created when the driver takes the Ready: all proposals of one
// turn of the event loop are sent in one append per peer, which also carries the read round.
import type { Core } from './core.ts'
import { checkQuorum } from './election.ts'
import { entryBytes } from './log.ts'
import type { PeerProgress } from './progress.ts'
import { isVoter } from './quorum.ts'
import { confirmRounds, openRound } from './reads.ts'
import { tickLeaving } from './reconfiguration.ts'
import type { ProposeOutcome } from './ready.ts'
import type { LeaderRole } from './roles.ts'
import { checkDisk, tickTransfer } from './transfer.ts'
import type { LogEntry, EntryId, LogIndex, LogSlice, NodeId } from './types.ts'

export function propose(core: Core, data: Uint8Array): ProposeOutcome {
  const leader = core.role
  if (leader.kind !== 'leader') return { kind: 'dropped', reason: 'not-leader' }
  if (leader.transfer !== undefined) return { kind: 'dropped', reason: 'transferring' }
  const { log, config } = core
  const entry: LogEntry = { term: core.term, index: log.lastIndex + 1, kind: 'normal', data }
  // An entry larger than the bound is accepted when no other entry is uncommitted.
  const isTooMuch = log.uncommittedBytes > 0 && log.uncommittedBytes + entryBytes(entry) > config.uncommittedBytesMax
  if (isTooMuch || log.unappliedBytes > config.unappliedBytesMax) return { kind: 'dropped', reason: 'overloaded' }
  log.append(entry)
  return { kind: 'accepted', id: { term: entry.term, index: entry.index } }
}

export function tickLeader(core: Core, leader: LeaderRole): void {
  leader.isNewsDue = true
  leader.heartbeatTicks++
  if (leader.heartbeatTicks >= core.config.heartbeatTicks) {
    leader.heartbeatTicks = 0
    leader.isHeartbeatDue = true
  }
  for (const progress of leader.peers.values()) progress.tick()
  tickLeaving(core, leader)
  tickTransfer(core, leader)
  checkDisk(core, leader)
  if (core.role === leader) checkQuorum(core, leader)
}

/** Sends the appends and heartbeats that are due. */
export function flush(core: Core, leader: LeaderRole): void {
  const isRoundNew = openRound(core, leader)
  const { isHeartbeatDue, isNewsDue } = leader
  leader.isHeartbeatDue = false
  leader.isNewsDue = false
  // If the in-flight write started within this tick, another append will soon carry the commit index. Under load,
  // skipping the separate heartbeat halves the number of messages.
  const isAppendNear = core.write?.ticks === 0
  for (const [peer, progress] of leader.peers) {
    const hasAppended = sendAppends(core, leader, peer, progress)
    // If no append was sent, a heartbeat delivers a new read round or a new commit index. Only peers with waiting
    // clients get the commit index before the next tick. Regular heartbeats are always sent, because their responses do
    // not wait for the peer's disk.
    const isTold = lacksCommitIndex(core, progress) && !isAppendNear && (isNewsDue || progress.isCommitAwaited)
    const isRoundDue = isRoundNew && isVoter(core.confState, peer)
    if (isHeartbeatDue || (!hasAppended && (isTold || isRoundDue))) sendHeartbeat(core, leader, peer, progress)
  }
  if (isRoundNew) confirmRounds(core, leader) // A single voter is a quorum by itself.
}

/** Whether the peer holds committed entries and has not been told that they are committed. */
export function lacksCommitIndex(core: Core, progress: PeerProgress): boolean {
  return progress.state.kind === 'replicate' && committedAt(core, progress) > progress.sentCommitIndex
}

/** The last committed entry that the peer is known to hold. */
function committedAt(core: Core, progress: PeerProgress): LogIndex {
  return Math.min(core.log.commitIndex, progress.matchIndex)
}

function sendHeartbeat(core: Core, leader: LeaderRole, to: NodeId, progress: PeerProgress): void {
  const commitIndex = committedAt(core, progress)
  progress.sentCommitIndex = Math.max(progress.sentCommitIndex, commitIndex)
  core.out.send({
    type: 'heartbeat',
    from: core.id,
    to,
    term: core.term,
    commitIndex,
    readRound: leader.reads.number,
    lastIndex: core.log.lastIndex,
  })
}

/** Returns whether it sent an append. */
function sendAppends(core: Core, leader: LeaderRole, peer: NodeId, progress: PeerProgress): boolean {
  let hasSent = false
  while (progress.wantsAppend(core.log.lastIndex)) {
    const prevIndex = progress.nextIndex - 1
    const { state, acceptsEntries } = progress
    const isWindowFull = state.kind === 'replicate' && !acceptsEntries
    const prevTerm = isWindowFull ? state.lastSent?.term : core.log.termAt(prevIndex)
    if (prevTerm === undefined) {
      startLoad(core, peer, progress)
      return hasSent
    }
    const isEmpty = !acceptsEntries || progress.nextIndex > core.log.lastIndex
    const entries = isEmpty ? [] : core.log.slice(progress.nextIndex, core.config.appendBytesMax)
    sendAppend(core, leader, { to: peer, progress, prev: { term: prevTerm, index: prevIndex }, entries })
    hasSent = true
  }
  return hasSent
}

interface Append {
  readonly to: NodeId
  readonly progress: PeerProgress
  readonly prev: EntryId
  readonly entries: readonly LogEntry[]
}

function sendAppend(core: Core, leader: LeaderRole, { to, progress, prev, entries }: Append): void {
  let bytes = 0
  for (const entry of entries) bytes += entryBytes(entry)
  const lastIndex = prev.index + entries.length
  const { commitIndex } = core.log
  progress.recordAppend(entries.at(-1) ?? prev, entries.length, bytes)
  progress.sentCommitIndex = Math.max(progress.sentCommitIndex, Math.min(commitIndex, lastIndex))
  core.out.send({
    type: 'append-entries',
    from: core.id,
    to,
    term: core.term,
    prev,
    entries,
    commitIndex,
    readRound: leader.reads.number,
    lastIndex: core.log.lastIndex,
  })
}

/** The peer needs entries that are not in memory. Appends to it pause until they are loaded from disk. */
function startLoad(core: Core, peer: NodeId, progress: PeerProgress): void {
  progress.loadFrom = progress.nextIndex
  core.out.load({
    peer,
    first: progress.nextIndex,
    last: core.log.base.index,
    bytesMax: progress.acceptsEntries ? core.config.appendBytesMax : 0,
  })
}

/**
 * Handles the result of a load from disk. `slice` is undefined if the entries are compacted, in which case the peer
 * needs a snapshot.
 */
export function loaded(core: Core, peer: NodeId, slice: LogSlice | undefined): void {
  const leader = core.role
  if (leader.kind !== 'leader') return
  const progress = leader.peers.get(peer)
  if (progress?.loadFrom === undefined) return
  const first = progress.loadFrom
  progress.loadFrom = undefined
  if (slice === undefined) return needSnapshot(core, peer, progress)
  // Ignore the result if it was requested in an earlier term or the peer has progressed since. The next flush decides
  // what to send.
  if (slice.prev.index !== first - 1 || progress.nextIndex !== first) return
  const entries = progress.acceptsEntries ? slice.entries : []
  if (progress.wantsAppend(core.log.lastIndex))
    sendAppend(core, leader, { to: peer, progress, prev: slice.prev, entries })
}

/** Asks the driver to send a snapshot. The request is not repeated until the driver calls `reportSnapshot`. */
export function needSnapshot(core: Core, peer: NodeId, progress: PeerProgress): void {
  progress.becomeSnapshot()
  core.out.wantSnapshot(peer)
}

export function reportSnapshot(core: Core, peer: NodeId, outcome: 'installed' | 'failed'): void {
  if (core.role.kind !== 'leader') return
  const progress = core.role.peers.get(peer)
  if (progress?.state.kind !== 'snapshot') return
  // After an installed snapshot, a probe at the end of the log makes the peer report its last index, even if its
  // acknowledgement of the snapshot is late. After a failure, appends pause for an election timeout.
  if (outcome === 'installed') progress.becomeProbe(core.log.lastIndex + 1)
  else progress.becomeProbe(undefined, core.config.electionTimeoutTicks)
}

/** Returns the peer to the probe state, because its in-flight appends are probably lost. */
export function reportUnreachable(core: Core, peer: NodeId): void {
  if (core.role.kind !== 'leader') return
  const progress = core.role.peers.get(peer)
  if (progress?.state.kind === 'replicate') progress.becomeProbe()
}
