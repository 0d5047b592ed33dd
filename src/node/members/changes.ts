// Computes the next configuration for each kind of membership change. Each result becomes one log entry. A voter change
// takes two entries: the joint configuration and, once that is committed, `leaveJoint`.
import { memberIds } from '../../raft/quorum.ts'
import type { ConfState, NodeId } from '../../raft/index.ts'
import type { ClusterConfiguration, MemberInfo, MembershipState } from '../ports.ts'

/** A configuration that supports membership changes. */
export type ManagedConfiguration = ClusterConfiguration & { readonly membership: MembershipState }

/** The number of removed members to remember. */
const REMOVED_MAX = 64

export const isManaged = (configuration: ClusterConfiguration): configuration is ManagedConfiguration =>
  configuration.membership !== undefined

export const isJoint = ({ confState }: ClusterConfiguration): boolean => confState.votersOutgoing.length > 0

/** Creates the first managed configuration. `instanceId` has 16 random hex digits. */
export const managed = (configuration: ClusterConfiguration, instanceId: string): ManagedConfiguration => ({
  ...configuration,
  membership: { instanceId, standbys: [], successions: [], removed: [] },
})

/** Adds a learner. `replaces` is the lost member that it will replace. `superseded` lists lost learners to remove. */
export function withLearner(
  configuration: ManagedConfiguration,
  member: MemberInfo,
  { replaces, superseded = [] }: { readonly replaces?: NodeId | undefined; readonly superseded?: readonly NodeId[] },
): ManagedConfiguration {
  const { confState, members } = configuration
  const learners = [...confState.learners.filter((id) => !superseded.includes(id)), member.id].sort()
  const next = pruned({ ...configuration, members: [...members, member], confState: { ...confState, learners } })
  return replaces === undefined ? next : withReplacement(next, replaces, member.name)
}

export function withReplacement(
  configuration: ManagedConfiguration,
  member: NodeId,
  successor: string,
): ManagedConfiguration {
  const { membership } = configuration
  const successions = membership.successions.filter((known) => known.member !== member)
  return { ...configuration, membership: { ...membership, successions: [...successions, { member, successor }] } }
}

/**
 * Returns the members that were marked for replacement but are responding again. Their mark must be cleared, or they
 * could be replaced during a later restart. A member is omitted if its replacement has the same name and has already
 * joined, because one of the two must leave.
 */
export function recoveredMembers(
  { members, membership }: ManagedConfiguration,
  isBack: (id: NodeId) => boolean,
): readonly NodeId[] {
  const hasDuplicate = ({ id, name }: MemberInfo): boolean =>
    members.some((other) => other.id !== id && other.name === name) &&
    membership.successions.some(({ member, successor }) => member === id && successor === name)
  const awaited = members.filter(({ id }) => membership.successions.some(({ member }) => member === id))
  return awaited.filter((member) => isBack(member.id) && !hasDuplicate(member)).map(({ id }) => id)
}

export function withoutReplacements(configuration: ManagedConfiguration, ids: readonly NodeId[]): ManagedConfiguration {
  const { membership } = configuration
  const successions = membership.successions.filter(({ member }) => !ids.includes(member))
  return { ...configuration, membership: { ...membership, successions } }
}

/** Demoted voters and demoted learners both become standbys. */
export interface VoterChange {
  readonly add?: readonly NodeId[]
  readonly remove?: readonly NodeId[]
  readonly demote?: readonly NodeId[]
}

export function changeVoters(
  configuration: ManagedConfiguration,
  { add = [], remove = [], demote = [] }: VoterChange,
): ManagedConfiguration {
  const { confState, membership } = configuration
  const { voters } = confState
  const isLeaving = (id: NodeId): boolean => remove.includes(id) || demote.includes(id)
  const next = [...new Set([...voters.filter((id) => !isLeaving(id)), ...add])].sort()
  const learners = confState.learners.filter((id) => !add.includes(id) && !remove.includes(id))
  const isSame = next.length === voters.length && next.every((id) => voters.includes(id))
  const joint: ConfState = {
    voters: next,
    votersOutgoing: voters,
    learners,
    learnersNext: demote.filter((id) => voters.includes(id)).sort(),
    autoLeave: false,
  }
  const standbys = [...new Set([...membership.standbys.filter((id) => !add.includes(id)), ...demote])]
  return pruned({
    ...configuration,
    confState: isSame ? { ...confState, learners } : joint,
    membership: { ...membership, standbys },
  })
}

/** Leaves the joint configuration, so that the new voters alone form the quorum. */
export function leaveJoint(configuration: ManagedConfiguration): ManagedConfiguration {
  const { voters, learners, learnersNext } = configuration.confState
  const confState = {
    voters,
    votersOutgoing: [],
    learners: [...learners, ...learnersNext].sort(),
    learnersNext: [],
    autoLeave: false,
  }
  return pruned({ ...configuration, confState })
}

export const withAddresses = (
  configuration: ManagedConfiguration,
  addressOf: (id: NodeId) => string,
): ManagedConfiguration => ({
  ...configuration,
  members: configuration.members.map((member) => ({ ...member, peer: addressOf(member.id) })),
})

/** Drops the members that are neither voters nor learners, and all references to them. */
function pruned(configuration: ManagedConfiguration): ManagedConfiguration {
  const { confState, members, membership } = configuration
  const ids = new Set(memberIds(confState))
  const gone = members.filter(({ id }) => !ids.has(id)).map(({ id, name }) => ({ id, name }))
  return {
    confState,
    members: members.filter(({ id }) => ids.has(id)),
    membership: {
      instanceId: membership.instanceId,
      standbys: membership.standbys.filter((id) => ids.has(id)),
      successions: membership.successions.filter(({ member }) => ids.has(member)),
      removed: [...membership.removed, ...gone].slice(-REMOVED_MAX),
    },
  }
}
