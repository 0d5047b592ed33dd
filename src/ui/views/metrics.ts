// The Metrics view: charts of this node's activity over the last ten minutes.
import { useState } from 'preact/hooks'
import { Chart } from '../components/chart.ts'
import { html } from '../components/html.ts'
import { Page } from '../components/page.ts'
import { useObservable } from '../components/store.ts'
import { CHARTS, seriesOf, type ChartSeries, type ChartUnit } from '../model/charts.ts'
import { count, duration, size } from '../model/format.ts'
import { useHealth } from '../api-client/health.ts'
import { readings } from '../api-client/metrics.ts'

const FORMATS: Readonly<Record<ChartUnit, (value: number) => string>> = {
  'per second': (value) => `${value < 10 && value > 0 ? value.toFixed(1) : count(Math.round(value))}/s`,
  seconds: (value) => (value === 0 ? '0' : value < 0.01 ? `${(value * 1_000).toFixed(1)}ms` : duration(value * 1_000)),
  entries: (value) => count(Math.round(value)),
  bytes: (value) => size(Math.round(value)),
}

export function Metrics() {
  const known = useObservable(readings)
  if (known.length < 2) return html`<${Page} label="Metrics"><p class="empty">Collecting metrics …</p><//>`
  const hasMetrics = known.at(-1)?.metrics !== undefined
  return html`
    <${Page} label="Metrics">
      ${!hasMetrics && html`<p class="strip">/metrics is unavailable or not permitted, so only charts based on the node status are shown.</p>`}
      <div class="charts">
        ${CHARTS.map((chart) => {
          const series = seriesOf(chart, known)
          if (series === undefined) return null
          return html`<${Figure} key=${chart.title} title=${chart.title} unit=${chart.unit} series=${series} />`
        })}
      </div>
    <//>
  `
}

/** The legend shows the values under the pointer, or else the latest ones. */
function Figure({ title, unit, series }: { title: string; unit: ChartUnit; series: ChartSeries }) {
  const { isCurrent } = useHealth()
  const [index, setIndex] = useState<number>()
  const format = FORMATS[unit]
  const [time, ...values] = series.data.map(
    (line) => (index === undefined && !isCurrent ? null : line.at(index ?? -1)) ?? null,
  )
  return html`
    <figure class="card">
      <figcaption>
        <b
          >${title}${index !== undefined && ` at ${new Date((time ?? 0) * 1_000).toLocaleTimeString([], { hourCycle: 'h23' })}`}</b
        >
        ${values.map(
          (value, at) =>
            html`<span class="legend">
              <i class=${`swatch line-${at % 6}`}></i>${series.names[at]}
              <b class="number">${value === null ? '–' : format(value)}</b>
            </span>`,
        )}
      </figcaption>
      <${Chart} series=${series} unit=${unit} format=${format} onPoint=${setIndex} />
    </figure>
  `
}
