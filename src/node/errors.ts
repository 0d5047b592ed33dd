// Errors that several services return, so that the same situation has the same code and message everywhere.
import { type Outcome, QuorateError } from '../api/errors.ts'

export const noLeader = (): QuorateError =>
  new QuorateError(
    'NO_LEADER',
    'This node knows no leader: an election is in progress, or a majority of the members is unreachable. Retry later.',
  )

export const leadershipLost = (): QuorateError =>
  new QuorateError(
    'LEADERSHIP_LOST',
    'The leader changed after the write was proposed; it may or may not take effect. Read the key to find out.',
  )

export const unauthenticated = (): QuorateError =>
  new QuorateError(
    'UNAUTHENTICATED',
    'This store needs a valid token: send the header "Authorization: Bearer TOKEN", or give commands --token-file. An administrator makes one with quorate auth token.',
  )

export const awaitingAdministrator = (): QuorateError =>
  new QuorateError('NOT_READY', 'The first administrator of this store is about to be made; retry in a moment.')

export const notReady = (): QuorateError =>
  new QuorateError('NOT_READY', 'This node has no usable state yet; retry on another node.')

export const statesDiffer = (): QuorateError =>
  new QuorateError(
    'STATES_DIFFER',
    'The members hold different states, and no majority agrees which one is right. Writes wait until somebody decides: quorate member distrust NAME',
  )

export const shuttingDown = (outcome: Outcome = 'not-applied'): QuorateError =>
  new QuorateError('SHUTTING_DOWN', 'This node is shutting down; retry on another node.', { outcome })

/** `what` names the kind of request, such as "open watches". */
export const overloaded = (what: string): QuorateError =>
  new QuorateError('OVERLOADED', `This node has too many ${what}; retry later or on another node.`)

export const stateUnreadable = (cause?: unknown): QuorateError =>
  new QuorateError('INTERNAL', 'Reading the state failed; this node stops.', { outcome: 'not-applied', cause })

/** A node that has been out of contact with the leader for longer than this may have missed a revocation. */
export const TOKEN_STALE_MAX_MS = 10_000

export const tokenUnconfirmed = (): QuorateError =>
  new QuorateError(
    'TOO_STALE',
    'This node has not heard from a leader for 10 s, so it cannot know whether the token is still valid. Retry on another node.',
  )
