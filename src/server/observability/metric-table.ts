// Defines every Quorate metric: its name, help text and source. docs/operations/monitoring.md explains the important
// ones.
import type { Histogram } from '../../lib/histogram.ts'
import { RECENT_MINUTES } from '../../lib/recent-values.ts'
import { LIMIT_NAMES } from '../../api/overload.ts'
import type { NodeStats } from '../../node/metrics.ts'
import type { BatchItemCounts, RejectionCounts, RouteCounts } from '../http/responses/request-meter.ts'

/**
 * Progress of scheduled backups. Timestamps are in Unix milliseconds, and undefined until this node knows of a backup.
 */
export interface BackupMetrics {
  /** Time of the last verified base backup. */
  readonly baseAtMs: number | undefined
  /** All writes before this time are backed up. */
  readonly logAtMs: number | undefined
  /** When this node last found a part of the backups missing or damaged. */
  readonly gapAtMs: number | undefined
  readonly isFailing: boolean
  /** Interval between base backups. */
  readonly everyMs: number
  readonly isUnsupportedUrl: boolean
}

export interface CertificateMetrics {
  /** What the certificate is used for, such as `http`. */
  readonly use: string
  /** Unix milliseconds. */
  readonly startsAtMs: number
  readonly expiresAtMs: number
}

export interface MetricsInput {
  readonly node: NodeStats
  readonly requests: readonly RouteCounts[]
  readonly rejections: RejectionCounts
  readonly batchItems: BatchItemCounts
  /** Undefined if scheduled backups are not configured. */
  readonly backup: BackupMetrics | undefined
  readonly certificates: readonly CertificateMetrics[]
  /** The value of `--cache-size`. */
  readonly cacheBytesMax: number
  /** Infinity without a limit. */
  readonly memoryLimitBytes: number
  readonly budget: { readonly usedBytes: number; readonly waitingCount: number; readonly disconnectedCount: number }
}

export type Labels = Readonly<Record<string, string>>

/** A value with its labels. */
export type LabelledValue<T> = readonly [value: T, labels: Labels]

/** The definition of a metric. If `read` returns no samples, the metric is omitted rather than reported as 0. */
export interface MetricDefinition<T> {
  readonly name: string
  readonly help: string
  readonly labels?: readonly string[]
  readonly read: (input: MetricsInput) => readonly LabelledValue<T>[]
}

const one = <T>(value: T | undefined): readonly LabelledValue<T>[] => (value === undefined ? [] : [[value, {}]])

const ofNode = <T>(name: string, help: string, read: (node: NodeStats) => T | undefined): MetricDefinition<T> => ({
  name,
  help,
  read: ({ node }) => one(read(node)),
})

/** Returns one sample for each property of `counts`, labelled with its name. */
const by = (label: string, counts: Readonly<Record<string, number>>): readonly LabelledValue<number>[] =>
  Object.entries(counts).map(([name, count]) => [count, { [label]: name }])

/** An unknown time is 0 instead of absent, so that an alert on its age fires if backups have never worked. */
const seconds = (ms: number | undefined): number => (ms ?? 0) / 1_000

/** During a replacement two members share a name; the better of their values is reported. */
function byMember(
  { cluster }: NodeStats,
  read: (member: NonNullable<NodeStats['cluster']>['members'][number]) => number | null,
  better: (a: number, b: number) => number,
): readonly LabelledValue<number>[] {
  const values = new Map<string, number>()
  for (const member of cluster?.members ?? []) {
    const value = read(member)
    if (value !== null) values.set(member.name, better(value, values.get(member.name) ?? value))
  }
  return [...values].map(([member, value]) => [value, { member }])
}

