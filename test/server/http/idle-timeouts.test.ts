// The timeouts of a connection must spare a request that is waiting, and must apply again afterwards.
import { once } from 'node:events'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'
import { put } from '../../kv/replica.ts'
import { enqueue, eventually, listenApp, VIA_NODE } from './harness.ts'

const HOUR_MS = 3_600_000

describe.each([
  ['the fast path', ''],
  ['Node’s server', VIA_NODE],
])('on %s', (_, via) => {
  async function open() {
    const { app, node, connect } = await listenApp()
    const [[socket], connection] = await Promise.all([once(app.server.server, 'connection'), connect()])
    const send = async (line, rest = '\r\n') => {
      connection.send(`${line} HTTP/1.1\r\nHost: localhost\r\n${via}${rest}`)
      await eventually(() => socket.bytesRead).toBe(connection.socket.bytesWritten)
    }
    /** Whether the connection survives this much silence. Fake timers do not affect the timeouts of sockets. */
    const survives = (ms) => {
      if (socket.timeout > 0 && socket.timeout <= ms) socket.emit('timeout')
      return socket.writable
    }
    return { app, socket, node, connection, send, survives }
  }

  it('each long poll of a connection may be silent for its whole wait', async () => {
    const { node, connection, send, survives } = await open()
    for (const count of [1, 2]) {
      await send('GET /v1/kv/a?wait=1h')
      await eventually(() => node.watches).toHaveLength(count)
      expect(survives(HOUR_MS)).toBe(true)
      await node.apply(put('a', `${count}`))
      expect(String((await connection.answer()).body)).toBe(`${count}`)
    }
    expect(survives(HTTP_LIMITS.idleTimeoutMs)).toBe(false)
  })

  it.each(['POST', 'GET'])('a %s may be silent while it waits for a lock', async (method) => {
    const { node, connection, send, survives } = await open()
    const holder = await enqueue(node, 'lock', 'a')
    const body = '{"ttl":"9s","wait":"1h"}'
    if (method === 'GET') await send(`GET /v1/locks/a?wait=1h&lease=${(await enqueue(node, 'lock', 'a')).lease}`)
    else
      await send('POST /v1/locks/a', `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    await eventually(() => node.observations.length + node.acquisitions.length).toBe(1)
    expect(survives(HOUR_MS)).toBe(true)
    await node.apply({ op: 'lease-revoke', lease: holder.lease })
    expect((await connection.answer()).status).toBe(200)
  })

  it('a slow write gets its response after a long poll and a half-close', async () => {
    const { node, connection, send, survives } = await open()
    await send('GET /v1/kv/a?wait=1ms')
    expect((await connection.answer()).status).toBe(204)
    node.isHolding = true
    await send('PUT /v1/kv/a', 'Content-Length: 1\r\n\r\nv')
    await once(connection.socket.end(), 'finish')
    await eventually(() => node.held).toBe(1)
    expect(survives(60_000)).toBe(true)
    node.release()
    expect((await connection.answer()).status).toBe(201)
  })

  it.each([
    ['keeps arriving', HTTP_LIMITS.uploadProgressBytesMin, 201],
    ['slows to a trickle', 1, 408],
  ])('an upload that outlasts the time limit and %s gets its response', async (_what, secondBytes, status) => {
    const { app, socket, connection, send } = await open()
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const pieces = [HTTP_LIMITS.uploadProgressBytesMin, secondBytes]
    await send('PUT /v1/kv/a', `Content-Length: ${pieces[0] + pieces[1] + 1}\r\n\r\n`)
    for (const [at, bytes] of pieces.entries()) {
      connection.send('v'.repeat(bytes))
      await eventually(() => socket.bytesRead).toBe(connection.socket.bytesWritten)
      // Node's server measures the first period with a native clock.
      if (via === VIA_NODE && at === 0)
        app.server.server.emit('clientError', { code: 'ERR_HTTP_REQUEST_TIMEOUT' }, socket)
      else vi.advanceTimersByTime(HTTP_LIMITS.requestTimeoutMs)
    }
    connection.send('w')
    expect((await connection.answer()).status).toBe(status)
  })

  it('a connection stays open for as long as it advertises, also after a slow upload', async () => {
    const { connection, send, survives } = await open()
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    await send('PUT /v1/kv/a', 'Content-Length: 2\r\n\r\nv')
    vi.advanceTimersByTime(HTTP_LIMITS.requestTimeoutMs / 2)
    connection.send('w')
    const { status, headers } = await connection.answer()
    const advertisedMs = 1_000 * Number(headers.get('keep-alive').split('=')[1])
    vi.advanceTimersByTime(advertisedMs)
    expect([status, survives(advertisedMs)]).toEqual([201, true])
    await send('GET /v1/kv/a')
    expect(String((await connection.answer()).body)).toBe('vw')
  })
})
