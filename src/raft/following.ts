// The follower's handling of the leader's messages (§3.5, §5): it reconciles its log, advances its commit index,
// acknowledges durable entries, and installs snapshots.
import type { Core } from './core.ts'
import { checkContent, checkLeader, checkState, indexBeforeComparison } from './divergence.ts'
import type { AppendEntries, Heartbeat, InstallSnapshot } from './messages.ts'
import { ACCEPTED, dropped, type StepOutcome } from './ready.ts'
import type { FollowerRole } from './roles.ts'
import { isValidAppend, isValidHeartbeat, isValidSnapshot } from './message-checks.ts'
import { becomeFollower, followLeader } from './transitions.ts'
import type { LogIndex, NodeId } from './types.ts'

export function handleAppendEntries(core: Core, message: AppendEntries): StepOutcome {
  if (!isValidAppend(message)) return dropped('malformed')
  const { log } = core
  // Entries up to the commit index are skipped; only the last skipped one is compared. Logs that agree in one entry
  // agree in all entries before it (Log Matching, §3.5).
  const skipped = Math.min(Math.max(0, log.commitIndex - message.prev.index), message.entries.length)
  const prev = skipped === 0 ? message.prev : message.entries[skipped - 1]!
  let check = checkLeader(core, message, prev)
  if (check.kind === 'accepted' && skipped > 0)
    check = checkContent(core, message.from, message.entries.slice(0, skipped))
  if (check.kind === 'dropped') return check
  const role = hearFrom(core, message.from)
  if (role === undefined) return dropped('contradiction')
  role.reportedLastIndex ??= message.lastIndex

  if (prev.index < log.commitIndex) return acknowledge(core, role, prev.index, message)
  if (log.termAt(prev.index) !== prev.term) return reject(core, role, message)
  role.matchedIndex = Math.max(role.matchedIndex, prev.index)
  const entries = skipped === 0 ? message.entries : message.entries.slice(skipped)
  // An accepted empty probe would make the leader send a whole window of entries, which would all be dropped.
  const isGrowing = entries.length > 0 || (prev.index === log.lastIndex && message.lastIndex > prev.index)
  if (isGrowing && log.unappliedBytes > core.config.unappliedBytesMax) return dropped('overloaded')
  log.reconcile(entries)
  return acknowledge(core, role, prev.index + entries.length, message)
}

/**
 * Acknowledges an append. `matchIndex` is the last entry that this message proves to match the leader's log, which may
 * be before the end of this node's log (§3.5).
 */
function acknowledge(core: Core, role: FollowerRole, matchIndex: LogIndex, message: AppendEntries): StepOutcome {
  role.matchedIndex = Math.max(role.matchedIndex, matchIndex)
  core.log.commitTo(Math.min(message.commitIndex, matchIndex))
  raiseAck(core, role, matchIndex, message.readRound)
  return ACCEPTED
}

function reject(core: Core, role: FollowerRole, message: AppendEntries): StepOutcome {
  const { log } = core
  const { prev } = message
  // Entries above `agreedIndex` cannot match a log that has `prev.term` at `prev.index`. Committed entries always
  // match.
  const agreedIndex = Math.max(log.commitIndex, log.lastWithTermAtMost(prev.index, prev.term))
  const hintIndex = indexBeforeComparison(core) ?? agreedIndex
  sendRejection(core, role, prev.index, hintIndex, message.readRound)
  return ACCEPTED
}

function sendRejection(core: Core, role: FollowerRole, index: LogIndex, hintIndex: LogIndex, readRound: number): void {
  if (role.leaderId === undefined) return
  core.out.send({
    type: 'append-entries-response',
    from: core.id,
    to: role.leaderId,
    term: core.term,
    readRound,
    result: { kind: 'rejected', index, hint: { term: core.log.termAt(hintIndex) ?? 0, index: hintIndex } },
    isSpaceLow: core.isSpaceLow,
    isCommitAwaited: core.isCommitAwaited,
  })
}

/**
 * Records contact with the leader of this term. Returns undefined if this node knows a different leader for the term,
 * which cannot happen if all members follow the protocol.
 */
function hearFrom(core: Core, leaderId: NodeId): FollowerRole | undefined {
  const known = core.leaderId
  if (known !== undefined && known !== leaderId) {
    core.isHistoryCompared = false
    return undefined
  }
  if (known === undefined) followLeader(core, leaderId)
  core.electionTicks = 0
  if (core.role.kind !== 'follower') return undefined
  core.role.fastElection = undefined
  core.role.trafficTicks = 0
  return core.role
}

