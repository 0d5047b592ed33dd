// Edge cases over real sockets: every byte in keys and values, sizes at the limits, malformed HTTP, and misbehaving or
// slow clients. Every invalid request gets a problem document and never reaches the node.
import { randomBytes } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { eventually, expectProblem, listenApp, VIA_NODE } from './harness.ts'

const MiB = 1_048_576

describe('over a socket, a key', () => {
  it('containing any byte round-trips', async () => {
    const { node, connect, port } = await listenApp()
    const connection = await connect()
    for (let byte = 0; byte < 256; byte++) {
      const target = `/v1/kv/k%${byte.toString(16).padStart(2, '0')}`
      connection.send(`PUT ${target} HTTP/1.1\r\nHost: localhost:${port}\r\nContent-Length: 1\r\n\r\n`)
      connection.sendBytes(Uint8Array.of(byte))
      expect((await connection.answer()).status).toBe(201)
      connection.send(`GET ${target} HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
      expect([...(await connection.answer()).body]).toEqual([byte])
    }
    expect(await node.keys()).toEqual(Array.from({ length: 256 }, (_, byte) => `k${String.fromCharCode(byte)}`))
  })

  it('arrives unchanged, including dots, slashes and characters that URLs forbid', async () => {
    const { node, ask } = await listenApp()
    for (const key of ['.', '..', '../..', 'a//b', 'a/', '/', 'a+b', 'x/../y', '"<>\\^`{|}', "!$&'()*,;=:@[]"]) {
      expect((await ask(`PUT /v1/kv/${key}`)).status).toBe(201)
      expect(await node.keys()).toContain(key)
    }
    expect((await ask('PUT /v1/kv/%2e%2e/%2F')).status).toBe(201)
    expect(await node.keys()).toContain('..//')
    // Node's parser rejects raw bytes above 0x7f in a target.
    expectProblem(await ask('PUT /v1/kv/\xff'), 400, 'MALFORMED_HTTP')
  })

  it('with a raw # is rejected, in the path or after it', async () => {
    const { ask, node } = await listenApp()
    for (const target of ['/v1/kv/a#b', '/v1/kv/a?cas=1#b', '/v1/kv/#'])
      expectProblem(await ask(`PUT ${target}`), 400, 'BAD_REQUEST')
    expect(node.writes).toEqual([])
  })

  it('of 4,096 encoded bytes is accepted, and a longer one is rejected', async () => {
    const { ask } = await listenApp()
    expect((await ask(`PUT /v1/kv/${'%ff'.repeat(4_096)}`)).status).toBe(201)
    expectProblem(await ask(`PUT /v1/kv/${'%ff'.repeat(4_097)}`), 400, 'KEY_TOO_LONG')
  })

  it('with a malformed escape is rejected for every method', async () => {
    const { ask } = await listenApp()
    for (const method of ['GET', 'PUT', 'DELETE', 'POST', 'OPTIONS'])
      for (const key of ['%zz', '%', '%f']) expectProblem(await ask(`${method} /v1/kv/${key}`), 400, 'BAD_REQUEST')
  })

  it('is found in an absolute-form target, whose authority is used as Host', async () => {
    const { ask, node } = await listenApp()
    expect((await ask('PUT http://localhost:1/v1/kv/a%00')).status).toBe(201)
    expect(await node.keys()).toContain('a\0')
    expectProblem(await ask('GET http://evil.example/v1/kv/a'), 403, 'FORBIDDEN')
  })
})

describe('over a socket, a value', () => {
  it('of 0, 1 MiB − 1 or 1 MiB arbitrary bytes round-trips', async () => {
    const { connect, port } = await listenApp()
    const connection = await connect()
    for (const size of [0, 1, 16_384, 16_385, 65_536, MiB - 1, MiB]) {
      const value = randomBytes(size)
      connection.send(`PUT /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\nContent-Length: ${size}\r\n\r\n`)
      connection.sendBytes(value)
      expect([200, 201]).toContain((await connection.answer()).status)
      connection.send(`GET /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
      const read = await connection.answer()
      expect(read.body.equals(value)).toBe(true)
      connection.send(`HEAD /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
      expect((await connection.answer({ isHead: true })).headers.get('content-length')).toBe(String(size))
    }
  })

  it('of 1.5 MiB + 1 is rejected before it is uploaded', async () => {
    const { connect, port, node } = await listenApp()
    const connection = await connect()
    connection.send(`PUT /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\nContent-Length: ${1.5 * MiB + 1}\r\n\r\n`)
    expectProblem(await connection.answer(), 413, 'VALUE_TOO_LARGE')
    // The connection stays usable, because the body is discarded as it arrives.
    connection.sendBytes(Buffer.alloc(1.5 * MiB + 1))
    connection.send(`GET /livez HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
    expect((await connection.answer()).status).toBe(200)
    expect(node.writes).toEqual([])
  })

  it('with chunked encoding is stored intact and limited in size', async () => {
    const { connect, port, node } = await listenApp()
    const connection = await connect()
    const start = `PUT /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\nTransfer-Encoding: chunked\r\n\r\n`
    connection.send(`${start}2\r\nab\r\n1\r\nc\r\n0\r\n\r\n`)
    expect((await connection.answer()).status).toBe(201)
    expect(Buffer.from((await node.entry('a'))!.value).toString()).toBe('abc')
    connection.send(`${start}0\r\n\r\n`)
    expect((await connection.answer()).status).toBe(200)
    expect((await node.entry('a'))!.value).toHaveLength(0)

    const chunk = Buffer.concat([Buffer.from('10000\r\n'), Buffer.alloc(65_536), Buffer.from('\r\n')])
    connection.send(start)
    for (let i = 0; i < 25; i++) connection.sendBytes(chunk)
    expectProblem(await connection.answer(), 413, 'VALUE_TOO_LARGE')
    connection.send(`0\r\n\r\nGET /livez HTTP/1.1\r\nHost: localhost:${port}\r\n\r\n`)
    expect((await connection.answer()).status).toBe(200)
    expect(node.writes).toHaveLength(2)
  })

  it('gets either 100 Continue or an error', async () => {
    const { connect, port, node } = await listenApp()
    const expectant = (target: string, length: number): string =>
      `PUT ${target} HTTP/1.1\r\nHost: localhost:${port}\r\nExpect: 100-continue\r\nContent-Length: ${length}\r\n\r\n`
    const willing = await connect()
    willing.send(expectant('/v1/kv/a', 1))
    expect((await willing.answer()).status).toBe(100)
    willing.send('x')
    expect((await willing.answer()).status).toBe(201)
    const cases = [
      ['/v1/kv/a', 1.5 * MiB + 1, 413, 'VALUE_TOO_LARGE'],
      ['/v1/kv/', 1, 400, 'KEY_REQUIRED'],
      ['/v1/kv/a?x', 1, 400, 'BAD_PARAMETER'],
      ['/nothing', 1, 404, 'NOT_FOUND'],
      ['/v1/status', 1, 405, 'METHOD_NOT_ALLOWED'],
    ] as const
    for (const [target, length, status, code] of cases) {
      const rejected = await connect()
      rejected.send(expectant(target, length))
      expectProblem(await rejected.answer(), status, code)
    }
    expect(node.writes).toHaveLength(1)
    node.transferLeadership = async () => {}
    const transfer = await connect()
    transfer.send(expectant('/v1/leader/transfer', 2).replace('PUT', 'POST'))
    expect((await transfer.answer()).status).toBe(100)
    transfer.send('{}')
    expect((await transfer.answer()).status).toBe(204)
  })

  it('that is truncated has no effect, for PUT and DELETE', async () => {
    const { connect, port, node, ask } = await listenApp()
    for (const method of ['PUT', 'DELETE'])
      for (const framing of ['Content-Length: 9', 'Transfer-Encoding: chunked']) {
        const connection = await connect()
        connection.send(`${method} /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\n${framing}\r\n\r\n2\r\n`)
        connection.socket.end()
        expectProblem(await connection.answer(), 400, 'MALFORMED_HTTP')
        await connection.closed()
      }
    expect((await ask('GET /livez')).status).toBe(200)
    expect(node.writes).toEqual([])
  })
})

describe('an invalid HTTP request', () => {
  it('gets a problem document with the common headers, and the connection is closed', async () => {
    const { connect, node } = await listenApp()
    const host = 'Host: localhost'
    const malformed = [
      'nonsense\r\n\r\n',
      'GET /\r\n\r\n',
      `FOO /v1/kv/a HTTP/1.1\r\n${host}\r\n\r\n`,
      `GET /v1/kv/a HTTP/9.9\r\n${host}\r\n\r\n`,
      `GET /v1/kv/a b HTTP/1.1\r\n${host}\r\n\r\n`,
      `PUT /v1/kv/a HTTP/1.1\r\n${host}\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nx`,
      `PUT /v1/kv/a HTTP/1.1\r\n${host}\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx`,
      `PUT /v1/kv/a HTTP/1.1\r\n${host}\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
      `PUT /v1/kv/a HTTP/1.1\r\n${host}\r\nContent-Length: -1\r\n\r\n`,
      `PUT /v1/kv/a HTTP/1.1\r\n${host}\r\nContent-Length: 0x1\r\n\r\nx`,
      `PUT /v1/kv/a HTTP/1.1\r\n${host}\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n`,
      `GET /v1/kv/a HTTP/1.1\r\n${host}\r\nbad header: 1\r\n\r\n`,
      `GET /v1/kv/a HTTP/1.1\r\n${host}\r\nA: b\0c\r\n\r\n`,
      'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
    ]
    for (const text of malformed) {
      const connection = await connect()
      connection.send(text)
      const response = await connection.answer()
      expectProblem(response, 400, 'MALFORMED_HTTP')
      expect(response.headers.get('quorate-revision')).toBe('1')
      expect(response.headers.get('connection')).toBe('close')
      await connection.closed()
    }
    expect(node.writes).toEqual([])
    expect(node.reads).toEqual([])
  })

  it('includes a missing or duplicate Host', async () => {
    const { connect } = await listenApp()
    for (const headers of ['', 'Host: localhost\r\nHost: localhost\r\n']) {
      const connection = await connect()
      connection.send(`GET /v1/kv/a HTTP/1.1\r\n${headers}\r\n`)
      expectProblem(await connection.answer(), 400, 'MALFORMED_HTTP')
    }
  })

  it('includes non-ASCII characters in a query, and the error explains how to encode them', async () => {
    const { connect } = await listenApp()
    for (const target of ['/v1/kv?prefix=größe/', '/v1/watch?key=日本']) {
      const connection = await connect()
      connection.socket.write(Buffer.from(`GET ${target} HTTP/1.1\r\nHost: localhost\r\n\r\n`))
      const { detail } = expectProblem(await connection.answer(), 400, 'MALFORMED_HTTP')
      expect(detail).toMatch(/Percent-encode it; .* -G --data-urlencode/)
    }
  })

  it('includes duplicate preconditions, which form a list rather than being dropped', async () => {
    const { ask } = await listenApp()
    expectProblem(await ask('PUT /v1/kv/a', ['If-Match: "1"', 'If-Match: "2"']), 412, 'PRECONDITION_FAILED')
    expectProblem(await ask('PUT /v1/kv/a', ['If-None-Match: *', 'If-None-Match: *']), 400, 'BAD_REQUEST')
    expectProblem(await ask('GET /v1/kv/a'), 404, 'KEY_NOT_FOUND')
  })

  it('includes oversized headers and too many headers', async () => {
    const { ask, node } = await listenApp()
    expectProblem(await ask('PUT /v1/kv/a', [`X: ${'x'.repeat(17_000)}`]), 431, 'HEADERS_TOO_LARGE')
    expectProblem(await ask(`PUT /v1/kv/${'x'.repeat(17_000)}`), 431, 'HEADERS_TOO_LARGE')
    const many = Array.from({ length: 200 }, (_, i) => `X-${i}: 1`)
    expectProblem(await ask('PUT /v1/kv/a', [...many, 'If-Match: "9"']), 431, 'HEADERS_TOO_LARGE')
    expect(node.writes).toEqual([])
    const allowed = Array.from({ length: 97 }, (_, i) => `X-${i}: 1`)
    expectProblem(await ask('PUT /v1/kv/a', [...allowed, 'If-Match: "9"']), 412, 'PRECONDITION_FAILED')
  })

  it.each(['PRI /v1/kv/a', 'PLAY /v1/kv/a RTSP/1.0\r\nHost: localhost'])(
    'includes %j, which the router does not know',
    async (line) => {
      const connection = await (await listenApp()).connect()
      connection.send(`${line}\r\n\r\n`)
      expect([400, 405]).toContain((await connection.answer()).status)
    },
  )

  it('includes unsupported methods, which get an Allow header', async () => {
    const { ask, connect } = await listenApp()
    for (const method of ['TRACE', 'PATCH', 'LOCK', 'PROPFIND']) {
      const response = await ask(`${method} /v1/kv/a`)
      expectProblem(response, 405, 'METHOD_NOT_ALLOWED')
      expect(response.headers.get('allow')).toBe('GET, HEAD, PUT, POST, DELETE, OPTIONS')
    }
    const connection = await connect()
    connection.send('CONNECT example.com:80 HTTP/1.1\r\nHost: example.com\r\n\r\n')
    const response = await connection.answer()
    expectProblem(response, 405, 'METHOD_NOT_ALLOWED')
    expect(response.headers.get('allow')).toMatch(/GET/)
    const options = await ask('OPTIONS *')
    expect([options.status, options.headers.get('allow')]).toEqual([204, 'GET, HEAD, PUT, POST, DELETE, OPTIONS'])
  })

  it('includes an expectation other than 100-continue', async () => {
    const { ask } = await listenApp()
    expectProblem(await ask('PUT /v1/kv/a', ['Expect: miracles'], 'x'), 417, 'EXPECTATION_FAILED')
  })

  it('gets its error only after the response to an earlier request', async () => {
    const { app, connect, node } = await listenApp()
    node.isHolding = true
    const connection = await connect()
    connection.send(`PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n${VIA_NODE}Content-Length: 1\r\n\r\nx`)
    await eventually(() => node.held).toBe(1)
    connection.send('nonsense\r\n\r\n')
    await new Promise((resolve) => app.server.server.once('clientError', resolve))
    node.release()
    expect([(await connection.answer()).status, (await connection.answer()).status]).toEqual([201, 400])
    await connection.closed()
  })
})

describe('unusual but valid HTTP', () => {
  it('is served: HTTP/1.0 with and without Host', async () => {
    const { connect } = await listenApp()
    for (const headers of ['', 'Host: localhost\r\n']) {
      const connection = await connect()
      connection.send(`PUT /v1/kv/a HTTP/1.0\r\nContent-Length: 1\r\n${headers}\r\nx`)
      expect([200, 201]).toContain((await connection.answer()).status)
      await connection.closed()
    }
  })

  it('is served in order: pipelined requests', async () => {
    const { connect } = await listenApp()
    const connection = await connect()
    const put = 'PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n'
    connection.send(`${put}1${put}2GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n`)
    expect((await connection.answer()).headers.get('etag')).toBe('"2"')
    expect((await connection.answer()).headers.get('etag')).toBe('"3"')
    expect((await connection.answer()).status).toBeLessThan(500)
  })

  it('is served: a malformed or empty content type, and a GET with a body', async () => {
    const { ask } = await listenApp()
    expect((await ask('PUT /v1/kv/a', ['Content-Type: foo'], 'x')).status).toBe(201)
    expect((await ask('GET /v1/kv/a')).headers.get('content-type')).toBe('foo')
    expect((await ask('PUT /v1/kv/a', ['Content-Type:'], 'x')).status).toBe(200)
    expect((await ask('DELETE /v1/kv/b', ['Content-Type: foo'], 'x')).status).toBe(200)
    expect((await ask('GET /v1/kv/a', ['Content-Type: foo'], 'x')).body.toString()).toBe('x')
  })
})

describe('a slow client', () => {
  it('that does not send its headers or body in time gets an error and is disconnected', async () => {
    const { app, connect, node, port } = await listenApp()
    // Shorter versions of the production timeouts. Node checks them every two seconds.
    app.server.server.headersTimeout = 200
    app.server.server.requestTimeout = 300
    const headers = await connect()
    headers.send('PUT /v1/kv/a HTTP/1.1\r\nHost: loc')
    const body = await connect()
    body.send(`PUT /v1/kv/a HTTP/1.1\r\nHost: localhost:${port}\r\nContent-Length: 10\r\n\r\nx`)
    for (const connection of [headers, body]) {
      const document = expectProblem(await connection.answer(), 408, 'REQUEST_TIMEOUT')
      expect(document).toMatchObject({ outcome: 'not-applied', retryable: false })
      await connection.closed()
    }
    expect(node.writes).toEqual([])
  })

  it('is subject to the configured time and header limits', async () => {
    const { app } = await listenApp()
    const { server } = app.server
    expect(server.headersTimeout).toBe(10_000)
    expect(server.requestTimeout).toBe(30_000)
    expect(server.keepAliveTimeout).toBe(72_000)
    expect(server.timeout).toBe(90_000)
    expect(server.maxHeadersCount).toBe(101)
  })

  it('that disconnects while its request is pending is cleaned up', async () => {
    const { connect, node, ask, logged } = await listenApp()
    node.isHolding = true
    const connection = await connect()
    connection.send('PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx')
    await eventually(() => node.held).toBe(1)
    connection.close()
    node.release()
    await eventually(() => node.results).toHaveLength(1)
    expect((await ask('GET /v1/kv/a')).body.toString()).toBe('x')
    expect(logged.filter((line) => Number(line['level']) >= 40)).toEqual([])
  })
})
