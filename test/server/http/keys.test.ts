// Reading and writing a single key over HTTP.
import { describe, expect, it } from 'vitest'
import type { InjectOptions, LightMyRequestResponse } from 'fastify'
import { QuorateError } from '../../../src/api/errors.ts'
import { expectInjectedProblem, grantLease, openApp, type TestApp } from './harness.ts'

type Headers = Record<string, string>

const send = (
  { app }: TestApp,
  method: 'GET' | 'HEAD' | 'PUT' | 'DELETE',
  url: string,
  headers: Headers = {},
  payload?: string | Buffer,
): Promise<LightMyRequestResponse> => {
  const options: InjectOptions = { method, url, headers, ...(payload === undefined ? {} : { payload }) }
  return app.server.inject(options)
}

const put = (fixture: TestApp, url: string, value: string | Buffer = 'x', headers: Headers = {}) =>
  send(fixture, 'PUT', url, headers, value)

describe('PUT of a key', () => {
  it('returns 201 on create and 200 on replace, with an empty body and an ETag', async () => {
    const fixture = await openApp()
    const created = await put(fixture, '/v1/kv/a', 'one')
    expect(created.statusCode).toBe(201)
    expect(created.headers).toMatchObject({
      etag: '"2"',
      'content-length': '0',
      'cache-control': 'no-store',
      'quorate-revision': '2',
      'quorate-term': String(fixture.node.status().term),
      'quorate-node': 'n1',
      'quorate-leader': 'n1',
    })
    expect(created.payload).toBe('')
    const replaced = await put(fixture, '/v1/kv/a', 'two')
    expect([replaced.statusCode, replaced.headers['etag']]).toEqual([200, '"3"'])
  })

  it('without a body stores an empty value', async () => {
    const fixture = await openApp()
    expect((await send(fixture, 'PUT', '/v1/kv/a')).statusCode).toBe(201)
    const read = await send(fixture, 'GET', '/v1/kv/a')
    expect([read.statusCode, read.headers['content-length'], read.payload]).toEqual([200, '0', ''])
  })

  it('accepts one precondition, and returns the current revision if it fails', async () => {
    const fixture = await openApp()
    const rejected = async (url: string, headers: Headers, currentRevision: number): Promise<void> => {
      const response = await put(fixture, url, 'no', headers)
      const document = expectInjectedProblem(response, 412, 'PRECONDITION_FAILED')
      expect(document).toMatchObject({ currentRevision, outcome: 'not-applied', retryable: false })
      expect(Number(response.headers['quorate-revision'])).toBeGreaterThanOrEqual(currentRevision)
    }
    await rejected('/v1/kv/a', { 'if-match': '*' }, 0)
    await rejected('/v1/kv/a', { 'if-match': '"1"' }, 0)
    await rejected('/v1/kv/a?cas=1', {}, 0)
    expect((await put(fixture, '/v1/kv/a', '1', { 'if-none-match': '*' })).statusCode).toBe(201)
    await rejected('/v1/kv/a', { 'if-none-match': '*' }, 2)
    await rejected('/v1/kv/a?cas=0', {}, 2)
    await rejected('/v1/kv/a', { 'if-match': '"3"' }, 2)
    for (const tag of ['"a"', '""', 'W/"3"']) await rejected('/v1/kv/a', { 'if-match': tag }, 2)
    expect((await put(fixture, '/v1/kv/a', '2', { 'if-match': '"2"' })).headers['etag']).toBe('"3"')
    expect((await put(fixture, '/v1/kv/a?cas=3', '3')).headers['etag']).toBe('"4"')
    expect((await put(fixture, '/v1/kv/a', '4', { 'if-match': '*' })).headers['etag']).toBe('"5"')
    expect((await put(fixture, '/v1/kv/new?cas=0', '5')).statusCode).toBe(201)
  })

  it('rejects malformed and conflicting preconditions with 400, and writes nothing', async () => {
    const fixture = await openApp()
    const cases: [string, Headers][] = [
      ['/v1/kv/a', { 'if-match': '17' }],
      ['/v1/kv/a', { 'if-none-match': '"1"' }],
      ['/v1/kv/a', { 'if-match': '"1"', 'if-none-match': '*' }],
      ['/v1/kv/a?cas=1', { 'if-match': '"1"' }],
    ]
    for (const [url, headers] of cases) expectInjectedProblem(await put(fixture, url, 'x', headers), 400, 'BAD_REQUEST')
    for (const query of ['cas=', 'cas', 'cas=x', 'cas=-1', 'cas=1&cas=1', 'cas=1e1'])
      expectInjectedProblem(await put(fixture, `/v1/kv/a?${query}`), 400, 'BAD_PARAMETER')
    expect(fixture.node.writes).toEqual([])
  })

  it('with ?prev returns the replaced entry', async () => {
    const fixture = await openApp()
    const created = await put(fixture, '/v1/kv/a?prev', 'one', { 'content-type': 'text/plain' })
    expect([created.statusCode, created.json()]).toEqual([201, { prev: null }])
    const replaced = await put(fixture, '/v1/kv/a?prev=true', Buffer.from([0xff]))
    expect([replaced.statusCode, replaced.headers['etag'], replaced.headers['content-type']]).toEqual([
      200,
      '"3"',
      'application/json',
    ])
    expect(replaced.json()).toEqual({
      prev: { key: 'a', value: 'one', contentType: 'text/plain', createRevision: 2, modRevision: 2, version: 1 },
    })
    const third = await put(fixture, '/v1/kv/a?prev', 'three')
    expect(third.json()).toEqual({ prev: { key: 'a', value64: '_w', createRevision: 2, modRevision: 3, version: 2 } })
    expect((await put(fixture, '/v1/kv/a?prev=false', 'four')).payload).toBe('')
  })

  it('rejects unsupported options instead of ignoring them', async () => {
    const fixture = await openApp()
    for (const query of [
      'ttl=0',
      'ttl=x',
      'ttl=1s&lease=00000000000000ff',
      'lease=1',
      'lease',
      'add=1',
      'fence=a',
      'fence=:1',
      'fence=a:0',
      'consistency=stale',
      'x',
      'timeout=61s',
      'prev=1',
    ])
      expectInjectedProblem(await put(fixture, `/v1/kv/a?${query}`), 400, 'BAD_PARAMETER')
    const keyed = await put(fixture, '/v1/kv/a', 'x', { 'idempotency-key': 'k k' })
    expectInjectedProblem(keyed, 400, 'BAD_REQUEST')
    expect(fixture.node.writes).toEqual([])
  })

  it('passes its timeout to the node', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/a?timeout=250ms')
    await put(fixture, '/v1/kv/a')
    expect(fixture.node.writes.map((write) => write.timeoutMs)).toEqual([250, 5_000])
  })
})

