// Watches over HTTP: both formats, start positions, resuming, and termination.
import { describe, expect, it } from 'vitest'
import type { KeyEntry } from '../../../src/api/command-results.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import type { NodeWatchEvent } from '../../../src/node/facade.ts'
import { MODIFIED_AT } from '../../support/observed-node.ts'
import type { RawConnection } from '../../support/raw-http.ts'
import {
  compactAt,
  eventually,
  expectInjectedProblem,
  expectProblem,
  listenApp,
  openApp,
  type ListeningApp,
} from './harness.ts'

const entry = (key: string, modRevision: number, value = 'x'): KeyEntry => ({
  key,
  value: Buffer.from(value),
  contentType: '',
  createRevision: 2,
  modRevision,
  version: 1,
  lease: '',
})

const put = (key: string, revision: number, previous?: KeyEntry): NodeWatchEvent => ({
  kind: 'put',
  entry: entry(key, revision),
  previous,
})

async function watch(fixture: ListeningApp, query = '', headers: readonly string[] = []): Promise<RawConnection> {
  const connection = await fixture.connect()
  const lines = [`GET /v1/watch${query} HTTP/1.1`, `Host: localhost:${fixture.port}`, ...headers]
  connection.send(`${lines.join('\r\n')}\r\n\r\n`)
  await eventually(() => fixture.node.watches.length).toBeGreaterThan(0)
  return connection
}

/** Opens a watch whose events the test supplies. */
async function scripted(query = '', headers: readonly string[] = []) {
  const fixture = await listenApp()
  fixture.node.isWatchScripted = true
  const connection = await watch(fixture, query, headers)
  const { sink, request } = fixture.node.watches[0]!
  return { fixture, connection, sink, request, state: fixture.node.watches[0]! }
}

const NDJSON = ['Accept: application/x-ndjson']

const linesUntil = async (connection, until) => (await connection.streamed(until)).trimEnd().split('\n').map(JSON.parse)

