// Generates the chart at the top of the published page.
import { ETCD_CLIENTS } from '../parts/workloads/report.ts'
import type { BenchResults } from '../report.ts'
import { barChart, type BarGroup } from './bar-chart.ts'
import { clusterHeadlines, workloadHeadlines, type Headline } from './headlines.ts'

const LEGEND = ['Quorate', ...ETCD_CLIENTS, 'etcd']

const groupsOf = (headlines: readonly Headline[], better: 'higher' | 'lower'): BarGroup[] =>
  headlines.map(({ name, unit, cell }) => ({ name, unit: `${unit}; ${better} is better`, cells: LEGEND.map(cell) }))

export const chartOf = (results: BenchResults): string =>
  barChart({
    title: `Quorate and ${results.run.software.etcd ?? 'etcd'}`,
    subtitle: 'Bars are medians, and lines show the range. Each group has its own scale.',
    legend: LEGEND,
    groups: [...groupsOf(workloadHeadlines(results), 'higher'), ...groupsOf(clusterHeadlines(results), 'lower')],
  })
