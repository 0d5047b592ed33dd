// Tests certificate reloading with files that are replaced in any order, partly written, expired or mismatched.
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { CertificateError, Certificates } from '../../../src/server/tls/certificates.ts'
import type { TlsCredentials } from '../../../src/tls/material.ts'
import { DAY_MS } from '../../../src/lib/duration.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'

const authority = await CertificateAuthority.create('Test')
const clients = await CertificateAuthority.create('Clients')
const issue = (name: string, dates = {}) => authority.issue({ name, hosts: ['localhost'], ...dates })

function folder() {
  const path = mkdtempSync(join(tmpdir(), 'quorate-tls-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  const files = { certFile: join(path, 'cert.pem'), keyFile: join(path, 'key.pem'), clientCaFile: join(path, 'ca.pem') }
  const write = ({ cert, key, ca }: Partial<TlsCredentials>) => {
    if (cert !== undefined) writeFileSync(files.certFile, cert)
    if (key !== undefined) writeFileSync(files.keyFile, key)
    if (ca !== undefined) writeFileSync(files.clientCaFile, ca)
  }
  return { path, files, write }
}

async function watched(files: Parameters<typeof Certificates.open>[0], everyMs = 5) {
  const lines: string[] = []
  const note = (level: string) => (first: unknown, text?: string) =>
    void lines.push(`${level}: ${text ?? String(first)}${first.topic === undefined ? '' : ` [${first.topic}]`}`)
  const logger = { info: note('info'), warn: note('warn'), error: note('error') }
  const certificates = await Certificates.open(files, { logger, everyMs, confirmMs: 5 })
  onTestFinished(() => certificates.close())
  const used: string[] = []
  certificates.onChange = ({ cert }) => void used.push(cert)
  return { certificates, lines, used }
}

const eventually = <T>(look: () => T) => expect.poll(look, { interval: 5 })

describe('changed files', () => {
  it('are loaded on request, without waiting for the next poll', async () => {
    const { files, write } = folder()
    const [first, second] = [await issue('first'), await issue('second')]
    write({ ...first, ca: authority.cert })
    const { certificates, used } = await watched(files, DAY_MS)
    write(second)
    certificates.reload()
    await eventually(() => used).toEqual([second.cert])
  })

  it('are loaded once they match, in whatever order they are written', async () => {
    const { files, write } = folder()
    const [first, second, third] = [await issue('first'), await issue('second'), await issue('third')]
    write({ ...first, ca: authority.cert })
    const { certificates, lines, used } = await watched(files)
    write({ cert: second.cert })
    await eventually(() => lines.at(-1)).toMatch(
      /^error: .*keeping the previous certificate: .*key\.pem does not contain the key of/,
    )
    expect(certificates.credentials.cert).toBe(first.cert)
    write({ key: second.key })
    await eventually(() => used).toEqual([second.cert])
    write({ key: third.key })
    write({ cert: third.cert })
    await eventually(() => used).toEqual([second.cert, third.cert])
    const ca = (await CertificateAuthority.create('Other')).cert
    write({ ca })
    await eventually(() => certificates.credentials.ca).toBe(ca)
  })

  it('are not loaded while incomplete, and the problem is logged once', async () => {
    const { files, write } = folder()
    const first = await issue('first')
    write({ ...first, ca: authority.cert })
    const { certificates, lines, used } = await watched(files)
    const { cert, key } = await issue('second')
    const halves: [Partial<TlsCredentials>, RegExp][] = [
      [{ cert: cert.slice(0, 300) }, /cert\.pem is incomplete/],
      [{ cert: cert + authority.cert.slice(0, 300), key }, /cert\.pem is incomplete/],
      [{ cert: '' }, /cert\.pem is incomplete/],
      [{ cert, key: key.slice(0, 100) }, /key\.pem does not contain a PEM private key/],
      [{ cert, key, ca: authority.cert.slice(0, 100) }, /ca\.pem is incomplete/],
    ]
    for (const [half, reason] of halves) {
      const count = lines.length
      write(half)
      await eventually(() => lines).toHaveLength(count + 1)
      expect(lines.at(-1)).toMatch(reason)
    }
    rmSync(files.keyFile)
    await eventually(() => lines.at(-1)).toMatch(/--tls-key cannot be read: ENOENT.*key\.pem/)
    expect([certificates.credentials.cert, used]).toEqual([first.cert, []])
    const count = lines.length
    write({ key, ca: authority.cert })
    await eventually(() => used).toEqual([cert])
    expect(lines).toHaveLength(count + 1)
  })

  it('are detected behind swapped symbolic links, as in Kubernetes', async () => {
    const { path } = folder()
    for (const name of ['first', 'second']) {
      const { cert, key } = await issue(name)
      mkdirSync(join(path, name))
      writeFileSync(join(path, name, 'tls.crt'), cert)
      writeFileSync(join(path, name, 'tls.key'), key)
    }
    symlinkSync('first', join(path, '..data'))
    for (const name of ['tls.crt', 'tls.key']) symlinkSync(join('..data', name), join(path, name))
    const { used } = await watched({ certFile: join(path, 'tls.crt'), keyFile: join(path, 'tls.key') })
    symlinkSync('second', join(path, '..data_tmp'))
    renameSync(join(path, '..data_tmp'), join(path, '..data'))
    await eventually(() => used).toHaveLength(1)
  })
})

const saved = (text: string): string => `\ufeff${text.replaceAll('\n', '\r\n')}`

it('byte-order marks and Windows line endings make no difference', async () => {
  const { files, write } = folder()
  const { cert, key } = await issue('first')
  write({ cert: saved(cert), key: saved(key), ca: saved(clients.cert) + saved(authority.cert) })
  const { certificates } = await watched(files)
  const { credentials } = certificates
  const server = createServer({ ...credentials, requestCert: true, rejectUnauthorized: false })
  onTestFinished(() => void server.close())
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  for (const signer of [clients, authority]) {
    const own = await signer.issue({ name: 'app' })
    const { port } = server.address() as AddressInfo
    const accepted = once(server, 'secureConnection') as Promise<[TLSSocket]>
    const socket = connect({ port, host: '127.0.0.1', servername: 'localhost', ca: authority.cert, ...own })
    const [{ authorized }] = await accepted
    expect(authorized).toBe(true)
    socket.destroy()
  }
})

it.each(['certificate', 'CA'])('a renewal whose %s is not valid yet is loaded once it is', async (early) => {
  const { files, write } = folder()
  write({ ...(await issue('first')), ca: authority.cert })
  const { lines, used } = await watched(files)
  const from = new Date(Date.now() + 3_600_000)
  const issuing = await CertificateAuthority.create('Issuing', { parent: authority, ...(early === 'CA' && { from }) })
  const { cert, key } = await issuing.issue({ name: 'second', ...(early === 'certificate' && { from }) })
  write({ cert: cert + issuing.cert, key })
  await eventually(() => lines.at(-1)).toMatch(/is not valid until .*, and will be loaded then/)
  expect(used).toEqual([])
  vi.useFakeTimers({ now: from, toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
  await eventually(() => used).toEqual([cert + issuing.cert])
  expect(lines.filter((line) => line.includes('not valid until'))).toHaveLength(1)
})

describe('an expired certificate', () => {
  const past = { from: new Date(Date.now() - 3 * DAY_MS), to: new Date(Date.now() - DAY_MS) }

  it('does not replace a valid one', async () => {
    const { files, write } = folder()
    write({ ...(await issue('first')), ca: authority.cert })
    const { lines, used } = await watched(files)
    write(await issue('second', past))
    await eventually(() => lines.at(-1)).toMatch(/the certificate expired at/)
    const stale = await CertificateAuthority.create('Stale', { parent: authority, ...past })
    const { cert, key } = await stale.issue({ name: 'renewed' })
    write({ cert: cert + stale.cert, key })
    await eventually(() => lines.at(-1)).toMatch(/the CA .*Stale.* expired at/)
    write(await issue('third', { from: new Date(Date.now() + DAY_MS) }))
    await eventually(() => lines.at(-1)).toMatch(/the certificate is not valid until/)
    expect(used).toEqual([])
  })

  it('does not prevent startup and is logged, as is one that expires soon', async () => {
    const { files, write } = folder()
    write({ ...(await issue('first', past)), ca: authority.cert })
    const { lines, certificates } = await watched(files)
    expect(lines).toEqual([expect.stringMatching(/^error: .*cert\.pem has expired.*\[certificate]$/)])
    expect(certificates.expiries[0].expiresAtMs).toBe(Math.floor(past.to.getTime() / 1_000) * 1_000)
    write(await issue('second', { from: new Date(Date.now() - 20 * DAY_MS), to: new Date(Date.now() + DAY_MS) }))
    await eventually(() => lines).toHaveLength(3)
    expect(lines.toSorted()).toMatchObject(
      [/^error/, /^info/, /^warn: .*expires soon.*\[certificate]$/].map(
        (line) => expect.stringMatching(line) as string,
      ),
    )
  })
})

it('a node does not start with mismatched files', async () => {
  const { files, write } = folder()
  await expect(watched(files)).rejects.toThrow(CertificateError)
  write({ cert: (await issue('first')).cert, key: (await issue('second')).key, ca: authority.cert })
  await expect(watched(files)).rejects.toThrow('key.pem does not contain the key of the certificate in')
})