describe('the progress of a watch', () => {
  it('from a future revision shows the real revision, and keeps the position in its id', async () => {
    const fixture = await listenApp()
    const connection = await watch(fixture, '?revision=100')
    await connection.head()
    expect(await connection.streamed('}')).toBe('event: progress\nid: 99\ndata: {"revision":1}\n\n')
  })

  it('names the head until the watch has reached it', async () => {
    const fixture = await listenApp()
    for (const key of ['a', 'b']) await fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/${key}`, payload: 'v' })
    const connection = await watch(fixture, '?key=c&revision=2', NDJSON)
    await connection.head()
    expect(await linesUntil(connection, '"revision":3}')).toEqual([
      { event: 'progress', id: 1, revision: 1, head: 3 },
      { event: 'progress', id: 3, revision: 3 },
    ])
  })

  it('has no id within a revision, and has the clock and a new store ID on request', async () => {
    const { fixture, connection, sink } = await scripted('', [...NDJSON, 'Quorate-Heartbeat: true'])
    const info = fixture.node.nodeInfo()
    fixture.node.nodeInfo = () => ({ ...info, store: 'main' })
    sink.onProgress(4, { revision: 4, atMs: 10 })
    sink.onEvents(5, [put('a', 5)], true)
    fixture.node.nodeInfo = () => ({ ...info, store: 'main 1' })
    sink.onProgress(4, { revision: 5, atMs: 20 })
    await connection.head()
    expect((await linesUntil(connection, 'main 1')).filter(({ event }) => event === 'progress')).toEqual([
      { event: 'progress', id: 4, revision: 4, clockMs: 10 },
      { event: 'progress', revision: 4, head: 5, clockMs: 20, store: 'main 1' },
    ])
  })
})

it('a long poll that times out while it searches the history reports how far it got', async () => {
  const { app, node } = await openApp()
  for (const key of ['a', 'b', 'c']) await app.server.inject({ method: 'PUT', url: `/v1/kv/${key}`, payload: 'v' })
  node.watch = () => ({ reached: () => 3, cancel() {} })
  const { statusCode, headers } = await app.server.inject('/v1/kv/missing?wait=10ms&after=1')
  expect([statusCode, headers['quorate-revision']]).toEqual([204, '3'])
})

describe('a watch', () => {
  it('streams puts and deletes as server-sent events', async () => {
    const fixture = await listenApp()
    const connection = await watch(fixture, '?prefix=a/&prev')
    const { status, headers } = await connection.head()
    expect([
      status,
      headers.get('content-type'),
      headers.get('cache-control'),
      headers.get('quorate-revision'),
    ]).toEqual([200, 'text/event-stream; charset=utf-8', 'no-store, no-transform', '1'])
    await fixture.app.server.inject({ method: 'PUT', url: '/v1/kv/a/1', payload: 'one' })
    await fixture.app.server.inject({ method: 'PUT', url: '/v1/kv/b', payload: 'other' })
    await fixture.app.server.inject({ method: 'DELETE', url: '/v1/kv/a/1' })
    const created = `"key":"a/1","value":"one","createRevision":2,"modRevision":2,"version":1,"modifiedAt":"${MODIFIED_AT}"`
    expect(await connection.streamed('id: 4')).toBe(
      'event: progress\nid: 1\ndata: {"revision":1}\n\n' +
        `event: put\nid: 2\ndata: {"revision":2,${created}}\n\n` +
        'event: delete\nid: 4\ndata: {"revision":4,"key":"a/1","modRevision":4,"version":0,' +
        `"prev":{${created}}}\n\n`,
    )
    connection.close()
    await eventually(() => fixture.node.watches[0]!.isCancelled).toBe(true)
  })

  it('streams the same events as NDJSON', async () => {
    const { connection, sink } = await scripted('', NDJSON)
    sink.onEvents(7, [put('a', 7), put('b', 7)])
    sink.onProgress(9)
    expect((await connection.head()).headers.get('content-type')).toBe('application/x-ndjson; charset=utf-8')
    const lines = (await connection.streamed('progress')).trimEnd().split('\n')
    expect(lines[0]).toMatch(/^\{"event":"put","revision":7,/)
    expect(lines.map((line) => JSON.parse(line) as object)).toMatchObject([
      { event: 'put', revision: 7, key: 'a' },
      { event: 'put', id: 7, revision: 7, key: 'b' },
      { event: 'progress', id: 9, revision: 9 },
    ])
    expect(lines[0]).not.toContain('"id"')
  })

  it('has an id only on the last event of a revision, so that an interrupted revision is sent again in full', async () => {
    const { connection, sink } = await scripted()
    sink.onEvents(7, [put('a', 7), put('b', 7), { ...put('c', 7), kind: 'delete' }])
    sink.onEvents(8, [put('a', 8)])
    await connection.head()
    const events = (await connection.streamed('id: 8')).trimEnd().split('\n\n')
    expect(events.map((event) => /^id: (\d+)$/m.exec(event)?.[1])).toEqual([undefined, undefined, '7', '8'])
  })

  it('encodes binary keys and values as base64url, and includes leases and content types', async () => {
    const { connection, sink } = await scripted()
    const odd = {
      ...entry('\xff', 3),
      value: Buffer.from([0xfe]),
      contentType: 'text/plain',
      lease: '00000000000000ff',
    }
    sink.onEvents(3, [{ kind: 'put', entry: odd, previous: undefined }])
    await connection.head()
    const text = await connection.streamed('id: 3')
    expect(JSON.parse(text.split('data: ')[1]!)).toEqual({
      revision: 3,
      key64: '_w',
      value64: '_g',
      contentType: 'text/plain',
      createRevision: 2,
      modRevision: 3,
      version: 1,
      lease: '00000000000000ff',
    })
  })

  it('sends the current entries first, without ids, then sync', async () => {
    const fixture = await listenApp()
    await fixture.app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'x' })
    const connection = await watch(fixture, '?initial&key=a')
    await connection.head()
    const text = await connection.streamed('sync')
    expect(text).toMatch(
      /^event: put\ndata: \{"revision":2,"key":"a",.*\}\n\nevent: sync\nid: 2\ndata: \{"revision":2\}\n\n$/,
    )
  })

  it('offers no resume position until all initial entries are sent', async () => {
    const { connection, sink } = await scripted('?initial')
    sink.onProgress(5)
    sink.onInitial([entry('a', 2)])
    await connection.head()
    expect(await connection.streamed('put')).not.toContain('id:')
  })

  it.each([
    [
      '',
      {},
      { range: { from: '', to: undefined }, fromRevision: undefined, wantsInitial: false, wantsPrevious: false },
    ],
    ['?key=a/b', {}, { range: { from: 'a/b', to: 'a/b\0' } }],
    ['?key64=_w', {}, { range: { from: '\xff', to: '\xff\0' } }],
    ['?prefix=a/', {}, { range: { from: 'a/', to: 'a0' } }],
    ['?from=a&to=c&timeout=1s', {}, { range: { from: 'a', to: 'c' }, timeoutMs: 1_000 }],
    ['?revision=7&prev&only=delete', {}, { fromRevision: 7, wantsPrevious: true, only: 'delete' }],
    ['?initial', {}, { wantsInitial: true, fromRevision: undefined }],
    ['', { 'last-event-id': '41' }, { fromRevision: 42 }],
    ['?initial', { 'last-event-id': '41' }, { wantsInitial: false, fromRevision: 42 }],
    ['?revision=7', { 'last-event-id': '41' }, { fromRevision: 42 }],
    ['?revision=70', { 'last-event-id': '41' }, { fromRevision: 70 }],
  ])('%s %o starts at the right revision', async (query, headers, expected) => {
    const { app, node } = await openApp()
    // Makes the watch terminate.
    node.failure = new QuorateError('OVERLOADED', 'For a test.')
    expectInjectedProblem(await app.server.inject({ url: `/v1/watch${query}`, headers }), 429, 'OVERLOADED')
    expect(node.watches[0]!.request).toMatchObject(expected)
  })

  it('rejects invalid parameters', async () => {
    const { app, node } = await openApp()
    const bad = [
      'revision=x',
      'initial&revision=3',
      'key=a&prefix=b',
      'key=a&key64=YQ',
      'only=get',
      'prev=1',
      'limit=1',
    ]
    for (const query of bad) expectInjectedProblem(await app.server.inject(`/v1/watch?${query}`), 400, 'BAD_PARAMETER')
    expectInjectedProblem(await app.server.inject('/v1/watch?key='), 400, 'KEY_REQUIRED')
    for (const id of ['x', '', '-1', '1, 2', '1e3']) {
      const response = await app.server.inject({ url: '/v1/watch', headers: { 'last-event-id': id } })
      expectInjectedProblem(response, 400, 'BAD_REQUEST')
    }
    expect(node.watches).toEqual([])
  })

  it('from a compacted revision fails immediately with 410', async () => {
    const { app, node } = await openApp()
    await compactAt(node, 9)
    const response = await app.server.inject('/v1/watch?revision=3')
    expect(expectInjectedProblem(response, 410, 'COMPACTED')).toMatchObject({
      compactRevision: 9,
      outcome: 'not-applied',
    })
    const failed = await openApp()
    failed.node.failure = new QuorateError('NO_LEADER', 'There is no leader.')
    expectInjectedProblem(await failed.app.server.inject('/v1/watch'), 503, 'NO_LEADER')
  })

  it.each([
    ['compacted', 'event: compacted\ndata: {"compactRevision":9}\n\n'],
    ['lagging', 'event: lagging\ndata: {"revision":9}\n\n'],
    ['shutting down', 'event: progress\nid: 5\ndata: {"revision":1}\n\n'],
  ] as const)('ends with a final event when it is %s', async (how, last) => {
    const { connection, sink } = await scripted()
    sink.onEvents(5, [put('a', 5)])
    if (how === 'compacted') sink.onCompacted(9)
    else if (how === 'lagging') sink.onLagging(9)
    else sink.onFailure(new QuorateError('SHUTTING_DOWN', 'Bye.'))
    await connection.head()
    expect((await connection.streamEnd()).endsWith(`}\n\n${last}`)).toBe(true)
  })

  it('ends with a problem event if the node fails', async () => {
    const { connection, sink } = await scripted('', NDJSON)
    sink.onProgress(1)
    sink.onFailure(new QuorateError('NOT_READY', 'For a test.'))
    await connection.head()
    const last = (await connection.streamEnd()).trimEnd().split('\n').at(-1)!
    expect(JSON.parse(last)).toMatchObject({
      event: 'problem',
      code: 'NOT_READY',
      outcome: 'not-applied',
      retryable: true,
    })
  })

  it('ends with its resume position when the server drains, and releases its connection', async () => {
    const { fixture, connection, sink, state } = await scripted()
    sink.onEvents(5, [put('a', 5)])
    await fixture.app.drain()
    await connection.head()
    expect((await connection.streamEnd()).endsWith('event: progress\nid: 5\ndata: {"revision":1}\n\n')).toBe(true)
    expect(state.isCancelled).toBe(true)
    await fixture.app.server.close()
  })

  it('sends no id after a part of a revision when the server drains', async () => {
    const { fixture, connection, sink } = await scripted()
    sink.onProgress(4)
    sink.onEvents(5, [put('a', 5)], true)
    await fixture.app.drain()
    await connection.head()
    expect((await connection.streamEnd()).match(/^(event|id): .*/gm)).toEqual([
      'event: progress',
      'id: 4',
      'event: put',
    ])
    await fixture.app.server.close()
  })

  it('pauses while the client is not reading, and resumes afterwards', async () => {
    const { connection, sink, state } = await scripted()
    connection.socket.pause()
    const large: NodeWatchEvent = { kind: 'put', entry: entry('a', 2, 'v'.repeat(1_000_000)), previous: undefined }
    let taken = 0
    while (sink.onEvents(2 + taken, [{ ...large }])) {
      taken++
      await new Promise((resolve) => setImmediate(resolve))
    }
    expect(taken).toBeLessThan(40)
    expect(state.resumed).toBe(0)
    connection.socket.resume()
    await eventually(() => state.resumed).toBe(1)
    sink.onLagging(99)
    await connection.head()
    expect(await connection.streamEnd()).toContain('event: lagging')
  })

  it('is encoded once for all watchers', async () => {
    const fixture = await listenApp()
    fixture.node.isWatchScripted = true
    for (let at = 0; at < 5; at++) await watch(fixture)
    await eventually(() => fixture.node.watches.length).toBe(5)
    let encodings = 0
    const counted = {
      ...entry('a', 5),
      get contentType() {
        encodings++
        return ''
      },
    }
    const events: NodeWatchEvent[] = [{ kind: 'put', entry: counted, previous: undefined }, put('b', 5)]
    for (const { sink } of fixture.node.watches) sink.onEvents(5, events)
    expect(encodings).toBe(1)
  })

  it('is limited to one per connection', async () => {
    // Only Node's server runs pipelined requests concurrently, and this header selects it.
    const { fixture, connection, sink } = await scripted('', ['Proxy-Connection: keep-alive'])
    connection.send(`GET /v1/watch HTTP/1.1\r\nHost: localhost:${fixture.port}\r\n\r\n`)
    connection.send(`GET /v1/kv HTTP/1.1\r\nHost: localhost:${fixture.port}\r\nAccept: application/x-ndjson\r\n\r\n`)
    // The node sees this request only after it has processed the earlier ones.
    connection.send(`GET /v1/kv/last HTTP/1.1\r\nHost: localhost:${fixture.port}\r\n\r\n`)
    await eventually(() => fixture.node.reads.at(-1)?.key).toBe('last')
    sink.onLagging(1)
    await connection.head()
    expect(await connection.streamEnd()).toContain('lagging')
    expect([fixture.node.watches.length, fixture.node.lists.length]).toEqual([1, 0])
  })
})

const poll = async (fixture: ListeningApp, query: string): Promise<RawConnection> => {
  const connection = await fixture.connect()
  connection.send(`GET /v1/kv/a?${query} HTTP/1.1\r\nHost: localhost:${fixture.port}\r\n\r\n`)
  return connection
}
const write = (fixture: ListeningApp, payload: string, key = 'a') =>
  fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/${key}`, payload })

