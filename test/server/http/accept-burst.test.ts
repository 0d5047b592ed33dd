// A busy node accepts a burst of connections in a few turns' worth of requests, and its kernel drops none of them.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { AcceptBurst } from '../../../src/server/http/connections/accept-burst.ts'
import { systemClock } from '../../../src/system-clock.ts'
import { listenApp } from './harness.ts'

const BUSY = 50
/** More than Node's default backlog of 511, if the kernel allows it. */
const BURST = process.platform === 'linux' ? Math.min(700, Number(readFileSync('/proc/sys/net/core/somaxconn'))) : 100

const turn = () => new Promise(setImmediate)

const ask = async (connection) => {
  connection.send('GET /v1/kv/a?consistency=stale HTTP/1.1\r\nHost: localhost\r\n\r\n')
  await connection.answer()
}

test('new connections do not each wait for a round of requests on the established ones', async () => {
  const fixture = await listenApp()
  const { server } = fixture.app.server
  const counts = { accepted: 0, served: 0 }
  const busy = await Promise.all(Array.from({ length: BUSY }, () => fixture.connect()))
  await Promise.all(busy.map(ask))
  server.on('connection', () => counts.accepted++)
  const load = busy.map(async (connection) => {
    for (; counts.accepted < BURST; counts.served++) await ask(connection)
  })
  const sockets = Array.from({ length: BURST }, () => connect(fixture.port, '127.0.0.1'))
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
  await Promise.all([...load, ...sockets.map((socket) => once(socket, 'connect'))])
  // With one connection per round, this would be about BURST * BUSY / 2.
  expect(counts.served).toBeLessThan((BURST * BUSY) / 8)
})

test("new connections do not each wait for a slice of the node's work, which continues in order", async () => {
  const burst = new AcceptBurst()
  const clock = burst.yielding(systemClock)
  const { app, port } = await listenApp({ burst })
  let accepted = 0
  app.server.server.on('connection', () => accepted++)
  const sockets = Array.from({ length: BURST }, () => connect(port, '127.0.0.1'))
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
  const slices = []
  const work = (name) =>
    new Promise((resolve) => {
      const slice = () => {
        slices.push(name)
        if (accepted < BURST) clock.soon(slice)
        else resolve()
      }
      clock.soon(slice)
    })
  await Promise.all([work('a'), work('b')])
  expect(slices.join('')).toMatch(/^(ab)+$/)
  // With one connection per slice, this would be BURST.
  expect(slices.length / 2).toBeLessThan(BURST / 2)
})

test('a backlog needs many connections in consecutive turns for a long time, and ends with a quiet turn', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const burst = new AcceptBurst()
  const isBackloggedAfter = async (turns, turnMs) => {
    for (let count = 0; count < turns; count++, await turn()) {
      burst.onAccept()
      now.mockReturnValue(performance.now() + turnMs)
    }
    const { isBacklogged } = burst
    await turn()
    expect([burst.isBacklogged, burst.isActive]).toEqual([false, false])
    return isBacklogged
  }
  expect(await isBackloggedAfter(3, 2_000)).toBe(false)
  expect(await isBackloggedAfter(300, 1)).toBe(false)
  expect(await isBackloggedAfter(300, 5)).toBe(true)
})

test.each([
  [false, 200],
  [true, 404],
])('with isBacklogged %s, a write whose client has already closed leads to status %i', async (isBacklogged, status) => {
  const burst = new AcceptBurst()
  vi.spyOn(burst, 'isBacklogged', 'get').mockReturnValue(isBacklogged)
  const { port, logged } = await listenApp({ burst })
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  await once(socket.end('PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx').resume(), 'close')
  expect((await fetch(`http://127.0.0.1:${port}/v1/kv/a`)).status).toBe(status)
  expect(logged.filter(({ msg }) => msg.includes('connect faster'))).toHaveLength(isBacklogged ? 1 : 0)
})
