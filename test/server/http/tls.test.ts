// HTTPS and plain HTTP on one port: which connections and requests are served, and which errors the others receive.
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectTcp, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { connect as connectTls, type ConnectionOptions } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { HttpsOptions } from '../../../src/server/http/connections/tls-acceptor.ts'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { curl } from '../../support/curl.ts'
import { RawConnection } from '../../support/raw-http.ts'
import { openTls } from '../../support/tls-connection.ts'
import { connectionsOf, expectProblem, listenApp } from './harness.ts'
import { programFor } from '../../support/programs.ts'

const HOSTS = ['127.0.0.1']
const authority = await CertificateAuthority.create('Servers')
const clients = await CertificateAuthority.create('Clients')
const credentials = await authority.issue({ name: 'n1', hosts: HOSTS })
const trust = { ca: authority.cert }

const appWith = (tls: Partial<HttpsOptions>) =>
  listenApp({ tls: { mode: 'accept', needsClientCertificate: false, credentials, ...tls } })

async function ask(connection: RawConnection, path: string, headers = '') {
  connection.send(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}\r\n`)
  return connection.answer()
}

describe('a port that accepts both', () => {
  it('serves the same store over HTTPS and plain HTTP', async () => {
    const { port, connect } = await appWith({})
    const { connection, socket } = await openTls(port, trust)
    expect([socket.authorized, socket.getProtocol(), socket.alpnProtocol]).toEqual([true, 'TLSv1.3', false])
    connection.send('PUT /v1/kv/a HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\nx')
    expect((await connection.answer()).status).toBe(201)
    expect((await ask(await connect(), '/v1/kv/a')).body.toString()).toBe('x')
    expect((await ask(connection, '/v1/kv')).body.toString()).toContain('"key":"a"')
  })

  it('drops a failed handshake and continues to serve', async () => {
    const fixture = await appWith({})
    const { port, logged, connect } = fixture
    const broken = await connect()
    broken.send('\x16\x03\x01\x00\x05hello')
    await broken.closed()
    await expect.poll(() => logged.some(({ msg }) => String(msg).includes('handshake'))).toBe(true)
    const startMs = performance.now()
    await expect(openTls(port, {})).rejects.toThrow('unable to verify the first certificate')
    await connectionsOf(fixture).toBe(0)
    // The connection closes immediately, not after the handshake timeout.
    expect(performance.now() - startMs).toBeLessThan(HTTP_LIMITS.headersTimeoutMs)
    const { connection } = await openTls(port, trust)
    expect((await ask(connection, '/livez')).status).toBe(200)
  })

  it('spends no handshake on a client that gave up before it was served', async () => {
    const fixture = await appWith({})
    const hello = await new Promise<Buffer>((resolve) => {
      const client = connectTls({ socket: new Duplex({ read() {}, write: resolve }) })
      onTestFinished(() => void client.destroy())
    })
    const responseTo = async (send: (socket: Socket) => void) => {
      const socket = connectTcp({ port: fixture.port, host: '127.0.0.1', allowHalfOpen: true })
      onTestFinished(() => void socket.destroy())
      send(socket)
      return Promise.race([once(socket, 'data').then(() => 'handshake'), once(socket, 'end').then(() => 'nothing')])
    }
    expect(await responseTo((socket) => socket.end(hello))).toBe('nothing')
    await connectionsOf(fixture).toBe(0)
    expect(await responseTo((socket) => socket.write(hello))).toBe('handshake')
  })

  it('accepts its own https origin over HTTPS, but no http origin', async () => {
    const { port, connect } = await appWith({})
    const { connection } = await openTls(port, trust)
    expect((await ask(connection, '/version', 'Origin: https://127.0.0.1\r\n')).status).toBe(200)
    expectProblem(await ask(connection, '/version', 'Origin: http://127.0.0.1\r\n'), 403, 'FORBIDDEN')
    expectProblem(await ask(await connect(), '/version', 'Origin: https://127.0.0.1\r\n'), 403, 'FORBIDDEN')
  })

  it('resets the connection when an HTTP/1.0 listing fails, because a normal close would look complete', async (context) => {
    programFor(context, 'curl')
    const { port, node, app } = await appWith({})
    for (const key of ['a', 'b', 'c', 'd'])
      await app.server.inject({ method: 'PUT', url: `/v1/kv/${key}`, payload: 'x' })
    const folder = mkdtempSync(join(tmpdir(), 'quorate-tls-'))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    writeFileSync(join(folder, 'ca.pem'), authority.cert)
    const flags = ['--http1.0', '--cacert', join(folder, 'ca.pem'), '--header', 'Accept: application/x-ndjson']
    const listing = [...flags, `https://127.0.0.1:${port}/v1/kv`]
    node.failAtPage = 1
    await expect(curl(listing)).rejects.toThrow(/reset|unexpected eof/)
    node.failAtPage = Infinity
    expect((await curl(listing)).text).toContain('"key":"d"')
  })
})

describe('a port that requires HTTPS', () => {
  it('tells plain HTTP clients to use HTTPS, but serves health checks', async () => {
    const { connect, node } = await appWith({ mode: 'require' })
    for (const path of ['/v1/kv/a', '/version', '/v1/watch', '/'])
      expect(expectProblem(await ask(await connect(), path), 503, 'NOT_READY')).toMatchObject({
        detail: expect.stringContaining('https://') as string,
        outcome: 'not-applied',
        retryable: true,
      })
    const plain = await connect()
    plain.send('PUT /v1/kv/a HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\nx')
    expectProblem(await plain.answer(), 503, 'NOT_READY')
    expect(node.writes).toEqual([])
    for (const path of ['/livez', '/readyz', '/readyz?verbose'])
      expect((await ask(await connect(), path)).status).toBe(200)
  })
})

