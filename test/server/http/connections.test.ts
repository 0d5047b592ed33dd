// Client connections: the connection limit and shutdown. Each test runs on both the fast path and Node's server.
import type { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { describe, expect, it } from 'vitest'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'
import { RawConnection } from '../../support/raw-http.ts'
import { connectionsOf, eventually, expectProblem, listenApp, VIA_NODE, type ListeningApp } from './harness.ts'

const WAYS = [
  ['the fast path', 'Host: localhost\r\n'],
  ['Node’s server', `Host: localhost\r\n${VIA_NODE}`],
] as const

const get = (key: string, headers: string): string => `GET /v1/kv/${key} HTTP/1.1\r\n${headers}\r\n`
const put = (key: string, headers: string): string =>
  `PUT /v1/kv/${key} HTTP/1.1\r\n${headers}Content-Length: 1\r\n\r\nx`
async function ask(connection: RawConnection, headers: string): Promise<void> {
  connection.send(get('a', headers))
  expect((await connection.answer()).status).toBe(404)
}

const watch = 'GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n'

/** Each response is larger than the socket buffers on both sides. */
const LARGE = Buffer.alloc(16 * 1_048_576, 'v')

/** Opens a client that requests a lot of data and reads none of it. */
async function stalledClient({ node, connect }: ListeningApp, headers: string): Promise<RawConnection> {
  // The value exceeds the store's limit, so that it does not fit into the socket buffers.
  const entry = {
    key: 'large',
    value: LARGE,
    contentType: '',
    createRevision: 2,
    modRevision: 2,
    version: 1,
    lease: '',
  }
  const read = node.read.bind(node)
  node.read = (key, options, done) =>
    read(key, options, (result) => done(key === 'large' ? Object.assign({}, result, { entry }) : result))
  const connection = await connect()
  connection.socket.pause()
  connection.send(get('large', headers))
  return connection
}

const hasClosed = (socket: Socket): Promise<unknown> => new Promise((resolve) => socket.once('close', resolve))

describe.each(WAYS)('too many connections on %s', (_way, headers) => {
  it('cause the longest-idle connections to be closed', async () => {
    const { connect } = await listenApp({ connectionsMax: () => 3 })
    const clients = [await connect(), await connect(), await connect()] as const
    for (const client of clients) await ask(client, headers)
    await ask(clients[0], headers)
    await ask(await connect(), headers)
    await clients[1].closed()
    await ask(await connect(), headers)
    await clients[2].closed()
    await ask(clients[0], headers)
  })

  it('are rejected if none is idle, and accepted again each time one closes', async () => {
    const { connect, node } = await listenApp({ connectionsMax: () => 2 })
    const watching = await connect()
    watching.send(watch)
    await watching.head()
    for (const round of [1, 2, 3]) {
      node.isHolding = true
      const busy = await connect()
      busy.send(put('a', headers))
      await eventually(() => node.held).toBe(1)
      const rejected = await connect()
      const document = expectProblem(await rejected.answer(), 429, 'OVERLOADED')
      expect([document.outcome, document.retryable]).toEqual(['not-applied', true])
      await rejected.closed()
      node.release()
      expect((await busy.answer()).status).toBe(round === 1 ? 201 : 200)
    }
    expect(await watching.streamed('event: put')).toContain('"key":"a"')
  })
})

describe('the connection limit', () => {
  it('when lowered, closes idle connections and then the oldest streams, and can be raised again', async () => {
    let connectionsMax = 8
    const { app, connect, logged } = await listenApp({ connectionsMax: () => connectionsMax })
    const idle = [await connect(), await connect(), await connect()]
    const watching: RawConnection[] = []
    for (let count = 1; count <= 4; count++) {
      const connection = await connect()
      connection.send(watch)
      await connection.head()
      watching.push(connection)
    }
    connectionsMax = 2
    for (const connection of idle) await connection.closed()
    for (const connection of watching.slice(0, 2)) {
      expect(await connection.streamEnd()).toContain('progress')
      await connection.closed()
    }
    await app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'x' })
    for (const connection of watching.slice(2)) expect(await connection.streamed('event: put')).toContain('"key":"a"')
    expect(logged.filter((line) => String(line['msg']).includes('client connection limit'))).toHaveLength(1)
    connectionsMax = 8
    await expect
      .poll(async () => {
        const connection = await connect()
        connection.send(get('a', WAYS[0][1]))
        return (await connection.answer()).status
      })
      .toBe(200)
  })

  it('also bounds pending rejections: excess connections are closed without a response', async () => {
    const { port } = await listenApp({ connectionsMax: () => 0 })
    const open = (): Promise<RawConnection> => RawConnection.open(port)
    const count = HTTP_LIMITS.rejectionsMax + 8
    // With TLS, they are closed before the handshake.
    const opened = await Promise.allSettled(Array.from({ length: count }, open))
    const clients = opened.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
    const told = (await Promise.all(clients.map((client) => client.closed()))).filter((bytes) => bytes.length > 0)
    expect(told.length).toBeGreaterThan(0)
    for (const client of clients) client.close()
    await expect.poll(async () => (await (await open()).closed()).length).toBeGreaterThan(0)
  })
})

