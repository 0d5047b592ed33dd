// Judges a recording by the bounds that "How Quorate is tested" documents.
import { median } from '../bench/statistics.ts'
import { STEPS, type Pace } from './pace.ts'
import { FIGURES, type SoakFigure, type SoakSeries } from './recording.ts'

/** "Disk size" allows a node 384 MiB of state, 128 MiB of log and its ballast. Two weeks of backups need less. */
const CEILINGS: Readonly<Record<SoakSeries['kind'], Partial<Record<SoakFigure, number>>>> = {
  node: { live: 64, descriptors: 200, disk: 576 },
  backups: { live: 32, private: 100, descriptors: 50, disk: 576 },
  service: { live: 64, descriptors: 100 },
}

/**
 * The growth from the third quarter of a run to the last one, if all windows and caches are full. The index of the log
 * grows by 140 bytes for each entry until a whole file is removed, which can add 1.4 MiB in a quarter.
 */
const GROWTH_MAX = { live: 2.5, descriptors: 8 } as const
/** Other work on the machine can double the CPU time of a step. */
const CPU_FACTOR_MAX = 3
/** The kernel counts CPU time in steps of 10 ms. */
const CPU_SECONDS_MIN = 0.05

export const valuesOf = ({ samples }: SoakSeries, figure: SoakFigure, quarter?: number): number[] =>
  samples
    .filter(({ step }) => quarter === undefined || Math.ceil((4 * step) / STEPS) === quarter)
    .flatMap((sample) => sample[figure] ?? [])

export function exceededCeilings(series: SoakSeries, { privateMiBMax }: Pace): string[] {
  return Object.entries({ private: privateMiBMax, ...CEILINGS[series.kind] }).flatMap(([figure, bound]) => {
    const peak = Math.max(...valuesOf(series, figure as SoakFigure))
    return peak > bound
      ? `${series.name}: ${FIGURES[figure as SoakFigure]} reached ${peak.toFixed(1)}; the bound is ${bound}`
      : []
  })
}

export function continuedGrowth(series: SoakSeries, { fillsLimits }: Pace): string[] {
  const problems: string[] = []
  const compare = (what: string, before: number[], after: number[], boundOf: (before: number) => number): void => {
    if (before.length > 0 && after.length > 0 && median(after) > boundOf(median(before)))
      problems.push(
        `${series.name}: ${what} keeps growing, from ${median(before).toFixed(2)} to ${median(after).toFixed(2)}`,
      )
  }
  for (const figure of ['live', 'descriptors'] as const) {
    const isStillFilling = figure === 'live' && series.kind === 'node' && !fillsLimits
    if (isStillFilling) continue
    compare(
      FIGURES[figure],
      valuesOf(series, figure, 3),
      valuesOf(series, figure, 4),
      (before) => before + GROWTH_MAX[figure],
    )
  }
  // Backups follow the clock, so their CPU time per step only shows how long a step took.
  if (series.kind === 'backups') return problems
  const cpuPerStep = (quarter: number): number[] =>
    valuesOf(series, 'cpu', quarter).flatMap((total, at, all) => (at === 0 ? [] : total - all[at - 1]!))
  compare(
    'CPU time per step (s)',
    cpuPerStep(2),
    cpuPerStep(4),
    (before) => CPU_FACTOR_MAX * Math.max(before, CPU_SECONDS_MIN),
  )
  return problems
}
