// The fast path sends exactly the same responses as Node's server, and no bytes are lost when a connection is handed
// over.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BATCH_MEDIA_TYPE, encodeBatchRequest, type BatchItem } from '../../../src/api/codec/batch-codec.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { BUDGET_LIMITS } from '../../../src/server/budget/limits.ts'
import { MemoryBudget, Reservation } from '../../../src/server/budget/memory-budget.ts'
import { parseRequestHead } from '../../../src/server/http/ingress/request-head.ts'
import { connectionsOf, eventually, expectProblem, listenApp, type ListeningApp } from './harness.ts'

const HOST = 'Host: localhost\r\n'

const get = (key: string, headers = HOST): string => `GET /v1/kv/${key} HTTP/1.1\r\n${headers}\r\n`
const put = (key: string, value: string, headers = HOST): string =>
  `PUT /v1/kv/${key} HTTP/1.1\r\n${headers}Content-Length: ${value.length}\r\n\r\n${value}`

/** A string with one character per byte. */
const batchOf = (...items: BatchItem[]): string => Buffer.from(encodeBatchRequest(items)).toString('latin1')
const batchPut: BatchItem = {
  op: 'put',
  key: 'a',
  value: Buffer.from([0, 127, 128, 255]),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: true,
}
const batchRead: BatchItem = {
  op: 'read',
  key: 'a',
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
}
const BATCH = batchOf(batchPut, batchRead)
const batch = (body: string, query = '', headers = HOST, type: string = BATCH_MEDIA_TYPE): string =>
  `POST /v1/batch${query} HTTP/1.1\r\n${headers}Content-Type: ${type}\r\nContent-Length: ${body.length}\r\n\r\n${body}`

interface FastPathApp extends ListeningApp {
  /** Requests that were handled by Node's server. */
  readonly byNode: () => number
}

async function fastPathApp(options: Parameters<typeof listenApp>[0] = {}): Promise<FastPathApp> {
  const fixture = await listenApp(options)
  let count = 0
  fixture.app.server.server.on('request', () => count++)
  return { ...fixture, byNode: () => count }
}

