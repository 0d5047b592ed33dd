// The tables of the workloads part: one for each quantity, with a column for each client.
import { micros, onePlace, quotientCell, rangeCell, ratio, whole } from '../../format.ts'
import type { Quantity, Results } from '../comparison/results.ts'
import type { Trial } from '../comparison/testbed.ts'
import type { Table } from '../part.ts'

/** The columns that Quorate is compared with, in their order. */
export const COMPARED = {
  npm: 'etcd, npm client',
  go: 'etcd, Go client',
  nats: 'NATS KV',
  zooKeeper: 'ZooKeeper',
} as const

export type Column = 'ours' | 'baseline' | keyof typeof COMPARED

export interface WorkloadRow {
  readonly name: string
  readonly trials: ReadonlyMap<Column, Trial>
}

interface Metric {
  readonly title: string
  readonly caption?: string
  readonly quantity: Quantity
  readonly format: (value: number) => string
  readonly isDetail?: boolean
}

const METRICS: readonly Metric[] = [
  {
    title: 'Operations per second',
    caption:
      'Every client has its own connections. Each caller starts its next operation when the previous one completes. The gets of NATS KV and ZooKeeper are not linearizable.',
    quantity: ({ result }) => result.perSecond,
    format: whole,
  },
  {
    title: '99th percentile of latency, ms',
    caption: 'A stall counts once for each client, and the latency of a transaction includes its retries.',
    quantity: ({ result }) => result.p99Micros! / 1_000,
    format: onePlace,
  },
  { title: "Servers' CPU time per operation, µs", quantity: ({ serverCpu }) => serverCpu, format: micros },
  {
    title: "Clients' CPU time per operation, µs",
    quantity: ({ result }) => result.generatorCpu / result.operations,
    format: micros,
    isDetail: true,
  },
]

/** `baseline` is the name of the other build, if one was measured. A store that no row has gets no column. */
export function workloadTables(results: Results, rows: readonly WorkloadRow[], baseline?: string): Table[] {
  const columns = (Object.keys(COMPARED) as (keyof typeof COMPARED)[]).filter((column) =>
    rows.some(({ trials }) => trials.has(column)),
  )
  const head = ['', 'Quorate', ...columns.flatMap((column) => [COMPARED[column], 'Ratio'])]
  if (baseline !== undefined) head.push(baseline, 'Quorate / baseline')
  const cellsOf = ({ quantity, format }: Metric, { name, trials }: WorkloadRow): string[] => {
    const cell = (column: Column): string => rangeCell(results.summary(trials.get(column), quantity), format)
    const cells = [name, cell('ours')]
    for (const column of columns) cells.push(cell(column), quotientCell(cell('ours'), cell(column)))
    if (baseline === undefined) return cells
    const paired = results.ratio(trials.get('ours'), trials.get('baseline'), quantity)
    return [...cells, cell('baseline'), rangeCell(paired, ratio)]
  }
  return METRICS.map((metric) => ({
    title: metric.title,
    caption: metric.caption,
    isDetail: metric.isDetail ?? false,
    head,
    rows: rows.map((row) => cellsOf(metric, row)),
  }))
}
