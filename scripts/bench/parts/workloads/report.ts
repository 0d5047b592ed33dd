// The tables of the workloads part: one for each quantity, with a column for each client.
import { micros, onePlace, quotientCell, rangeCell, ratio, twoPlaces, whole } from '../../format.ts'
import type { ScenarioName } from '../../load/workloads/scenarios.ts'
import type { Quantity, Results } from '../comparison/results.ts'
import type { Trial } from '../comparison/testbed.ts'
import type { Table } from '../part.ts'

export interface WorkloadRow {
  readonly name: string
  readonly scenario: ScenarioName
  readonly ours: Trial
  readonly npm: Trial | undefined
  readonly go: Trial | undefined
  readonly baseline: Trial | undefined
}

export const ETCD_CLIENTS = ['etcd, npm client', 'etcd, Go client'] as const

interface Metric {
  readonly title: string
  readonly caption?: string
  readonly quantity: Quantity
  readonly format: (value: number) => string
  readonly appliesTo?: (scenario: ScenarioName) => boolean
}

const METRICS: readonly Metric[] = [
  {
    title: 'Operations per second',
    caption:
      'Every client has its own connections. Each caller starts its next operation when the previous one completes.',
    quantity: ({ result }) => result.perSecond,
    format: whole,
    appliesTo: (scenario) => scenario !== 'idle',
  },
  {
    title: '99th percentile of latency, ms',
    caption: 'A stall counts once for each client, and the latency of a transaction includes its retries.',
    quantity: ({ result }) => result.p99Micros! / 1_000,
    format: onePlace,
  },
  {
    title: 'Attempts per commit',
    caption: 'A transaction reads a number and writes its successor, and runs again after a conflict.',
    quantity: ({ result }) => result.attempts! / result.operations,
    format: twoPlaces,
    appliesTo: (scenario) => scenario === 'counter',
  },
  { title: "Servers' CPU time per operation, µs", quantity: ({ serverCpu }) => serverCpu, format: micros },
  {
    title: "Clients' CPU time per operation, µs",
    quantity: ({ result }) => result.generatorCpu / result.operations,
    format: micros,
  },
]

/** `baseline` is the name of the other build, if one was measured. */
export const workloadTables = (results: Results, rows: readonly WorkloadRow[], baseline?: string): Table[] =>
  METRICS.map((metric) => ({
    title: metric.title,
    caption: metric.caption,
    head: [
      '',
      'Quorate',
      ...ETCD_CLIENTS.flatMap((client) => [client, 'Ratio']),
      ...(baseline === undefined ? [] : [baseline, 'Quorate / baseline']),
    ],
    rows: rows
      .filter(({ scenario }) => metric.appliesTo?.(scenario) ?? true)
      .map((row) => cellsOf(results, metric, row)),
  })).filter((table) => table.rows.length > 0)

function cellsOf(
  results: Results,
  { quantity, format }: Metric,
  { name, ours, npm, go, baseline }: WorkloadRow,
): string[] {
  const cell = (trial: Trial | undefined): string => rangeCell(results.summary(trial, quantity), format)
  return [
    name,
    cell(ours),
    ...[npm, go].flatMap((trial) => [cell(trial), quotientCell(cell(ours), cell(trial))]),
    ...(baseline === undefined ? [] : [cell(baseline), rangeCell(results.ratio(ours, baseline, quantity), ratio)]),
  ]
}
