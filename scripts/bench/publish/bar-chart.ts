// Horizontal bar charts as SVG. Each group of bars has its own scale, because the groups have different units.
import { medianOfCell, parseCell } from '../format.ts'
import { COLOURS, line, round, svgImage, text } from './svg.ts'

export interface BarGroup {
  readonly name: string
  readonly unit: string
  /** A table cell for each name in the legend. A cell without a number has no bar. */
  readonly cells: readonly string[]
}

export interface BarChart {
  readonly title: string
  readonly subtitle: string
  readonly legend: readonly string[]
  readonly groups: readonly BarGroup[]
}

const WIDTH = 900
const PLOT = { left: 350, right: WIDTH - 70, top: 88 }
const MARGIN = 16
const BAR = 13
const GAP = 16
/** Approximate width of a character, for the layout of the legend. */
const CHARACTER = 7

export function barChart({ title, subtitle, legend, groups }: BarChart): string {
  const elements = [
    text(MARGIN, 26, title, 'font-size="16" font-weight="600"'),
    text(MARGIN, 45, subtitle, 'fill="#555"'),
    ...drawLegend(legend),
  ]
  let top = PLOT.top
  for (const { name, unit, cells } of groups) {
    const bars = cells.flatMap((cell, order) => {
      const range = parseCell(cell)
      return range === undefined ? [] : [{ ...range, label: medianOfCell(cell), order }]
    })
    if (bars.length === 0) continue
    const scale = (PLOT.right - PLOT.left) / (Math.max(...bars.map(({ max }) => max)) || 1)
    elements.push(
      text(PLOT.left - 10, top + 10, name, 'text-anchor="end" font-size="13"'),
      text(PLOT.left - 10, top + 24, unit, 'text-anchor="end" font-size="11" fill="#555"'),
    )
    for (const { median, min, max, label, order } of bars) {
      const middle = top + (BAR - 1) / 2
      elements.push(
        rectangle(PLOT.left, top, median * scale, order),
        line(PLOT.left + min * scale, middle, PLOT.left + max * scale, middle, '#222'),
        text(PLOT.right + 10, middle + 4, label, 'font-size="11"'),
      )
      top += BAR
    }
    top += GAP
  }
  return svgImage(WIDTH, top, elements)
}

function drawLegend(names: readonly string[]): string[] {
  let left = MARGIN
  return names.flatMap((name, order) => {
    const entry = [rectangle(left, PLOT.top - 22, BAR - 1, order), text(left + BAR + 4, PLOT.top - 12, name)]
    left += 3 * BAR + name.length * CHARACTER
    return entry
  })
}

const rectangle = (left: number, top: number, width: number, order: number): string =>
  `<rect x="${round(left)}" y="${round(top)}" width="${round(width)}" height="${BAR - 1}" fill="${COLOURS[order % COLOURS.length]!}"/>`