describe('the content type of a value', () => {
  const stored: [string, string | undefined, string][] = [
    ['is kept', 'text/html; charset=utf-8', 'text/html; charset=utf-8'],
    ['is kept when malformed', 'foo', 'foo'],
    ['is dropped when it is curl’s form type', 'application/x-www-form-urlencoded', 'application/octet-stream'],
    [
      'is dropped when it is that with a parameter',
      'Application/X-WWW-form-urlencoded; a=b',
      'application/octet-stream',
    ],
    ['is octet-stream when empty', '', 'application/octet-stream'],
    ['is octet-stream when absent', undefined, 'application/octet-stream'],
    ['is not parsed when it is JSON', 'application/json', 'application/json'],
    ['is kept with 255 bytes', `a/${'b'.repeat(253)}`, `a/${'b'.repeat(253)}`],
  ]
  it.each(stored)('%s', async (_, type, expected) => {
    const fixture = await openApp()
    const headers: Headers = type === undefined ? {} : { 'content-type': type }
    expect((await put(fixture, '/v1/kv/a', Buffer.from('{'), headers)).statusCode).toBe(201)
    const read = await send(fixture, 'GET', '/v1/kv/a')
    expect([read.headers['content-type'], read.payload]).toEqual([expected, '{'])
  })

  it('is limited to 255 bytes', async () => {
    const response = await put(await openApp(), '/v1/kv/a', 'x', { 'content-type': 'a'.repeat(256) })
    expectInjectedProblem(response, 400, 'BAD_REQUEST')
  })

  it('is replaced by each PUT', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/a', 'x', { 'content-type': 'text/plain' })
    await put(fixture, '/v1/kv/a', 'x', { 'content-type': '' })
    expect((await send(fixture, 'GET', '/v1/kv/a')).headers['content-type']).toBe('application/octet-stream')
  })

  it('cannot be combined with Content-Encoding or Content-Range', async () => {
    const fixture = await openApp()
    const encoded = await put(fixture, '/v1/kv/a', 'x', { 'content-encoding': 'gzip' })
    expectInjectedProblem(encoded, 415, 'UNSUPPORTED_MEDIA_TYPE')
    expectInjectedProblem(await put(fixture, '/v1/kv/a', 'x', { 'content-range': 'bytes 0-0/2' }), 400, 'BAD_REQUEST')
    expect(fixture.node.writes).toEqual([])
    expect((await put(fixture, '/v1/kv/a', 'x', { 'content-encoding': 'Identity' })).statusCode).toBe(201)
  })
})