describe('a fast-path response', () => {
  it.each([
    ['of a PUT that creates', [put('a', 'x')]],
    ['of a PUT that replaces', [put('a', 'x'), put('a', 'y')]],
    ['of an empty value', [put('a', ''), get('a')]],
    ['of a value with a type', [put('a', '{}', `${HOST}Content-Type: application/json\r\n`), get('a')]],
    [
      'of a form, which curl says of anything',
      [put('a', 'x', `${HOST}Content-Type: application/x-www-form-urlencoded\r\n`), get('a')],
    ],
    ['of a value that is too large for one write', [put('a', 'v'.repeat(40_000)), get('a')]],
    ['of a GET of nothing', [get('nothing')]],
    ['of a DELETE', [put('a', 'x'), `DELETE /v1/kv/a HTTP/1.1\r\n${HOST}\r\n`]],
    ['of a DELETE of nothing', [`DELETE /v1/kv/a HTTP/1.1\r\n${HOST}\r\n`]],
    ['of a key of slashes and dots', [put('../a//b/.', 'x'), get('../a//b/.')]],
    ['of a key that is too long', [get('k'.repeat(4_097))]],
    ['of a query', [put('a?ttl=1h&prev', 'x'), put('b', 'y'), get('b?consistency=linearizable'), get('a?prev')]],
    ['of an escaped key', [put('%61%ff', 'x'), get('a%FF'), get('%zz'), get('a#b')]],
    [
      'of conditions',
      [put('a', 'x', `${HOST}If-Match: *\r\n`), put('a', 'x'), get('a', `${HOST}If-None-Match: *\r\n`)],
    ],
    ['of proxy headers', [get('a', `${HOST}X-Forwarded-For: 10.0.0.1\r\nX-Request-Id: 7\r\n`)]],
    ['of an idempotency key', Array.from({ length: 2 }, () => put('a', 'x', `${HOST}Idempotency-Key: 1\r\n`))],
    ['of a counter', [`POST /v1/kv/a?add=2 HTTP/1.1\r\n${HOST}\r\n`]],
    ['of a past revision', [put('a', 'x'), put('a', 'y'), get('a?revision=2')]],
    ['of a long poll that expires', [get('a?wait=1ms'), get('a')]],
    [
      'of another origin or host',
      [get('a', `${HOST}Origin: http://other.example\r\n`), get('a', 'Host: other.example\r\n')],
    ],
    ['of a content encoding', [put('a', 'x', `${HOST}Content-Encoding: gzip\r\n`)]],
    ['of a large value', [put('a', 'v'.repeat(1_000_000)), get('a'), get('b')]],
    ['of a value that is too large', [put('a', 'v'.repeat(3_000_000)), get('a')]],
    [
      'of other reads',
      [
        '/version',
        '/v1/kv?keysOnly',
        '/v1/kv?countOnly',
        '/v1/locks/a',
        '/v1/leases',
        '/v1/txn',
        '/v1/%zz',
        '/v1/',
      ].map((path) => `GET ${path} HTTP/1.1\r\n${HOST}\r\n`),
    ],
    ['of a last request', [get('a', `${HOST}Connection: close\r\n`)]],
    ['of a batch of another type', [batch(BATCH, '', HOST, 'application/json')]],
    ['of a batch with another query or method', [batch(BATCH, '?wait=1s'), `GET /v1/batch HTTP/1.1\r\n${HOST}\r\n`]],
    ['of a batch', [batch(BATCH), batch(BATCH, '?timeout=4750ms'), get('a')]],
    ['of a batch without a body', [batch('')]],
    ['of a batch that cannot be read', [batch('nonsense')]],
    ['of a batch that has no time', [batch(BATCH, '?timeout=0ms')]],
    ['of a batch that has too much time', [batch(BATCH, '?timeout=9999999ms')]],
    ['of a batch that asks for too many values', [batch(batchOf(...Array.from({ length: 1_000 }, () => batchPut)))]],
  ])('%s is identical to that of Node’s server', async (_what, requests) => {
    const fast = await fastPathApp()
    const node = await fastPathApp({ usesFastPath: false })
    const onFastPath = await fast.connect()
    const onNode = await node.connect()
    for (const request of requests) {
      onFastPath.send(request)
      onNode.send(request)
      const [found, expected] = [await onFastPath.answer(), await onNode.answer()]
      const headers = (response: typeof found): string[] =>
        [...response.headers].filter(([name]) => name !== 'date').map(([name, value]) => `${name}: ${value}`)
      expect([found.status, headers(found), found.body]).toEqual([expected.status, headers(expected), expected.body])
      expect(found.headers.get('date')).toMatch(/GMT$/)
    }
    expect([fast.byNode(), node.byNode()]).toEqual([0, requests.length])
  })

  it.each([true, false])('is not split by a stored content type (fast path: %s)', async (usesFastPath) => {
    const { connect } = await fastPathApp({ usesFastPath })
    const connection = await connect()
    connection.send(batch(batchOf({ ...batchPut, contentType: 'text/plain\r\nX-Injected: 1' })))
    await connection.answer()
    connection.send(get('a'))
    const { status, headers } = await connection.answer()
    expect([status, headers.get('content-type')]).toEqual([200, 'application/octet-stream'])
    expect(headers.has('x-injected')).toBe(false)
  })

  it('of unknown length is sent in chunks', async () => {
    const { connect, byNode } = await fastPathApp()
    const connection = await connect()
    const value = 'v'.repeat(1_000_000)
    connection.send(put('a', value))
    await connection.answer()
    connection.send(put('a?prev', 'x'))
    expect((await connection.head()).headers.get('transfer-encoding')).toBe('chunked')
    expect(JSON.parse(await connection.streamEnd()).prev.value).toBe(value)
    connection.send(get('a'))
    expect((await connection.answer()).body.toString()).toBe('x')
    expect(byNode()).toBe(0)
  })

  it('is a problem document for any error from the node', async () => {
    const { connect, node, byNode } = await fastPathApp()
    const connection = await connect()
    node.failure = new QuorateError('NO_LEADER', 'Nobody leads.')
    for (const request of [get('a'), put('a', 'x')]) {
      connection.send(request)
      const response = await connection.answer()
      expect([response.status, response.headers.get('retry-after')]).toEqual([503, '1'])
      expect(JSON.parse(response.body.toString())).toMatchObject({ code: 'NO_LEADER', outcome: 'not-applied' })
    }
    expect(byNode()).toBe(0)
  })
})

