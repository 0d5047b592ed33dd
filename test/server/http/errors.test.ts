// The error table over HTTP: each code produces a problem document with the correct status and outcome.
import { describe, expect, it } from 'vitest'
import { ERRORS, QuorateError, type ErrorCode } from '../../../src/api/errors.ts'
import { assert } from '../../../src/lib/assert.ts'
import { expectInjectedProblem, openApp } from './harness.ts'

const codes = Object.keys(ERRORS) as ErrorCode[]

describe('an error from the node', () => {
  it('has the status, outcome and fields of its code on a write', async () => {
    // The injected errors include those that these routes never produce.
    const { app, node } = await openApp({ isChecked: false })
    for (const code of codes) {
      node.failure = new QuorateError(code, 'For a test.', { details: { compactRevision: 7 } })
      const response = await app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'x' })
      const row = ERRORS[code]
      const status = code === 'LEADERSHIP_LOST' ? 504 : row.status
      const document = expectInjectedProblem(response, status, code)
      expect(document).toMatchObject({ detail: 'For a test.', outcome: row.outcome, compactRevision: 7 })
      expect(document.retryable).toBe(row.isRetryable)
      const saysWhen = row.status === 429 || row.status === 503
      expect('retryAfterMs' in document).toBe(saysWhen)
      if (saysWhen && status !== 504) expect(response.headers['retry-after']).toMatch(/^[1-9]\d*$/)
      else expect(response.headers).not.toHaveProperty('retry-after')
    }
  })

  it('is always not-applied on a read', async () => {
    const { app, node } = await openApp({ isChecked: false })
    for (const code of codes) {
      node.failure = new QuorateError(code, 'For a test.', { outcome: 'unknown' })
      const response = await app.server.inject({ url: '/v1/kv/a' })
      expect(expectInjectedProblem(response, ERRORS[code].status, code).outcome).toBe('not-applied')
    }
  })

  it.each([
    { method: 'DELETE', url: '/v1/kv/a' },
    { method: 'POST', url: '/v1/kv/a?add=1' },
    { method: 'POST', url: '/v1/leases', payload: { ttl: '1m' } },
  ])('invites no HTTP library to retry $method $url if the outcome is unknown', async (request) => {
    const { app, node } = await openApp()
    for (const code of codes.filter((one) => [429, 503].includes(ERRORS[one].status))) {
      node.failure = new QuorateError(code, 'Already proposed.', { outcome: 'unknown', details: { retryAfterMs: 9 } })
      const response = await app.server.inject(request)
      expect(expectInjectedProblem(response, 504, code)).toMatchObject({ outcome: 'unknown', retryAfterMs: 9 })
      expect(response.headers).not.toHaveProperty('retry-after')
    }
  })

  it('can specify its own retry delay', async () => {
    const { app, node } = await openApp()
    node.failure = new QuorateError('OVERLOADED', 'Wait.', { details: { retryAfterMs: 2_500 } })
    const response = await app.server.inject({ method: 'PUT', url: '/v1/kv/a' })
    expect(expectInjectedProblem(response, 429, 'OVERLOADED')['retryAfterMs']).toBe(2_500)
    expect(response.headers['retry-after']).toBe('3')
  })

  it('that is unexpected is logged and returned as INTERNAL without details', async () => {
    const { app, node, logged } = await openApp()
    node.read = () => {
      throw new Error('secret at /src/somewhere.ts')
    }
    node.write = (_command, _timeoutMs, done) => done(undefined as never)
    const read = await app.server.inject({ url: '/v1/kv/a' })
    expect(expectInjectedProblem(read, 500, 'INTERNAL').outcome).toBe('not-applied')
    expect(read.payload).not.toContain('secret')
    const write = await app.server.inject({ method: 'PUT', url: '/v1/kv/a' })
    expect(expectInjectedProblem(write, 500, 'INTERNAL').outcome).toBe('unknown')
    expect(logged.filter((line) => line['msg'] === 'a request failed with an internal error')).toHaveLength(2)
  })

  it('that is a failed assertion is escalated beyond the request', async () => {
    const broken: Error[] = []
    const { app, node } = await openApp({ onAssertionFailure: (error) => broken.push(error) })
    node.read = () => assert(false, 'one is two')
    node.write = () => assert(false, 'two is three')
    expectInjectedProblem(await app.server.inject({ url: '/v1/kv/a' }), 500, 'INTERNAL')
    const write = await app.server.inject({ method: 'PUT', url: '/v1/kv/a' })
    expect(expectInjectedProblem(write, 500, 'INTERNAL').outcome).toBe('unknown')
    expect(broken.map((error) => error.message)).toEqual(['one is two', 'two is three'])
  })

  it('replaces the leader header if there is no leader', async () => {
    const { app, node } = await openApp()
    node.nodeInfo = () => ({ ...node.real.nodeInfo(), term: 3, leaderName: undefined })
    node.failure = new QuorateError('NO_LEADER', 'There is no leader.')
    const response = await app.server.inject({ url: '/v1/kv/a' })
    expect(response.headers).not.toHaveProperty('quorate-leader')
    expect(response.headers).toMatchObject({ 'quorate-no-leader': 'true', 'quorate-term': '3' })
  })
})

