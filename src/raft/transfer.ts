// Leadership transfer (§3.10). A transfer starts on request, or when the leader's disk stalls while another voter's
// disk works.
import type { Core } from './core.ts'
import { isVoter } from './quorum.ts'
import type { PeerStatus, TransferOutcome } from './ready.ts'
import type { LeaderRole } from './roles.ts'
import { becomeFollower } from './transitions.ts'
import type { NodeId } from './types.ts'

type RejectionReason = Extract<TransferOutcome, { kind: 'dropped' }>['reason']
const rejected = (reason: RejectionReason): TransferOutcome => ({ kind: 'dropped', reason })

/**
 * Starts a transfer. Proposals are rejected during it, so that the target can catch up. See `tickTransfer` for when it
 * is aborted.
 */
export function transferLeadership(core: Core, wanted: NodeId | undefined): TransferOutcome {
  const leader = core.role
  if (leader.kind !== 'leader') return rejected('not-leader')
  if (wanted === core.id) return rejected('self')
  if (wanted !== undefined && !core.confState.voters.includes(wanted)) return rejected('not-voter')
  const to = wanted ?? leader.transfer?.to ?? bestMatched(core, leader)
  if (to === undefined) return rejected('no-target')
  if (leader.transfer === undefined) leader.transfer = { to, elapsedTicks: 0, sentInRound: undefined }
  else if (leader.transfer.to !== to) return rejected('transferring')
  maybeSendTimeoutNow(core, leader)
  return { kind: 'accepted', to }
}

type Successor = Pick<PeerStatus, 'matchIndex' | 'silentTicks'>

/**
 * Orders transfer targets by log length, then by most recent response. The tie-breaker matters because a peer that has
 * just crashed still counts as active.
 */
export const bySuccession = (a: Successor, b: Successor): number =>
  b.matchIndex - a.matchIndex || a.silentTicks - b.silentTicks

/**
 * Returns the best target among the active voters that can lead. Ties go to the lowest id. During a joint change, only
 * voters that remain are considered.
 */
export function bestMatched(core: Core, leader: LeaderRole): NodeId | undefined {
  const fit = [...leader.peers].filter(
    ([id, peer]) => peer.isActive(core.timeoutTicks) && !peer.isStateless && core.confState.voters.includes(id),
  )
  return fit.sort(([, a], [, b]) => bySuccession(a, b))[0]?.[0]
}

/** Tells the target to campaign once it has the whole log, so that it can win. */
export function maybeSendTimeoutNow(core: Core, leader: LeaderRole): void {
  const { transfer } = leader
  if (transfer === undefined || transfer.sentInRound !== undefined) return
  if (leader.peers.get(transfer.to)?.matchIndex !== core.log.lastIndex) return
  transfer.sentInRound = leader.reads.ask()
  transfer.elapsedTicks = 0
  core.out.send({ type: 'timeout-now', from: core.id, to: transfer.to, term: core.term })
}

/**
 * Aborts a transfer after an election timeout. A responsive target to which the whole log has been sent gets more time,
 * because it only has to finish writing the log and its vote.
 */
export function tickTransfer(core: Core, leader: LeaderRole): void {
  const { transfer } = leader
  if (transfer === undefined) return
  transfer.elapsedTicks++
  const target = leader.peers.get(transfer.to)
  const isWriting =
    target !== undefined &&
    target.silentTicks < core.timeoutTicks &&
    target.nextIndex > core.log.lastIndex &&
    target.ackedRound < (transfer.sentInRound ?? Infinity)
  const ticksMax = core.timeoutTicks + (isWriting ? core.config.slowWriteTicksMax : 0)
  if (transfer.elapsedTicks >= ticksMax) leader.transfer = undefined
}

/**
 * Hands over leadership if the leader's disk is stalled: its pending entries have been on the disk of another voter for
 * longer than a slow write takes. The leader starts a transfer to the best peer, and steps down if that fails. If all
 * disks are equally slow, the node remains leader.
 */
export function checkDisk(core: Core, leader: LeaderRole): void {
  const isOutpaced = isWriteHeldElsewhere(core, leader)
  leader.outpacedTicks = isOutpaced ? Math.min(leader.outpacedTicks + 1, core.write!.ticks) : 0
  if (leader.outpacedTicks < core.config.slowWriteTicksMax) {
    leader.isHandingOver = false
    return
  }
  if (leader.transfer !== undefined) return
  const isOffered = !leader.isHandingOver && transferLeadership(core, undefined).kind === 'accepted'
  if (!isOffered) return becomeFollower(core, core.term, undefined)
  leader.isHandingOver = true
}

function isWriteHeldElsewhere(core: Core, leader: LeaderRole): boolean {
  if (core.write?.hasEntries !== true) return false
  for (const [id, progress] of leader.peers) {
    if (isVoter(core.confState, id) && progress.matchIndex >= core.log.writingIndex) return true
  }
  return false
}
