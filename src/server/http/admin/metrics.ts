// GET /metrics: metrics in the Prometheus text format.
import { QuorateError } from '../../../api/errors.ts'
import type { RouteHandler } from '../context.ts'
import type { Responder } from '../responses/responder.ts'
import { parseQuery } from '../parsing/query.ts'
import type { RequestMeter } from '../responses/request-meter.ts'
import { queryOf } from '../parsing/target.ts'

export interface MetricsText {
  readonly contentType: string
  readonly text: string
}

/** Renders the metrics. `meter` provides the HTTP server's counters. */
export type MetricsSource = (meter: RequestMeter) => Promise<MetricsText>

export function metricsRoute(responder: Responder, scrape: (() => Promise<MetricsText>) | undefined): RouteHandler {
  return (request, reply) => {
    parseQuery(queryOf(request.target), [])
    if (scrape === undefined) throw new QuorateError('NOT_FOUND', 'This node does not serve metrics.')
    // The first scrape loads a library, which should not be reported as a slow request.
    request.record.isWaiting = true
    const respond = ({ contentType, text }: MetricsText): void =>
      responder.guarded(request, reply, () => {
        const headers = responder.head(undefined)
        headers.push('Content-Type', contentType, 'Cache-Control', 'no-store')
        responder.finish(reply, 200, headers, Buffer.from(text))
      })
    const admitted = responder.nodeFor(request).admit('metrics')
    admitted.then(scrape).then(respond, (error: unknown) => responder.fail(request, reply, error))
  }
}
