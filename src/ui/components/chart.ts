// A line chart of the last ten minutes, drawn by uPlot in the colors of the current theme.
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import type { ChartSeries, ChartUnit } from '../model/charts.ts'
import { html } from './html.ts'

interface Props {
  readonly series: ChartSeries
  readonly unit: ChartUnit
  readonly format: (value: number) => string
  /** Receives the index of the point under the pointer, or undefined when the pointer leaves. */
  readonly onPoint: (index: number | undefined) => void
}

/** Candidate spacings between the grid lines of the y-axis. */
const POWERS = Array.from({ length: 50 }, (_, power) => 2 ** power)
const WHOLE = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat()

const HEIGHT = 150

export function Chart({ series, unit, format, onPoint }: Props) {
  const host = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | undefined>(undefined)
  const names = series.names.join('\n')
  const data = series.data as unknown as uPlot.AlignedData
  useEffect(() => {
    const element = host.current!
    const draw = (): void => {
      plot.current?.destroy()
      const hooks = { setCursor: [({ cursor }: uPlot) => onPoint(cursor.idx ?? undefined)] }
      plot.current = new uPlot({ ...optionsFor(element, series.names, unit, format), hooks }, data, element)
    }
    draw()
    const sizes = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height: HEIGHT }))
    sizes.observe(element)
    // Redraw when the theme changes.
    const themes = new MutationObserver(draw)
    themes.observe(document.documentElement, { attributeFilter: ['data-theme'] })
    const scheme = matchMedia('(prefers-color-scheme: dark)')
    scheme.addEventListener('change', draw)
    return () => {
      sizes.disconnect()
      themes.disconnect()
      scheme.removeEventListener('change', draw)
      plot.current?.destroy()
    }
  }, [names])
  useEffect(() => plot.current?.setData(data), [data])
  return html`<div class="chart" ref=${host}></div>`
}

/** Formats an x-axis label. Seconds are included if the ticks are less than a minute apart. */
const clock = (time: number, distance: number): string =>
  new Date(time * 1_000).toLocaleTimeString([], {
    hourCycle: 'h23',
    hour: '2-digit',
    minute: '2-digit',
    ...(distance < 60 ? { second: '2-digit' } : {}),
  })

/** Returns the indexes of samples without neighbors. They are drawn as dots, because no line passes through them. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const values = Array.from(data[series] ?? [])
  const isSample = (at: number): boolean => typeof values[at] === 'number'
  return [...values.keys()].filter((at) => isSample(at) && !isSample(at - 1) && !isSample(at + 1))
}

function optionsFor(
  element: HTMLElement,
  names: readonly string[],
  unit: ChartUnit,
  format: (value: number) => string,
): uPlot.Options {
  const style = getComputedStyle(element)
  const color = (name: string): string => style.getPropertyValue(name).trim()
  const axis = { stroke: color('--muted'), font: `11px ${color('--sans')}`, ticks: { show: false } }
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { points: { size: 6 }, drag: { x: false, y: false } },
    scales: {
      x: { range: (_, oldest, newest) => [Math.min(oldest, newest - 60), newest] },
      y: { range: (_, __, highest) => [0, highest > 0 ? highest * 1.1 : 1] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 90,
        values: (_, times, __, ___, distance) => times.map((time) => clock(time, distance)),
      },
      {
        ...axis,
        grid: { stroke: color('--line'), width: 1 },
        size: 62,
        space: 36,
        ...(unit === 'bytes' ? { incrs: POWERS } : unit === 'entries' ? { incrs: WHOLE } : {}),
        values: (_, values) => values.map(format),
      },
    ],
    series: [
      {},
      ...names.map((label, at) => ({
        label,
        stroke: color(`--line-${at % 6}`),
        width: 1.5,
        points: { show: false, size: 4, filter: isolatedPoints },
      })),
    ],
  }
}
