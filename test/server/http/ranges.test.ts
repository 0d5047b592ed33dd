// Ranges over HTTP: consistent pagination, streaming with backpressure, and atomic deletion.
import { describe, expect, it } from 'vitest'
import { BINARY_PAGE } from '../../../src/api/codec/page-codec.ts'
import { LIMITS } from '../../../src/node/limits.ts'
import { put } from '../../kv/replica.ts'
import { curl } from '../../support/curl.ts'
import { MODIFIED_AT } from '../../support/observed-node.ts'
import {
  compactAt,
  enqueue,
  eventually,
  expectInjectedProblem,
  grantLease,
  listenApp,
  openApp,
  type TestApp,
} from './harness.ts'
import { programFor } from '../../support/programs.ts'

interface Page {
  readonly revision: number
  readonly count: number
  readonly more: boolean
  readonly cursor?: string
  readonly entries?: readonly { readonly key?: string; readonly key64?: string; readonly value?: string }[]
  readonly prefixes?: readonly string[]
  readonly prefixes64?: readonly string[]
}

async function fill(fixture: TestApp, ...keys: string[]): Promise<void> {
  for (const key of keys) await fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/${key}`, payload: `of ${key}` })
}

const list = async (fixture: TestApp, query: string): Promise<Page> => {
  const response = await fixture.app.server.inject(`/v1/kv${query}`)
  expect([query, response.statusCode]).toEqual([query, 200])
  return response.json()
}

const keysOf = ({ entries = [] }: Page): unknown[] => entries.map(({ key, key64 }) => key ?? { key64 })

const b64 = (bytes: number[]): string => Buffer.from(bytes).toString('base64url')

const ask = (port: number, query = ''): string =>
  `GET /v1/kv${query} HTTP/1.1\r\nHost: localhost:${port}\r\nAccept: application/x-ndjson\r\n\r\n`

describe('a listing', () => {
  it('returns the entries of a range with all their metadata', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a/1', 'b', 'a/2')
    const response = await fixture.app.server.inject('/v1/kv?prefix=a/')
    expect(response.headers).toMatchObject({
      'content-type': 'application/json',
      'cache-control': 'no-store',
      'quorate-revision': '4',
    })
    expect(response.json()).toEqual({
      revision: 4,
      count: 2,
      more: false,
      entries: [
        { key: 'a/1', value: 'of a/1', createRevision: 2, modRevision: 2, version: 1, modifiedAt: MODIFIED_AT },
        { key: 'a/2', value: 'of a/2', createRevision: 4, modRevision: 4, version: 1, modifiedAt: MODIFIED_AT },
      ],
    })
  })

  it.each([
    ['', '*/*', 'application/json'],
    ['', `application/json, ${BINARY_PAGE}`, 'application/json'],
    ['', `${BINARY_PAGE};q=0.5, */*`, 'application/json'],
    ['', `${BINARY_PAGE}, application/json;q=0.5`, BINARY_PAGE],
    ['?keysOnly&separator=/', BINARY_PAGE, BINARY_PAGE],
    ['?countOnly', BINARY_PAGE, 'application/json'],
    ['?valueBytes=1', BINARY_PAGE, 'application/json'],
  ])('with the query "%s" and Accept: %s has the type %s', async (query, accept, type) => {
    const fixture = await openApp()
    await fill(fixture, 'a/1', 'b')
    const { statusCode, headers } = await fixture.app.server.inject({ url: `/v1/kv${query}`, headers: { accept } })
    expect([statusCode, headers['content-type'], headers['quorate-revision']]).toEqual([200, type, '3'])
  })

  it('accepts a prefix, from and to, as text or base64url, and defaults to all keys', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a', 'a%ff', 'a+b', 'b', '%ff%ff')
    const a = [0x61]
    const cases: [string, unknown[]][] = [
      ['', ['a', 'a+b', { key64: b64([...a, 0xff]) }, 'b', { key64: '__8' }]],
      ['?prefix=', ['a', 'a+b', { key64: b64([...a, 0xff]) }, 'b', { key64: '__8' }]],
      ['?prefix=a', ['a', 'a+b', { key64: b64([...a, 0xff]) }]],
      ['?prefix=a%2B', ['a+b']],
      [`?prefix64=${b64([...a, 0xff])}`, [{ key64: b64([...a, 0xff]) }]],
      ['?prefix64=_w', [{ key64: '__8' }]],
      ['?from=a&to=b', ['a', 'a+b', { key64: b64([...a, 0xff]) }]],
      [`?from64=${b64(a)}&to64=${b64([...a, 0xff])}`, ['a', 'a+b']],
      ['?from=b', ['b', { key64: '__8' }]],
      ['?to=a%2B', ['a']],
      ['?from=b&to=a', []],
      ['?prefix=a&from=a%00', ['a+b', { key64: b64([...a, 0xff]) }]],
      ['?prefix=b&from=a&to64=__8', ['b']],
      ['?prefix=a&to=a%2B', ['a']],
      ['?prefix=a&from=c', []],
      ['?prefix=b&to=a', []],
      ['?prefix=&from=b&to=c', ['b']],
    ]
    for (const [query, expected] of cases)
      expect([query, keysOf(await list(fixture, query))]).toEqual([query, expected])
  })

  it('returns all pages at one revision despite concurrent writes', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a/1', 'a/2', 'a/3', 'a/4', 'a/5')
    const first = await list(fixture, '?prefix=a/&limit=2')
    expect(first).toMatchObject({ revision: 6, count: 2, more: true })
    expect(first.cursor).toMatch(/^[A-Za-z0-9_-]+$/)
    await fill(fixture, 'a/31', 'a/9', 'a/4')
    await fixture.app.server.inject({ method: 'DELETE', url: '/v1/kv/a/5' })
    const second = await list(fixture, `?prefix=a/&limit=3&cursor=${first.cursor}`)
    expect(second).toMatchObject({ revision: 6, count: 3, more: false })
    expect([...keysOf(first), ...keysOf(second)]).toEqual(['a/1', 'a/2', 'a/3', 'a/4', 'a/5'])
    expect(second).not.toHaveProperty('cursor')
    expect(fixture.node.lists.at(-1)).toMatchObject({ request: { revision: 6 }, options: { minRevision: 6 } })
    await compactAt(fixture.node, 7)
    const late = await fixture.app.server.inject(`/v1/kv?prefix=a/&cursor=${first.cursor}`)
    expect(expectInjectedProblem(late, 410, 'COMPACTED')).toMatchObject({ compactRevision: 7, outcome: 'not-applied' })
  })

  it('can be paginated in reverse', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a', 'b', 'c')
    const first = await list(fixture, '?reverse&limit=2')
    expect(keysOf(first)).toEqual(['c', 'b'])
    expect(keysOf(await list(fixture, `?reverse&limit=2&cursor=${first.cursor}`))).toEqual(['a'])
  })

  it('rejects a forged cursor, or one from a listing with different parameters', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a/1', 'a/2', 'a/3')
    const { cursor } = await list(fixture, '?prefix=a/&limit=1')
    const others = [
      'prefix=b/',
      '',
      'prefix=a/&reverse',
      'prefix=a/&keysOnly',
      'prefix=a/&separator=/',
      'prefix=a/&revision=4',
    ]
    for (const other of others)
      expectInjectedProblem(await fixture.app.server.inject(`/v1/kv?${other}&cursor=${cursor}`), 400, 'BAD_PARAMETER')
    const tampered = Buffer.from(cursor!, 'base64url')
    const wrong = ['', 'x', `${cursor}=`, `${cursor}AA`, cursor!.slice(4), tampered.fill(0, 0, 1).toString('base64url')]
    for (const token of wrong)
      expectInjectedProblem(await fixture.app.server.inject(`/v1/kv?prefix=a/&cursor=${token}`), 400, 'BAD_PARAMETER')
  })

  it('can omit values, or count the whole range', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a', 'b', 'c')
    const { entries } = await list(fixture, '?keysOnly&limit=1')
    expect(entries).toEqual([{ key: 'a', createRevision: 2, modRevision: 2, version: 1 }])
    expect(await list(fixture, '?countOnly&from=b')).toEqual({ revision: 4, count: 2, more: false })
    expect(keysOf(await list(fixture, '?keysOnly=false&countOnly=false'))).toHaveLength(3)
  })

  it('groups keys by the first separator after the prefix', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a/b/1', 'a/b/2', 'a/c', 'a/%ff/1', 'a/d/1')
    const page = await list(fixture, '?prefix=a/&separator=/')
    expect(page).toMatchObject({ count: 1, prefixes: ['a/b/', 'a/d/'], prefixes64: ['YS__Lw'] })
    expect(keysOf(page)).toEqual(['a/c'])
    const first = await list(fixture, '?prefix=a/&separator=/&limit=1')
    expect(first).toMatchObject({ count: 0, prefixes: ['a/b/'], more: true })
    expect(keysOf(await list(fixture, `?prefix=a/&separator=/&limit=1&cursor=${first.cursor}`))).toEqual(['a/c'])
  })

  it('groups and paginates a part of a prefix', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a/b/1', 'a/c/1', 'a/c/2', 'a/d', 'b')
    const query = '?prefix=a/&from=a/c/2&separator=/&limit=1'
    const first = await list(fixture, query)
    expect(first).toMatchObject({ count: 0, prefixes: ['a/c/'] })
    expect(await list(fixture, `${query}&cursor=${first.cursor}`)).toMatchObject({
      entries: [{ key: 'a/d' }],
      more: false,
    })
  })

  it('can read an earlier revision until it is compacted, but not a future one', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a', 'b', 'a')
    expect(await list(fixture, '?revision=3')).toMatchObject({
      revision: 3,
      entries: [{ modRevision: 2 }, { modRevision: 3 }],
    })
    expect((await fixture.app.server.inject('/v1/kv?revision=3')).headers['quorate-revision']).toBe('4')
    expectInjectedProblem(await fixture.app.server.inject('/v1/kv?revision=9'), 400, 'BAD_PARAMETER')
    await compactAt(fixture.node, 4)
    const response = await fixture.app.server.inject('/v1/kv?revision=3')
    expect(expectInjectedProblem(response, 410, 'COMPACTED')).toMatchObject({ compactRevision: 4 })
  })

  it('accepts the common read parameters, and reports its staleness', async () => {
    const fixture = await openApp()
    const listFresh = fixture.node.list.bind(fixture.node)
    fixture.node.list = (request, options, done) =>
      listFresh(request, options, (page) => done(Object.assign({}, page, { stalenessMs: 40 })))
    const response = await fixture.app.server.inject('/v1/kv?maxStale=2s&minRevision=1&timeout=1s')
    expect(response.headers['quorate-staleness-ms']).toBe('40')
    const options = { consistency: 'stale', maxStaleMs: 2_000, minRevision: 1, timeoutMs: 1_000 }
    expect(fixture.node.lists.at(-1)).toMatchObject({ options, request: { limit: 100 } })
  })

  it('reports the remaining TTL of leased entries', async () => {
    const fixture = await openApp()
    const lease = '00000000000000ff'
    await grantLease(fixture.node, lease, 1_000)
    await fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/a?lease=${lease}`, payload: 'x' })
    await fixture.node.advance(100)
    expect((await list(fixture, '')).entries).toMatchObject([{ lease, ttlMs: 900 }])
    expect((await list(fixture, '?revision=2')).entries![0]).not.toHaveProperty('ttlMs')
  })

  it('rejects conflicting and out-of-range parameters', async () => {
    const fixture = await openApp()
    const bad = [
      'limit=0',
      'limit=1001',
      'limit=x',
      'separator=',
      'prefix=a&from=',
      'prefix=a&to=',
      'prefix=a&prefix64=YQ',
      'prefix64=YQ=',
      'prefix=%ff',
      'from=',
      'to=',
      'countOnly&cursor=x',
      'countOnly&separator=/',
      'keysOnly=1',
      'prefix=a&prefix=b',
      'key=a',
    ]
    for (const query of bad)
      expectInjectedProblem(await fixture.app.server.inject(`/v1/kv?${query}`), 400, 'BAD_PARAMETER')
    expectInjectedProblem(await fixture.app.server.inject(`/v1/kv?prefix=${'a'.repeat(4_097)}`), 400, 'KEY_TOO_LONG')
    expect(fixture.node.lists).toEqual([])
  })
})

describe('a streamed listing', () => {
  it('returns the whole range at one revision, one entry per line', async () => {
    const fixture = await listenApp()
    await fill(fixture, ...Array.from({ length: 7 }, (_, at) => `a/${at}`), 'b')
    const connection = await fixture.connect()
    connection.send(ask(fixture.port, '?prefix=a/&keysOnly&reverse'))
    const { status, headers } = await connection.head()
    expect([
      status,
      headers.get('content-type'),
      headers.get('quorate-revision'),
      headers.get('cache-control'),
    ]).toEqual([200, 'application/x-ndjson; charset=utf-8', '9', 'no-store, no-transform'])
    const lines = (await connection.streamEnd()).trimEnd().split('\n')
    expect(lines.map((line) => (JSON.parse(line) as { key: string }).key)).toEqual([
      'a/6',
      'a/5',
      'a/4',
      'a/3',
      'a/2',
      'a/1',
      'a/0',
    ])
    expect(lines[0]).toBe('{"key":"a/6","createRevision":8,"modRevision":8,"version":1}')
    expect(fixture.node.openStreams).toBe(0)
  })

  it('truncates values on request, and reports their sizes', async () => {
    const fixture = await listenApp()
    await fixture.app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'größer' })
    const connection = await fixture.connect()
    connection.send(ask(fixture.port, '?valueBytes=3'))
    await connection.head()
    // The third byte is in the middle of a character.
    const expected = { key: 'a', value: 'gr', bytes: 8 }
    expect(JSON.parse(await connection.streamEnd())).toMatchObject(expected)
    const page = await fixture.app.server.inject('/v1/kv?valueBytes=3')
    expect(page.json()).toMatchObject({ entries: [expected] })
    expect((await fixture.app.server.inject('/v1/kv?valueBytes=3&keysOnly')).statusCode).toBe(400)
  })

  it('supports separators and empty ranges, and rejects limit, cursor and countOnly', async () => {
    const fixture = await listenApp()
    await fill(fixture, 'a/1', 'a/2', 'b')
    for (const [query, expected] of [
      ['?separator=/&keysOnly', '{"prefix":"a/"}\n{"key":"b","createRevision":4,"modRevision":4,"version":1}\n'],
      ['?prefix=x', ''],
    ] as const) {
      const connection = await fixture.connect()
      connection.send(ask(fixture.port, query))
      await connection.head()
      expect(await connection.streamEnd()).toBe(expected)
    }
    for (const query of ['limit=1', 'cursor=x', 'countOnly']) {
      const headers = { accept: 'text/html, application/x-ndjson;q=0.9' }
      const url = `/v1/kv?${query}`
      expect((await fixture.app.server.inject({ url, headers })).statusCode).toBe(400)
    }
    await compactAt(fixture.node, 2)
    const past = await fixture.app.server.inject({
      url: '/v1/kv?revision=1',
      headers: { accept: 'application/x-ndjson' },
    })
    expectInjectedProblem(past, 410, 'COMPACTED')
  })

  it('pauses while the client is not reading, and closes when it disconnects', async () => {
    const fixture = await listenApp()
    // Each value fills a page.
    const value = Buffer.alloc(500_000, 'v')
    for (let at = 0; at < 100; at++)
      await fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/${at}`, payload: value })
    const connection = await fixture.connect()
    connection.socket.pause()
    connection.send(ask(fixture.port))
    // Wait until the kernel's buffers and the server's are full.
    let taken = -1
    await expect
      .poll(
        () => {
          const isStill = fixture.node.pagesTaken > 0 && fixture.node.pagesTaken === taken
          taken = fixture.node.pagesTaken
          return isStill
        },
        { interval: 300 },
      )
      .toBe(true)
    expect(taken).toBeLessThan(60)
    expect(fixture.node.openStreams).toBe(1)
    connection.close()
    await eventually(() => fixture.node.openStreams).toBe(0)
    expect(fixture.node.pagesTaken).toBeLessThan(62)
  })

  it('that fails aborts the connection, so that it cannot be mistaken for a complete listing', async () => {
    const fixture = await listenApp()
    await fill(fixture, 'a', 'b', 'c', 'd')
    fixture.node.failAtPage = 1
    const connection = await fixture.connect()
    connection.send(ask(fixture.port))
    expect((await connection.head()).status).toBe(200)
    await expect(connection.streamEnd()).rejects.toThrow('the connection ended')
    expect(fixture.node.openStreams).toBe(0)
    fixture.node.failAtPage = 0
    const headers = { accept: 'application/x-ndjson' }
    expectInjectedProblem(await fixture.app.server.inject({ url: '/v1/kv', headers }), 500, 'INTERNAL')
  })
})

const bodyOf = (received: Buffer): string => received.toString().split('\r\n\r\n')[1]!

describe('a streamed listing over HTTP/1.0, which ends when the connection closes', () => {
  const listing = 'GET /v1/kv HTTP/1.0\r\nAccept: application/x-ndjson\r\n\r\n'

  it.each([1, 2, 3])('ends in the middle of a line if it fails after %i pages', async (pages) => {
    const fixture = await listenApp()
    const { streamPageItemsMax } = LIMITS
    await Promise.all(
      Array.from({ length: 4 * streamPageItemsMax }, (_, at) => fixture.node.apply(put(`a/${at}`, 'v'))),
    )
    fixture.node.failAtPage = pages
    const connection = await fixture.connect()
    connection.send(listing)
    const lines = bodyOf(await connection.closed()).split('\n')
    expect(lines).toHaveLength(streamPageItemsMax * pages)
    for (const line of lines.slice(0, -1)) expect(JSON.parse(line)).toHaveProperty('key')
    expect(() => JSON.parse(lines.at(-1)!) as unknown).toThrow(SyntaxError)
  })

  it('makes curl report an error if it fails', async (context) => {
    programFor(context, 'curl')
    const fixture = await listenApp()
    await fill(fixture, 'a', 'b', 'c', 'd')
    const ask = ['--http1.0', '--header', 'Accept: application/x-ndjson', `http://127.0.0.1:${fixture.port}/v1/kv`]
    fixture.node.failAtPage = 1
    await expect(curl(ask)).rejects.toThrow('reset')
    fixture.node.failAtPage = Infinity
    expect((await curl(ask)).text).toContain('"key":"d"')
  })

  it('is complete otherwise', async () => {
    const fixture = await listenApp()
    await fill(fixture, 'a', 'b', 'c')
    const connection = await fixture.connect()
    connection.send(listing)
    const text = bodyOf(await connection.closed())
    expect(text.endsWith('}\n')).toBe(true)
    expect(text.trimEnd().split('\n')).toHaveLength(3)
  })
})

describe('DELETE of a range', () => {
  it('deletes all keys in one revision', async () => {
    const fixture = await openApp()
    await fill(fixture, 'a/1', 'a/2', 'b')
    const response = await fixture.app.server.inject({ method: 'DELETE', url: '/v1/kv?prefix=a/' })
    expect([response.statusCode, response.json(), response.headers['quorate-revision']]).toEqual([
      200,
      { deleted: 2, revision: 5 },
      '5',
    ])
    const { token } = await enqueue(fixture.node, 'lock', 'l')
    const none = await fixture.app.server.inject({
      method: 'DELETE',
      url: `/v1/kv?from=x&to=y&timeout=1s&fence=l:${token}`,
    })
    expect(none.json()).toEqual({ deleted: 0, revision: 5 })
    expect(fixture.node.writes.at(-1)).toEqual({
      command: { op: 'delete-range', range: { from: 'x', to: 'y' }, fence: { lock: 'l', token } },
      timeoutMs: 1_000,
    })
    expect((await fixture.app.server.inject({ method: 'DELETE', url: '/v1/kv?all' })).json()).toMatchObject({
      deleted: 1,
    })
  })

  it('requires an explicit range to delete everything, and rejects preconditions', async () => {
    const fixture = await openApp()
    const expectRejected = async (url: string, code: string, headers: Record<string, string> = {}): Promise<void> =>
      void expectInjectedProblem(await fixture.app.server.inject({ method: 'DELETE', url, headers }), 400, code)
    await expectRejected('/v1/kv', 'BAD_REQUEST')
    await expectRejected('/v1/kv?timeout=1s', 'BAD_REQUEST')
    await expectRejected('/v1/kv?from=', 'BAD_PARAMETER')
    await expectRejected('/v1/kv?prefix=a&prev', 'BAD_PARAMETER')
    await expectRejected('/v1/kv?prefix=a&limit=1', 'BAD_PARAMETER')
    await expectRejected('/v1/kv?prefix=a', 'BAD_REQUEST', { 'if-match': '*' })
    expect(fixture.node.writes).toEqual([])
    fixture.node.script = () => ({ kind: 'refused', revision: 1, reason: 'range-too-large' })
    await expectRejected('/v1/kv?prefix=a', 'RANGE_TOO_LARGE')
  })
})