describe('Node’s server takes over', () => {
  it.each([
    ['no host', get('a', ''), 400],
    ['two hosts', get('a', HOST + HOST), 400],
    ['two lengths', `PUT /v1/kv/a HTTP/1.1\r\n${HOST}Content-Length: 1\r\nContent-Length: 2\r\n\r\nx`, 400],
    ['a length that is no number', `PUT /v1/kv/a HTTP/1.1\r\n${HOST}Content-Length: +1\r\n\r\nx`, 400],
    ['a length and chunks', put('a', 'x', `${HOST}Transfer-Encoding: chunked\r\n`), 400],
    ['a folded header', get('a', `${HOST}Accept: a\r\n b\r\n`), 400],
    ['a bare line feed', 'GET /v1/kv/a HTTP/1.1\nHost: localhost\r\n\r\n', 400],
    ['a header without a name', get('a', `${HOST}: x\r\n`), 400],
    ['a space before the colon', get('a', 'Host : localhost\r\n'), 400],
    ['an expectation', put('a', 'x', `${HOST}Expect: 100-continue\r\n`), 100],
    ['an upgrade', get('a', `${HOST}Upgrade: h2c\r\n`), 404],
    ['a GET with a body', `${get('a', `${HOST}Content-Length: 1\r\n`)}x`, 404],
    ['another method', `OPTIONS /v1/kv/a HTTP/1.1\r\n${HOST}\r\n`, 204],
    ['another path', `GET /livez HTTP/1.1\r\n${HOST}\r\n`, 200],
  ])('for %s', async (_what, request, status) => {
    const { connect, byNode } = await fastPathApp()
    const connection = await connect()
    // Send a fast-path request first, so that the connection is handed over.
    connection.send(get('nothing'))
    expect((await connection.answer()).status).toBe(404)
    expect(byNode()).toBe(0)
    connection.send(request)
    expect((await connection.answer()).status).toBe(status)
    expect(parseRequestHead(Buffer.from(request, 'latin1'), undefined)).toBeUndefined()
  })

  it('for headers that arrive in pieces, wherever they are split', async () => {
    const { connect } = await fastPathApp()
    const request = get('nothing')
    for (let at = 1; at < request.length; at += 7) {
      const connection = await connect()
      connection.send(request.slice(0, at))
      await new Promise((resolve) => setImmediate(resolve))
      connection.send(request.slice(at))
      expect((await connection.answer()).status).toBe(404)
      connection.close()
    }
  })
})