export const GAUGES: readonly MetricDefinition<number>[] = [
  {
    name: 'quorate_build_info',
    help: 'Always 1. The labels give the release and the cluster version.',
    labels: ['version', 'cluster_version'],
    read: ({ node }) => [[1, { version: node.version, cluster_version: String(node.clusterVersion) }]],
  },
  ofNode(
    'quorate_cluster_version',
    'The cluster version, which determines the available operations.',
    (node) => node.clusterVersion,
  ),
  ofNode(
    'quorate_cluster_version_supported',
    'Highest cluster version that this node supports.',
    (node) => node.clusterVersionMax,
  ),
  ofNode('quorate_has_leader', 'Whether this node knows of a leader.', (node) => Number(node.hasLeader)),
  ofNode('quorate_is_leader', 'Whether this node is the leader.', (node) => Number(node.isLeader)),
  {
    name: 'quorate_stalled',
    help: 'Whether this node is not ready because it makes no progress, by cause.',
    labels: ['cause'],
    read: ({ node }) => by('cause', node.stalls),
  },
  ofNode(
    'quorate_recent_elections',
    `Elections of a leader that this node has seen in the last ${RECENT_MINUTES} minutes, including transfers.`,
    (node) => node.recent.elections,
  ),
  ofNode(
    'quorate_recent_pause_seconds',
    `Longest delay of the event loop in the last ${RECENT_MINUTES} minutes.`,
    (node) => seconds(node.recent.longestPauseMs),
  ),
  ofNode(
    'quorate_recent_expired_locks',
    `Holders of locks and elections that this node, as the leader, found expired in the last ${RECENT_MINUTES} minutes. Excludes the etcd API.`,
    (node) => node.recent.expiredLocks,
  ),
  ofNode('quorate_term', 'Current Raft term of this node.', (node) => node.term),
  ofNode(
    'quorate_failure_tolerance',
    'Number of additional voters that can fail without losing the quorum. Exported only by the leader.',
    (node) => node.cluster?.tolerance ?? undefined,
  ),
  ofNode(
    'quorate_voters',
    'Number of voters. Exported only by the leader.',
    (node) => node.cluster?.members.filter(({ kind }) => kind === 'voter').length,
  ),
  {
    name: 'quorate_member_alive',
    help: 'Whether the member is responding to the leader. Exported only by the leader.',
    labels: ['member'],
    read: ({ node }) => byMember(node, ({ reachable }) => (reachable === null ? null : Number(reachable)), Math.max),
  },
  {
    name: 'quorate_peer_connected',
    help: 'Whether this node has a connection to the peer port of the member.',
    labels: ['member'],
    read: ({ node }) => [...node.connectedPeers].map(([member, isConnected]) => [Number(isConnected), { member }]),
  },
  ofNode(
    'quorate_election_timeout_seconds',
    'Configured election timeout of this node.',
    (node) => node.electionTimeoutMs / 1_000,
  ),
  {
    name: 'quorate_member_lag_entries',
    help: 'Number of log entries that the member has not yet persisted. Exported only by the leader.',
    labels: ['member'],
    read: ({ node }) => byMember(node, ({ lagEntries }) => lagEntries, Math.min),
  },
  ofNode('quorate_commit_index', 'Index of the last log entry known to be committed.', (node) => node.commitIndex),
  ofNode(
    'quorate_applied_index',
    'Index of the last log entry that this node has applied.',
    (node) => node.appliedIndex,
  ),
  ofNode('quorate_revision', 'Current revision of the store.', (node) => node.revision),
  ofNode(
    'quorate_compact_revision',
    'Revision up to which the history has been compacted.',
    (node) => node.compactRevision,
  ),
  ofNode('quorate_retained_room_bytes', 'Space that is left for retained versions.', (node) => node.retainedRoomBytes),
  ofNode(
    'quorate_deletion_room_bytes',
    'Size of the largest deletion that can still be retained, under a prefix that has none yet.',
    (node) => node.deletionRoomBytes,
  ),
  ofNode('quorate_keys', 'Number of keys.', (node) => node.keys),
  ofNode('quorate_leases', 'Number of leases in memory, which count toward the limit.', (node) => node.leases),
  ofNode('quorate_ttl_keys', 'Number of keys whose TTL is stored on disk.', (node) => node.timers),
  ofNode(
    'quorate_ttl_overdue_seconds',
    'Time since the first of those keys should have expired, or 0.',
    (node) => node.timersOverdueMs / 1_000,
  ),
  ofNode('quorate_sessions', 'Number of client sessions.', (node) => node.sessions),
  ofNode('quorate_idempotency_keys', 'Number of unexpired idempotency keys.', (node) => node.idempotencyKeys),
  ofNode(
    'quorate_tokens_expiring',
    'Number of accounts whose last token is within 14 days, and within a sixth of its lifetime, of its expiry.',
    (node) => node.expiringTokens,
  ),
  ofNode('quorate_purge_failing', 'Whether the last attempt of this node to erase purged values failed.', (node) =>
    Number(node.isPurgeFailing),
  ),
  ofNode('quorate_watches', 'Number of open watches on this node.', (node) => node.watches),
  {
    name: 'quorate_rejection_age_seconds',
    help: 'Time since the last rejection, for each limit that has been reached.',
    labels: ['limit'],
    read: ({ rejections }) =>
      [...rejections].map(([limit, { lastAtMs }]) => [seconds(performance.now() - lastAtMs), { limit }]),
  },
  ofNode('quorate_log_bytes', 'Size of the log on disk.', (node) => node.logBytes),
  ofNode('quorate_state_bytes', 'Size of the state on disk.', (node) => node.stateBytes),
  ofNode('quorate_cache_bytes', 'Memory used by the cache, which grows on demand.', (node) => node.cacheBytes),
  {
    name: 'quorate_cache_limit_bytes',
    help: 'Memory limit of the cache (--cache-size).',
    read: ({ cacheBytesMax }) => one(cacheBytesMax),
  },
  ofNode(
    'quorate_cache_wanted_bytes',
    'Cache size needed to index all keys. With less, some writes need a disk read.',
    (node) => node.cacheWantedBytes,
  ),
  {
    name: 'quorate_memory_limit_bytes',
    help: 'Memory limit (--memory-limit), less what the other stores on the machine use. Absent without a limit.',
    read: ({ memoryLimitBytes }) => (memoryLimitBytes < Infinity ? one(memoryLimitBytes) : []),
  },
  {
    name: 'quorate_memory_budget_used_bytes',
    help: 'Memory reserved for requests and responses.',
    read: ({ budget }) => one(budget.usedBytes),
  },
  {
    name: 'quorate_memory_budget_waiters',
    help: 'Number of requests and watches that are waiting for memory.',
    read: ({ budget }) => one(budget.waitingCount),
  },
  ofNode(
    'quorate_disk_used_bytes',
    'Space that all files take on the disk of the data directory.',
    (node) => node.diskUsedBytes,
  ),
  ofNode('quorate_disk_free_bytes', 'Free space on the disk of the data directory.', (node) => node.diskFreeBytes),
  ofNode(
    'quorate_disk_reserve_bytes',
    'Free space below which this node gives up leadership.',
    (node) => node.diskReserveBytes,
  ),
  {
    name: 'quorate_backup_interval_seconds',
    help: 'Interval between scheduled base backups.',
    read: ({ backup }) => one(backup && seconds(backup.everyMs)),
  },
  {
    name: 'quorate_backup_last_success_timestamp_seconds',
    help: 'Time up to which all writes are backed up, as far as this node knows; 0 while unknown. Use the maximum over all nodes.',
    read: ({ backup }) => one(backup && seconds(backup.logAtMs)),
  },
  {
    name: 'quorate_backup_last_verified_timestamp_seconds',
    help: 'Time of the last verified base backup, as far as this node knows; 0 while unknown.',
    read: ({ backup }) => one(backup && seconds(backup.baseAtMs)),
  },
  {
    name: 'quorate_backup_last_gap_timestamp_seconds',
    help: 'Time at which this node last found a part of the backups missing or damaged; 0 if it has found none.',
    read: ({ backup }) => one(backup && seconds(backup.gapAtMs)),
  },
  {
    name: 'quorate_backup_failing',
    help: 'Whether the last attempt of this node to write the scheduled backups failed.',
    read: ({ backup }) => one(backup && Number(backup.isFailing)),
  },
  {
    name: 'quorate_backup_unsupported_url',
    help: 'Whether --backup-to is a URL other than s3://, which this node uses as a local directory.',
    read: ({ backup }) => one(backup && Number(backup.isUnsupportedUrl)),
  },
  {
    name: 'quorate_tls_certificate_expiry_timestamp_seconds',
    help: 'Expiry time of the certificate of this node (http), its CAs (http-chain), and the CAs of clients (client-ca). Of several CAs, it shows the most urgent that is not superseded.',
    labels: ['use'],
    read: ({ certificates }) => certificates.map(({ use, expiresAtMs }) => [seconds(expiresAtMs), { use }]),
  },
  {
    name: 'quorate_tls_certificate_lifetime_seconds',
    help: 'Length of the validity period of the same certificates.',
    labels: ['use'],
    read: ({ certificates }) =>
      certificates.map(({ use, startsAtMs, expiresAtMs }) => [seconds(expiresAtMs - startsAtMs), { use }]),
  },
]

