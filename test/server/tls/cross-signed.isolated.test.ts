// CAs that have signed each other must freeze neither a node nor a client. Node.js follows issuers without a limit.
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { hasIssuerCycle } from '../../../src/tls/issuer-cycles.ts'
import { programFor } from '../../support/programs.ts'
import { startTlsNode } from '../../support/tls-node.ts'

/** `signed('a', 'b')` is a certificate for the key `a`, issued by `b`. Names that differ in a final digit share a subject. */
function openPki(context) {
  const program = programFor(context, 'openssl')
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-cross-signed-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const openssl = (words) => execFileSync(program, words.split(' '), { cwd, stdio: 'pipe', encoding: 'utf8' })
  const ids = 'subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n'
  writeFileSync(join(cwd, 'ca'), `${ids}basicConstraints=critical,CA:true\nkeyUsage=keyCertSign`)
  writeFileSync(join(cwd, 'leaf'), `${ids}subjectAltName=IP:127.0.0.1`)
  for (const name of ['a', 'b', 'c', 'r1', 'r2', 'admin']) {
    const subject = `-subj /CN=${name.replace(/\d$/, '')}`
    openssl(`req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes ${subject} -keyout ${name}.key -out ${name}.csr`)
    openssl(`x509 -req -days 365 -in ${name}.csr -signkey ${name}.key -extfile ca -out ${name}`)
  }
  const read = (name) => readFileSync(join(cwd, name), 'utf8')
  const signed = (name, by) => {
    const kind = name === 'admin' ? 'leaf' : 'ca'
    if (name === by) return read(name)
    return openssl(`x509 -req -days 365 -in ${name}.csr -CA ${by} -CAkey ${by}.key -CAcreateserial -extfile ${kind}`)
  }
  const bundle = (pairs) => pairs.split(' ').map((pair) => signed(...pair.split('/')))
  return { bundle, identity: (by, chain = '') => ({ cert: signed('admin', by) + chain, key: read('admin.key') }) }
}

it('only bundles whose issuers can lead in a circle count as cyclic', (context) => {
  const { bundle } = openPki(context)
  const isCyclic = (pairs) => hasIssuerCycle(bundle(pairs).map((pem) => new X509Certificate(pem)))
  const cyclic = ['a/b b/a', 'a/b b/c c/a', 'a/b b/a a/a b/b', 'r1/r2 r2/r1', 'c/a a/b b/a']
  const ordinary = ['a/a', 'a/a a/a', 'a/a b/b', 'a/a b/a c/b', 'b/a', 'a/a b/b b/a', 'r1/r1 r2/r2 r2/r1']
  expect([...cyclic, ...ordinary].filter(isCyclic)).toEqual(cyclic)
})

it.for([
  ['two CAs', 'a/b b/a', 'a', true],
  ['three CAs', 'a/b b/c c/a', 'a', true],
  ['two keys of one CA', 'r1/r2 r2/r1', 'r2', true],
  ['cross-certificates before their roots', 'a/b b/a a/a b/b', 'a', true],
  ['cross-certificates before one root', 'a/b b/a b/b', 'a', true],
  ['an ordinary CA file', 'a/b b/b', 'a', false],
])('a client logs in if both sides trust %s', async ([, pairs, issuer, usesLeakingMethod], context) => {
  const { bundle, identity } = openPki(context)
  const leaking = vi.spyOn(TLSSocket.prototype, 'getPeerX509Certificate')
  onTestFinished(() => leaking.mockRestore())
  const authorities = bundle(pairs)
  const ca = authorities.join('')
  const { url, asAdmin } = await startTlsNode(identity(issuer), ca)
  expect(await (await asAdmin('/metrics')).text()).toContain('_expiry_timestamp_seconds{use="client-ca"}')
  for (const chain of ['', authorities[0]]) {
    await using client = new Client({ endpoints: url, tls: { ca, ...identity(issuer, chain) }, timeoutMs: 60_000 })
    expect(await client.get('key')).toBeUndefined()
  }
  await using unknown = new Client({ endpoints: url, tls: { ca, ...identity('admin') }, timeoutMs: 60_000 })
  await expect(unknown.get('key')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(leaking.mock.calls.length > 0).toBe(usesLeakingMethod)
})