describe('GET of a key', () => {
  it('returns the value with all metadata', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/a', 'one')
    await put(fixture, '/v1/kv/b', 'other')
    await put(fixture, '/v1/kv/a', 'two')
    const read = await send(fixture, 'GET', '/v1/kv/a')
    expect(read.statusCode).toBe(200)
    expect(read.payload).toBe('two')
    expect(read.headers).toMatchObject({
      etag: '"4"',
      'cache-control': 'no-cache',
      'x-content-type-options': 'nosniff',
      'content-security-policy': "sandbox; frame-ancestors 'none'",
      'cross-origin-resource-policy': 'same-origin',
      'content-length': '3',
      'quorate-create-revision': '2',
      'quorate-key-version': '2',
      'quorate-revision': '4',
    })
    for (const absent of ['quorate-lease', 'quorate-ttl-ms', 'quorate-staleness-ms'])
      expect(read.headers).not.toHaveProperty(absent)
  })

  it('returns the lease of a leased key', async () => {
    const fixture = await openApp()
    await grantLease(fixture.node, '00000000000000ff')
    await put(fixture, '/v1/kv/a?lease=00000000000000ff', 'one')
    expect((await send(fixture, 'GET', '/v1/kv/a')).headers['quorate-lease']).toBe('00000000000000ff')
    expect((await send(fixture, 'DELETE', '/v1/kv/a?prev')).json()).toMatchObject({
      prev: { lease: '00000000000000ff' },
    })
  })

  it('returns 404 for a missing key, as does HEAD without a body', async () => {
    const fixture = await openApp()
    const document = expectInjectedProblem(await send(fixture, 'GET', '/v1/kv/a'), 404, 'KEY_NOT_FOUND')
    expect(document).toMatchObject({ outcome: 'not-applied', retryable: false })
    const head = await send(fixture, 'HEAD', '/v1/kv/a')
    expect([head.statusCode, head.payload, head.headers['content-type']]).toEqual([404, '', 'application/problem+json'])
    await put(fixture, '/v1/kv/a', 'one')
    const found = await send(fixture, 'HEAD', '/v1/kv/a')
    const { date: _, ...headers } = (await send(fixture, 'GET', '/v1/kv/a')).headers
    expect([found.statusCode, found.payload]).toEqual([200, ''])
    expect(found.headers).toMatchObject(headers)
  })

  it('returns 304 with the ETag and metadata, and 412 with the current revision', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/a', 'one')
    for (const tags of ['"2"', 'W/"2"', '"1", "2"', '*']) {
      const response = await send(fixture, 'GET', '/v1/kv/a', { 'if-none-match': tags })
      expect([response.statusCode, response.payload]).toEqual([304, ''])
      expect(response.headers).toMatchObject({
        etag: '"2"',
        'cache-control': 'no-cache',
        'quorate-create-revision': '2',
        'quorate-key-version': '1',
        'quorate-revision': '2',
      })
    }
    expect((await send(fixture, 'GET', '/v1/kv/a', { 'if-none-match': '"1"' })).statusCode).toBe(200)
    expect((await send(fixture, 'GET', '/v1/kv/a', { 'if-match': '"1", "2"' })).statusCode).toBe(200)
    const failed = await send(fixture, 'GET', '/v1/kv/a', { 'if-match': '"1"' })
    expect(expectInjectedProblem(failed, 412, 'PRECONDITION_FAILED')['currentRevision']).toBe(2)
    expectInjectedProblem(await send(fixture, 'GET', '/v1/kv/none', { 'if-none-match': '2' }), 400, 'BAD_REQUEST')
  })

  it('passes its consistency, bounds and timeout to the node', async () => {
    const fixture = await openApp()
    const cases = [
      ['', 'linearizable', undefined, undefined, 5_000],
      ['?consistency=linearizable&timeout=1s', 'linearizable', undefined, undefined, 1_000],
      ['?consistency=stale', 'stale', undefined, undefined, 5_000],
      ['?maxStale=2s', 'stale', 2_000, undefined, 5_000],
      ['?consistency=stale&maxStale=500ms&minRevision=1', 'stale', 500, 1, 5_000],
      ['?minRevision=0', 'linearizable', undefined, 0, 5_000],
    ] as const
    for (const [query, consistency, maxStaleMs, minRevision, timeoutMs] of cases) {
      await send(fixture, 'GET', `/v1/kv/a${query}`)
      expect(fixture.node.reads.at(-1)!.options).toEqual({ consistency, maxStaleMs, minRevision, timeoutMs })
    }
    const bad = [
      'consistency=weak',
      'consistency',
      'maxStale=1s&consistency=linearizable',
      'maxStale=',
      'minRevision=x',
      'cas=1',
      'prev',
      'revision=-1',
      'wait',
      'after=1',
      'wait=1s&revision=1',
      'wait=25h',
    ]
    for (const query of bad)
      expectInjectedProblem(await send(fixture, 'GET', `/v1/kv/a?${query}`), 400, 'BAD_PARAMETER')
  })

  it('reports the staleness of a stale read if it is known, even for a missing key', async () => {
    const fixture = await openApp()
    let stalenessMs: number | undefined = 40
    const read = fixture.node.read.bind(fixture.node)
    fixture.node.read = (key, options, done) =>
      read(key, options, (result) => done(result instanceof QuorateError ? result : { ...result, stalenessMs }))
    await put(fixture, '/v1/kv/a', 'one')
    for (const url of ['/v1/kv/a?consistency=stale', '/v1/kv/none?consistency=stale'])
      expect((await send(fixture, 'GET', url)).headers['quorate-staleness-ms']).toBe('40')
    stalenessMs = undefined
    expect((await send(fixture, 'GET', '/v1/kv/a?consistency=stale')).headers).not.toHaveProperty(
      'quorate-staleness-ms',
    )
    fixture.node.failure = new QuorateError('TOO_STALE', 'For a test.')
    expectInjectedProblem(await send(fixture, 'GET', '/v1/kv/a?maxStale=2s'), 503, 'TOO_STALE')
  })
})

