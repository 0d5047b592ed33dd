// Tests the client over HTTPS: trust, error messages and certificate rotation.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Client, type TlsClientOptions } from '../../src/client/index.ts'
import { DAY_MS } from '../../src/lib/duration.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { listenApp } from '../server/http/harness.ts'

const authority = await CertificateAuthority.create('Servers')
const clients = await CertificateAuthority.create('Clients')
const issue = (hosts = ['127.0.0.1', 'localhost'], dates = {}) => authority.issue({ name: 'n1', hosts, ...dates })
const VALID = await issue()

const serve = async ({ credentials = VALID, ...rest } = {}) => {
  const tls = { mode: 'accept' as const, needsClientCertificate: false, credentials, ...rest }
  return listenApp({ tls, allowedHosts: ['localhost'] })
}

function open(endpoints: string, tls?: TlsClientOptions, timeoutMs = 5_000): Client {
  const client = new Client({ endpoints, sessions: false, timeoutMs, tls })
  onTestFinished(() => client.close())
  return client
}

const failureOf = async (client: Client) =>
  client.put('a', 'x').then(
    () => undefined,
    (error: unknown) => error,
  )

describe('a client with https endpoints', async () => {
  it('reads, writes and watches with the CA given as text, bytes or a file', async () => {
    const { port, node } = await serve()
    const folder = mkdtempSync(join(tmpdir(), 'quorate-https-'))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    writeFileSync(join(folder, 'ca.pem'), authority.cert)
    // Formatted as a Windows editor would save it.
    const saved = `\ufeff${authority.cert.replaceAll('\n', '\r\n')}`
    writeFileSync(join(folder, 'saved.pem'), saved)
    const files = [join(folder, 'ca.pem'), join(folder, 'saved.pem')]
    for (const ca of [authority.cert, Buffer.from(authority.cert), saved, ...files]) {
      const client = open(`https://localhost:${port}`, { ca })
      await client.put('a', 'x')
      expect((await client.get('a'))?.text()).toBe('x')
    }
    await using watcher = open(`https://127.0.0.1:${port}`, { ca: authority.cert }).watch({ key: 'b' })
    const event = watcher.next()
    await expect.poll(() => node.watches).toHaveLength(1)
    await open(`http://127.0.0.1:${port}`).put('b', 'y')
    expect((await event).value).toMatchObject({ kind: 'put', key: 'b' })
  })

  it.each([
    ['an unknown CA', {}, {}, 'is signed by an untrusted CA'],
    [
      'another name',
      { credentials: await issue(['n1.example']) },
      { ca: authority.cert },
      "127.0.0.1 is not in the cert's list",
    ],
    [
      'an expired certificate',
      {
        credentials: await issue(['127.0.0.1'], {
          from: new Date(Date.now() - DAY_MS),
          to: new Date(Date.now() - 1_000),
        }),
      },
      { ca: authority.cert },
      'has expired',
    ],
  ])('sends nothing to a node with %s, and explains the fix', async (_what, server, tls, advice) => {
    const { port, node } = await serve(server)
    const client = open(`https://127.0.0.1:${port}`, tls, 300)
    const error = await failureOf(client)
    expect(error).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
      message: expect.stringContaining(advice) as string,
    })
    expect(node.writes).toEqual([])
  })

  it('reports a port without TLS, and a port that requires it', async () => {
    const plain = await listenApp()
    expect(await failureOf(open(`https://127.0.0.1:${plain.port}`, {}, 300))).toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('this port does not use TLS. Use http://') as string,
    })
    const tls = { mode: 'require' as const, needsClientCertificate: false, credentials: await issue() }
    const secure = await listenApp({ tls })
    expect(await failureOf(open(`http://127.0.0.1:${secure.port}`, {}, 300))).toMatchObject({
      code: 'NOT_READY',
      outcome: 'not-applied',
      message: expect.stringContaining('use https://') as string,
    })
  })

  it('uses HTTPS for an address without a scheme, also when a call names it', async () => {
    const address = `127.0.0.1:${(await serve()).port}`
    const client = open(address, { ca: authority.cert })
    expect(client.endpoints).toEqual([`https://${address}`])
    await client.status(address)
    expect(open(address).endpoints).toEqual([`http://${address}`])
    expect(open(`http://${address}`, { ca: authority.cert }).endpoints).toEqual([`http://${address}`])
  })

  it.each([{}, { ca: undefined }])('never falls back to plain HTTP with the TLS options %o', async (tls) => {
    const { port, node } = await listenApp()
    expect(String(await failureOf(open(`127.0.0.1:${port}`, tls, 300)))).toContain('Use http://')
    expect(node.writes).toEqual([])
  })

  it('presents its certificate, and picks up a new one without a restart', async () => {
    const { port } = await serve({
      needsClientCertificate: true,
      credentials: { ...(await issue()), ca: clients.cert },
    })
    const folder = mkdtempSync(join(tmpdir(), 'quorate-https-'))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
    const write = async (issuer: CertificateAuthority) => {
      const issued = await issuer.issue({ name: 'app' })
      writeFileSync(cert, issued.cert)
      writeFileSync(key, issued.key)
    }
    await write(authority)
    const client = open(`https://127.0.0.1:${port}`, { ca: authority.cert, cert, key }, 60_000)
    // The call fails immediately, because a retry cannot supply a certificate.
    expect(await failureOf(client)).toMatchObject({
      code: 'FORBIDDEN',
      retryable: false,
      attempts: 1,
      details: { needs: 'client-certificate' },
    })
    await write(clients)
    await expect.poll(() => failureOf(client)).toBeUndefined()
  })

  it('replaces its connections when their certificate expires soon and a valid renewal is in the files', async () => {
    const connected: string[] = []
    const trackClient = ([{ subject }]) => {
      connected.push(subject)
      return { issuersExpireAtMs: Infinity, release: () => {} }
    }
    const credentials = { ...(await issue()), ca: clients.cert }
    const { port } = await serve({ needsClientCertificate: true, credentials, trackClient })
    const folder = mkdtempSync(join(tmpdir(), 'quorate-https-'))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    const file = join(folder, 'app.pem')
    const write = async (name, dates) =>
      writeFileSync(file, Object.values(await clients.issue({ name, ...dates })).join(''))
    const warnings = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warnings.mockRestore())
    // The client chooses a random point in the remaining validity of its certificate. This selects the first.
    const random = vi.spyOn(Math, 'random').mockReturnValue(0)
    onTestFinished(() => random.mockRestore())
    await write('old', { from: new Date(Date.now() - 30 * DAY_MS), to: new Date(Date.now() + DAY_MS) })
    const client = open(`https://127.0.0.1:${port}`, { ca: authority.cert, cert: file, key: file }, 60_000)
    const afterWrite = (look) => expect.poll(() => client.put('a', 'x').then(look))
    await client.put('a', 'x')
    await write('early', { from: new Date(Date.now() + 3_600_000) })
    await afterWrite(() => JSON.stringify(warnings.mock.calls)).toMatch(
      /keeping the previous ones: .*is not valid until/,
    )
    await write('new', {})
    await afterWrite(() => [...new Set(connected)]).toEqual(['CN=old', 'CN=new'])
  })

  it('rejects invalid TLS options', async () => {
    const endpoints = 'https://127.0.0.1:1'
    const { cert, key } = await issue()
    for (const [tls, reason] of [
      [{ ca: '/nowhere/ca.pem' }, 'tls.ca cannot be read: ENOENT'],
      [{ ca: key }, 'tls.ca does not contain a PEM certificate'],
      [{ cert }, 'tls.cert and tls.key must be set together'],
      [{ cert, key: (await issue()).key }, 'tls.key does not contain the key of the certificate in tls.cert'],
      [{ certificate: cert }, 'the option tls must be'],
    ] as const)
      expect(() => new Client({ endpoints, tls })).toThrow(reason)
  })
})
