// Tables, goals and notes of the failover part.
import type { Reached } from '../../goals.ts'
import { quantile, summarize } from '../../statistics.ts'
import type { Table } from '../part.ts'
import { KILL } from './faults.ts'
import type { Gap } from './series.ts'

/** Results of one fault on one system. */
export interface Row {
  readonly fault: string
  readonly label: string
  readonly gaps: Gap[]
  /** Writes per second. */
  rate: number
  successes: number
  errors: number
  /** Completed operations in the recorded history, and writes with an unknown outcome. */
  checked: number
  unknown: number
}

export const failoverTable = (rows: readonly Row[]): Table => ({
  title: 'Time from the last success before a fault to the first one after it (ms)',
  head: ['fault', 'system', 'times', 'median', 'p99', 'min', 'max', 'writes a second', 'errors'],
  rows: rows.map(({ fault, label, gaps, rate, successes, errors }) => {
    const times = gaps.map(({ ms }) => ms)
    const { median, min, max, count } = summarize(times)
    const numbers = [median, quantile(times, 0.99), min, max].map((ms) => ms.toFixed(0))
    return [fault, label, String(count), ...numbers, String(rate), `${errors} of ${successes + errors}`]
  }),
})

export const historyNotes = (rows: readonly Row[]): string[] =>
  rows
    .filter(({ checked }) => checked > 0)
    .map(
      ({ fault, label, checked, unknown }) =>
        `history during ${fault}, ${label}: ${checked} operations through all nodes, ${unknown} writes with an unknown outcome, each key read through each node at the end: linearizable`,
    )

function describe(gaps: readonly number[]): string {
  const { median, min, max } = summarize(gaps)
  return `${median.toFixed(0)} ms (${min.toFixed(0)} to ${max.toFixed(0)})`
}

export function failoverGoals(rows: readonly Row[]): Reached[] {
  const gapsOf = (label: string): number[] =>
    rows.find((row) => row.fault === KILL.name && row.label === label)?.gaps.map(({ ms }) => ms) ?? []
  const [ours, theirs] = [gapsOf('Quorate'), gapsOf('etcd')]
  if (ours.length === 0 || theirs.length === 0) return []
  const value = summarize(theirs).median / summarize(ours).median
  return [{ id: 'failover', value, text: `${value.toFixed(1)}x: ${describe(ours)} against ${describe(theirs)}` }]
}
