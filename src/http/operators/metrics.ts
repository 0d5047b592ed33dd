// GET /metrics: metrics in the Prometheus text format.
import { QuorateError } from '../../api/errors.ts'
import type { Handler } from '../context.ts'
import type { Edge } from '../answers/edge.ts'
import { parseQuery } from '../parsing/query.ts'
import type { RequestMeter } from '../answers/request-meter.ts'
import { queryOf } from '../parsing/target.ts'

export interface MetricsText {
  readonly contentType: string
  readonly text: string
}

/** Renders the metrics. `meter` provides the HTTP server's counters. */
export type MetricsSource = (meter: RequestMeter) => Promise<MetricsText>

export function metricsRoute(edge: Edge, page: (() => Promise<MetricsText>) | undefined): Handler {
  return (request, reply) => {
    parseQuery(queryOf(request.originalUrl), [])
    if (page === undefined) throw new QuorateError('NOT_FOUND', 'This node does not serve metrics.')
    // The first scrape loads a library, which should not be reported as a slow request.
    if (request.record !== undefined) request.record.isWaiting = true
    const answer = ({ contentType, text }: MetricsText): void =>
      edge.guarded(request, reply, () => {
        const headers = edge.head(undefined)
        headers.push('Content-Type', contentType, 'Cache-Control', 'no-store')
        edge.finish(reply, 200, headers, Buffer.from(text))
      })
    const admitted = edge.nodeFor(request).admit('metrics')
    admitted.then(page).then(answer, (error: unknown) => edge.fail(request, reply, error))
  }
}