/** Uses a connection and returns its TLS session. With TLS 1.3, the session ticket arrives after the handshake. */
async function openedWith(port: number, options: ConnectionOptions) {
  const opened = await openTls(port, options)
  const session = new Promise<Buffer>((resolve) => {
    if (opened.socket.getProtocol() === 'TLSv1.2') resolve(opened.socket.getSession()!)
    else opened.socket.once('session', resolve)
  })
  const { status } = await ask(opened.connection, '/v1/kv/a')
  return { ...opened, status, session: await session }
}

describe('with a client CA', () => {
  const tls = { needsClientCertificate: true, credentials: { ...credentials, ca: clients.cert } }

  it('HTTPS requests require a certificate from that CA, except for health checks and /version', async () => {
    const { port, connect, node } = await appWith(tls)
    const invalidClients = [
      [{}, 'the client sent none'],
      [await authority.issue({ name: 'stranger' }), 'certificate was rejected'],
      [await clients.issue({ name: 'late', to: new Date() }), 'certificate expired on'],
    ] as const
    for (const [credentials, reason] of invalidClients) {
      const { connection } = await openTls(port, { ...trust, ...credentials })
      for (const path of ['/livez', '/readyz', '/version']) expect((await ask(connection, path)).status).toBe(200)
      const rejection = expectProblem(await ask(connection, '/v1/kv/a'), 403, 'FORBIDDEN')
      expect(rejection).toMatchObject({ retryable: false, needs: 'client-certificate' })
      expect(rejection.detail).toContain('--tls-client-ca')
      expect(rejection.detail).toContain(reason)
      await connection.closed()
    }
    expect(node.reads).toEqual([])
    const { connection } = await openTls(port, { ...trust, ...(await clients.issue({ name: 'app' })) })
    expect((await ask(connection, '/v1/kv/a')).status).toBe(404)
    // Plain HTTP clients continue to work until HTTPS is required.
    expect((await ask(await connect(), '/v1/kv/a')).status).toBe(404)
  })

  describe.each(['TLSv1.2', 'TLSv1.3'] as const)('over %s', (maxVersion) => {
    it('a resumed session also requires the certificate', async () => {
      const { port, node } = await appWith(tls)
      const nobody = { ...trust, maxVersion }
      const { status, session } = await openedWith(port, nobody)
      expect(status).toBe(403)
      const again = await openTls(port, { ...nobody, session })
      expect(again.socket.isSessionReused()).toBe(true)
      expectProblem(await ask(again.connection, '/v1/kv/a'), 403, 'FORBIDDEN')
      expect(node.reads).toEqual([])
    })

    it('a resumed session is rejected if its certificate has since expired', async () => {
      const { port } = await appWith(tls)
      const to = new Date(Date.now() + 3_000)
      const client = { ...trust, ...(await clients.issue({ name: 'app', to })), maxVersion }
      const { status, session } = await openedWith(port, client)
      expect(status).toBe(404)
      vi.useFakeTimers({ now: to.getTime() + 1_000, toFake: ['Date'] })
      onTestFinished(() => void vi.useRealTimers())
      const again = await openTls(port, { ...client, session })
      expect(again.socket.isSessionReused()).toBe(true)
      expect(expectProblem(await ask(again.connection, '/v1/kv/a'), 403, 'FORBIDDEN').detail).toContain(
        'certificate expired on',
      )
    })

    it('a rejected certificate is verified again on the next connection', async () => {
      const { port } = await appWith(tls)
      const early = {
        ...trust,
        ...(await clients.issue({ name: 'app', from: new Date(Date.now() + 3_600_000) })),
        maxVersion,
      }
      const { status, session } = await openedWith(port, early)
      expect(status).toBe(403)
      expect((await openTls(port, { ...early, session })).socket.isSessionReused()).toBe(false)
    })

    it('new certificates and a new client CA apply to new connections, including resumed sessions', async () => {
      const { port, app } = await appWith(tls)
      const client = { ...trust, ...(await clients.issue({ name: 'app' })), maxVersion }
      const before = await openedWith(port, client)
      expect(before.status).toBe(404)
      const { session } = before

      const resumed = await openTls(port, { ...client, session })
      expect(resumed.socket.isSessionReused()).toBe(true)
      expect((await ask(resumed.connection, '/v1/kv/a')).status).toBe(404)

      const others = await CertificateAuthority.create('Other clients')
      app.useCredentials({ ...(await authority.issue({ name: 'n1 again', hosts: HOSTS })), ca: others.cert })
      const after = await openTls(port, { ...client, session })
      expect(after.socket.getPeerCertificate().subject.CN).toBe('n1 again')
      expectProblem(await ask(after.connection, '/v1/kv/a'), 403, 'FORBIDDEN')
      const { connection } = await openTls(port, { ...trust, ...(await others.issue({ name: 'app' })) })
      expect((await ask(connection, '/v1/kv/a')).status).toBe(404)
      expect((await ask(before.connection, '/v1/kv/a')).status).toBe(404)
    })
  })
})
