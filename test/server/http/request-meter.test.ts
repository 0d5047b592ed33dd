// Request counters and latency on the fast path and on Node's server, and the reporting of slow requests.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { RequestMeter } from '../../../src/server/http/responses/request-meter.ts'
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { eventually, expectInjectedProblem, listenApp, openApp } from './harness.ts'

/** Returns the nonzero counts by route, method and code. */
const countsIn = (meter) =>
  Object.fromEntries(
    meter.counts
      .flatMap(({ route, method, okCount, errors }) =>
        [['OK', okCount], ...errors].map(([code, count]) => [`${method} ${route} ${code}`, count]),
      )
      .filter(([, count]) => count > 0),
  )

async function measuredApp(observer, usesFastPath = true) {
  let meter
  const fixture = await listenApp({
    meter: new RequestMeter(observer),
    usesFastPath,
    metrics: (its) => {
      meter = its
      return Promise.resolve({ contentType: 'text/plain', text: 'up 1\n' })
    },
  })
  await fixture.ask('GET /metrics')
  return { ...fixture, meter }
}

describe('the meter', () => {
  it.each([true, false])('counts responses by route and code, without key names (fast path: %s)', async (isFast) => {
    const { ask, node, meter } = await measuredApp(undefined, isFast)
    await ask('PUT /v1/kv/secret', [], 'x')
    await ask('GET /v1/kv/secret')
    await ask('GET /v1/kv/other')
    await ask('GET /v1/locks/secret')
    await ask('PUT /v1/kv/secret?cas=9', [], 'x')
    await ask('GET /secret')
    await ask('PATCH /v1/kv/secret')
    node.failure = new QuorateError('TIMEOUT', 'Too late.')
    await ask('PUT /v1/kv/secret', [], 'x')
    expect(countsIn(meter)).toEqual({
      'GET /metrics OK': 1,
      'PUT /v1/kv/{key} OK': 1,
      'GET /v1/kv/{key} OK': 1,
      'GET /v1/kv/{key} KEY_NOT_FOUND': 1,
      'GET /v1/locks/{name} OK': 1,
      'PUT /v1/kv/{key} PRECONDITION_FAILED': 1,
      'GET other NOT_FOUND': 1,
      'PATCH /v1/kv/{key} METHOD_NOT_ALLOWED': 1,
      'PUT /v1/kv/{key} TIMEOUT': 1,
    })
  })

  it('counts a batch that contains an error under that error’s code', async () => {
    const { app, node, meter } = await measuredApp()
    const item = { op: 'read', key: 'a', consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined }
    const send = () =>
      app.server.inject({
        method: 'POST',
        url: '/v1/batch',
        headers: { 'content-type': BATCH_MEDIA_TYPE },
        payload: encodeBatchRequest([item]),
      })
    await send()
    node.failure = new QuorateError('NO_LEADER', 'Nobody leads.')
    expect((await send()).statusCode).toBe(200)
    expect(countsIn(meter)).toMatchObject({ 'POST /v1/batch OK': 1, 'POST /v1/batch NO_LEADER': 1 })
  })

  it('counts a watch that its client closes as a success, without a duration', async () => {
    const { connect, node, meter } = await measuredApp({ slowMs: 0, isTracing: true, report: () => {} })
    const connection = await connect()
    connection.send('GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n')
    await connection.head()
    connection.close()
    await eventually(() => node.watches[0].isCancelled).toBe(true)
    expect(countsIn(meter)).toMatchObject({ 'GET /v1/watch OK': 1 })
    const { durations } = meter.countsOf('/v1/watch', 'GET')
    expect(durations.counts.every((count) => count === 0)).toBe(true)
  })

  it('reports slow requests with their key length, key prefix and trace', async () => {
    const reports = []
    const { ask, node } = await measuredApp({ slowMs: 30, isTracing: false, report: (one) => void reports.push(one) })
    const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'
    let nowMs = 1_000
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => clock.mockRestore())
    await ask('PUT /v1/kv/users/anna', [], 'x')
    for (const path of ['users/anna', 'anna']) {
      node.isHolding = true
      const response = ask(`PUT /v1/kv/${path}`, [`traceparent: ${traceparent}`], 'x')
      await eventually(() => node.held).toBe(1)
      nowMs += 30
      node.release()
      await response
    }
    expect(reports).toMatchObject([
      { route: '/v1/kv/{key}', method: 'PUT', code: 'OK', keyBytes: 10, prefix: 'users/', traceparent },
      { keyBytes: 4, prefix: undefined },
    ])
    expect(reports[0].endedAtMs - reports[0].startedAtMs).toBe(30)
  })
})

it('a server without metrics returns an error for /metrics', async () => {
  const { app } = await openApp({ metrics: undefined })
  expectInjectedProblem(await app.server.inject('/metrics'), 404, 'NOT_FOUND')
})
