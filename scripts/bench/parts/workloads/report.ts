// The tables of the workloads part: one for each quantity, with the better figure of etcd's clients.
import { micros, rangeCell, twoPlaces, whole } from '../../format.ts'
import type { Quantity, Results } from '../comparison/results.ts'
import type { Trial } from '../comparison/testbed.ts'
import type { Table } from '../part.ts'

export interface WorkloadRow {
  readonly name: string
  /** Idle clients have no rate, and their CPU time is per second. */
  readonly isIdle: boolean
  readonly ours: Trial
  /** One trial for each of etcd's clients. */
  readonly etcd: readonly Trial[]
  readonly baseline: Trial | undefined
}

interface Metric {
  readonly title: string
  readonly quantity: Quantity
  readonly format: (value: number) => string
  /** A rate is the only quantity for which more is better. */
  readonly isRate?: true
}

const METRICS: readonly Metric[] = [
  { title: 'Operations per second', quantity: ({ result }) => result.perSecond, format: whole, isRate: true },
  { title: "Servers' CPU time per operation, µs", quantity: ({ serverCpu }) => serverCpu, format: micros },
  {
    title: "Clients' CPU time per operation, µs",
    quantity: ({ result }) => result.generatorCpu / result.operations,
    format: micros,
  },
  {
    title: '99th percentile of latency, ms',
    quantity: ({ result }) => result.p99Micros! / 1_000,
    format: (ms) => ms.toFixed(1),
  },
]

/** `baseline` is the name of the other build, if one was measured. */
export const workloadTables = (results: Results, rows: readonly WorkloadRow[], baseline?: string): Table[] =>
  METRICS.map((metric) => ({
    title: metric.title,
    head: [
      '',
      'Quorate',
      'etcd',
      "etcd's client",
      'Quorate / etcd',
      ...(baseline === undefined ? [] : [baseline, 'Quorate / baseline']),
    ],
    rows: rows.filter(({ isIdle }) => !(isIdle && metric.isRate)).map((row) => cellsOf(results, metric, row)),
  }))

function cellsOf(results: Results, { quantity, format, isRate }: Metric, row: WorkloadRow): string[] {
  const median = (trial: Trial | undefined): number | undefined => results.summary(trial, quantity)?.median
  const best = row.etcd
    .filter((trial) => median(trial) !== undefined)
    .toSorted((a, b) => median(a)! - median(b)!)
    .at(isRate ? -1 : 0)
  const figure = (trial: Trial | undefined): string => rangeCell(results.summary(trial, quantity), format)
  const ratio = (other: Trial | undefined): string => rangeCell(results.ratio(row.ours, other, quantity), twoPlaces)
  return [
    row.name,
    figure(row.ours),
    figure(best),
    best?.generator ?? '',
    ratio(best),
    ...(row.baseline === undefined ? [] : [figure(row.baseline), ratio(row.baseline)]),
  ]
}
