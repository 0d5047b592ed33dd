// Horizontal bar charts as SVG: one group of bars for each workload, with the range of each bar and a legend.
import type { Summary } from './statistics.ts'
import { COLOURS, line, niceStep, round, shorten, svgImage, text } from './svg.ts'

export interface BarGroup {
  readonly name: string
  /** One bar for each name in the legend; undefined if it was not measured. */
  readonly bars: readonly (Summary | undefined)[]
  /** Printed in the right margin. */
  readonly remark: string
}

export interface BarChart {
  readonly title: string
  readonly subtitle: string
  readonly legend: readonly string[]
  /** The heading above the groups' remarks. */
  readonly remarks: string
  readonly groups: readonly BarGroup[]
}

const WIDTH = 860
const PLOT = { left: 220, right: WIDTH - 140, top: 88 }
const BAR = 13
const GAP = 14
/** Approximate width of a character, for the layout of the legend. */
const CHARACTER = 7

export function barChart({ title, subtitle, legend, remarks, groups }: BarChart): string {
  const maxima = groups.flatMap(({ bars }) => bars.flatMap((bar) => bar?.max ?? []))
  if (maxima.length === 0) throw new RangeError(`the chart "${title}" has no bars`)
  const step = niceStep(Math.max(...maxima) / 8)
  const steps = Math.max(1, Math.ceil(Math.max(...maxima) / step))
  const x = (value: number): number => PLOT.left + (value / (steps * step)) * (PLOT.right - PLOT.left)
  const pitch = legend.length * BAR + GAP
  const bottom = PLOT.top + groups.length * pitch
  const grid = Array.from({ length: steps + 1 }, (_, at) => at * step).flatMap((tick) => [
    line(x(tick), PLOT.top, x(tick), bottom, '#e4e4e4'),
    text(x(tick), bottom + 16, shorten(tick), 'text-anchor="middle" fill="#555"'),
  ])
  const drawn = groups.flatMap(({ name, bars, remark }, at) => {
    const top = PLOT.top + at * pitch + GAP / 2
    const baseline = top + (legend.length * BAR) / 2 + 4
    return [
      text(PLOT.left - 10, baseline, name, 'text-anchor="end" font-size="13"'),
      text(WIDTH - 16, baseline, remark, 'text-anchor="end" font-size="13" font-weight="600"'),
      ...bars.flatMap((bar, order) => (bar === undefined ? [] : drawBar(bar, top + order * BAR, order, x))),
    ]
  })
  return svgImage(WIDTH, bottom + 30, [
    text(16, 26, title, 'font-size="16" font-weight="600"'),
    text(16, 45, subtitle, 'fill="#555"'),
    text(WIDTH - 16, PLOT.top - 12, remarks, 'text-anchor="end" fill="#555"'),
    ...drawLegend(legend),
    ...grid,
    ...drawn,
  ])
}

function drawBar({ median, min, max }: Summary, top: number, order: number, x: (value: number) => number): string[] {
  const middle = top + (BAR - 1) / 2
  return [
    rectangle(PLOT.left, top, x(median) - PLOT.left, order),
    line(x(min), middle, x(max), middle, '#222'),
    text(x(max) + 5, middle + 4, Math.round(median).toLocaleString('en-US'), 'font-size="11"'),
  ]
}

function drawLegend(names: readonly string[]): string[] {
  let left = PLOT.left
  return names.flatMap((name, order) => {
    const entry = [rectangle(left, PLOT.top - 22, BAR - 1, order), text(left + BAR + 4, PLOT.top - 12, name)]
    left += 3 * BAR + name.length * CHARACTER
    return entry
  })
}

const rectangle = (left: number, top: number, width: number, order: number): string =>
  `<rect x="${round(left)}" y="${round(top)}" width="${round(width)}" height="${BAR - 1}" fill="${COLOURS[order % COLOURS.length]!}"/>`
