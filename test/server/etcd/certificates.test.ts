// Authentication with a client certificate, over HTTP, the gateway and gRPC.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { Agent, fetch } from 'undici'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { loadConfig } from '../../../src/server/config/index.ts'
import { startNode } from '../../../src/server/start-node.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { until } from '../../support/real-cluster.ts'
import { bytes, Client } from './harness.ts'

const TOKEN = '0123456789abcdef'.repeat(4)
const authority = await CertificateAuthority.create('Trusted')
const directory = mkdtempSync(join(tmpdir(), 'quorate-certificates-'))
afterAll(() => rmSync(directory, { recursive: true }))

function file(name, text) {
  writeFileSync(join(directory, name), text, { mode: 0o600 })
  return join(directory, name)
}

async function start(mode) {
  const { cert, key } = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const flags = {
    'tls-cert': file('cert', cert),
    'tls-key': file('key', key),
    'tls-client-ca': file('ca', authority.cert),
    tls: 'accept',
    'tls-client-account': mode,
    'admin-token-file': file('token', TOKEN),
  }
  const place = { name: 'n1', 'data-dir': join(directory, mode), 'initial-cluster': 'n1=127.0.0.1:7701' }
  const ports = { listen: '127.0.0.1:0', 'peer-listen': '127.0.0.1:0', 'ballast-size': '0' }
  const { config } = loadConfig({ flags: { ...flags, ...place, ...ports }, env: {} })
  const node = await startNode(config, pino({ level: 'silent' }))
  onTestFinished(() => node.close())
  const { port } = node.httpAddress
  const url = `https://127.0.0.1:${port}`
  const connectAs = async (name, issuer = authority) => {
    const tls = { ca: authority.cert, ...(await issuer.issue({ name })) }
    const [dispatcher, etcd] = [new Agent({ connect: tls }), new Client(url, {}, tls)]
    onTestFinished(async () => {
      etcd.close()
      await dispatcher.destroy()
    })
    return { etcd, send: (path, init = {}) => fetch(url + path, { ...init, dispatcher }) }
  }
  const asAdmin = { headers: { authorization: `Bearer ${TOKEN}` } }
  await until('the administrator exists', async () => (await fetch(`http://127.0.0.1:${port}/v1/kv`, asAdmin)).ok)
  return Object.assign(connectAs, { port })
}

const PUT = { method: 'PUT', body: 'x' }
const POST = { method: 'POST', body: '{"key":"YQ=="}' }

it('maps the common name to an account if the request has no token', async () => {
  const connectAs = await start('common-name')
  const { etcd, send } = await connectAs('admin')
  expect((await send('/v1/kv/a', PUT)).status).toBe(201)
  expect((await send('/v3/kv/put', POST)).status).toBe(200)
  expect((await etcd.call('KV/Range', { key: bytes('a') })).count).toBe(1)
  expect((await etcd.call('Maintenance/Status')).raftIndex).toBeGreaterThan(0)
  expect((await send('/v1/kv/a', { ...PUT, headers: { authorization: 'Bearer wrong' } })).status).toBe(401)

  const stranger = await connectAs('nobody')
  expect((await stranger.send('/v1/kv/a', PUT)).status).toBe(401)
  await expect(stranger.etcd.call('KV/Put', { key: bytes('a') })).rejects.toThrow('user name is empty')
  expect(await stranger.etcd.call('Maintenance/Status')).toMatchObject({ dbSize: 1, raftIndex: 0, raftTerm: 1 })

  const untrusted = await connectAs('admin', await CertificateAuthority.create('Trusted'))
  expect((await untrusted.send('/v1/kv/a', PUT)).status).toBe(403)
  expect((await untrusted.send('/health')).status).toBe(200)
})

it('negotiates HTTP/1.1 with a client that offers both protocols, and still serves it gRPC', async () => {
  const { port } = await start('none')
  const tls = { ca: authority.cert, ...(await authority.issue({ name: 'admin' })) }
  const socket = connect({ ...tls, host: '127.0.0.1', port, ALPNProtocols: ['h2', 'http/1.1'] })
  await once(socket, 'secureConnect')
  expect(socket.alpnProtocol).toBe('http/1.1')
  const etcd = new Client(`https://127.0.0.1:${port}`, { token: TOKEN }, { createConnection: () => socket })
  onTestFinished(() => etcd.close())
  expect(await etcd.call('KV/Range', { key: bytes('a') })).toMatchObject({ count: 0 })
})

it('ignores the common name by default', async () => {
  const connectAs = await start('none')
  expect((await (await connectAs('admin')).send('/v1/kv/a', PUT)).status).toBe(401)
})
