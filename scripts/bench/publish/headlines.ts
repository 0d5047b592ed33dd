// Selects the results that the README and the chart show. They are cells of the page's tables, so no figure can have
// two values.
import type { Table } from '../parts/part.ts'
import type { BenchResults } from '../report.ts'

export interface Headline {
  readonly name: string
  readonly unit: string
  /** Returns an empty cell if the column was not measured. */
  readonly cell: (column: string) => string
  /** Returns the ratio of Quorate to this column, or an empty cell. */
  readonly ratioTo: (column: string) => string
}

/** The first table of a part has its main results. */
const mainTable = ({ results }: BenchResults, name: string): Table | undefined =>
  results.find(({ part }) => part === name)?.result.tables[0]

const rowsOf = (table: Table | undefined, unit: string): Headline[] =>
  table?.rows.map((row) => ({
    name: row[0]!,
    unit,
    cell: (column) => row[table.head.indexOf(column)] ?? '',
    ratioTo: (column) => row.find((_, at) => table.head[at - 1] === column && table.head[at] === 'Ratio') ?? '',
  })) ?? []

/** Rates, with a column for each of etcd's clients. */
export const workloadHeadlines = (results: BenchResults): Headline[] =>
  rowsOf(mainTable(results, 'workloads'), 'per second')

/** Costs that do not depend on a client library. */
export function clusterHeadlines(results: BenchResults): Headline[] {
  const costs = ['sparse-writes', 'idle']
    .flatMap((part) => rowsOf(mainTable(results, part), ''))
    .filter(({ name }) => /^(?:Idle|Private|Restart)/.test(name))
  return [
    ...costs.map(({ name, cell, ratioTo }) => ({
      name: name.split(', ')[0]!,
      unit: name.split(', ')[1]!,
      cell,
      ratioTo,
    })),
    ...rowsOf(mainTable(results, 'failover'), 'ms without writes'),
  ]
}
