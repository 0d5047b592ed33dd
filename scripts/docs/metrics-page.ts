// The page of the metrics and alerts, from the metric table and the Prometheus rules.
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { COUNTERS, GAUGES, HISTOGRAMS } from '../../src/server/observability/metric-table.ts'
import { blocks, byTopic, code, codeBlock, contents, linkTo, prose, table } from './markdown.ts'

interface AlertRule {
  readonly alert: string
  readonly expr: string
  readonly for?: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly summary: string; readonly action: string }
}

const TOPICS = {
  Cluster: /leader|election_timeout|term|tolerance|voters|member|index|snapshots|peer|digest|purge|stalled|recent/,
  Requests: /http|batch|write|read|watches|rejection|event_loop/,
  Data: /revision|keys|deletion|retained|leases|ttl|sessions|tokens/,
  'Disk and memory': /log|state|disk|cache|memory/,
  'Backups, certificates and versions': /backup|tls|build|version/,
}

export function metricsPage(): string {
  const metrics = Object.entries({ gauge: GAUGES, counter: COUNTERS, histogram: HISTOGRAMS }).flatMap(([type, all]) =>
    all.map(({ name, help, labels = [] }) => [code(name), type, labels.map(code).join(', '), prose(help)]),
  )
  const topics = byTopic(TOPICS, metrics, ([name]) => name!)
  const file = parse(readFileSync('scripts/observability/alerts.yaml', 'utf8')) as { groups: { rules: AlertRule[] }[] }
  const rules = file.groups.flatMap((group) => group.rules)
  return blocks(
    contents([...topics, ['Alerts', []]]),
    ...topics.flatMap(([title, rows]) => [`## ${title}`, table(['Metric', 'Type', 'Labels', 'Description'], rows)]),
    '## Alerts',
    table(
      ['Alert', 'Severity', 'Fires after'],
      rules.map((rule) => [linkTo(rule.alert), rule.labels.severity, rule.for ?? 'no delay']),
    ),
    ...rules.flatMap(({ alert, expr, annotations: { summary, action } }) => [
      `### ${alert}`,
      annotationText(`${summary} ${action}`),
      codeBlock('promql', expr.replaceAll(/ (or|\/) /g, '\n$1 ')),
    ]),
  )
}

/** Shows templates as placeholders, quoted commands as code, and paths of the manual as links. */
const annotationText = (text: string): string =>
  prose(text.replaceAll('"', '`'))
    .replaceAll(/\{\{ \$(?:labels\.)?(\w+).*?\}\}/g, '_{$1}_')
    .replaceAll(/docs\/(\S+\.md[\w#-]*)/g, '[$1](../$1)')