export function handleHeartbeat(core: Core, message: Heartbeat): StepOutcome {
  if (!isValidHeartbeat(message)) return dropped('malformed')
  const check = checkLeader(core, message)
  if (check.kind === 'dropped') return check
  const role = hearFrom(core, message.from)
  if (role === undefined) return dropped('contradiction')
  role.reportedLastIndex ??= message.lastIndex
  // The leader's commit index may cover entries that this node acknowledged and then lost in a restart. A heartbeat
  // therefore commits only entries matched since startup; for the rest, the follower asks the leader to probe.
  const known = Math.max(role.matchedIndex, core.log.commitIndex)
  // A heartbeat that only carries a new commit index needs no response, because the entry is already acknowledged.
  const isNews = message.commitIndex > core.log.commitIndex && message.commitIndex <= known
  if (!isNews || message.readRound !== role.heardRound) {
    core.out.send({
      type: 'heartbeat-response',
      from: core.id,
      to: message.from,
      term: core.term,
      readRound: message.readRound,
      isSpaceLow: core.isSpaceLow,
    })
  }
  role.heardRound = message.readRound
  core.log.commitTo(Math.min(message.commitIndex, known))
  const isProbeWanted = message.commitIndex > known || role.answeredReads.size > 0
  if (isProbeWanted && core.pendingSnapshot === undefined) askForProbe(core, role, message.readRound)
  return ACCEPTED
}

/** Asks the leader to send an append, because this process does not yet know how far the two logs match. */
export function askForProbe(core: Core, role: FollowerRole, readRound: number): void {
  sendRejection(core, role, 0, core.log.commitIndex, readRound)
}

/**
 * Handles a snapshot that the driver has received and verified. Snapshots hold only committed entries, so the sender's
 * term does not matter. If the outcome is `accepted`, a write with the snapshot follows. Otherwise the driver deletes
 * the received state.
 */
export function handleInstallSnapshot(core: Core, message: InstallSnapshot): StepOutcome {
  const { snapshot } = message
  const { log } = core
  if (!isValidSnapshot(snapshot, core.term)) return dropped('malformed')
  if (core.role.kind === 'leader') return dropped('unexpected')
  if (core.pendingSnapshot !== undefined) return dropped('snapshot-pending')
  if (core.role.kind !== 'follower') becomeFollower(core, core.term, undefined)

  const check = checkState(core, message.from, snapshot)
  if (check.kind === 'dropped') return check
  const isHeld = log.termAt(snapshot.index) === snapshot.term
  if (core.standing === 'stateless') {
    if (snapshot.index < log.base.index) return dropped('snapshot-too-old')
  } else if (snapshot.index <= log.commitIndex || isHeld) {
    // The log already covers the snapshot. Acknowledge it, so that the leader can move on.
    log.commitTo(snapshot.index)
    if (core.role.kind === 'follower') {
      core.role.matchedIndex = Math.max(core.role.matchedIndex, snapshot.index)
      raiseAck(core, core.role, snapshot.index, 0)
    }
    return dropped('snapshot-needless')
  }
  core.pendingSnapshot = snapshot
  return ACCEPTED
}

/** Schedules an acknowledgement for when the entries up to `matchIndex` are durable. */
export function raiseAck(core: Core, role: FollowerRole, matchIndex: LogIndex, readRound: number): void {
  const ack = role.pendingAck
  if (ack !== undefined) {
    ack.matchIndex = Math.max(ack.matchIndex, matchIndex)
    ack.readRound = Math.max(ack.readRound, readRound)
    return
  }
  const durable = core.log.persistedIndex
  role.pendingAck = { matchIndex, readRound, sentIndex: durable < matchIndex ? durable : -1 }
}

/** Acknowledges the durable part of the pending acknowledgement, if the term is durable too. */
export function sendDueAck(core: Core): void {
  const role = core.role
  if (role.kind !== 'follower' || role.pendingAck === undefined || role.leaderId === undefined) return
  if (!core.isVoteDurable) return
  const ack = role.pendingAck
  const matchIndex = Math.min(ack.matchIndex, core.log.persistedIndex)
  if (matchIndex <= ack.sentIndex) return
  ack.sentIndex = matchIndex
  if (matchIndex === ack.matchIndex) role.pendingAck = undefined
  core.out.send({
    type: 'append-entries-response',
    from: core.id,
    to: role.leaderId,
    term: core.term,
    readRound: ack.readRound,
    result: { kind: 'accepted', matchIndex },
    isSpaceLow: core.isSpaceLow,
    isCommitAwaited: core.isCommitAwaited,
  })
}

/**
 * A log that lost acknowledged entries is complete again once it durably holds the last index reported by a leader of
 * the current or a later term. That covers every acknowledged entry that the cluster still needs.
 */
export function regainStanding(core: Core): void {
  const role = core.role
  if (core.standing !== 'amnesiac' || role.kind !== 'follower' || role.reportedLastIndex === undefined) return
  const held = Math.min(role.matchedIndex, core.log.persistedIndex)
  if (core.isVoteDurable && held >= role.reportedLastIndex) core.standing = 'full'
}

/** A node without a usable state requests a snapshot once per election timeout until it receives one. */
export function tickSnapshotRequest(core: Core): void {
  const role = core.role
  if (core.standing !== 'stateless' || role.kind !== 'follower' || role.leaderId === undefined) return
  if (core.pendingSnapshot !== undefined) return
  role.snapshotRequestTicks--
  if (role.snapshotRequestTicks > 0) return
  role.snapshotRequestTicks = core.config.electionTimeoutTicks
  core.out.send({ type: 'request-snapshot', from: core.id, to: role.leaderId, term: core.term })
}
