// Host and Origin checks, which keep a web page from reaching a node on its visitor's machine, and behavior during
// shutdown.
import { describe, expect, it } from 'vitest'
import { eventually, expectInjectedProblem, expectProblem, listenApp, openApp } from './harness.ts'

const get = (host: string, headers: Record<string, string> = {}) => ({ url: '/version', headers: { host, ...headers } })

describe('on a loopback listener, Host', () => {
  it('must be localhost, an IP literal or one of the node’s names', async () => {
    const { app } = await openApp({ allowedHosts: ['Store.example'] })
    const good = [
      'localhost',
      'LOCALHOST:7700',
      '127.0.0.1:7700',
      '10.1.2.3',
      '[::1]:7700',
      '[::1]',
      'store.example:80',
    ]
    for (const host of good) expect((await app.server.inject(get(host))).statusCode).toBe(200)
    for (const host of [
      'evil.example',
      'evil.example:7700',
      'localhost.evil.example',
      '127.0.0.1.evil.example',
      '0x7f.1',
      'intranet',
    ])
      expectInjectedProblem(await app.server.inject(get(host)), 403, 'FORBIDDEN')
  })

  it('is rejected if malformed', async () => {
    const { app } = await openApp()
    for (const host of [
      'a b',
      'localhost:x',
      'localhost:',
      'localhost:123456',
      'a@localhost',
      'localhost, localhost',
      '[::1',
    ])
      expectInjectedProblem(await app.server.inject(get(host)), 400, 'MALFORMED_HTTP')
  })

  it('is checked on every path, including unknown paths', async () => {
    const { app, node } = await openApp()
    const headers = { host: 'evil.example' }
    for (const url of ['/', '/v1/kv/a', '/v1/status', '/livez', '/nothing'])
      for (const method of ['GET', 'PUT', 'OPTIONS'] as const)
        expectInjectedProblem(await app.server.inject({ method, url, headers }), 403, 'FORBIDDEN')
    expect(node.writes).toEqual([])
  })
})

describe('on other listeners, Host', () => {
  it('may be any name', async () => {
    const { app } = await openApp({ isLoopback: false })
    expect((await app.server.inject(get('kv.internal:7700'))).statusCode).toBe(200)
  })

  it('must be a name that nobody can register if the node advertises a loopback address', async () => {
    const { app } = await openApp({ isLoopback: false, advertisesLoopback: true })
    for (const host of ['127.0.0.1', 'n1:7700', 'n1.shop_default', 'host.docker.INTERNAL', 'kv.localhost'])
      expect((await app.server.inject(get(host))).statusCode, host).toBe(200)
    for (const host of ['evil.example', 'n1.internal.example', 'a_b.example', 'evil.example.', 'a.b_c.example'])
      expectInjectedProblem(await app.server.inject(get(host)), 403, 'FORBIDDEN')
  })
})

describe('Origin', () => {
  it('must be the node’s own', async () => {
    const { app, node } = await openApp({ allowedHosts: ['store.example'] })
    for (const host of ['localhost:7700', '127.0.0.1:7700', '[::1]:7700', 'store.example'])
      expect((await app.server.inject(get(host, { origin: `http://${host}` }))).statusCode).toBe(200)
    const bad = [
      'http://evil.example',
      'null',
      '',
      'http://localhost:3000',
      'https://localhost:7700',
      'http://localhost',
    ]
    for (const origin of [...bad, 'http://localhost:7700/', 'http://localhost:7700, http://localhost:7700'])
      for (const method of ['GET', 'PUT', 'OPTIONS'] as const) {
        const headers = { host: 'localhost:7700', origin }
        expectInjectedProblem(await app.server.inject({ method, url: '/v1/kv/a', headers }), 403, 'FORBIDDEN')
      }
    expect(node.writes).toEqual([])
  })

  it('that only matches a foreign Host is rejected on any listener', async () => {
    const { app } = await openApp({ isLoopback: false })
    for (const scheme of ['http', 'https']) {
      const response = await app.server.inject(get('evil.example', { origin: `${scheme}://evil.example` }))
      expectInjectedProblem(response, 403, 'FORBIDDEN')
    }
  })

  it('is accepted behind a TLS-terminating proxy, but only for the advertised name', async () => {
    const { app } = await openApp({ isLoopback: false, allowedHosts: ['kv.example', 'localhost', '10.0.0.1', '[::1]'] })
    const status = async (host: string, origin: string): Promise<number> =>
      (await app.server.inject(get(host, { origin }))).statusCode
    for (const host of ['kv.example', 'KV.example', 'kv.example:443'])
      expect(await status(host, 'https://kv.example')).toBe(200)
    expect(await status('kv.example:8443', 'https://kv.example:8443')).toBe(200)
    expect(await status('kv.example:80', 'http://kv.example')).toBe(200)
    expect(await status('kv.example:443', 'http://kv.example')).toBe(403)
    expect(await status('kv.example:7700', 'https://kv.example')).toBe(403)
    for (const host of ['localhost', '10.0.0.1', '[::1]', 'other.example'])
      expect(await status(host, `https://${host}`)).toBe(403)
  })
})