describe('a fast-path connection', () => {
  it('reads a body that arrives after its headers, within the memory budget', async () => {
    const budget = new MemoryBudget()
    const { connect, byNode } = await fastPathApp({ budget })
    const connection = await connect()
    const request = put('a', 'value')
    connection.send(request.slice(0, -3))
    await eventually(() => budget.usedBytes).toBe(10)
    connection.send(request.slice(-3) + get('a'))
    expect((await connection.answer()).status).toBe(201)
    expect((await connection.answer()).body.toString()).toBe('value')
    await eventually(() => budget.usedBytes).toBe(0)
    expect(byNode()).toBe(0)
  })

  it('does not complete an upload until the memory budget has room for it', async () => {
    const budget = new MemoryBudget()
    const other = new Reservation(budget, { disconnect: () => {} })
    other.charge(BUDGET_LIMITS.bytesMax)
    const { connect, node, byNode } = await fastPathApp({ budget })
    const connection = await connect()
    connection.send(put('a', 'v'.repeat(200_000)))
    await eventually(() => budget.waitingCount).toBe(1)
    expect(node.writes).toEqual([])
    other.close()
    expect((await connection.answer()).status).toBe(201)
    await eventually(() => budget.usedBytes).toBe(0)
    expect(byNode()).toBe(0)
  })

  it.each(['end', 'destroy'] as const)('releases the memory of an upload that is cut short by %s', async (how) => {
    const budget = new MemoryBudget()
    const { connect, node } = await fastPathApp({ budget })
    const connection = await connect()
    connection.send(put('a', 'value').slice(0, -3))
    await eventually(() => budget.usedBytes).toBe(10)
    connection.socket[how]()
    await eventually(() => budget.usedBytes).toBe(0)
    expect(node.writes).toEqual([])
  })

  it('discards the body of a rejected request, even if it looks like a request', async () => {
    const { connect, node, byNode } = await fastPathApp()
    const connection = await connect()
    const body = put('b', 'x')
    connection.send(put('a?unknown', body).slice(0, -body.length))
    expectProblem(await connection.answer(), 400, 'BAD_PARAMETER')
    connection.send(body + get('b'))
    expect((await connection.answer()).status).toBe(404)
    expect([byNode(), node.writes]).toEqual([0, []])
  })

  it.each([
    ['nothing', ''],
    ['another request', get('b')],
  ])('cancels a long poll when its client sends %s and disconnects', async (_what, more) => {
    const { connect, node, byNode } = await fastPathApp()
    const connection = await connect()
    connection.send(get('a?wait=1h'))
    await eventually(() => node.watches.length).toBe(1)
    connection.send(more)
    connection.socket.end()
    await eventually(() => node.watches[0].isCancelled).toBe(true)
    expect(byNode()).toBe(0)
  })

  it('cancels a long poll whose client disconnected during the initial read', async () => {
    const { connect, node } = await fastPathApp()
    const connection = await connect()
    node.isHolding = true
    connection.send(get('a?wait=1h'))
    await eventually(() => node.held).toBe(1)
    connection.close()
    node.release()
    await eventually(() => node.watches.map(({ isCancelled }) => isCancelled)).toEqual([true])
  })

  it.each([true, false])('sends no second response to a rejected upload (fast path: %s)', async (usesFastPath) => {
    const { connect } = await fastPathApp({ usesFastPath })
    const connection = await connect()
    connection.send(`PUT /v1/kv/a HTTP/1.1\r\n${HOST}Content-Length: 5000000\r\n\r\nx`)
    expectProblem(await connection.answer(), 413, 'VALUE_TOO_LARGE')
    connection.socket.end()
    expect((await connection.closed()).toString()).toBe('')
  })

  it('closes after its last response, even if the client keeps sending', async () => {
    const fixture = await fastPathApp()
    fixture.app.server.server.requestTimeout = 500
    const connection = await fixture.connect()
    connection.socket.allowHalfOpen = true
    connection.send(get('a', `${HOST}Connection: close\r\n`))
    await connection.answer()
    const sending = setInterval(() => connection.send('x'), 10)
    onTestFinished(() => clearInterval(sending))
    await connectionsOf(fixture).toBe(0)
  })

  it('cannot switch to HTTP/2 after a request', async () => {
    const connectHttp2 = vi.fn()
    const { connect } = await fastPathApp({ protocolHandler: () => ({ connect: connectHttp2, respond: vi.fn() }) })
    const connection = await connect()
    connection.send(get('a'))
    await connection.answer()
    connection.send('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    await connection.closed()
    expect(connectHttp2).not.toHaveBeenCalled()
  })

  it('responds to a write before it rejects a malformed request that follows it', async () => {
    const { connect, node } = await fastPathApp()
    const connection = await connect()
    node.isHolding = true
    connection.send(put('a', 'x'))
    await eventually(() => node.held).toBe(1)
    connection.send('nonsense\r\n\r\n')
    node.release()
    expect((await connection.answer()).status).toBe(201)
    expectProblem(await connection.answer(), 400, 'MALFORMED_HTTP')
  })

  it('responds to pipelined requests in order', async () => {
    const { connect, node } = await fastPathApp()
    const connection = await connect()
    node.isHolding = true
    connection.send(put('a', 'x'))
    await eventually(() => node.held).toBe(1)
    connection.send(`${get('a')}${put('a', 'y')}`)
    node.release()
    expect((await connection.answer()).status).toBe(201)
    expect((await connection.answer()).headers.get('content-length')).toBe('1')
    expect((await connection.answer()).status).toBe(200)
    expect(Buffer.from((await node.entry('a'))!.value).toString()).toBe('y')
  })

  it('sends the pending response after the client half-closes', async () => {
    const { connect, node } = await fastPathApp()
    const connection = await connect()
    node.isHolding = true
    connection.send(put('a', 'x'))
    await eventually(() => node.held).toBe(1)
    connection.socket.end()
    node.release()
    expect((await connection.answer()).status).toBe(201)
    await connection.closed()
  })

  it('is cleaned up when its client disconnects', async () => {
    const { connect, node } = await fastPathApp()
    const gone = await connect()
    node.isHolding = true
    gone.send(put('a', 'x'))
    await eventually(() => node.held).toBe(1)
    gone.close()
    await new Promise((resolve) => gone.socket.once('close', resolve))
    node.release()
    await eventually(() => node.results).toHaveLength(1)
    const connection = await connect()
    connection.send(get('a'))
    expect((await connection.answer()).body.toString()).toBe('x')
  })

  it('does not respond to a second request until the client has read the first response', async () => {
    const { connect } = await fastPathApp()
    const connection = await connect()
    const value = 'v'.repeat(1_000_000)
    connection.send(put('a', value))
    expect((await connection.answer()).status).toBe(201)
    connection.socket.pause()
    for (let count = 0; count < 20; count++) connection.send(get('a'))
    connection.socket.resume()
    for (let count = 0; count < 20; count++) expect((await connection.answer()).body.length).toBe(value.length)
  })

  it('rejects new requests during shutdown, and closes', async () => {
    const { connect, app } = await fastPathApp()
    const connection = await connect()
    connection.send(get('a'))
    await connection.answer()
    await app.drain()
    connection.send(get('a'))
    const response = await connection.answer()
    expect([response.status, response.headers.get('connection')]).toEqual([503, 'close'])
    await connection.closed()
  })

  it('does not block shutdown: it closes soon if idle, and otherwise after its response', async () => {
    const { connect, app, node } = await fastPathApp()
    const idle = await connect()
    idle.send(get('a'))
    await idle.answer()
    const busy = await connect()
    node.isHolding = true
    busy.send(put('a', 'x'))
    await eventually(() => node.held).toBe(1)
    const closing = app.server.close()
    await idle.closed()
    node.release()
    expect((await busy.answer()).headers.get('connection')).toBe('close')
    await busy.closed()
    await closing
  })

  it('that sends nothing gets the same timeout error as on Node’s server, and closes', async () => {
    const { app, connect } = await fastPathApp()
    app.server.server.headersTimeout = 100
    const silent = await connect()
    expectProblem(await silent.answer(), 408, 'REQUEST_TIMEOUT')
    await silent.closed()
  })

  it('ignores requests that arrive after the final response', async () => {
    const { app, connect, node } = await fastPathApp()
    const connection = await connect()
    node.isHolding = true
    connection.send(put('a', 'x'))
    await eventually(() => node.held).toBe(1)
    connection.send(put('b', 'x'))
    const closing = app.server.close()
    await eventually(() => app.server.server.listening).toBe(false)
    node.release()
    expect((await connection.answer()).headers.get('connection')).toBe('close')
    connection.send(put('c', 'x'))
    await connection.closed()
    await closing
    expect(await node.keys()).toEqual(['a'])
  })

  it('is not used when requests are logged', async () => {
    const { connect, logged } = await fastPathApp({ level: 'debug' } as object)
    const connection = await connect()
    connection.send(get('a'))
    await connection.answer()
    await eventually(() => logged.length).toBe(1)
  })
})
