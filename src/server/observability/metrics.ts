// The Prometheus exporter. prom-client provides the text format and the standard process metrics; Quorate's own values
// are read from the node on each scrape. This module is loaded on the first scrape, to keep startup fast. Labels never
// contain a key, a token or an address.
import { collectDefaultMetrics, Counter, Gauge, Histogram as PromHistogram, Registry } from 'prom-client'
import type { Histogram } from '../../lib/histogram.ts'
import {
  COUNTERS,
  GAUGES,
  HISTOGRAMS,
  type LabelledValue,
  type Labels,
  type MetricDefinition,
  type MetricsInput,
} from './metric-table.ts'

/** By default, prom-client samples the event loop every 10 ms, which is most of the wake-ups of an idle node. */
const LAG_SAMPLE_MS = 200
const DEFAULT_LAG_SAMPLE_MS = 10

/** These gauges include the sampling interval. Dashboards expect the values that the default interval gives. */
function correctLagGauges(registry: Registry): void {
  const excess = (LAG_SAMPLE_MS - DEFAULT_LAG_SAMPLE_MS) / SECOND_MS
  for (const statistic of ['min', 'max', 'mean', 'p50', 'p90', 'p99']) {
    const gauge = registry.getSingleMetric(`nodejs_eventloop_lag_${statistic}_seconds`) as Gauge
    const set = gauge.set.bind(gauge)
    Object.assign(gauge, { set: (labels: Labels, seconds: number) => set(labels, Math.max(0, seconds - excess)) })
  }
}

let processRegistry: Registry | undefined

/**
 * Process metrics need a timer and an observer that cannot be stopped, so all nodes in a process share one registry.
 */
function metricsOfProcess(): Registry {
  if (processRegistry !== undefined) return processRegistry
  processRegistry = new Registry()
  collectDefaultMetrics({ register: processRegistry, eventLoopMonitoringPrecision: LAG_SAMPLE_MS })
  correctLagGauges(processRegistry)
  return processRegistry
}

export class MetricsExporter {
  readonly #ofProcess = metricsOfProcess()
  readonly #registry = new Registry()
  readonly #collect: () => Promise<MetricsInput>
  #input: MetricsInput | undefined

  /** @param collect Called once for each scrape. */
  constructor(collect: () => Promise<MetricsInput>) {
    this.#collect = collect
    for (const metric of GAUGES) this.#registry.registerMetric(gaugeOf(metric, () => this.#read(metric)))
    for (const metric of COUNTERS) this.#registry.registerMetric(counterOf(metric, () => this.#read(metric)))
    for (const metric of HISTOGRAMS)
      this.#registry.registerMetric(new CountedHistogram(metric, () => this.#read(metric)))
  }

  async render(): Promise<{ readonly contentType: string; readonly text: string }> {
    this.#input = await this.#collect()
    const text = `${await this.#ofProcess.metrics()}\n${await this.#registry.metrics()}`
    return { contentType: this.#registry.contentType, text }
  }

  #read<T>({ read }: MetricDefinition<T>): readonly LabelledValue<T>[] {
    return this.#input === undefined ? [] : read(this.#input)
  }
}

const gaugeOf = (
  { name, help, labels = [] }: MetricDefinition<number>,
  samples: () => readonly LabelledValue<number>[],
): Gauge =>
  new Gauge({
    name,
    help,
    labelNames: labels,
    registers: [],
    collect() {
      this.reset()
      // Resetting an unlabelled gauge sets it to 0. Remove it so that it is absent instead.
      if (labels.length === 0) this.remove()
      for (const [value, of] of samples()) this.set(of, value)
    },
  })

const counterOf = (
  { name, help, labels = [] }: MetricDefinition<number>,
  samples: () => readonly LabelledValue<number>[],
): Counter =>
  new Counter({
    name,
    help,
    labelNames: labels,
    registers: [],
    collect() {
      this.reset()
      for (const [value, of] of samples()) this.inc(of, value)
    },
  })

const SECOND_MS = 1_000

/** Exports a histogram that was recorded elsewhere, converting milliseconds to seconds. */
class CountedHistogram extends PromHistogram {
  readonly #metric: MetricDefinition<Histogram>
  readonly #samples: () => readonly LabelledValue<Histogram>[]

  constructor(metric: MetricDefinition<Histogram>, samples: () => readonly LabelledValue<Histogram>[]) {
    super({ name: metric.name, help: metric.help, registers: [] })
    this.#metric = metric
    this.#samples = samples
  }

  /** Called by the registry to render the metric. The type declarations of prom-client omit this method. */
  getForPromString() {
    const { name, help } = this.#metric
    const values = this.#samples().flatMap(([histogram, labels]) => seriesOf(name, histogram, labels))
    return Promise.resolve({ name, help, type: 'histogram', values })
  }
}

function seriesOf(name: string, { boundsMs, counts, sumMs }: Histogram, labels: Labels) {
  let count = 0
  const buckets = counts.map((own, at) => {
    count += own
    const bound = boundsMs[at]
    const le = bound === undefined ? '+Inf' : String(bound / SECOND_MS)
    return { metricName: `${name}_bucket`, value: count, labels: { ...labels, le } }
  })
  return [
    ...buckets,
    { metricName: `${name}_sum`, value: sumMs / SECOND_MS, labels },
    { metricName: `${name}_count`, value: count, labels },
  ]
}
