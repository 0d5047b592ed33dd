// Defines the charts of the Metrics view, and how each data point is computed from two consecutive readings.
import type { ClusterStatus, NodeStatus } from '../../api/json/status.ts'
import { quantile, rate, type ScrapedMetrics } from './metrics.ts'

/** Everything that is read from the node in one poll. */
export interface MetricsReading {
  /** Unix time in seconds. */
  readonly at: number
  /** Undefined if the node does not serve /metrics or the token lacks permission to read it. */
  readonly metrics: ScrapedMetrics | undefined
  readonly status: NodeStatus
  readonly cluster: ClusterStatus | undefined
}

type Line = readonly [name: string, value: number | null]

export type ChartUnit = 'per second' | 'seconds' | 'entries' | 'bytes'

interface ChartSpec {
  readonly title: string
  readonly unit: ChartUnit
  /** Computes one data point per line. Returns undefined if the node does not provide the data. */
  readonly take: (now: MetricsReading, before: MetricsReading) => readonly Line[] | undefined
}

type Labels = Readonly<Record<string, string>>

/** The TypeScript client combines reads and writes in batches. Latency is known only for a whole batch. */
const isBatch = ({ route }: Labels): boolean => route === '/v1/batch'
const isSafe = ({ method = '', access }: Labels): boolean => /^(?:GET|HEAD)$/.test(method) || access === 'read'
const isRead = (labels: Labels): boolean =>
  isSafe(labels) && /^\/(?:v1\/kv|v1\/txn|v3\/|etcdserverpb\.KV)/.test(labels['route'] ?? '')
const isWrite = (labels: Labels): boolean => !isBatch(labels) && !isSafe(labels)

/** Adapts a computation that needs the Prometheus metrics of both readings. */
const fromMetrics =
  (take: (span: Parameters<typeof rate>[0]) => readonly Line[]): ChartSpec['take'] =>
  (now, before) => {
    if (now.metrics === undefined || before.metrics === undefined) return undefined
    const lines = take({ before: before.metrics, now: now.metrics, seconds: now.at - before.at })
    return lines.length === 0 ? undefined : lines
  }

/** The rate of single requests, plus that of the matching items of batches. */
function callRate(span: Parameters<typeof rate>[0], isSingle: typeof isRead, access: 'read' | 'write'): number | null {
  const single = rate(span, 'quorate_http_requests_total', isSingle)
  const batched = rate(span, 'quorate_batch_items_total', (labels) => labels['access'] === access)
  return single === null ? null : single + (batched ?? 0)
}

/** Otherwise the node's revision is not that of the cluster. */
const isCaughtUp = ({ status, cluster }: MetricsReading): boolean =>
  status.leader !== null && cluster?.members.some(({ id, behind }) => id === status.id && behind === true) !== true

const DURATION = 'quorate_http_request_duration_seconds'
const STAGE = 'quorate_write_stage_seconds'

export const CHARTS: readonly ChartSpec[] = [
  {
    title: 'Revisions',
    unit: 'per second',
    take: (now, before) =>
      isCaughtUp(now) && isCaughtUp(before)
        ? [['cluster', Math.max(0, now.status.revision - before.status.revision) / (now.at - before.at)]]
        : undefined,
  },
  {
    title: 'Calls to this node',
    unit: 'per second',
    take: fromMetrics((span) => [
      ['reads', callRate(span, isRead, 'read')],
      ['writes', callRate(span, isWrite, 'write')],
    ]),
  },
  {
    title: 'Request latency (p99)',
    unit: 'seconds',
    take: fromMetrics((span) => [
      ['reads', quantile(span, DURATION, 0.99, isRead)],
      ['writes', quantile(span, DURATION, 0.99, isWrite)],
      ['batches', quantile(span, DURATION, 0.99, isBatch)],
    ]),
  },
  {
    title: 'Write latency by phase (p99)',
    unit: 'seconds',
    take: fromMetrics((span) =>
      ['wait', 'log', 'quorum', 'apply'].map((stage): Line => {
        const isStage = (labels: Labels): boolean => labels['stage'] === stage
        return [stage, quantile(span, STAGE, 0.99, isStage)]
      }),
    ),
  },
  {
    title: 'Replication lag (entries)',
    unit: 'entries',
    take: ({ cluster }) => cluster?.members.map(({ name, lagEntries }): Line => [name, lagEntries]),
  },
  {
    title: 'Disk usage',
    unit: 'bytes',
    take: ({ status }) => [
      ['log', status.logBytes],
      ['state', status.dbBytes],
    ],
  },
]

export interface ChartSeries {
  readonly names: readonly string[]
  /** The timestamps, followed by one array of values per name. */
  readonly data: readonly (readonly (number | null)[])[]
}

/** Readings are normally two seconds apart. */
const GAP_SECONDS = 5

const hasGap = (before: MetricsReading | undefined, now: MetricsReading): boolean =>
  before !== undefined && (now.at - before.at > GAP_SECONDS || now.status.uptimeMs < before.status.uptimeMs)

/**
 * Computes a chart's series over all readings. Returns undefined if there is no data. The interval after a gap has no
 * values either, because the node then catches up.
 */
export function seriesOf({ take }: ChartSpec, readings: readonly MetricsReading[]): ChartSeries | undefined {
  const points = readings.slice(1).map((now, at) => {
    const before = readings[at]!
    const isKnown = !hasGap(before, now) && !hasGap(readings[at - 1], before)
    return { at: now.at, lines: new Map(isKnown ? take(now, before) : []) }
  })
  const names = [...new Set(points.flatMap(({ lines }) => [...lines.keys()]))]
  if (points.every(({ lines }) => [...lines.values()].every((value) => value === null))) return undefined
  return {
    names,
    data: [points.map(({ at }) => at), ...names.map((name) => points.map(({ lines }) => lines.get(name) ?? null))],
  }
}
