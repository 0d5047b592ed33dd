// Settings reach the components that use them, at startup and when files change.
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { loadConfig } from '../../../src/server/config/index.ts'
import { QuorateNode } from '../../../src/node/quorate-node.ts'
import { startNode } from '../../../src/server/start-node.ts'
import { Certificates } from '../../../src/server/tls/certificates.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { RawConnection } from '../../support/raw-http.ts'
import { openTls } from '../../support/tls-connection.ts'
import { eventually, expectProblem } from './harness.ts'

function newFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-settings-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function ask(connection: RawConnection) {
  connection.send('GET /v1/kv/a HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n')
  return connection.answer()
}

async function started(flags: Record<string, string>) {
  const own = { name: 'n1', 'data-dir': newFolder(), listen: '127.0.0.1:0', 'peer-listen': '127.0.0.1:0' }
  const { config } = loadConfig({
    flags: { ...own, 'initial-cluster': 'n1=127.0.0.1:7701', 'ballast-size': '0', ...flags },
    env: {},
  })
  const node = await startNode(config, pino({ level: 'silent' }))
  onTestFinished(() => node.close())
  return node
}

it('limits, intervals and modes reach the node', async () => {
  const opening = vi.spyOn(QuorateNode, 'open')
  onTestFinished(() => opening.mockRestore())
  await started({
    'heartbeat-ms': '60',
    'election-timeout-ms': '700',
    'state-repair': 'manual',
    'scrub-interval': '3h',
    'history-age': '5h',
    'history-revisions': '12345',
    'history-size': '77MiB',
    'log-retain-size': '99MiB',
    'log-retain-entries': '4321',
    'space-reserve': '11MiB',
    'slow-ms': '321',
    upgrade: 'auto',
  })
  const [options, ports] = opening.mock.calls[0]!
  expect(options).toMatchObject({
    heartbeatMs: 60,
    electionTimeoutMs: 700,
    repair: 'manual',
    scrubIntervalMs: 3 * 3_600_000,
    historyRetention: { ageMs: 5 * 3_600_000, revisions: 12_345, bytes: 77 * 2 ** 20 },
    logRetention: { retainBytes: 99 * 2 ** 20, retainEntries: 4_321 },
    spaceReserveBytes: 11 * 2 ** 20,
    upgrade: { mode: 'auto' },
  })
  expect(ports.entryObserver).toMatchObject({ slowMs: 321 })
})

it('new certificates are presented to later connections', async () => {
  const open = Certificates.open.bind(Certificates)
  const opening = vi.spyOn(Certificates, 'open')
  opening.mockImplementation((files, options) => open(files, { ...options, everyMs: 20, confirmMs: 5 }))
  onTestFinished(() => opening.mockRestore())
  const authority = await CertificateAuthority.create('Servers')
  const folder = newFolder()
  const [certFile, keyFile] = ['cert', 'key'].map((name) => join(folder, name))
  const renew = async () => {
    const { cert, key } = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
    writeFileSync(certFile!, cert)
    writeFileSync(keyFile!, key)
  }
  await renew()
  const { httpAddress } = await started({ 'tls-cert': certFile!, 'tls-key': keyFile! })
  const shown = async () => {
    const { socket } = await openTls(httpAddress.port, { ca: authority.cert })
    return socket.getPeerCertificate().serialNumber
  }
  const first = await shown()
  await renew()
  await eventually(shown).not.toBe(first)
})

it('port and disk protection settings take effect', async () => {
  const [servers, clients] = [
    await CertificateAuthority.create('Servers'),
    await CertificateAuthority.create('Clients'),
  ]
  const folder = newFolder()
  const file = (name: string, content = '') => {
    writeFileSync(join(folder, name), content)
    return join(folder, name)
  }
  const subject = { name: 'n1', hosts: ['127.0.0.1'] }
  const { cert, key } = await servers.issue(subject)
  const [data, audit] = [newFolder(), file('audit')]
  const { httpAddress } = await started({
    'data-dir': data,
    'ballast-size': '1MiB',
    'audit-file': audit,
    'admin-token-file': file('token', 'a-token-that-an-operator-has-chosen'),
    'tls-cert': file('cert', cert),
    'tls-key': file('key', key),
    'tls-client-ca': file('ca', clients.cert),
    tls: 'require',
  })
  expect(statSync(join(data, 'ballast')).size).toBe(2 ** 20)
  const plain = await RawConnection.open(httpAddress.port)
  onTestFinished(() => plain.close())
  expectProblem(await ask(plain), 503, 'NOT_READY')
  const { connection: unknown } = await openTls(httpAddress.port, { ca: servers.cert })
  expectProblem(await ask(unknown), 403, 'FORBIDDEN')
  const own = await clients.issue(subject)
  const statusOfOwn = async () => {
    const { connection } = await openTls(httpAddress.port, { ca: servers.cert, ...own })
    return (await ask(connection)).status
  }
  await eventually(statusOfOwn).toBe(401)
  await eventually(() => readFileSync(audit, 'utf8')).toMatch(/UNAUTHENTICATED/)
})
