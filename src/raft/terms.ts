// Compares the term of a message with the current term (§3.3). A higher term makes this node a follower, and a message
// with a lower term is dropped. Pre-votes and leader stickiness need exceptions, all of which are in this module.
import type { Core } from './core.ts'
import { isLeaderLeaseActive, isPersistingElection } from './election.ts'
import type { Message } from './messages.ts'
import { dropped, type StepOutcome } from './ready.ts'
import { becomeFollower } from './transitions.ts'

/** Adapts term and role to the message. If it returns an outcome, the message is not handled further. */
export function reconcileTerm(core: Core, message: Message): StepOutcome | undefined {
  if (!Number.isSafeInteger(message.term) || message.term < 0) return dropped('malformed')
  if (message.term < core.term) return receiveOldTerm(core, message)
  if (message.term > core.term) return receiveNewTerm(core, message)
  // A message from the leader shows that it is alive, so cancel any fast election.
  if (core.role.kind === 'follower' && core.role.leaderId === message.from) core.role.fastElection = undefined
  return undefined
}

function receiveNewTerm(core: Core, message: Message): StepOutcome | undefined {
  switch (message.type) {
    case 'request-pre-vote':
      // A pre-vote does not change the term (§9.6), and gets no response while the leader is alive (§4.2.3).
      if (hasOtherLiveLeader(core, message)) return dropped('leader-alive')
      return isPersistingElection(core) ? dropped('vote-pending') : undefined
    case 'request-pre-vote-response':
      // A grant carries the proposed term, which has not begun.
      if (message.isGranted) return undefined
      // The announcement of a slow candidate must not end stickiness either.
      if (core.role.kind === 'follower' && hasOtherLiveLeader(core, message)) return dropped('leader-alive')
      break
    case 'request-vote':
      if (!message.isTransfer && hasOtherLiveLeader(core, message)) return dropped('leader-alive')
      break
    case 'append-entries':
    case 'heartbeat':
      becomeFollower(core, message.term, message.from)
      return undefined
    case 'append-entries-response':
    case 'heartbeat-response':
    case 'request-vote-response':
    case 'install-snapshot':
    case 'request-snapshot':
    case 'timeout-now':
    case 'read-index':
    case 'read-index-response':
      break
  }
  becomeFollower(core, message.term, undefined)
  return undefined
}

/** A leader that campaigns has stepped down, even if its earlier appends are still arriving. */
const hasOtherLiveLeader = (core: Core, { from }: Message): boolean =>
  from !== core.leaderId && isLeaderLeaseActive(core)

const isPreparingTakeover = ({ role }: Core): boolean =>
  role.kind === 'candidate' && role.isTransfer && !role.isRequested

/**
 * The target of a transfer hides its new term until it can request votes. The old leader's heartbeats meanwhile keep
 * the other nodes from electing a node with a faster disk. The response has no read round, which tells the leader
 * that the target is preparing.
 */
function keepLeaderInOffice(core: Core, { type, from: to, term }: Message): StepOutcome {
  const { id: from, isSpaceLow } = core
  if (type === 'heartbeat') core.out.send({ type: 'heartbeat-response', from, to, term, readRound: 0, isSpaceLow })
  return dropped('stale-term')
}

/**
 * Responds to a request from an old term with the current term. Otherwise a node that rejoins with a higher term would
 * ignore the leader forever, and leader stickiness would prevent it from being elected itself.
 */
function receiveOldTerm(core: Core, message: Message): StepOutcome | undefined {
  const { from: to } = message
  const { id: from, term } = core
  if (message.term === term - 1 && isPreparingTakeover(core)) return keepLeaderInOffice(core, message)
  switch (message.type) {
    case 'append-entries': {
      const hint = { term: 0, index: 0 }
      const result = { kind: 'rejected', index: message.prev.index, hint } as const
      const { isSpaceLow, isCommitAwaited } = core
      core.out.send({
        type: 'append-entries-response',
        from,
        to,
        term,
        readRound: 0,
        result,
        isSpaceLow,
        isCommitAwaited,
      })
      break
    }
    case 'heartbeat':
      core.out.send({ type: 'heartbeat-response', from, to, term, readRound: 0, isSpaceLow: core.isSpaceLow })
      break
    case 'request-vote':
      core.out.send({ type: 'request-vote-response', from, to, term, isGranted: false })
      break
    case 'request-pre-vote':
      core.out.send({ type: 'request-pre-vote-response', from, to, term, isGranted: false })
      break
    case 'install-snapshot':
      // A snapshot holds only committed entries, so it is accepted even from an old term.
      return undefined
    case 'append-entries-response':
    case 'heartbeat-response':
    case 'request-pre-vote-response':
    case 'request-vote-response':
    case 'request-snapshot':
    case 'timeout-now':
    case 'read-index':
    case 'read-index-response':
      break
  }
  return dropped('stale-term')
}
