// Decides which learners are promoted automatically. The number of voters is kept odd, because a second or fourth voter
// adds no failure tolerance but can itself fail. A single new member therefore stays a standby until another one joins
// or a voter is replaced.
import type { NodeId } from '../../raft/index.ts'
import type { ManagedConfiguration, VoterChange } from './changes.ts'

/** Only an operator can add voters beyond this number. */
const AUTOMATIC_VOTERS_MAX = 5

/**
 * Returns the automatic voter change that is due, if any. `isReady` says whether a learner is reliably responsive and
 * has caught up. `isAlive` says whether a member responds. A responsive member is not replaced.
 */
export function duePromotion(
  configuration: ManagedConfiguration,
  isReady: (id: NodeId) => boolean,
  isAlive: (id: NodeId) => boolean,
): VoterChange | undefined {
  const { confState, members, membership } = configuration
  const { voters } = confState
  const ready = confState.learners.filter(isReady)
  const successions = membership.successions.filter(({ member }) => !isAlive(member))
  for (const { member, successor } of successions) {
    const next = ready.find(
      (id) => id !== member && members.some((other) => other.id === id && other.name === successor),
    )
    if (next === undefined) continue
    return voters.includes(member) ? { add: [next], remove: [member] } : { remove: [member] }
  }
  const successors = new Set(successions.map(({ successor }) => successor))
  const free = ready.filter(
    (id) =>
      !membership.standbys.includes(id) && !successors.has(members.find((member) => member.id === id)?.name ?? ''),
  )
  if (voters.length % 2 === 0 && free.length >= 1) return { add: free.slice(0, 1) }
  if (voters.length < AUTOMATIC_VOTERS_MAX && free.length >= 2) return { add: free.slice(0, 2) }
  return undefined
}

export interface LearnerState {
  readonly isAlive: boolean
  readonly lagEntries: number
  readonly isStable: boolean
  /** Whether `duePromotion` has selected this learner. */
  readonly isDue: boolean
}

/** Explains why a learner is not a voter yet. */
export interface PromotionStatus {
  readonly reason: string
  /** The learner has caught up, and is promoted only when needed or on request. */
  readonly isStandby: boolean
}

const pending = (reason: string): PromotionStatus => ({ reason, isStandby: false })
const standby = (reason: string): PromotionStatus => ({ reason, isStandby: true })

export function promotionStatusOf(
  configuration: ManagedConfiguration,
  id: NodeId,
  liveness: LearnerState,
): PromotionStatus {
  const { confState, members, membership } = configuration
  const name = members.find((member) => member.id === id)?.name
  const isSuccessor = membership.successions.some(({ successor }) => successor === name)
  if (!liveness.isAlive) return pending('it is not responding')
  if (liveness.lagEntries > 0)
    return pending(`it is ${liveness.lagEntries} ${liveness.lagEntries === 1 ? 'entry' : 'entries'} behind`)
  if (membership.standbys.includes(id) && !liveness.isDue) return standby('it was demoted to a standby')
  if (!liveness.isStable)
    return pending(isSuccessor ? 'it has just joined, and will replace a lost member' : 'it has just joined')
  if (liveness.isDue) return pending('it is about to become a voter')
  const { length } = confState.voters
  // With an even number of voters, another learner is promoted first.
  if (length % 2 === 0) return pending('it is about to become a voter')
  return standby(
    length >= AUTOMATIC_VOTERS_MAX
      ? `${length} voters are enough: promote it manually if you want more`
      : `with ${length + 1} voters the cluster would tolerate no more failures than with ${length}: add another member`,
  )
}

/** Describes the planned replacement of an unresponsive voter. Undefined if none has been requested. */
export function replacementOf({ members, membership }: ManagedConfiguration, id: NodeId): PromotionStatus | undefined {
  const successor = membership.successions.find(({ member }) => member === id)?.successor
  if (successor === undefined) return undefined
  const isNamesake = members.some((member) => member.id === id && member.name === successor)
  return pending(`${isNamesake ? `a new ${successor}` : successor} will replace it after catching up`)
}
