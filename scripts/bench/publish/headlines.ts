// Selects the results that the README and the chart show. They are cells of the page's tables, so no figure can have
// two values.
import { COMPARED } from '../parts/workloads/report.ts'
import type { BenchResults } from '../report.ts'

/** The column "etcd" has the results that do not depend on a client library. */
export const OTHER_STORES: readonly string[] = [...Object.values(COMPARED), 'etcd']

export interface Headline {
  readonly name: string
  readonly unit: string
  readonly better: 'higher' | 'lower'
  /** Returns an empty cell if the column was not measured. */
  readonly cell: (column: string) => string
}

/** The first table of a part has its main results. */
function rowsOf({ results }: BenchResults, name: string): Pick<Headline, 'name' | 'cell'>[] {
  const table = results.find(({ part }) => part === name)?.result.tables[0]
  return table?.rows.map((row) => ({ name: row[0]!, cell: (column) => row[table.head.indexOf(column)] ?? '' })) ?? []
}

export function headlinesOf(results: BenchResults): Headline[] {
  const rates = rowsOf(results, 'workloads').map(({ name, cell }): Headline => ({
    name,
    unit: 'per second',
    better: 'higher',
    cell,
  }))
  // The names of these rows end with their unit.
  const costs = [...rowsOf(results, 'sparse-writes'), ...rowsOf(results, 'idle')]
    .filter(({ name }) => /^(?:Idle|Private|Restart)/.test(name))
    .map(({ name, cell }): Headline => ({
      name: name.split(', ')[0]!,
      unit: name.split(', ')[1]!,
      better: 'lower',
      cell,
    }))
  const outages = rowsOf(results, 'failover').map(({ name, cell }): Headline => ({
    name,
    unit: 'ms without writes',
    better: 'lower',
    cell,
  }))
  return [...rates, ...costs, ...outages]
}
