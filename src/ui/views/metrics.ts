// The Metrics view: charts of this node's activity over the last ten minutes.
import { Chart } from '../components/chart.ts'
import { html } from '../components/html.ts'
import { Page } from '../components/page.ts'
import { useObservable } from '../components/store.ts'
import { CHARTS, seriesOf, type ChartUnit } from '../model/charts.ts'
import { count, duration, size } from '../model/format.ts'
import { useHealth } from '../api-client/health.ts'
import { readings } from '../api-client/metrics.ts'

const FORMATS: Readonly<Record<ChartUnit, (value: number) => string>> = {
  'per second': (value) => `${value < 10 && value > 0 ? value.toFixed(1) : count(Math.round(value))}/s`,
  seconds: (value) => (value === 0 ? '0' : value < 0.01 ? `${(value * 1_000).toFixed(1)} ms` : duration(value * 1_000)),
  entries: (value) => count(Math.round(value)),
  bytes: (value) => size(Math.round(value)),
}

export function Metrics() {
  const known = useObservable(readings)
  const { isCurrent } = useHealth()
  if (known.length < 2) return html`<${Page} label="Metrics"><p class="empty">Collecting metrics …</p><//>`
  const hasMetrics = known.at(-1)?.metrics !== undefined
  return html`
    <${Page} label="Metrics">
      ${!hasMetrics && html`<p class="strip">/metrics is unavailable or not permitted, so only charts based on the node status are shown.</p>`}
      <div class="charts">
        ${CHARTS.map((chart) => {
          const series = seriesOf(chart, known)
          if (series === undefined) return null
          const format = FORMATS[chart.unit]
          return html`
            <figure key=${chart.title} class="card">
              <figcaption>
                <b>${chart.title}</b>
                ${series.names.map((name, at) => {
                  const value = series.data[at + 1]!.at(-1)
                  return html`<span class="legend">
                    <i class=${`swatch line-${at % 6}`}></i>${name}
                    <b class="number">${!isCurrent || value === null || value === undefined ? '–' : format(value)}</b>
                  </span>`
                })}
              </figcaption>
              <${Chart} series=${series} unit=${chart.unit} format=${format} />
            </figure>
          `
        })}
      </div>
    <//>
  `
}
