// Defines every Quorate metric: its name, help text and source. docs/monitoring.md explains the important ones.
import type { Histogram } from '../../lib/histogram.ts'
import type { NodeStats } from '../../node/metrics.ts'
import type { MetricsInput, MetricDefinition, MetricSample } from './metrics.ts'

const one = <T>(value: T | undefined): readonly MetricSample<T>[] => (value === undefined ? [] : [[value, {}]])

const ofNode = <T>(name: string, help: string, read: (node: NodeStats) => T | undefined): MetricDefinition<T> => ({
  name,
  help,
  read: ({ node }) => one(read(node)),
})

/** Returns one sample for each property of `counts`, labelled with its name. */
const by = (label: string, counts: Readonly<Record<string, number>>): readonly MetricSample<number>[] =>
  Object.entries(counts).map(([name, count]) => [count, { [label]: name }])

const seconds = (ms: number | undefined): number => (ms ?? 0) / 1_000

/** During a replacement two members share a name; the better of their values is reported. */
function byMember(
  { cluster }: NodeStats,
  read: (member: NonNullable<NodeStats['cluster']>['members'][number]) => number | null,
  better: (a: number, b: number) => number,
): readonly MetricSample<number>[] {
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
    help: 'Always 1; the labels have the release and the cluster version.',
    labels: ['version', 'cluster_version'],
    read: ({ node }) => [[1, { version: node.version, cluster_version: String(node.clusterVersion) }]],
  },
  ofNode(
    'quorate_cluster_version',
    'The cluster version, which decides what operations there are.',
    (node) => node.clusterVersion,
  ),
  ofNode(
    'quorate_cluster_version_supported',
    'The highest cluster version that the release of this node supports.',
    (node) => node.clusterVersionMax,
  ),
  ofNode('quorate_has_leader', 'Whether this node knows a leader.', (node) => Number(node.hasLeader)),
  ofNode('quorate_is_leader', 'Whether this node leads.', (node) => Number(node.isLeader)),
  ofNode('quorate_term', 'The term of this node.', (node) => node.term),
  ofNode(
    'quorate_failure_tolerance',
    'How many more voters may fail before nothing can be written. Only on the leader.',
    (node) => node.cluster?.tolerance ?? undefined,
  ),
  ofNode(
    'quorate_voters',
    'Number of voters. Only on the leader.',
    (node) => node.cluster?.members.filter(({ kind }) => kind === 'voter').length,
  ),
  {
    name: 'quorate_member_alive',
    help: 'Whether the member answers the leader. Only on the leader.',
    labels: ['member'],
    read: ({ node }) => byMember(node, ({ reachable }) => (reachable === null ? null : Number(reachable)), Math.max),
  },
  {
    name: 'quorate_member_lag_entries',
    help: 'Entries of the log that the member does not have on its disk. Only on the leader.',
    labels: ['member'],
    read: ({ node }) => byMember(node, ({ lagEntries }) => lagEntries, Math.min),
  },
  ofNode('quorate_commit_index', 'The last entry that is known to be committed.', (node) => node.commitIndex),
  ofNode('quorate_applied_index', 'The last entry that this node has applied.', (node) => node.appliedIndex),
  ofNode('quorate_revision', 'The revision of the state.', (node) => node.revision),
  ofNode('quorate_compact_revision', 'History before this revision is removed.', (node) => node.compactRevision),
  ofNode('quorate_keys', 'Number of keys.', (node) => node.keys),
  ofNode('quorate_leases', 'Number of leases.', (node) => node.leases),
  ofNode('quorate_sessions', 'Number of sessions of clients.', (node) => node.sessions),
  ofNode('quorate_watches', 'Open watches of this node.', (node) => node.watches),
  ofNode('quorate_log_bytes', 'Size of the log on disk.', (node) => node.logBytes),
  ofNode('quorate_state_bytes', 'Size of the state on disk.', (node) => node.stateBytes),
  ofNode('quorate_cache_bytes', 'Memory that the cache takes. It grows with its use.', (node) => node.cacheBytes),
  {
    name: 'quorate_cache_limit_bytes',
    help: 'What the cache may take: --cache-size.',
    read: ({ cacheBytesMax }) => one(cacheBytesMax),
  },
  ofNode(
    'quorate_cache_wanted_bytes',
    'What the cache would need to know all keys. With less, some writes read from the disk first.',
    (node) => node.cacheWantedBytes,
  ),
  ofNode('quorate_disk_free_bytes', 'Free space on the disk of the data directory.', (node) => node.diskFreeBytes),
  ofNode(
    'quorate_disk_reserve_bytes',
    'With less free space, this node gives up leadership.',
    (node) => node.diskReserveBytes,
  ),
  {
    name: 'quorate_backup_interval_seconds',
    help: 'Time between two scheduled copies of the whole state.',
    read: ({ backup }) => one(backup && seconds(backup.everyMs)),
  },
  {
    name: 'quorate_backup_last_success_timestamp_seconds',
    help: 'All earlier writes are in the scheduled backups, as far as this node knows. The highest value of all nodes is right.',
    read: ({ backup }) => one(backup && seconds(backup.logAtMs)),
  },
  {
    name: 'quorate_backup_last_verified_timestamp_seconds',
    help: 'When the last copy of the whole state was taken that was also read back, as far as this node knows.',
    read: ({ backup }) => one(backup && seconds(backup.baseAtMs)),
  },
  {
    name: 'quorate_tls_certificate_expiry_timestamp_seconds',
    help: 'When a certificate of this node expires.',
    labels: ['use'],
    read: ({ certificates }) => certificates.map(({ use, expiresAtMs }) => [seconds(expiresAtMs), { use }]),
  },
]

