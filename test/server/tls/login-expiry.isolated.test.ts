// Tests what happens to a connection when the certificate with which it logs in expires. The tests set the time of the
// node, whose timers only check it. OpenSSL uses the real time, at which every certificate is valid.
import { once } from 'node:events'
import { expect, it, onTestFinished, vi } from 'vitest'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { openTls } from '../../support/tls-connection.ts'
import { startTlsNode, TOKEN } from '../../support/tls-node.ts'
import { bytes, Client as EtcdClient } from '../etcd/harness.ts'

const authority = await CertificateAuthority.create('Test')
const BEARER = `Authorization: Bearer ${TOKEN}\r\n`
/** The fast path, and Node's server. */
const PATHS = ['/v1/kv/a', '/v1/leases']

async function start() {
  const node = await startTlsNode(await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] }), authority.cert)
  await node.asAdmin('/v1/kv/a', { method: 'PUT', body: 'x' })
  const expiresAtMs = 1_000 * Math.floor(Date.now() / 1_000) + 600_000
  const tls = { ca: authority.cert, ...(await authority.issue({ name: 'admin', to: new Date(expiresAtMs) })) }
  vi.useFakeTimers({ now: expiresAtMs - 400, toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const http = async () => {
    const { connection } = await openTls(node.port, tls)
    const send = (path, headers = '') => connection.send(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}\r\n`)
    const post = (path, body) =>
      connection.send(
        `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\nContent-Type: application/json\r\n\r\n${body}`,
      )
    const ask = async (path, headers?) => {
      send(path, headers)
      const response = await connection.answer()
      return [response.status, response.headers.get('connection')]
    }
    return { connection, send, post, ask }
  }
  const grpc = (metadata = {}) => {
    const client = new EtcdClient(node.url, metadata, tls)
    onTestFinished(() => client.close())
    return client
  }
  const nearExpiry = () => vi.setSystemTime(expiresAtMs - 50)
  return { ...node, tls, expiresAtMs, http, grpc, nearExpiry, expire: () => vi.setSystemTime(expiresAtMs) }
}

it('HTTP/1.1 connections close shortly before the expiry, or with a retryable error if they are idle', async () => {
  const { http, nearExpiry, expire, tls, port } = await start()
  const [busy, idle, late, tokens] = await Promise.all([1, 2, 3, 4].map(() => Promise.all(PATHS.map(http))))
  for (const [at, path] of PATHS.entries()) {
    for (const each of [busy, idle, late]) expect(await each[at].ask(path)).toEqual([200, 'keep-alive'])
    expect(await tokens[at].ask(path, BEARER)).toEqual([200, 'keep-alive'])
  }
  const { socket } = await openTls(port, tls)
  const [session] = await once(socket.resume(), 'session')
  expect((await openTls(port, { ...tls, session })).socket.isSessionReused()).toBe(false)

  nearExpiry()
  for (const [at, path] of PATHS.entries()) {
    expect(await busy[at].ask(path)).toEqual([200, 'close'])
    expect(await tokens[at].ask('/livez')).toEqual([200, 'keep-alive'])
  }
  expire()
  expect(await Promise.all(PATHS.map((path, at) => late[at].ask(path)))).toEqual(PATHS.map(() => [408, 'close']))
  for (const [at, path] of PATHS.entries()) {
    const { body } = await idle[at].connection.answer()
    expect(JSON.parse(String(body))).toMatchObject({ code: 'REQUEST_TIMEOUT', outcome: 'not-applied' })
    await idle[at].connection.closed()
    expect(await tokens[at].ask(path, BEARER)).toEqual([200, 'keep-alive'])
    expect(await tokens[at].ask(path)).toEqual([401, 'close'])
  }
  expect(await (await http()).ask(PATHS[0])).toEqual([403, 'close'])
})

it('a connection does not outlive the CA of its certificate', async () => {
  const { port, tls, expiresAtMs, expire } = await start()
  const issuing = await CertificateAuthority.create('Issuing', { parent: authority, to: new Date(expiresAtMs) })
  const { cert, key } = await issuing.issue({ name: 'admin' })
  const { connection } = await openTls(port, { ...tls, cert: cert + issuing.cert, key })
  connection.send('GET /v1/kv/a HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n')
  expect((await connection.answer()).status).toBe(200)
  expire()
  expect((await connection.answer()).status).toBe(408)
})

it('HTTP/1.1 streams end at the expiry unless they have a token, and a lock wait completes', async () => {
  const { http, nearExpiry, expire, asAdmin } = await start()
  const [holder, waiter, watch, gateway, tokenWatch] = await Promise.all([1, 2, 3, 4, 5].map(http))
  holder.post('/v1/locks/job', '{"ttl":"1h"}')
  const { token } = JSON.parse(String((await holder.connection.answer()).body))
  waiter.post('/v1/locks/job', '{"ttl":"1h","wait":"1m"}')
  await expect.poll(async () => (await asAdmin('/v1/locks')).text()).toContain('"waiting":1')
  watch.send('/v1/watch?prefix=b')
  tokenWatch.send('/v1/watch?prefix=b', BEARER)
  gateway.post('/v3/watch', '{"create_request":{"key":"Yg=="}}')
  const heads = await Promise.all([watch, gateway, tokenWatch].map(({ connection }) => connection.head()))
  expect(heads.map(({ headers }) => headers.get('connection'))).toEqual(['close', 'close', 'keep-alive'])

  nearExpiry()
  await asAdmin('/v1/kv/b-early', { method: 'PUT', body: 'x' })
  await watch.connection.streamed('b-early')
  expire()
  expect(await watch.connection.streamEnd()).toContain('progress')
  expect(await gateway.connection.streamEnd()).toContain('has expired')
  await asAdmin('/v1/kv/b-late', { method: 'PUT', body: 'x' })
  await tokenWatch.connection.streamed('b-late')
  await asAdmin(`/v1/locks/job?token=${token}`, { method: 'DELETE' })
  const { status, headers } = await waiter.connection.answer()
  expect([status, headers.get('connection')]).toEqual([200, 'close'])
})

it('gRPC connections get GOAWAY before the expiry, their streams end at it, and a lock wait completes', async () => {
  const { grpc, nearExpiry, expire } = await start()
  const [login, unused, late, admin] = [grpc(), grpc(), grpc(), grpc({ token: TOKEN })]
  const goaways = [login, unused].map(({ session }) => once(session, 'goaway'))
  const { key } = await admin.call('v3lockpb.Lock/Lock', { name: bytes('job') })
  const waiting = login.call('v3lockpb.Lock/Lock', { name: bytes('job') })
  const [watch, tokenWatch] = [login, admin].map((client) => client.stream('Watch/Watch'))
  for (const each of [watch, tokenWatch]) {
    each.send({ create_request: { key: bytes('b') } })
    await each.next()
  }
  const renewals = login.stream('Lease/LeaseKeepAlive')
  renewals.send({ ID: (await login.call('Lease/LeaseGrant', { TTL: 600 })).ID })
  await renewals.next()
  await late.call('KV/Range', { key: bytes('a') }, { token: TOKEN })
  await late.call('Auth/Authenticate', { name: 'admin', password: TOKEN })

  nearExpiry()
  await Promise.all(goaways)
  await admin.call('KV/Put', { key: bytes('b') })
  expect((await watch.next()).events).toHaveLength(1)
  expire()
  for (const { result } of [watch, renewals])
    expect(await result).toMatchObject({ code: 14, message: expect.stringContaining('has expired') })
  await expect(late.call('KV/Range', { key: bytes('a') })).rejects.toThrow('user name is empty')
  await admin.call('v3lockpb.Lock/Unlock', { key })
  expect(String((await waiting).key)).toMatch(/^job\//)
  await admin.call('KV/Put', { key: bytes('b') })
  await expect.poll(() => tokenWatch.heard).toHaveLength(2)
  expect(admin.session.closed).toBe(false)
})
