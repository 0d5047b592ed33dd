// Medians, ratios, tables and goals of a comparison. Ratios are taken within a round.
import { spread } from '../../goals.ts'
import type { GoalId, Reached } from '../../goals.ts'
import { summarize } from '../../statistics.ts'
import type { Summary } from '../../statistics.ts'
import type { Table } from '../part.ts'
import type { Sample, Samples, Workload } from './rounds.ts'
import type { Trial } from './testbed.ts'

type Quantity = (sample: Sample) => number

export const perSecond: Quantity = ({ result }) => result.perSecond
export const medianLatencyMs: Quantity = ({ result }) => result.latency.p50 / 1_000

export const whole = (value: number): string => Math.round(value).toLocaleString('en-US')
export const twoPlaces = (value: number): string => value.toFixed(2)
export const times = (value: number): string => `${value.toFixed(2)}x`
export const percent = (value: number): string => `${(100 * value).toFixed(0)} %`
export const micros = (value: number): string => (value < 10 ? value.toFixed(1) : whole(value))

/** Formats a median with its range, or returns an empty cell. */
export const rangeCell = (summary: Summary | undefined, format: (value: number) => string): string =>
  summary === undefined ? '' : spread(summary, format)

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

  /** Returns undefined if no round has a valid measurement of both trials. */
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
        rangeCell(this.ratio(first, second), twoPlaces),
      ]),
    }
  }

  #of(trial: Trial | undefined): readonly Sample[] {
    return (trial && this.#samples.get(trial)) ?? []
  }
}

/** Returns the result for a goal, or nothing if the ratio was not measured. */
export const reached = (id: GoalId, ratio: Summary | undefined, format = times): Reached[] =>
  ratio === undefined ? [] : [{ id, value: ratio.median, text: spread(ratio, format) }]