describe('a page from an allowed origin', () => {
  const ORIGIN = 'https://app.example'
  const page = { host: 'localhost:7700', origin: ORIGIN }

  it('can read every response, including errors', async () => {
    const { app } = await openApp({ allowedOrigins: [ORIGIN] })
    for (const [method, url, status] of [
      ['PUT', '/v1/kv/a', 201],
      ['GET', '/v1/kv/a', 200],
      ['GET', '/v1/kv', 200],
      ['GET', '/v1/kv/b', 404],
      ['GET', '/v1/kv/a?nonsense', 400],
      ['PUT', '/v1/status', 405],
    ] as const) {
      const response = await app.server.inject({ method, url, headers: page })
      expect([response.statusCode, response.headers['access-control-allow-origin']]).toEqual([status, ORIGIN])
      expect(response.headers).toMatchObject({ 'access-control-expose-headers': '*', vary: 'Origin' })
      expect(response.headers['quorate-node']).toBe('n1')
    }
  })

  it('passes the preflight for a write', async () => {
    const { app, node } = await openApp({ allowedOrigins: [ORIGIN] })
    const headers = { ...page, 'access-control-request-method': 'PUT', 'access-control-request-headers': 'if-match' }
    const asked = await app.server.inject({ method: 'OPTIONS', url: '/v1/kv/a', headers })
    expect(asked.statusCode).toBe(204)
    expect(asked.headers).toMatchObject({
      'access-control-allow-origin': ORIGIN,
      'access-control-allow-methods': 'GET, HEAD, PUT, POST, DELETE, OPTIONS',
      'access-control-allow-headers': '*, Authorization',
    })
    expect(node.writes).toEqual([])
  })

  it('can use custom headers and streams', async () => {
    const { connect } = await listenApp({ allowedOrigins: [ORIGIN] })
    const connection = await connect()
    const ask = (target: string): void =>
      connection.send(`GET ${target} HTTP/1.1\r\nHost: localhost\r\nOrigin: ${ORIGIN}\r\n\r\n`)
    for (const target of ['/v1/kv/a', '/v1/status', '/v1/watch']) {
      ask(target)
      const { headers } = target === '/v1/watch' ? await connection.head() : await connection.answer()
      expect(headers.get('access-control-allow-origin')).toBe(ORIGIN)
    }
  })

  it('does not open the node to other origins or a foreign Host', async () => {
    const { app, node } = await openApp({ allowedOrigins: [ORIGIN] })
    for (const origin of [
      'http://app.example',
      'https://app.example:444',
      'https://x.app.example',
      'null',
      `${ORIGIN}, ${ORIGIN}`,
    ]) {
      const response = await app.server.inject({ method: 'PUT', url: '/v1/kv/a', headers: { ...page, origin } })
      expectInjectedProblem(response, 403, 'FORBIDDEN')
      expect(response.headers).not.toHaveProperty('access-control-allow-origin')
    }
    const rebound = await app.server.inject({
      method: 'PUT',
      url: '/v1/kv/a',
      headers: { ...page, host: 'app.example' },
    })
    expectInjectedProblem(rebound, 403, 'FORBIDDEN')
    expect(node.writes).toEqual([])
  })
})

describe('a draining server', () => {
  it('rejects new requests, completes those in progress and closes their connections', async () => {
    const { app, node, connect, port } = await listenApp()
    node.isHolding = true
    const underway = await connect()
    underway.send(`PUT /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\nContent-Length: 1\r\n\r\nx`)
    const uploading = await connect()
    uploading.send(`PUT /v1/kv/b HTTP/1.1\r\nHost: localhost:${port}\r\nContent-Length: 2\r\n\r\nx`)
    const idle = await connect()
    idle.send(`GET /version HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
    await idle.answer()
    await eventually(() => node.held).toBe(1)

    await app.drain()
    idle.send(`GET /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
    const rejected = await idle.answer()
    const document = expectProblem(rejected, 503, 'SHUTTING_DOWN')
    expect(document).toMatchObject({ outcome: 'not-applied', retryable: true, retryAfterMs: 1_000 })
    expect(rejected.headers.get('retry-after')).toBe('1')
    expect(rejected.headers.get('connection')).toBe('close')
    await idle.closed()

    uploading.send('y')
    await eventually(() => node.held).toBe(2)
    node.release()
    for (const connection of [underway, uploading]) {
      const response = await connection.answer()
      expect([response.status, response.headers.get('connection')]).toEqual([201, 'close'])
      await connection.closed()
    }
  })

  it('still serves health checks, and reports that it is not ready', async () => {
    const { app } = await openApp()
    await app.drain()
    expect((await app.server.inject('/livez')).statusCode).toBe(200)
    const ready = await app.server.inject('/readyz')
    expect([ready.statusCode, ready.json()]).toEqual([503, { ok: false, checks: { http: 'shutting down' } }])
    expectInjectedProblem(await app.server.inject('/v1/status'), 503, 'SHUTTING_DOWN')
    expectInjectedProblem(await app.server.inject('/nothing'), 503, 'SHUTTING_DOWN')
  })

  it('completes requests in progress before it closes', async () => {
    const { app, node, connect, port } = await listenApp()
    node.isHolding = true
    const underway = await connect()
    underway.send(`GET /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
    await eventually(() => node.held).toBe(1)
    await app.drain()
    const closed = app.server.close()
    node.release()
    expectProblem(await underway.answer(), 404, 'KEY_NOT_FOUND')
    await closed
    await expect(connect()).rejects.toThrow('ECONNREFUSED')
  })
})

it('a node without a store ID does not serve a request for a store that has one', async () => {
  const { app, node } = await openApp()
  node.nodeInfo = () => ({ ...node.real.nodeInfo(), store: 'main' })
  const put = (store) =>
    app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'v', headers: { 'quorate-store': store } })
  expectInjectedProblem(await put('main 1'), 503, 'NOT_READY')
  expect((await put('main')).statusCode).toBe(201)
})