describe('DELETE of a key', () => {
  it('returns the number of deleted keys, including zero', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/a', 'one')
    const deleted = await send(fixture, 'DELETE', '/v1/kv/a')
    expect([deleted.statusCode, deleted.json(), deleted.headers['quorate-revision']]).toEqual([
      200,
      { deleted: 1, revision: 3 },
      '3',
    ])
    expect(deleted.headers).toMatchObject({ 'content-type': 'application/json', 'cache-control': 'no-store' })
    expect((await send(fixture, 'DELETE', '/v1/kv/a')).json()).toEqual({ deleted: 0, revision: 3 })
  })

  it('accepts preconditions and ?prev', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/%ff', '')
    const failed = await send(fixture, 'DELETE', '/v1/kv/%ff', { 'if-match': '"9"' })
    expect(expectInjectedProblem(failed, 412, 'PRECONDITION_FAILED')['currentRevision']).toBe(2)
    expect((await send(fixture, 'DELETE', '/v1/kv/%ff?cas=2&prev')).json()).toEqual({
      deleted: 1,
      revision: 3,
      prev: { key64: '_w', value: '', createRevision: 2, modRevision: 2, version: 1 },
    })
    expect((await send(fixture, 'DELETE', '/v1/kv/%ff?prev')).json()).toEqual({ deleted: 0, revision: 3, prev: null })
  })

  it('ignores a body', async () => {
    const fixture = await openApp()
    const response = await send(fixture, 'DELETE', '/v1/kv/a', { 'content-type': 'foo' }, 'x')
    expect(response.json()).toEqual({ deleted: 0, revision: 1 })
  })
})

describe('a key', () => {
  it('may have the name of an Object.prototype property', async () => {
    const fixture = await openApp()
    for (const key of ['__proto__', 'constructor', 'toString', 'hasOwnProperty']) {
      expect((await send(fixture, 'GET', `/v1/kv/${key}`)).statusCode).toBe(404)
      expect((await put(fixture, `/v1/kv/${key}`, key)).statusCode).toBe(201)
      expect((await put(fixture, `/v1/kv/${key}?prev`, key)).json()).toMatchObject({ prev: { key, value: key } })
      expect((await send(fixture, 'GET', `/v1/kv/${key}`)).payload).toBe(key)
    }
  })

  it('is the same resource in base64url', async () => {
    const fixture = await openApp()
    await put(fixture, '/v1/kv/a%00/..%2F', 'x')
    const key64 = Buffer.from('a\0/../').toString('base64url')
    expect((await send(fixture, 'GET', `/v1/kv64/${key64}`)).payload).toBe('x')
    expect((await send(fixture, 'DELETE', `/v1/kv64/${key64}`)).json()).toMatchObject({ deleted: 1 })
  })

  it('is required and limited in length for every method', async () => {
    const fixture = await openApp()
    for (const method of ['GET', 'HEAD', 'PUT', 'DELETE', 'POST', 'PATCH', 'OPTIONS'] as const)
      for (const url of ['/v1/kv/', '/v1/kv64/', '/v1/kv/?prev']) {
        const response = await fixture.app.server.inject({ method, url })
        expect(response.statusCode).toBe(400)
        if (method !== 'HEAD') expectInjectedProblem(response, 400, 'KEY_REQUIRED')
      }
    expectInjectedProblem(await send(fixture, 'GET', `/v1/kv/${'a'.repeat(4_097)}`), 400, 'KEY_TOO_LONG')
    expect((await put(fixture, `/v1/kv/${'a'.repeat(4_096)}`)).statusCode).toBe(201)
  })
})