export const COUNTERS: readonly MetricDefinition<number>[] = [
  ofNode(
    'quorate_leader_changes_total',
    'How often this node has heard of another leader than before.',
    (node) => node.leaderChanges,
  ),
  {
    name: 'quorate_http_requests_total',
    help: 'Answered requests. The code is OK or that of the error, for a batch that of the first one. Streams count when they begin.',
    labels: ['route', 'method', 'code'],
    read: ({ requests }) =>
      requests.flatMap(({ route, method, okCount, errors }) =>
        [['OK', okCount] as const, ...errors].map(([code, count]): MetricSample<number> => [
          count,
          { route, method, code },
        ]),
      ),
  },
  {
    name: 'quorate_watches_ended_total',
    help: 'Watches that have ended: by the client, or because they lagged, their history was compacted, or this node failed them.',
    labels: ['reason'],
    read: ({ node }) => by('reason', node.watchesEnded),
  },
  {
    name: 'quorate_snapshots_total',
    help: 'Copies of the state for members that were too far behind.',
    labels: ['direction', 'outcome'],
    read: ({ node: { transport } }) => [
      [transport['snapshots_sent'] ?? 0, { direction: 'sent', outcome: 'ok' }],
      [transport['snapshots_failed'] ?? 0, { direction: 'sent', outcome: 'failed' }],
      [transport['snapshots_received'] ?? 0, { direction: 'received', outcome: 'ok' }],
    ],
  },
  {
    name: 'quorate_peer_dropped_total',
    help: 'Messages between members that were not sent, or had no effect.',
    labels: ['reason'],
    read: ({ node: { transport, ignoredMessages } }) => by('reason', { ...droppedBy(transport), ...ignoredMessages }),
  },
  {
    name: 'quorate_digest_checks_total',
    help: 'Comparisons of the states of all members by this node as the leader. Each one that ends with wrong or undecided is an alarm.',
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
    help: 'From the arrival of the whole request to its answer. Without requests that wait on purpose, such as watches.',
    labels: ['route', 'method'],
    read: ({ requests }: MetricsInput) =>
      requests.map(({ route, method, durations }): MetricSample<Histogram> => [durations, { route, method }]),
  },
  {
    name: 'quorate_write_stage_seconds',
    help: 'Where writes spend their time: wait for the leader to take them, log on its disk, quorum for a majority, apply to the state.',
    labels: ['stage'],
    read: ({ node: { writeStages } }) =>
      (['wait', 'log', 'quorum', 'apply'] as const).map((stage) => [writeStages[stage], { stage }]),
  },
  ofNode('quorate_log_sync_seconds', 'How long the disk takes to store entries of the log.', (node) => node.logSync),
  ofNode(
    'quorate_read_round_seconds',
    'How long the leader takes to confirm a group of reads.',
    (node) => node.readRounds,
  ),
  ofNode('quorate_event_loop_delay_seconds', 'How late timers of this node are.', (node) => node.tickDelay),
  {
    name: 'quorate_peer_round_trip_seconds',
    help: 'From a message of the leader to the answer of the member. Only on the leader.',
    labels: ['member'],
    read: ({ node }) => [...node.roundTrips].map(([member, histogram]) => [histogram, { member }]),
  },
]
