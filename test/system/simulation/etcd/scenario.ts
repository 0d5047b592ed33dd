// The scenario of `--etcd`: about one simulated second in which etcd clients and native clients use the same keys while
// faults come in quick succession. Members do not change, so that a seed is cheap.
import type { Prng } from '../../../../src/lib/prng.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { healOnly } from '../healing.ts'
import type { Nemesis } from '../nemesis.ts'
import { NEVER, withFixedMembers, type Swarm } from '../swarm.ts'
import { Timers } from '../timers.ts'
import type { Workload } from '../workload.ts'
import { EtcdClient } from './client.ts'
import { WatchClient } from './watch-client.ts'

/** The nemesis keeps partitions for longer than this scenario lasts. */
const MEND_EVERY_MS = 500
const RECOVER_WITHIN_MS = 60_000

export function etcdScenario(swarm: Swarm, prng: Prng, nodes = Math.min(swarm.nodes, 3)): Swarm {
  const { network, process, disk, node, load } = swarm
  const sometimes = (low: number, high: number): number => (prng.chance(2, 3) ? prng.between(low, high) : NEVER)
  return {
    ...withFixedMembers(swarm, nodes),
    clients: 1,
    keys: prng.pick([1, 2, 4]),
    safetyMs: prng.between(600, 1_100),
    network: {
      ...network,
      delayMsMean: prng.pick([0.5, 2, 8]),
      lossPerMille: Math.min(network.lossPerMille, 30),
      lateAnswerPerMille: 0,
      partitionEveryMs: sometimes(300, 900),
      clogEveryMs: NEVER,
    },
    process: {
      ...process,
      crashEveryMs: sometimes(300, 900),
      restartMsMax: 150,
      pauseEveryMs: sometimes(400, 1_200),
      pauseMsMax: 300,
      deposeEveryMs: sometimes(1_500, 4_000),
      transferEveryMs: sometimes(300, 1_000),
      stallEveryMs: NEVER,
      wipeEveryMs: NEVER,
    },
    disk: {
      ...disk,
      writeMsMean: prng.pick([0.2, 1, 3]),
      readMsMax: prng.pick([0.5, 5, 15]),
      stallEveryMs: NEVER,
      errorPer10000: 0,
      fullEveryMs: NEVER,
      flipEveryMs: NEVER,
    },
    node: {
      ...node,
      heartbeatMs: 50,
      electionTimeoutMs: 150,
      historyRevisions: prng.pick([10, 50]),
    },
    load: {
      ...load,
      thinkMsMean: prng.pick([20, 35]),
      timeoutMsMin: 100,
      timeoutMsMax: 400,
      valueBytesMax: 20,
      idlePercent: 0,
      libraryPercent: 0,
      isLong: false,
    },
  }
}

/** Runs the faults, then heals all members. Every watch must then reach the latest revision. */
export async function runEtcdClients(
  cluster: SimulatedCluster,
  workload: Workload,
  nemesis: Nemesis,
  prng: Prng,
): Promise<void> {
  const { world, swarm, links, observer } = cluster
  const shared = { cluster, history: workload.history, claimed: new Set<number>() }
  const clients = ['e1', 'e2', 'e3'].map((name) => new EtcdClient(shared, prng.fork(name), name))
  const watchers = ['ew1', 'ew2'].map((name) => new WatchClient(shared, prng.fork(name), name))
  const timers = new Timers(world, prng.fork('timers'))
  timers.every(MEND_EVERY_MS, () => links.mendAll())
  await world.run(RECOVER_WITHIN_MS, () => observer.revisionMax > 0)
  for (const each of [...clients, ...watchers]) each.start()
  await world.run(swarm.safetyMs)

  timers.isStopped = true
  for (const each of [nemesis, workload, ...clients, ...watchers]) each.stop()
  healOnly(cluster, cluster.members, prng)
  // Watches may start up to two revisions in the future.
  for (let writes = 0; writes < 2; writes++) {
    const probe = workload.mustWrite('k0', 500)
    if (!(await world.run(RECOVER_WITHIN_MS, () => probe.isDone))) world.violate('a healed cluster made no progress')
  }
  const last = observer.revisionMax
  if (!(await world.run(RECOVER_WITHIN_MS, () => watchers.every((watcher) => watcher.hasReached(last)))))
    world.violate(`not all etcd watches reached revision ${last}: ${watchers.map(({ where }) => where).join('; ')}`)
}