export const COUNTERS: readonly MetricDefinition<number>[] = [
  ofNode('quorate_leader_changes_total', 'Number of leader changes seen by this node.', (node) => node.leaderChanges),
  {
    name: 'quorate_memory_budget_disconnections_total',
    help: 'Stalled clients that were disconnected because other requests needed their memory.',
    read: ({ budget }) => one(budget.disconnectedCount),
  },
  {
    name: 'quorate_http_requests_total',
    help: 'Completed requests. The code is OK or the error code. A batch counts under the code of its first failed item, but a failure of the cluster, such as TIMEOUT, takes precedence. Streams are counted when they start.',
    labels: ['route', 'method', 'access', 'code'],
    read: ({ requests }) =>
      requests.flatMap(({ route, method, isRead, okCount, errors }) =>
        [['OK', okCount] as const, ...errors].map(([code, count]): LabelledValue<number> => [
          count,
          { route, method, ...(isRead && { access: 'read' }), code },
        ]),
      ),
  },
  {
    name: 'quorate_batch_items_total',
    help: 'Completed items of requests to /v1/batch, in which the TypeScript client combines its calls. Every command counts as a write.',
    labels: ['access'],
    read: ({ batchItems }) => by('access', batchItems),
  },
  {
    name: 'quorate_rejections_total',
    help: 'Requests and items of batches that this node rejected with OVERLOADED, by the limit that was reached.',
    labels: ['limit'],
    // Every series starts at 0, because `rate` would miss the first rejections otherwise.
    read: ({ rejections }) => LIMIT_NAMES.map((limit) => [rejections.get(limit)?.count ?? 0, { limit }]),
  },
  {
    name: 'quorate_watches_ended_total',
    help: 'Watches that ended because the client closed them, they lagged, their history was compacted, or this node terminated them.',
    labels: ['reason'],
    read: ({ node }) => by('reason', node.watchesEnded),
  },
  {
    name: 'quorate_snapshots_total',
    help: 'Snapshots transferred to members that were too far behind.',
    labels: ['direction', 'outcome'],
    read: ({ node: { transport } }) => [
      [transport['snapshots_sent'] ?? 0, { direction: 'sent', outcome: 'ok' }],
      [transport['snapshots_failed'] ?? 0, { direction: 'sent', outcome: 'failed' }],
      [transport['snapshots_received'] ?? 0, { direction: 'received', outcome: 'ok' }],
    ],
  },
  {
    name: 'quorate_peer_dropped_total',
    help: 'Peer messages that were dropped or ignored.',
    labels: ['reason'],
    read: ({ node: { transport, ignoredMessages } }) => by('reason', { ...droppedBy(transport), ...ignoredMessages }),
  },
  {
    name: 'quorate_digest_checks_total',
    help: 'Comparisons of the state digests of all members, made by this node as leader. The outcomes wrong and undecided need attention.',
    labels: ['outcome'],
    read: ({ node }) => by('outcome', node.digestChecks),
  },
]