describe.each(WAYS)('a client on %s', (_way, headers) => {
  it('that does not read is disconnected after a timeout', async () => {
    const fixture = await listenApp()
    fixture.app.server.server.keepAliveTimeout = 200
    fixture.app.server.server.timeout = 200
    const writer = await fixture.connect()
    writer.send(put('a', headers))
    await writer.answer()
    const stalled = await stalledClient(fixture, headers)
    await connectionsOf(fixture).toBe(0)
    const closed = hasClosed(stalled.socket)
    stalled.socket.resume()
    await closed
    expect(stalled.socket.bytesRead).toBeLessThan(LARGE.length)
  })

  it('that does not read cannot block shutdown, and requests in progress complete', async () => {
    const fixture = await listenApp()
    const { app, node, connect } = fixture
    const writer = await connect()
    writer.send(put('a', headers))
    await writer.answer()
    const stalled = await stalledClient(fixture, headers)
    await eventually(() => node.reads.length).toBeGreaterThan(0)
    node.isHolding = true
    writer.send(put('b', headers))
    await eventually(() => node.held).toBe(1)
    await app.drain()
    await connectionsOf(fixture).toBe(1)
    const closing = app.server.close()
    node.release()
    const response = await writer.answer()
    expect([response.status, response.headers.get('connection')]).toEqual([201, 'close'])
    await closing
    stalled.close()
  })

  it('that sends a request during shutdown receives an error', async () => {
    const { app, connect } = await listenApp()
    const connection = await connect()
    connection.send(get('a', headers))
    await connection.answer()
    await app.drain()
    const closing = app.server.close()
    connection.send(get('a', headers))
    const response = await connection.answer()
    expectProblem(response, 503, 'SHUTTING_DOWN')
    expect(response.headers.get('connection')).toBe('close')
    await connection.closed()
    await closing
  })
})

describe('the address localhost', () => {
  const hasIpv6 = Object.values(networkInterfaces()).some((addresses) =>
    addresses?.some(({ address }) => address === '::1'),
  )

  it('binds 127.0.0.1 and ::1, which share the limits and both close with the server', async (context) => {
    context.skip(!hasIpv6, 'needs the address ::1')
    const { app, port } = await listenApp({}, 'localhost')
    const surplus = Array.from({ length: 101 }, (_, at) => `X-${at}: 1\r\n`).join('')
    const clients: RawConnection[] = []
    for (const host of ['127.0.0.1', '::1']) {
      const client = await RawConnection.open(port, host)
      await ask(client, WAYS[0][1])
      clients.push(client)
      const rejected = await RawConnection.open(port, host)
      rejected.send(get('a', `Host: localhost\r\n${surplus}`))
      expectProblem(await rejected.answer(), 431, 'HEADERS_TOO_LARGE')
      rejected.close()
    }
    await app.server.close()
    for (const client of clients) await client.closed()
    await expect(RawConnection.open(port, '::1')).rejects.toThrow('ECONNREFUSED')
  })
})
