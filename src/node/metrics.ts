// Collects a node's statistics for the metrics endpoint. They are gathered on demand, so nothing here is on a hot path.
import { CLUSTER_VERSION_MAX } from '../api/cluster-version.ts'
import { deletionRoomBytes } from '../kv/history/deletion-index.ts'
import { retainedRoomBytes } from '../kv/history/retained-versions.ts'
import type { ClusterStatus } from '../api/json/status.ts'
import type { Histogram } from '../lib/histogram.ts'
import type { ClusterServices } from './cluster/cluster-services.ts'
import type { NodeDriver } from './driver/node-driver.ts'
import { STALL_CAUSES, type Stall } from './health/stall.ts'
import type { Verdict } from './integrity/verdict.ts'
import type { Roster } from './members/roster.ts'
import type { NodeOptions, NodePorts } from './node-options.ts'
import type { NodeServices } from './services.ts'
import type { WatchEnd } from './watches/watcher.ts'
import type { SpaceGuard } from './writes/space-guard.ts'
import type { WritePhaseHistograms } from './writes/write-timing.ts'

export interface NodeStats {
  readonly version: string
  readonly clusterVersion: number
  /** The highest cluster version that this release supports. */
  readonly clusterVersionMax: number
  readonly term: number
  readonly isLeader: boolean
  readonly hasLeader: boolean
  readonly leaderChanges: number
  readonly recent: { readonly elections: number; readonly longestPauseMs: number; readonly expiredLocks: number }
  /** 1 for the cause of the current stall, and 0 for the other causes. */
  readonly stalls: Readonly<Record<string, number>>
  /** Set only on the leader, because other nodes do not know the failure tolerance. */
  readonly cluster: ClusterStatus | undefined
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly revision: number
  readonly compactRevision: number
  readonly retainedRoomBytes: number
  readonly deletionRoomBytes: number | undefined
  readonly keys: number
  readonly leases: number
  readonly timers: number
  readonly timersOverdueMs: number
  readonly sessions: number
  readonly idempotencyKeys: number
  readonly expiringTokens: number
  readonly isPurgeFailing: boolean
  readonly watches: number
  readonly watchesEnded: Readonly<Record<WatchEnd, number>>
  readonly logBytes: number
  readonly stateBytes: number
  readonly cacheBytes: number
  readonly cacheWantedBytes: number
  /** Undefined until the first disk space check. */
  readonly diskFreeBytes: number | undefined
  readonly diskUsedBytes: number | undefined
  readonly diskReserveBytes: number
  readonly digestChecks: Readonly<Record<Verdict['kind'], number>>
  /** Counts of received Raft messages that had no effect, by reason. */
  readonly ignoredMessages: Readonly<Record<string, number>>
  /** Transport counters by name. */
  readonly transport: Readonly<Record<string, number>>
  readonly writeStages: WritePhaseHistograms
  readonly readRounds: Histogram
  readonly logSync: Histogram
  readonly tickDelay: Histogram
  /** Heartbeat round-trip times by member name. */
  readonly roundTrips: ReadonlyMap<string, Histogram>
  /** Whether this node has a connection, by the name of each other member. */
  readonly connectedPeers: ReadonlyMap<string, boolean>
  readonly electionTimeoutMs: number
}

export interface NodeStatsSources {
  readonly options: NodeOptions
  readonly ports: NodePorts
  readonly driver: NodeDriver
  readonly services: NodeServices
  readonly cluster: ClusterServices
  readonly roster: Roster
  readonly space: SpaceGuard
  readonly stall: Stall | undefined
}

export async function collectStats(parts: NodeStatsSources): Promise<NodeStats> {
  const { options, ports, driver, services, cluster, roster, space, stall } = parts
  const { raft, applier, measures } = driver
  const { meta } = ports.states.current
  const { dbBytes, cacheBytes, cacheWantedBytes } = ports.states.current.stats()
  const { leaseCount, sessionCount, timerTotals } = applier.coordination
  const { roundTrips, leaderChanges, logSync, tickDelay, recent } = measures
  const peers = roster.members.filter(({ id }) => id !== options.self.id)
  const nowMs = ports.clock.now()
  return {
    version: options.version,
    clusterVersion: cluster.upgrade.version,
    clusterVersionMax: CLUSTER_VERSION_MAX,
    term: raft.term,
    isLeader: raft.isLeader,
    hasLeader: raft.leaderId !== undefined,
    leaderChanges,
    recent: {
      elections: recent.elections.sum(nowMs),
      longestPauseMs: recent.pausesMs.max(nowMs),
      expiredLocks: recent.expiredLocks.sum(nowMs),
    },
    stalls: Object.fromEntries(STALL_CAUSES.map((cause) => [cause, Number(cause === stall?.cause)])),
    cluster: raft.isLeader ? await cluster.control.cluster() : undefined,
    commitIndex: raft.commitIndex,
    appliedIndex: applier.appliedIndex,
    revision: meta.revision,
    compactRevision: meta.compactRevision,
    retainedRoomBytes: retainedRoomBytes(meta.retained),
    deletionRoomBytes: deletionRoomBytes(meta),
    keys: meta.liveKeys,
    leases: leaseCount,
    timers: timerTotals.count,
    timersOverdueMs: services.timersOverdueMs,
    sessions: sessionCount,
    idempotencyKeys: applier.coordination.idempotencyKeyCount(services.timeMs),
    expiringTokens: services.expiringTokens().length,
    isPurgeFailing: cluster.purgeError !== undefined,
    watches: services.watches.watcherCount,
    watchesEnded: services.watches.ended,
    logBytes: ports.log.sizeBytes,
    stateBytes: dbBytes,
    cacheBytes,
    cacheWantedBytes,
    diskFreeBytes: space.freeBytes,
    diskUsedBytes: space.usedBytes,
    diskReserveBytes: options.spaceReserveBytes,
    digestChecks: cluster.integrity.checks,
    ignoredMessages: driver.dropped,
    transport: ports.transport.stats(),
    writeStages: services.writes.stages,
    readRounds: services.reads.roundDurations,
    logSync,
    tickDelay,
    roundTrips: new Map([...roundTrips].map(([id, histogram]) => [roster.nameOf(id), histogram])),
    connectedPeers: new Map(peers.map(({ id, name }) => [name, ports.transport.hello(id) !== undefined])),
    electionTimeoutMs: options.electionTimeoutMs,
  }
}
