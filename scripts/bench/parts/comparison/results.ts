// Medians, ratios and tables of a comparison.
import { micros, quotientCell, rangeCell, ratio, whole } from '../../format.ts'
import { summarize, type Summary } from '../../statistics.ts'
import type { System } from '../../systems/system.ts'
import type { Table } from '../part.ts'
import type { Sample, Samples, Workload } from './rounds.ts'
import type { Trial } from './testbed.ts'

export type Quantity = (sample: Sample) => number

const perSecond: Quantity = ({ result }) => result.perSecond
export const mainThreadCpu: Quantity = ({ leaderMainThreadCpu }) => leaderMainThreadCpu

export class Results {
  readonly #samples: Samples

  constructor(samples: Samples) {
    this.#samples = samples
  }

  /** Returns undefined if the trial has no valid measurement. */
  summary(trial: Trial | undefined, quantity = perSecond): Summary | undefined {
    const samples = this.#of(trial)
    return samples.length === 0 ? undefined : summarize(samples.map((sample) => quantity(sample)))
  }

  /** Takes the ratio within each round. Returns undefined if no round has a valid measurement of both trials. */
  ratio(first: Trial | undefined, second: Trial | undefined, quantity = perSecond): Summary | undefined {
    const ratios = this.#of(first).flatMap((sample) => {
      const other = this.#of(second).find(({ round }) => round === sample.round)
      return other === undefined ? [] : [quantity(sample) / quantity(other)]
    })
    return ratios.length === 0 ? undefined : summarize(ratios)
  }

  /** Formats the median of a CPU time. */
  cpuCell(trial: Trial | undefined, quantity: Quantity): string {
    const summary = this.summary(trial, quantity)
    return summary === undefined ? '' : micros(summary.median)
  }

  /**
   * Returns a table with the rate and the servers' CPU time per operation for each column, and the ratio of the first
   * column's rate to the second's.
   */
  rateTable(title: string, [ours, theirs]: readonly [string, string], workloads: readonly Workload[]): Table {
    const cells = (trial: Trial | undefined): string[] => [
      rangeCell(this.summary(trial), whole),
      this.cpuCell(trial, ({ serverCpu }) => serverCpu),
    ]
    return {
      title,
      head: ['', `${ours}, per second`, 'CPU µs', `${theirs}, per second`, 'CPU µs', 'Ratio'],
      rows: workloads.map(({ name, trials: [first, second] }) => [
        name,
        ...cells(first),
        ...cells(second),
        quotientCell(cells(first)[0]!, cells(second)[0]!),
      ]),
    }
  }

  /** Returns a table that compares the first trial of each workload with the third, or none without a baseline. */
  baselineTables(baseline: System | undefined, workloads: readonly Workload[]): Table[] {
    if (baseline === undefined) return []
    const head = [
      '',
      `${baseline.name}, per second`,
      'CPU µs',
      "Leader's main thread, µs",
      'Rate of this build, relative',
    ]
    const rows = workloads.map(({ name, trials: [ours, , old] }) => [
      name,
      rangeCell(this.summary(old), whole),
      this.cpuCell(old, ({ serverCpu }) => serverCpu),
      this.cpuCell(old, mainThreadCpu),
      rangeCell(this.ratio(ours, old), ratio),
    ])
    return [{ title: 'Baseline', head, rows }]
  }

  #of(trial: Trial | undefined): readonly Sample[] {
    return (trial && this.#samples.get(trial)) ?? []
  }
}
