// The scenario of `--idle`. Only a long lease or timer exists and no client writes, so the nodes save the cluster time
// to their disks instead of the log. It must never run ahead of real time, and a power loss must not set it back by
// much.
import { NO_CONDITION, type ClientCommand } from '../../../src/api/commands.ts'
import { STAMP_EVERY_MS } from '../../../src/node/time/expiry.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { SimulatedCluster } from './cluster.ts'
import { FAST_MAX } from './coordination-checker.ts'
import { callerOf } from './direct-client.ts'
import { chooseCore, healOnly } from './healing.ts'
import type { Nemesis } from './nemesis.ts'
import { NEVER, withFixedMembers, type Swarm } from './swarm.ts'
import type { Workload } from './workload.ts'

const TTL_MS = 86_400_000
const IDLE_MS = 25_000
const PROGRESS_WITHIN_MS = 60_000
/** A restart loses the time since the last save, and an election some more. */
const LOST_MS_MAX = STAMP_EVERY_MS + 2_000

export function idleScenario(swarm: Swarm, nodes = Math.min(swarm.nodes, 5)): Swarm {
  const { process, disk } = swarm
  return {
    ...withFixedMembers(swarm, nodes),
    clients: 0,
    process: { ...process, wipeEveryMs: NEVER },
    disk: { ...disk, flipEveryMs: NEVER },
  }
}

export async function runIdle(
  cluster: SimulatedCluster,
  { workload, nemesis }: { workload: Workload; nemesis: Nemesis },
  prng: Prng,
): Promise<void> {
  const { world, swarm, observer } = cluster
  await grantLongLease(cluster, workload)
  nemesis.start()
  await world.run(swarm.safetyMs)
  nemesis.stop()
  const core = prng.chance(2, 3) ? cluster.members : chooseCore(cluster, [], prng)
  healOnly(cluster, core, prng)
  for (const { disk } of core) disk.cancelDoom()

  const stamp = async (): Promise<{ startMs: number; timeMs: number }> => {
    const startMs = world.nowMs
    const write = workload.mustWrite('k0', 2_000)
    if (!(await world.run(PROGRESS_WITHIN_MS, () => write.isDone)))
      world.violate(`a healed majority made no progress within ${PROGRESS_WITHIN_MS} ms: ${cluster.describe()}`)
    return { startMs, timeMs: observer.oracle.timeMs }
  }
  await stamp()
  const before = await stamp()
  await world.run(IDLE_MS)
  for (const member of core) member.crash('power', prng.between(20, 3_000))
  const after = await stamp()
  const [countedMs, realMs] = [after.timeMs - before.timeMs, Math.round(world.nowMs - before.startMs)]
  if (countedMs > realMs * FAST_MAX) world.violate(`cluster time advanced by ${countedMs} ms in ${realMs} ms`)
  if (countedMs * FAST_MAX < IDLE_MS - LOST_MS_MAX)
    world.violate(`after a restart, only ${countedMs} of ${IDLE_MS} idle ms count as cluster time`)
}

/** In the seeds with timers, it is the lease of a key with a TTL. */
async function grantLongLease(cluster: SimulatedCluster, workload: Workload): Promise<void> {
  const { world, members, observer, swarm } = cluster
  const put = { op: 'put', key: 'idle', contentType: '', condition: NO_CONDITION, wantsPrevious: false } as const
  const isGranted = (): boolean => observer.oracle.model.state.leases.size > 0
  const attempt = (): void => {
    const command: ClientCommand =
      swarm.ttls.clients > 0
        ? { ...put, value: workload.value(), ttlMs: TTL_MS }
        : { op: 'lease-grant', lease: '7'.repeat(16), ttlMs: TTL_MS }
    const request = { kind: 'command', command, isUnique: false, isAcquired: false, timeoutMs: 1_000 } as const
    if (!isGranted()) callerOf(cluster, members[0]!).ask(request, () => void world.after(100, attempt))
  }
  attempt()
  if (!(await world.run(PROGRESS_WITHIN_MS, isGranted)))
    world.violate(`no lease was granted within ${PROGRESS_WITHIN_MS} ms: ${cluster.describe()}`)
}
