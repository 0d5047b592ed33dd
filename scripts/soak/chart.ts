// Draws a recording as SVG: a panel for each figure, with a line for each process.
import { COLOURS, line, round, svgImage, text } from '../bench/publish/svg.ts'
import { valuesOf } from './bounds.ts'
import { FIGURES, type SoakFigure, type SoakSeries } from './recording.ts'

const LEGEND = { node: 'nodes', service: 'services', backups: "the nodes' backup processes" } as const
const PANEL = { width: 280, height: 190, columns: 3 }
const PLOT = { left: 40, top: 30, width: 225, height: 125 }

const colourOf = (kind: string): string => COLOURS[Object.keys(LEGEND).indexOf(kind)]!

export function chartOf(all: readonly SoakSeries[]): string {
  const legend = Object.entries(LEGEND).map(([kind, label], at) =>
    text(PLOT.left, PLOT.top + 20 * (at + 1), `— ${label}`, `fill="${colourOf(kind)}" font-weight="bold"`),
  )
  const panels = [...Object.keys(FIGURES).map((figure) => panelOf(all, figure as SoakFigure)), legend]
  const placed = panels.map((elements, at) => {
    const [x, y] = [PANEL.width * (at % PANEL.columns), PANEL.height * Math.floor(at / PANEL.columns)]
    return `<g transform="translate(${x} ${y})">\n${elements.join('\n')}\n</g>`
  })
  return svgImage(PANEL.width * PANEL.columns, PANEL.height * Math.ceil(panels.length / PANEL.columns), placed)
}

function panelOf(all: readonly SoakSeries[], figure: SoakFigure): string[] {
  const minutes = Math.max(1, ...all.map(({ samples }) => samples.at(-1)!.minute))
  const top = 10 * Math.ceil(Math.max(1, ...all.flatMap((series) => valuesOf(series, figure))) / 10)
  const x = (minute: number): number => PLOT.left + (PLOT.width * minute) / minutes
  const y = (value: number): number => PLOT.top + PLOT.height * (1 - value / top)
  return [
    text(PLOT.left, PLOT.top - 12, FIGURES[figure], 'font-weight="bold"'),
    text(x(minutes), y(0) + 16, `${Math.round(minutes)} minutes`, 'text-anchor="end"'),
    ...[0, top / 2, top].flatMap((value) => [
      line(x(0), y(value), x(minutes), y(value), '#ddd'),
      text(x(0) - 5, y(value) + 4, String(value), 'text-anchor="end"'),
    ]),
    ...all.flatMap(({ kind, samples }) => {
      const points = samples.flatMap(({ minute, [figure]: value }) =>
        value === undefined ? [] : `${round(x(minute))},${round(y(value))}`,
      )
      return points.length === 0
        ? []
        : `<polyline fill="none" stroke="${colourOf(kind)}" points="${points.join(' ')}"/>`
    }),
  ]
}