const DROPPED = 'dropped_'

const droppedBy = (transport: Readonly<Record<string, number>>): Record<string, number> =>
  Object.fromEntries(
    Object.entries(transport)
      .filter(([name]) => name.startsWith(DROPPED))
      .map(([name, count]) => [name.slice(DROPPED.length), count]),
  )

export const HISTOGRAMS: readonly MetricDefinition<Histogram>[] = [
  {
    name: 'quorate_http_request_duration_seconds',
    help: 'Time from receiving a complete request to responding. Excludes requests that wait by design, such as watches and locks.',
    labels: ['route', 'method', 'access'],
    read: ({ requests }: MetricsInput) =>
      requests.map(({ route, method, isRead, durations }): LabelledValue<Histogram> => [
        durations,
        { route, method, ...(isRead && { access: 'read' }) },
      ]),
  },
  {
    name: 'quorate_write_stage_seconds',
    help: 'Time that writes spend in each phase: wait (until the leader accepts them), log (its disk), quorum (replication), apply (state machine).',
    labels: ['stage'],
    read: ({ node: { writeStages } }) =>
      (['wait', 'log', 'quorum', 'apply'] as const).map((stage) => [writeStages[stage], { stage }]),
  },
  ofNode('quorate_log_sync_seconds', 'Time to write and sync log entries to disk.', (node) => node.logSync),
  ofNode(
    'quorate_read_round_seconds',
    'Time for the leader to confirm a batch of linearizable reads.',
    (node) => node.readRounds,
  ),
  ofNode(
    'quorate_event_loop_delay_seconds',
    'Event loop delay, measured by how late timers fire.',
    (node) => node.tickDelay,
  ),
  {
    name: 'quorate_peer_round_trip_seconds',
    help: 'Round-trip time from the leader to the member. Exported only by the leader.',
    labels: ['member'],
    read: ({ node }) => [...node.roundTrips].map(([member, histogram]) => [histogram, { member }]),
  },
]
