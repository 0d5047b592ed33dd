// Simulated operators finish an upgrade: they ask any member to raise the cluster version, and exclude unreachable
// members that they believe to be permanently lost.
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import type { QuorateNode } from '../../../src/node/quorate-node.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { Member } from './member.ts'

const RAISE_WITHIN_MS = 60_000
const ASK_EVERY_MS = 1_000

/** The older release knows no such request. */
export function requestVersionRaise(cluster: SimulatedCluster, member: Member, isLeavingOut: boolean): void {
  const { node, host } = member
  if (!member.isUp || member.hasOldRelease || node === undefined) return
  host?.input(() => {
    void raise(cluster, node, isLeavingOut).catch((error: unknown) => {
      if (!host.isAlive) return
      cluster.world.note('raise-failed', member.name, { message: String(error) })
      if (!(error instanceof QuorateError)) cluster.world.violate(`a raise fails with ${String(error)}`)
      else if (error.code === 'CONFLICT') cluster.situations.met('raise-refused')
    })
  })
}

async function raise(
  { world, situations, observer }: SimulatedCluster,
  node: QuorateNode,
  isLeavingOut: boolean,
): Promise<void> {
  const { versions } = observer.oracle
  const { members } = await node.cluster()
  const away = members.filter(({ supports }) => supports === null).map(({ name }) => name)
  const without = isLeavingOut ? away : []
  for (const name of without) versions.onWarned(name)
  const isNews = versions.version < CLUSTER_VERSION_MAX
  world.note('raise', without.join(' '))
  versions.isOrdered = true
  const version = await node.raiseClusterVersion(undefined, without)
  if (version !== CLUSTER_VERSION_MAX || versions.version !== version)
    world.violate(`a raise is answered with version ${version}, and the log has version ${versions.version}`)
  if (isNews && without.length > 0) situations.met('raise-without')
}

/** A healed majority that runs the new release raises the version, and then does what had to wait for it. */
export async function finishUpgrade(cluster: SimulatedCluster, core: readonly Member[]): Promise<void> {
  const { world, swarm, members, observer } = cluster
  const isRaised = (): boolean => observer.oracle.versions.version === CLUSTER_VERSION_MAX
  const isAutomatic = swarm.upgrade.mode === 'auto' && core.length === members.length
  const endMs = world.nowMs + RAISE_WITHIN_MS
  // After a violation, time stands still.
  const isOver = (atMs: number): boolean => world.nowMs >= atMs || world.violation !== undefined
  for (let turn = 0; !isRaised() && !isOver(endMs); turn++) {
    if (!isAutomatic) requestVersionRaise(cluster, core[turn % core.length]!, true)
    await world.run(ASK_EVERY_MS, isRaised)
  }
  if (!isRaised()) world.violate(`a healed majority did not raise the version within ${RAISE_WITHIN_MS} simulated ms`)
  const appended = { isDone: false }
  for (let turn = 0; !appended.isDone && !isOver(endMs + RAISE_WITHIN_MS); turn++) {
    const value = Buffer.from(`+last${turn}`)
    const command = { op: 'append', key: 'grown', value, condition: NO_CONDITION } as const
    core[turn % core.length]!.node?.write(command, ASK_EVERY_MS, (outcome) => {
      appended.isDone ||= !(outcome instanceof QuorateError) && outcome.kind === 'put'
    })
    await world.run(ASK_EVERY_MS, () => appended.isDone)
  }
  if (!appended.isDone) world.violate(`nothing was appended within ${RAISE_WITHIN_MS} simulated ms after the raise`)
}
