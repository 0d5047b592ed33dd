// Adds the ratio of Quorate to etcd to a table that has a column for each store.
import { quotientCell } from '../format.ts'
import type { Table } from './part.ts'

/** The ratio follows etcd's column. A table without that column is returned unchanged. */
export function withRatioColumn(table: Table): Table {
  const [ours, theirs] = [table.head.indexOf('Quorate'), table.head.indexOf('etcd')]
  if (theirs < 0) return table
  return {
    ...table,
    head: table.head.toSpliced(theirs + 1, 0, 'Ratio'),
    rows: table.rows.map((row) => row.toSpliced(theirs + 1, 0, quotientCell(row[ours] ?? '', row[theirs] ?? ''))),
  }
}
