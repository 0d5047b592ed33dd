// Upgrades a cluster from release 0.13.0: members change their release under faults, and operators finish the upgrade.
// A healed cluster must reach the minimum cluster version without an operator.
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../../src/api/cluster-version.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { Member } from './member.ts'
import { PREVIOUS_VERSION_MAX } from './previous-release.ts'
import type { Timers } from './timers.ts'

const RAISE_WITHIN_MS = 60_000
const ASK_EVERY_MS = 1_000
const LOOK_EVERY_MS = 200
/** Until then, the clients work at the old version. */
const FINISH_FROM_MS = 8_000

/** The first upgraded member ends the old version within moments, so the faults are aimed at the raise. */
export function startUpgrade(cluster: SimulatedCluster, prng: Prng, timers: Timers): void {
  const { world, swarm, observer } = cluster
  const { versions } = observer.oracle
  const restartMs = (): number => prng.between(20, swarm.process.restartMsMax)
  const oneOf = (members: readonly Member[]): Member => members[prng.below(members.length)]!
  const change = (isRollback: boolean): void => {
    if (isRollback && versions.version > PREVIOUS_VERSION_MAX) return
    const candidates = cluster.members.filter(({ isUp, isPrevious }) => isUp && isPrevious !== isRollback)
    if (candidates.length > 0) oneOf(candidates).changeRelease(restartMs())
  }
  timers.every(swarm.upgrade.changeEveryMs, () => {
    if (versions.version < CLUSTER_VERSION_MIN && prng.chance(1, 3))
      oneOf(cluster.members).crash('power', prng.between(3_000, 10_000))
    change(prng.chance(1, 5))
  })
  timers.every(swarm.upgrade.finishEveryMs, () => requestFinish(cluster, oneOf(cluster.members), prng.chance(1, 2)))
  const strikes = [() => change(true), () => cluster.leader?.crash('power', restartMs()), () => {}] as const
  versions.onRaising = () =>
    void world.after(prng.between(0, 10), () => {
      if (!timers.isStopped) prng.pick(strikes)()
    })
}

/** Finishes the upgrade of a cluster whose members have all been upgraded, at a time when a timer is overdue. */
export function finishDuringBacklog(cluster: SimulatedCluster, prng: Prng, timers: Timers): void {
  const { ttls, versions } = cluster.observer.oracle
  timers.every(LOOK_EVERY_MS, () => {
    const { world, members } = cluster
    if (world.nowMs < FINISH_FROM_MS || versions.version === CLUSTER_VERSION_MAX || ttls.overdue().length === 0) return
    requestFinish(cluster, members[prng.below(members.length)]!, prng.chance(1, 2))
  })
}

/** A member that was left out of `upgrade finish` can return only with the new release. */
export function upgradeExcluded({ observer }: SimulatedCluster, core: readonly Member[]): void {
  if (observer.oracle.versions.version <= PREVIOUS_VERSION_MAX) return
  for (const member of core) if (member.isPrevious) member.changeRelease(20)
}

/** One upgraded member must suffice for the minimum version. Then the others follow, and an operator finishes. */
export async function finishUpgrade(cluster: SimulatedCluster, core: readonly Member[]): Promise<void> {
  const { world, observer, swarm } = cluster
  const { versions } = observer.oracle
  const { voters } = observer.configurations.current.confState
  const healedVoters = core.filter(({ info }) => voters.includes(info.id))
  if (healedVoters.every(({ isPrevious }) => isPrevious)) healedVoters[0]?.changeRelease(20)
  if (!(await world.run(RAISE_WITHIN_MS, () => versions.version >= CLUSTER_VERSION_MIN)))
    world.violate(`a healed majority stays at cluster version ${versions.version}: ${cluster.describe()}`)
  if (swarm.upgrade.fromVersion === undefined && !swarm.upgrade.isUnfinished) return
  // After a rough start, members outside the core can be reachable too, and the leader then needs their support.
  const isReachable = ({ info }: Member): boolean =>
    !observer.configurations.isRemoved(info.id) && cluster.links.isOpen(core[0]!.info.id, info.id)
  for (const member of new Set([...core, ...cluster.everybody.filter(isReachable)]))
    if (member.isPrevious) member.changeRelease(20)
  const operator = { isDone: false }
  for (let turn = 0; !operator.isDone && turn < RAISE_WITHIN_MS / ASK_EVERY_MS; turn++) {
    requestFinish(cluster, core[turn % core.length]!, true, () => (operator.isDone = true))
    await world.run(ASK_EVERY_MS, () => operator.isDone)
  }
  if (!operator.isDone) world.violate(`an operator cannot finish the upgrade: ${cluster.describe()}`)
}

/** Runs `upgrade finish` at an upgraded member, optionally without the members that are unreachable. */
function requestFinish(cluster: SimulatedCluster, member: Member, isExcluding: boolean, onFinished?: () => void): void {
  const { world, observer, situations } = cluster
  const { node, host } = member
  if (!member.isUp || member.isPrevious || node === undefined || host === undefined) return
  const finish = async (): Promise<void> => {
    const { members } = await node.cluster()
    const without = members.filter(({ supports }) => isExcluding && supports === null).map(({ name }) => name)
    world.note('finish', member.name, without.join(' '))
    const version = await node.raiseClusterVersion(CLUSTER_VERSION_MAX, without)
    const applied = observer.oracle.versions.version
    if (version !== CLUSTER_VERSION_MAX || applied !== version)
      world.violate(`an upgrade is finished with version ${version}, and the log has version ${applied}`)
    onFinished?.()
  }
  host.input(() => {
    finish().catch((error: unknown) => {
      if (!host.isAlive) return
      world.note('finish-failed', member.name, { message: String(error) })
      if (!(error instanceof QuorateError)) world.violate(`finishing the upgrade fails with ${String(error)}`)
      else if (error.code === 'CONFLICT') situations.met('finish-rejected')
    })
  })
}
