// Charts in the web UI: rates and quantiles from two readings, and missing data.
import { describe, expect, it } from 'vitest'
import { CHARTS, seriesOf } from '../../src/ui/model/charts.ts'
import { parseMetrics, quantile, rate, total } from '../../src/ui/model/metrics.ts'

const text = (reads, slow) => `# HELP requests_total Requests
# TYPE requests_total counter
requests_total{method="GET",route="/v1/kv/{key}",code="OK"} ${reads}
requests_total{method="PUT",route="a \\"b\\"",code="OK"} 7
took_bucket{le="0.1"} ${reads - slow}
took_bucket{le="0.5"} ${reads}
took_bucket{le="+Inf"} ${reads}
up 1 1700000000
`

const span = { before: parseMetrics(text(100, 0)), now: parseMetrics(text(300, 20)), seconds: 2 }

describe('metrics', () => {
  it('are parsed with their labels', () => {
    expect(total(span.now, 'requests_total')).toBe(307)
    expect(total(span.now, 'requests_total', ({ route }) => route === 'a \\"b\\"')).toBe(7)
    expect(total(span.now, 'up')).toBe(1)
    expect(total(span.now, 'none')).toBeUndefined()
  })

  it('yield rates, except across a restart', () => {
    expect(rate(span, 'requests_total', ({ method }) => method === 'GET')).toBe(100)
    expect(rate({ ...span, before: span.now, now: span.before }, 'requests_total')).toBeNull()
    expect(rate(span, 'none')).toBeNull()
  })

  it('yield quantiles for the interval between two readings', () => {
    // 180 of 200 requests took up to 0.1 s, and the others up to 0.5 s.
    expect(quantile(span, 'took', 0.5)).toBeCloseTo(0.0556, 3)
    expect(quantile(span, 'took', 0.95)).toBeCloseTo(0.3, 5)
    expect(quantile({ ...span, now: span.before }, 'took', 0.5)).toBeNull()
  })
})

const reading = (at, revision, metrics) => ({
  at,
  metrics,
  status: { revision, logBytes: 1, dbBytes: 2 },
  cluster: {
    members: [
      { name: 'n1', lagEntries: null },
      { name: 'n2', lagEntries: at },
    ],
  },
})

const scrape = (count) =>
  parseMetrics(`quorate_http_requests_total{method="POST",route="/v1/batch"} ${count}
quorate_batch_items_total{access="read"} ${10 * count}
quorate_batch_items_total{access="write"} ${4 * count}`)

const revisions = (...all) => seriesOf(CHARTS[0], all).data[1]
const having = (at, status, cluster) => ({ at, status: { id: 'a', revision: 10 * at, ...status }, cluster })
const around = (...middle) => [having(0), having(2), ...middle, having(8), having(10)]

describe('a chart', () => {
  it('has one line per name, with gaps for missing data', () => {
    const shown = Object.fromEntries(
      CHARTS.map((figure) => [figure.title, seriesOf(figure, [reading(10, 5), reading(12, 25), reading(14, 25)])]),
    )
    expect(shown['Revisions']).toEqual({
      names: ['cluster'],
      data: [
        [12, 14],
        [10, 0],
      ],
    })
    expect(shown['Replication lag (entries)']).toEqual({
      names: ['n1', 'n2'],
      data: [
        [12, 14],
        [null, null],
        [12, 14],
      ],
    })
    expect(shown['Calls to this node']).toBeUndefined()
  })

  it('has a gap for an outage, a restart, and the time in which the node catches up', () => {
    expect(revisions(having(0), having(2), having(16), having(18), having(20))).toEqual([10, null, null, 10])
    expect(revisions(...around(having(4, { uptimeMs: 9 }), having(6, { uptimeMs: 1 })))).toEqual([
      10,
      10,
      null,
      null,
      10,
    ])
    expect(revisions(...around(having(5, { leader: null })))).toEqual([10, null, null, 10])
    expect(revisions(...around(having(5, {}, { members: [{ id: 'a', behind: true }] })))).toEqual([10, null, null, 10])
    expect(revisions(...around(having(5, {}, { members: [{ id: 'b', behind: true }] })))).toEqual([10, 10, 10, 10])
  })

  it('of metrics starts with the first available data', () => {
    const requests = parseMetrics('quorate_http_requests_total{method="GET",route="/v1/kv"} 4')
    const more = parseMetrics(
      'quorate_http_requests_total{method="GET",route="/v1/kv"} 8\nquorate_http_requests_total{method="PUT"} 1',
    )
    const series = seriesOf(CHARTS[1], [reading(10, 5), reading(12, 5, requests), reading(14, 5, more)])
    expect(series).toEqual({
      names: ['reads', 'writes'],
      data: [
        [12, 14],
        [null, 2],
        [null, 0.5],
      ],
    })
  })

  it('of calls counts the items of batches instead of the batches', () => {
    expect(seriesOf(CHARTS[1], [reading(10, 5, scrape(1)), reading(12, 5, scrape(3))]).data).toEqual([[12], [10], [4]])
  })
})
