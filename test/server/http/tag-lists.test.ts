// Writes whose If-Match header lists several entity tags, on one line or several.
import { describe, expect, it } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { expectInjectedProblem, listenApp, openApp, type TestApp } from './harness.ts'

/** Creates a key that was written twice and has revision 3. */
async function appWithKey(): Promise<TestApp> {
  const fixture = await openApp()
  for (const payload of ['1', '2']) await fixture.app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload })
  fixture.node.writes.length = 0
  return fixture
}

const write = (method: 'PUT' | 'DELETE' | 'POST', tags: string, headers = {}, url = '/v1/kv/a') =>
  ({ method, url, headers: { 'if-match': tags, ...headers }, ...(method === 'PUT' ? { payload: 'x' } : {}) }) as const

const put = (...headers: string[]): string =>
  ['PUT /v1/kv/a HTTP/1.1', 'Host: localhost', 'Content-Length: 1', ...headers, '', 'x'].join('\r\n')

describe('a write with a list in If-Match', () => {
  it('is applied if one tag is current, and is conditional on that tag only', async () => {
    for (const [method, url] of [['PUT'], ['DELETE'], ['POST', '/v1/kv/a?add=1']] as const) {
      const { app, node } = await appWithKey()
      const response = await app.server.inject(write(method, '"2", "3", "x"', {}, url))
      expect(response.statusCode).toBe(200)
      expect(node.writes.map(({ command }) => command)).toMatchObject([
        { condition: { kind: 'revision', revision: 3 } },
      ])
    }
  })

  it('is rejected with the current revision if no tag is current', async () => {
    const { app } = await appWithKey()
    const rejected = expectInjectedProblem(
      await app.server.inject(write('PUT', '"1", "2"')),
      412,
      'PRECONDITION_FAILED',
    )
    expect(rejected).toMatchObject({ currentRevision: 3, outcome: 'not-applied' })
    const absent = await app.server.inject(write('PUT', '"1", "2"', {}, '/v1/kv/b'))
    expect(expectInjectedProblem(absent, 412, 'PRECONDITION_FAILED')).toMatchObject({ currentRevision: 0 })
    expect((await app.server.inject('/v1/kv/a')).headers.etag).toBe('"3"')
  })

  it('is rejected if the key changes between the read and the write', async () => {
    const { app, node } = await appWithKey()
    node.script = () => ({ kind: 'precondition-failed', revision: 9, currentRevision: 9 })
    const response = await app.server.inject(write('PUT', '"2", "3"'))
    expect(expectInjectedProblem(response, 412, 'PRECONDITION_FAILED')).toMatchObject({ currentRevision: 9 })
  })

  it('returns the original result when retried with an Idempotency-Key, although the revision has changed', async () => {
    const { app, node } = await appWithKey()
    const once = { 'idempotency-key': 'k' }
    node.script = () => ({
      kind: 'replayed',
      revision: 9,
      result: { kind: 'put', revision: 4, isCreated: false, previous: undefined },
    })
    const repeated = await app.server.inject(write('PUT', '"1", "2"', once))
    expect([repeated.statusCode, repeated.headers['etag'], repeated.headers['quorate-replayed']]).toEqual([
      200,
      '"4"',
      'true',
    ])
    node.script = () => ({
      kind: 'replayed',
      revision: 9,
      result: { kind: 'precondition-failed', revision: 4, currentRevision: 3 },
    })
    const rejected = await app.server.inject(write('PUT', '"1", "2"', once))
    expectInjectedProblem(rejected, 412, 'PRECONDITION_FAILED')
    expect(rejected.headers['quorate-replayed']).toBe('true')
  })

  it('is not-applied if the key could not be read', async () => {
    const { app, node } = await appWithKey()
    node.failure = new QuorateError('TIMEOUT', 'Not done in time.')
    const response = await app.server.inject(write('PUT', '"2", "3"'))
    expect(expectInjectedProblem(response, 504, 'TIMEOUT')).toMatchObject({ outcome: 'not-applied' })
    expect(node.writes).toEqual([])
  })

  it('may spread its tags over several header lines, between fast-path requests', async () => {
    const { connect } = await listenApp()
    const connection = await connect()
    const status = async (request: string): Promise<number> => {
      connection.send(request)
      return (await connection.answer()).status
    }
    expect(await status(put())).toBe(201)
    expect(await status(put('If-Match: "1"', 'If-Match: "2"  '))).toBe(200)
    expect(await status(put('If-Match: "1"', 'If-Match: "2"'))).toBe(412)
    expect(await status(put('If-Match:  * '))).toBe(200)
  })
})
