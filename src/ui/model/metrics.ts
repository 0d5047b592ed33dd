// Parses the Prometheus text format, and computes rates and quantiles from two scrapes.

export interface PrometheusSample {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export type ScrapedMetrics = ReadonlyMap<string, readonly PrometheusSample[]>

const LINE = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/
const LABEL = /([a-zA-Z_]\w*)="((?:[^"\\]|\\.)*)"/g

export function parseMetrics(text: string): ScrapedMetrics {
  const metrics = new Map<string, PrometheusSample[]>()
  for (const line of text.split('\n')) {
    const match = LINE.exec(line)
    if (match === null) continue
    const [, name = '', labels = '', value = ''] = match
    const sample = {
      labels: Object.fromEntries(Array.from(labels.matchAll(LABEL), ([, label, content]) => [label, content])),
      value: value === '+Inf' ? Infinity : Number(value),
    }
    const samples = metrics.get(name)
    if (samples === undefined) metrics.set(name, [sample])
    else samples.push(sample)
  }
  return metrics
}

type LabelFilter = (labels: PrometheusSample['labels']) => boolean
const ALL: LabelFilter = () => true

/** Sums the matching samples. Returns undefined if the metric does not exist. */
export function total(metrics: ScrapedMetrics, name: string, filter: LabelFilter = ALL): number | undefined {
  return metrics.get(name)?.reduce((sum, { labels, value }) => (filter(labels) ? sum + value : sum), 0)
}

/** Two scrapes of one node, and the number of seconds between them. */
interface Span {
  readonly before: ScrapedMetrics
  readonly now: ScrapedMetrics
  readonly seconds: number
}

/** Returns the per-second increase of a counter, or null if it is unknown, for example after a node restart. */
export function rate({ before, now, seconds }: Span, name: string, filter: LabelFilter = ALL): number | null {
  const [first, last] = [total(before, name, filter), total(now, name, filter)]
  return first === undefined || last === undefined || last < first ? null : (last - first) / seconds
}

/**
 * Estimates a quantile of a histogram's observations in the span, interpolating linearly within a bucket. Returns null
 * if there were none.
 */
export function quantile(span: Span, name: string, share: number, filter: LabelFilter = ALL): number | null {
  const growth = new Map<number, number>()
  for (const [metrics, sign] of [[span.now, 1] as const, [span.before, -1] as const])
    for (const { labels, value } of metrics.get(`${name}_bucket`) ?? []) {
      const bound = labels['le'] === '+Inf' ? Infinity : Number(labels['le'])
      if (filter(labels)) growth.set(bound, (growth.get(bound) ?? 0) + sign * value)
    }
  const buckets = [...growth].sort(([a], [b]) => a - b)
  const wanted = (buckets.at(-1)?.[1] ?? 0) * share
  if (wanted <= 0) return null
  let [lower, below] = [0, 0]
  for (const [bound, reached] of buckets) {
    if (reached >= wanted)
      return bound === Infinity ? lower : lower + ((bound - lower) * (wanted - below)) / (reached - below)
    lower = bound
    below = reached
  }
  return lower
}
