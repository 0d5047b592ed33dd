// Plans and validates an operator's membership request. A request is checked against the configuration that it would
// produce, in which a majority of the voters must be responsive.
import { QuorateError } from '../../api/errors.ts'
import type { MemberChange } from '../../api/json/members.ts'
import { majority } from '../../raft/quorum.ts'
import type { NodeId } from '../../raft/index.ts'
import type { ClusterConfiguration, MemberInfo } from '../ports.ts'
import { changeVoters, withReplacement, type ManagedConfiguration } from './changes.ts'
import type { Liveness } from './liveness-probe.ts'

/**
 * Returns the next configuration, or the same one if there is nothing to do. Throws a QuorateError to reject the
 * request.
 */
export function planChange(
  configuration: ManagedConfiguration,
  request: MemberChange,
  liveness: Liveness,
): ManagedConfiguration {
  const { confState } = configuration
  if (request.action === 'replace') return planReplacement(configuration, request.names[0], request.by, liveness)
  const members = request.names.flatMap((name) => named(configuration, name, request.action !== 'remove'))
  const ids = members.map(({ id }) => id)
  const { action } = request
  if (ids.length === 0) return configuration
  if (action === 'promote') {
    const add = ids.filter((id) => !confState.voters.includes(id))
    for (const id of add) checkCaughtUp(configuration, id, liveness)
    const remove = predecessors(configuration, add)
    return add.length === 0
      ? configuration
      : checkQuorum(changeVoters(configuration, { add, remove }), liveness, 'Promoting')
  }
  if (confState.voters.every((id) => ids.includes(id))) {
    const learner = configuration.members.find(({ id }) => confState.learners.includes(id) && !ids.includes(id))
    const advice =
      learner === undefined
        ? 'To shut the cluster down, stop its nodes'
        : `First run: quorate member promote ${learner.name}`
    throw new QuorateError('CONFLICT', `At least one voter must remain. ${advice}.`)
  }
  const demoted = ids.filter((id) => !configuration.membership.standbys.includes(id))
  if (action === 'demote' && demoted.length === 0) return configuration
  const change = action === 'remove' ? { remove: ids } : { demote: demoted }
  const names = members.map(({ name }) => name).join(' and ')
  return checkQuorum(
    changeVoters(configuration, change),
    liveness,
    `${action === 'remove' ? 'Removing' : 'Demoting'} ${names}`,
  )
}

function planReplacement(
  configuration: ManagedConfiguration,
  name: string,
  by: string,
  liveness: Liveness,
): ManagedConfiguration {
  const { confState, members, membership } = configuration
  const lost = named(configuration, name, true).find(({ id }) => !liveness.isAlive(id))
  if (lost === undefined)
    throw new QuorateError(
      'CONFLICT',
      `${name} is still running. Stop it first, or remove it: quorate member remove ${name}`,
    )
  const isVoter = members.some((member) => member.name === by && confState.voters.includes(member.id))
  if (by !== name && isVoter)
    throw new QuorateError(
      'CONFLICT',
      `${by} is already a voter, so it cannot replace ${name}. Name a new member, or remove the lost one: quorate member remove ${name}`,
    )
  const isKnown = membership.successions.some(({ member, successor }) => member === lost.id && successor === by)
  return isKnown ? configuration : withReplacement(configuration, lost.id, by)
}

/** Returns the lost members that the members in `ids` replace. */
const predecessors = ({ members, membership }: ManagedConfiguration, ids: readonly NodeId[]): readonly NodeId[] =>
  membership.successions
    .filter(({ member, successor }) =>
      members.some(({ id, name }) => ids.includes(id) && id !== member && name === successor),
    )
    .map(({ member }) => member)

/** Finds the members with this name. There can be two during a replacement. */
function named({ members }: ClusterConfiguration, name: string, isRequired: boolean): readonly MemberInfo[] {
  const found = members.filter((member) => member.name === name)
  if (found.length === 0 && isRequired) throw new QuorateError('MEMBER_NOT_FOUND', `There is no member named ${name}.`)
  return found
}

function checkCaughtUp({ members }: ManagedConfiguration, id: NodeId, liveness: Liveness): void {
  const name = members.find((member) => member.id === id)?.name ?? id
  if (!liveness.isAlive(id))
    throw new QuorateError('NOT_CAUGHT_UP', `${name} is not responding, so it cannot be promoted. Start it and retry.`)
  const lag = liveness.lagEntries(id)
  if (lag > 0)
    throw new QuorateError('NOT_CAUGHT_UP', `${name} is still ${lag} log entries behind. Retry when it has caught up.`)
}

const sinceText = (ms: number): string => (ms < 1_000 ? 'for less than 1 s' : `for ${Math.round(ms / 1_000)} s`)

/** Rejects a configuration unless a majority of both the old and the new voters is responsive. */
export function checkQuorum(next: ManagedConfiguration, liveness: Liveness, what: string): ManagedConfiguration {
  const { voters, votersOutgoing } = next.confState
  const nameOf = (id: NodeId): string => next.members.find((member) => member.id === id)?.name ?? id
  for (const group of [voters, votersOutgoing]) {
    const silent = group.filter((id) => !liveness.isAlive(id))
    if (group.length === 0 || group.length - silent.length >= majority(group.length)) continue
    const unresponsive = silent
      .map((id) => `${nameOf(id)} (no response ${sinceText(liveness.silentMs(id))})`)
      .join(', ')
    throw new QuorateError(
      'WOULD_LOSE_QUORUM',
      `${what} would leave the voters ${group.map(nameOf).join(', ')} without a quorum. Not responding: ${unresponsive}. ` +
        `Start it and retry or, if its machine is lost, run: quorate member replace ${nameOf(silent[0]!)}`,
    )
  }
  return next
}

/** The number of additional voters that can fail without losing quorum. */
export function toleranceOf({ confState }: ClusterConfiguration, isAlive: (id: NodeId) => boolean): number {
  const groups = [confState.voters, confState.votersOutgoing].filter((group) => group.length > 0)
  return Math.max(0, Math.min(...groups.map((group) => group.filter(isAlive).length - majority(group.length))))
}
