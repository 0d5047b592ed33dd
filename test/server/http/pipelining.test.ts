// Pipelined requests and half-closed connections, on the fast path and on Node's server.
import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'
import { eventually, listenApp } from './harness.ts'

const text = (line, body = '') => `${line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`
const statusesIn = (received) => Array.from(String(received).matchAll(/HTTP\/1\.1 (\d+)/g), ([, code]) => Number(code))

describe.each([true, false])('a connection (fast path: %s)', (usesFastPath) => {
  /** Opens a connection. `peer` is the server's TCP socket. */
  async function open() {
    const fixture = await listenApp({ usesFastPath })
    const [[peer], connection] = await Promise.all([once(fixture.app.server.server, 'connection'), fixture.connect()])
    return { ...fixture, connection, peer }
  }

  it('applies pipelined requests in order, and responds to all of them after a half-close', async () => {
    const { connection } = await open()
    const requests = [
      ['PUT /v1/kv/a', '10'],
      ['POST /v1/kv/a?add=1'],
      ['GET /v1/kv/a'],
      ['GET /v1/kv?prefix='],
      ['DELETE /v1/kv/a'],
      ['GET /v1/kv/a'],
      ['PUT /v1/kv/a', 'x'.repeat(300_000)],
      ['DELETE /v1/kv/a'],
    ]
    connection.socket.end(requests.map((request) => text(...request)).join(''))
    const responses = []
    while (responses.length < requests.length) responses.push(await connection.answer())
    expect(responses.map(({ status }) => status)).toEqual([201, 200, 200, 200, 200, 404, 201, 200])
    expect(String(responses[2].body)).toBe('11')
    expect(String(await connection.closed())).toBe('')
  })

  it.each(['GET /v1/kv/a', 'GET /v1/kv?prefix='])(
    'responds to %s if it and a half-close follow a pending write',
    async (line) => {
      const { connection, node, ask } = await open()
      node.isHolding = true
      connection.send(text('PUT /v1/kv/a', 'x'))
      await eventually(() => node.held).toBe(1)
      await new Promise((resolve) => connection.socket.end(text(line), resolve))
      // The server has seen the half-close by the time that it responds on a later connection.
      await ask('GET /livez')
      node.release()
      expect(statusesIn(await connection.closed())).toEqual([201, 200])
    },
  )

  it.each([
    ['a truncated head', 'PUT /v1/kv/b HT', 'end'],
    ['a truncated body', text('PUT /v1/kv/b', 'value').slice(0, -2), 'end'],
    ['a malformed request', 'junk\r\n\r\n', 'write'],
    ['a malformed request before a half-close', 'junk\r\n\r\n', 'end'],
  ])('responds to the complete requests before it rejects %s', async (_name, last, send) => {
    const { connection, node, ask } = await open()
    node.isHolding = true
    await new Promise((resolve) => connection.socket[send](text('PUT /v1/kv/a', 'x').repeat(3) + last, resolve))
    await ask('GET /livez')
    node.release()
    expect(statusesIn(await connection.closed())).toEqual([201, 200, 200, 400])
    expect(node.writes).toHaveLength(3)
  })

  it('drops a slow request whose client has gone, but not one whose client has only half-closed', async () => {
    const { connection: gone, node, peer, connect } = await open()
    const waiting = await connect()
    node.isHolding = true
    for (const connection of [gone, waiting]) connection.socket.end(text('DELETE /v1/kv?prefix=a'))
    await eventually(() => node.held).toBe(2)
    gone.socket.destroy()
    await eventually(() => [peer.destroyed, waiting.socket.bytesRead > 0]).toEqual([true, true])
    node.release()
    expect(statusesIn(await waiting.closed()).join(' ')).toMatch(/^(100 )+200$/)
  })

  it('drops a slow listing whose client has gone', async () => {
    const { connection, peer } = await open()
    connection.socket.end(text('GET /v1/kv?minRevision=1000&timeout=60s'))
    const [probe] = await once(connection.socket, 'data')
    expect([peer.writable, statusesIn(probe)[0]]).toEqual([true, 100])
    connection.socket.destroy()
    await eventually(() => peer.destroyed).toBe(true)
  })

  it('drops pipelined requests whose client has gone', async () => {
    const { connection, node, peer } = await open()
    node.isHolding = true
    connection.send(text('DELETE /v1/kv?prefix=a').repeat(3))
    await eventually(() => node.held).toBe(1)
    connection.socket.destroy()
    await eventually(() => peer.destroyed).toBe(true)
    node.release()
  })

  it('ends a lock request without a wait at a half-close', async () => {
    const { connection, node } = await open()
    node.isHolding = true
    connection.socket.end(text('POST /v1/locks/a', '{"ttl":"5m"}'))
    expect(String(await connection.closed())).toBe('')
    await eventually(() => node.acquisitions.map(({ isAbandoned }) => isAbandoned)).toEqual([true])
    node.release()
  })

  it('runs consecutive reads concurrently, but no write during a read', async () => {
    const { connection, node } = await open()
    node.isHolding = true
    connection.send(text('GET /v1/kv/a').repeat(3) + text('DELETE /v1/kv/a') + text('GET /v1/kv/a'))
    await eventually(() => node.held).toBe(3)
    expect(node.writes).toEqual([])
    node.release()
    for (let count = 0; count < 5; count++) await connection.answer()
    expect([node.reads.length, node.writes.length]).toEqual([4, 1])
  })

  it('stops reading while requests are waiting, and does not time out the one that it has half read', async () => {
    const { app, connection, node, peer, connect } = await open()
    Object.assign(app.server.server, { headersTimeout: 200, requestTimeout: 300 })
    node.isHolding = true
    const requests = text('PUT /v1/kv/a', 'x'.repeat(4_000)).repeat(250)
    connection.socket.end(requests)
    await eventually(() => node.held).toBe(1)
    const slow = await connect()
    slow.send('GET /livez HTTP/1.1\r\n')
    expect((await slow.answer()).status).toBe(408)
    expect(peer.bytesRead).toBeLessThan(requests.length / 2)
    Object.assign(app.server.server, { headersTimeout: 60_000, requestTimeout: 60_000 })
    node.release()
    expect(statusesIn(await connection.closed())).toEqual([201, ...Array(249).fill(200)])
  })

  it('does not time out a half-read request while many responses are queued', async () => {
    const { app, connection, node, peer, ask, connect } = await open()
    const probe = text('GET /livez')
    node.isHolding = true
    connection.send(text('GET /v1/kv?prefix=') + text('GET /v1/kv/a') + probe.repeat(250) + probe.slice(0, 10))
    await eventually(() => node.held).toBe(1)
    await ask('GET /livez')
    Object.assign(app.server.server, { headersTimeout: 200, requestTimeout: 300 })
    const slow = await connect()
    slow.send('GET /livez HTTP/1.1\r\n')
    expect([(await slow.answer()).status, peer.destroyed]).toEqual([408, false])
    Object.assign(app.server.server, { headersTimeout: 60_000, requestTimeout: 60_000 })
    node.release()
    for (let count = 0; count < 252; count++) await connection.answer()
    connection.send(probe.slice(10))
    expect((await connection.answer()).status).toBe(200)
  })

  it('closes immediately if the parser has discarded input', async () => {
    const { app, connection, node } = await open()
    node.isHolding = true
    connection.send(text('DELETE /v1/kv?prefix=a'))
    const [{ socket }] = await once(app.server.server, 'request')
    await eventually(() => node.held).toBe(1)
    socket.parser.pause()
    connection.send(text('PUT /v1/kv/a', 'x'))
    const [{ code }] = await once(app.server.server, 'clientError')
    expect([code, socket.destroyed]).toEqual(['HPE_PAUSED', true])
    node.release()
  })

  it.each(['GET /v1/watch', 'GET /v1/kv/b?wait=1h'])(
    'ends %s at a half-close, after the earlier responses',
    async (line) => {
      const { connection, node } = await open()
      connection.socket.end(text('PUT /v1/kv/a', 'x') + text(line) + text('DELETE /v1/kv/a'))
      expect(statusesIn(await connection.closed())[0]).toBe(201)
      await eventually(() => node.watches.map(({ isCancelled }) => isCancelled)).toEqual([true])
      expect(node.writes).toHaveLength(1)
    },
  )

  it('buffers bodies below the limit behind a long poll, and still notices a half-close', async () => {
    const { connection, node, peer } = await open()
    const poll = text('GET /v1/kv/a?wait=1h')
    connection.send(poll)
    await eventually(() => node.watches.length).toBe(1)
    const put = text('PUT /v1/kv/b', 'x'.repeat(20_000))
    for (let count = 1; count <= 3; count++) {
      connection.send(put)
      // With TLS, the socket also counts the handshake and the framing.
      await eventually(() => peer.bytesRead).toBeGreaterThanOrEqual(poll.length + count * put.length)
    }
    expect(peer.destroyed).toBe(false)
    connection.socket.end()
    await connection.closed()
    expect(node.writes).toEqual([])
  })

  it.each([
    ['many writes', text('PUT /v1/kv/b', 'x'.repeat(1_000)), 300],
    ['many reads', text(`GET /v1/kv/${'b'.repeat(4_000)}`), 30],
    ['a large body', text('PUT /v1/kv/b', 'x'.repeat(300_000)), 1],
  ])('serves %s after a long poll, although they exceed its buffer', async (_what, request, count) => {
    const { connection, node } = await open()
    connection.send(text('GET /v1/kv/a?wait=300ms'))
    await eventually(() => node.watches.length).toBe(1)
    connection.send(request.repeat(count))
    expect((await connection.answer()).status).toBe(204)
    for (let nth = 0; nth < count; nth++) expect([200, 201, 404]).toContain((await connection.answer()).status)
    expect(node.writes).toHaveLength(request.startsWith('PUT') ? count : 0)
  })

  it.each(['1.1', '1.0'])('ends an HTTP/%s long poll whose client left a full pipeline behind', async (version) => {
    const { connection, node, peer } = await open()
    connection.send(text('GET /v1/kv/a?wait=1h').replace('1.1', `${version}\r\nConnection: keep-alive`))
    await eventually(() => node.watches.length).toBe(1)
    connection.send(text('PUT /v1/kv/b', 'x'.repeat(1_000_000)))
    await eventually(() => peer.bytesRead).toBeGreaterThan(65_536)
    connection.close()
    await eventually(() => node.watches[0].isCancelled).toBe(true)
    expect(node.writes).toEqual([])
  })

  it('keeps discarding input while it arrives after the last request', async () => {
    const { connection, node, peer } = await open()
    const put = text('PUT /v1/kv/a', 'x')
    connection.socket.allowHalfOpen = true
    let lastInputMs = performance.now()
    connection.send(put.replace('Host:', 'Connection: close\r\nHost:') + put)
    expect((await connection.answer()).status).toBe(201)
    // If the machine stalls, the connection is idle and may close early.
    for (const until = lastInputMs + 2 * HTTP_LIMITS.lingerMs; lastInputMs < until && !peer.destroyed;) {
      const [before, sentAtMs] = [peer.bytesRead, performance.now()]
      connection.send(put)
      await eventually(() => peer.bytesRead > before || peer.destroyed).toBe(true)
      if (peer.bytesRead > before) lastInputMs = sentAtMs
    }
    await eventually(() => peer.destroyed).toBe(true)
    expect(performance.now() - lastInputMs).toBeGreaterThan(HTTP_LIMITS.lingerMs / 2)
    expect(node.writes).toHaveLength(1)
  })

  it('reads a bounded amount ahead of a series of long polls', async () => {
    const { connection, peer } = await open()
    connection.send((text('GET /v1/kv/a?wait=1ms') + text('PUT /v1/kv/b', 'x'.repeat(1_000))).repeat(5_000))
    for (let nth = 0; nth < 100; nth++) await connection.answer()
    expect(peer.bytesRead).toBeLessThan(1_000_000)
  })

  it('discards the input after its last response instead of resetting the connection', async () => {
    const { connection, node, peer } = await open()
    const last = text('PUT /v1/kv/b', 'x'.repeat(1_700_000)).replace('Host:', 'Connection: close\r\nHost:')
    const input = text('PUT /v1/kv/a', 'x') + last + text('DELETE /v1/kv/a')
    connection.send(input)
    expect(statusesIn(await connection.closed())).toEqual([201, 413])
    await eventually(() => peer.bytesRead).toBeGreaterThanOrEqual(input.length)
    expect(node.writes).toHaveLength(1)
  })
})
