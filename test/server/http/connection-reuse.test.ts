// Connection reuse: no request, error or stream may affect the next request on its connection or leak a slot.
import { expect, it } from 'vitest'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'
import { eventually, expectProblem, listenApp } from './harness.ts'

const HOST = 'Host: localhost\r\n'
const LINES = `GET /v1/kv HTTP/1.1\r\n${HOST}Accept: application/x-ndjson\r\n\r\n`

it('a connection can carry several streams in sequence', async () => {
  const { connect, app } = await listenApp()
  await app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'x' })
  const connection = await connect()
  for (let count = 0; count < HTTP_LIMITS.streamsPerConnectionMax + 2; count++) {
    connection.send(LINES)
    expect((await connection.head()).status).toBe(200)
    expect(await connection.streamEnd()).toMatch(/^\{"key":"a".*\}\n$/)
  }
})

it('sends 100 Continue for each body, and closes the connection if it sends an error instead', async () => {
  const { connect, node } = await listenApp()
  const connection = await connect()
  const put = (target: string): void =>
    connection.send(`PUT ${target} HTTP/1.1\r\n${HOST}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n`)
  for (const value of ['1', '2']) {
    put('/v1/kv/a')
    expect((await connection.answer()).status).toBe(100)
    connection.send(value)
    expect((await connection.answer()).status).toBeLessThan(300)
  }
  // The client may send the body anyway, and it must not be parsed as the next request.
  put('/v1/kv/a?nonsense')
  expectProblem(await connection.answer(), 400, 'BAD_PARAMETER')
  await connection.closed()
  expect(node.writes).toHaveLength(2)
})

it('a rejected JSON body leaves the connection usable', async () => {
  const { connect } = await listenApp()
  const connection = await connect()
  const grant = (body: string, headers = ''): void =>
    connection.send(`POST /v1/txn HTTP/1.1\r\n${HOST}${headers}Content-Length: ${body.length}\r\n\r\n${body}`)
  for (let count = 0; count < 2; count++) {
    grant('{"then":')
    expectProblem(await connection.answer(), 400, 'BAD_REQUEST')
    grant('{}', 'Content-Type: text/plain\r\n')
    expectProblem(await connection.answer(), 415, 'UNSUPPORTED_MEDIA_TYPE')
  }
})

it('a connection slot is released when the client disconnects', async () => {
  const { app, connect } = await listenApp()
  app.server.server.maxConnections = 1
  const ask = `GET /v1/kv/a HTTP/1.1\r\n${HOST}\r\n`
  for (let count = 0; count < 3; count++) {
    const first = await connect()
    first.send(ask)
    expect((await first.answer()).status).toBe(404)
    const surplus = await connect()
    await surplus.closed()
    first.close()
    await eventually(() => connections(app.server.server)).toBe(0)
  }
})

/** Node counts all connections, including those on the fast path. */
const connections = (server: object): number => (server as { readonly _connections: number })._connections