describe('the long poll', () => {
  it('responds immediately if the key has already changed after the revision', async () => {
    const fixture = await listenApp()
    await write(fixture, 'one')
    await write(fixture, 'two')
    const response = await (await poll(fixture, 'wait=30s&after=2')).answer()
    expect([response.status, response.body.toString(), response.headers.get('etag')]).toEqual([200, 'two', '"3"'])
    expect(fixture.node.watches).toEqual([])
  })

  it('waits for the next change to this key only', async () => {
    const fixture = await listenApp()
    await write(fixture, 'one')
    for (const query of ['wait=30s&after=2', 'wait=30s']) {
      const connection = await poll(fixture, query)
      const before = fixture.node.watches.length
      await eventually(() => fixture.node.watches.length).toBe(before + 1)
      await write(fixture, 'x', 'b')
      await write(fixture, query)
      const response = await connection.answer()
      expect([response.status, response.body.toString()]).toEqual([200, query])
      expect(response.headers.get('quorate-revision')).toBe(String(fixture.node.revision))
      expect(fixture.node.watches.at(-1)!.isCancelled).toBe(true)
    }
  })

  it('returns 404 for a deletion, even one that preceded the request', async () => {
    const fixture = await listenApp()
    await write(fixture, 'one')
    const connection = await poll(fixture, 'wait=30s&after=2')
    await eventually(() => fixture.node.watches.length).toBe(1)
    await fixture.app.server.inject({ method: 'DELETE', url: '/v1/kv/a' })
    expectProblem(await connection.answer(), 404, 'KEY_NOT_FOUND')
    expectProblem(await (await poll(fixture, 'wait=30s&after=2')).answer(), 404, 'KEY_NOT_FOUND')
  })

  it('does not wait if the client disconnected during the initial read', async () => {
    const fixture = await listenApp({ usesFastPath: false })
    const read = fixture.node.read.bind(fixture.node)
    const reads: (() => void)[] = []
    fixture.node.read = (...parameters) => void reads.push(() => read(...parameters))
    let closed = 0
    fixture.app.server.server.on('connection', (socket) => socket.on('end', () => closed++))
    const connection = await poll(fixture, 'wait=24h')
    await eventually(() => reads.length).toBe(1)
    connection.close()
    await eventually(() => closed).toBe(1)
    reads[0]!()
    await eventually(() => fixture.node.watches.map(({ isCancelled }) => isCancelled)).toEqual([true])
  })

  it('detects a disconnect, and closes a connection on which pipelined responses accumulate', async () => {
    const fixture = await listenApp({ usesFastPath: false })
    await write(fixture, 'x'.repeat(80_000), 'large') // Node.js stops reading when 16 KiB are buffered, or 64 KiB since version 22.
    for (const piled of [1, 2]) {
      const connection = await poll(fixture, 'wait=24h')
      await eventually(() => fixture.node.watches.length).toBe(piled)
      const reads = fixture.node.reads.length
      const request = `GET /v1/kv/large HTTP/1.1\r\nHost: localhost:${fixture.port}\r\n\r\n`
      connection.send(request)
      await eventually(() => fixture.node.reads.length).toBe(reads + 1)
      // Reads complete in order, so the first response is buffered after this one.
      await fixture.node.entry('large')
      if (piled === 1) connection.close()
      else connection.send(request)
      await eventually(() => fixture.node.watches.at(-1)!.isCancelled).toBe(true)
    }
  })

  it('does not leak a timer when it is rejected', async () => {
    const fixture = await listenApp({ usesFastPath: false })
    const timersBefore = process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
    const connection = await poll(fixture, 'wait=24h')
    await eventually(() => fixture.node.watches.length).toBe(1)
    const request = `GET /v1/kv/a?wait=24h HTTP/1.1\r\nHost: localhost:${fixture.port}\r\n\r\n`
    connection.send(request.repeat(20))
    // The node sees this request only after it has processed the earlier ones.
    connection.send(`GET /v1/kv/last HTTP/1.1\r\nHost: localhost:${fixture.port}\r\n\r\n`)
    await eventually(() => fixture.node.reads.at(-1)?.key).toBe('last')
    const timers = process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
    expect(timers - timersBefore).toBeLessThan(15)
    connection.close()
    await eventually(() => fixture.node.watches[0]!.isCancelled).toBe(true)
  })

  it('returns 204 with the last revision seen if nothing changes in time', async () => {
    const fixture = await listenApp()
    await write(fixture, 'one')
    await write(fixture, 'x', 'b')
    const response = await (await poll(fixture, 'wait=20ms&after=2')).answer()
    expect([response.status, response.headers.get('quorate-revision'), response.body.length]).toEqual([204, '3', 0])
    expect(fixture.node.watches[0]!.isCancelled).toBe(true)
  })

  it('ends when the client disconnects or the server shuts down', async () => {
    const fixture = await listenApp()
    const gone = await poll(fixture, 'wait=30s')
    await eventually(() => fixture.node.watches.length).toBe(1)
    gone.close()
    await eventually(() => fixture.node.watches[0]!.isCancelled).toBe(true)
    const drained = await poll(fixture, 'wait=30s')
    await eventually(() => fixture.node.watches.length).toBe(2)
    await fixture.app.drain()
    expect((await drained.answer()).status).toBe(204)
  })

  it('reports compacted history and node failures', async () => {
    const fixture = await listenApp()
    // The compaction must remove a change to the key that follows revision 3.
    for (const value of ['one', 'two']) await write(fixture, value)
    await fixture.app.server.inject({ method: 'DELETE', url: '/v1/kv/a' })
    await compactAt(fixture.node, 9)
    const response = await (await poll(fixture, 'wait=30s&after=3')).answer()
    expect(expectProblem(response, 410, 'COMPACTED')).toMatchObject({ compactRevision: 9 })
    fixture.node.isWatchScripted = true
    const connection = await poll(fixture, 'wait=30s')
    await eventually(() => fixture.node.watches.length).toBe(2)
    fixture.node.watches[1]!.sink.onFailure(new QuorateError('SHUTTING_DOWN', 'Bye.'))
    expectProblem(await connection.answer(), 503, 'SHUTTING_DOWN')
  })
})