describe('the router', () => {
  it('returns a problem document for an unknown path, for any method and body', async () => {
    const { app } = await openApp()
    for (const url of ['/x', '/v1', '/v1/kv2', '/v1/status/', '/v1/txn/', '/_', '/%zz', '/%ff'])
      for (const method of ['GET', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS'] as const) {
        const headers = { 'content-type': 'foo' }
        const payload = method === 'GET' ? {} : { payload: '{', headers }
        expectInjectedProblem(await app.server.inject({ method, url, ...payload }), 404, 'NOT_FOUND')
      }
  })

  it('returns 405 with Allow for an unsupported method, and 204 for OPTIONS', async () => {
    const { app, node } = await openApp()
    const cases = [
      ['/v1/kv/a', 'GET, HEAD, PUT, POST, DELETE, OPTIONS', ['PATCH']],
      ['/v1/kv?prefix=a', 'GET, HEAD, DELETE, OPTIONS', ['PUT', 'POST']],
      ['/v1/txn', 'POST, OPTIONS', ['GET', 'PUT']],
      ['/v1/watch', 'GET, OPTIONS', ['HEAD', 'POST']],
      ['/v1/leases/00000000000000ff', 'GET, HEAD, DELETE, OPTIONS', ['POST', 'PUT']],
      ['/v1/leases/00000000000000ff/keepalive', 'POST, OPTIONS', ['GET']],
      ['/v1/locks/a/b', 'GET, HEAD, POST, DELETE, OPTIONS', ['PUT']],
      ['/v1/status', 'GET, HEAD, OPTIONS', ['POST', 'PUT', 'DELETE']],
      ['/v1/leader/transfer', 'POST, OPTIONS', ['GET', 'HEAD', 'PUT', 'DELETE']],
      ['/', 'GET, HEAD, OPTIONS', ['POST']],
    ] as const
    for (const [url, allow, methods] of cases) {
      for (const method of methods) {
        const response = await app.server.inject({ method, url })
        expect([response.statusCode, response.headers['allow']]).toEqual([405, allow])
        if (method !== 'HEAD') expectInjectedProblem(response, 405, 'METHOD_NOT_ALLOWED')
      }
      const options = await app.server.inject({ method: 'OPTIONS', url })
      expect([options.statusCode, options.headers['allow'], options.payload]).toEqual([204, allow, ''])
      expect(options.headers['quorate-node']).toBe('n1')
    }
    expect(node.writes).toEqual([])
  })
})

describe('the log', () => {
  it('records each request with its encoded target at debug level, but not at info level', async () => {
    for (const level of ['info', 'debug']) {
      const { app, logged } = await openApp({ level })
      await app.server.inject({ method: 'PUT', url: '/v1/kv/a%0d%0ab', payload: 'secret' })
      const line = { msg: 'request', method: 'PUT', target: '/v1/kv/a%0d%0ab', status: 201 }
      expect(logged).toEqual(level === 'info' ? [] : [expect.objectContaining(line)])
      expect(JSON.stringify(logged)).not.toContain('secret')
    }
  })
})
