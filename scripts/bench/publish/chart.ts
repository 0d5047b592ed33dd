// Generates the chart at the top of the published page.
import type { BenchResults } from '../report.ts'
import { barChart } from './bar-chart.ts'
import { headlinesOf, OTHER_STORES } from './headlines.ts'

const LEGEND = ['Quorate', ...OTHER_STORES]

export const chartOf = (results: BenchResults): string =>
  barChart({
    title: 'Quorate and other stores',
    subtitle: 'Bars are medians, and lines show the range. Each group has its own scale.',
    legend: LEGEND,
    groups: headlinesOf(results).map(({ name, unit, better, cell }) => ({
      name,
      unit: `${unit}; ${better} is better`,
      cells: LEGEND.map((column) => cell(column)),
    })),
  })
