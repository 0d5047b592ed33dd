// Tests that every PEM input is either understood or explained, and that no message repeats a key.
import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto'
import { inspect } from 'node:util'
import { describe, expect, it } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { DAY_MS } from '../../src/lib/duration.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { parseMaterial } from '../../src/tls/material.ts'
import { PemError, readPem, readPemFile } from '../../src/tls/pem.ts'
import { currentAuthorities, expiresSoon } from '../../src/tls/validity.ts'
import { casesOf } from '../support/seed.ts'

const root = await CertificateAuthority.create('Root')
const issuing = await CertificateAuthority.create('Issuing', { parent: root })
const leaf = await issuing.issue({ name: 'app' })
const given = { ca: root.cert + issuing.cert, cert: leaf.cert + issuing.cert, key: leaf.key }

const parse = (values) =>
  parseMaterial(Object.fromEntries(Object.entries(values).map(([role, value]) => [role, readPem(role, value)])))
const base64 = (text) => Buffer.from(text).toString('base64')
const bodyOf = (pem) => pem.replaceAll(/-----.*?-----|\s/g, '')

/** What editors, shells and configuration systems do to PEM text without losing any of it. */
const REVERSIBLE = {
  'escaped line breaks': (pem) => pem.replaceAll('\n', '\\n'),
  'twice escaped line breaks': (pem) => pem.replaceAll('\n', '\\\\r\\\\n'),
  'JSON quotes': (pem) => JSON.stringify(pem),
  'spaces for line breaks': (pem) => pem.replaceAll('\n', ' '),
  'no line breaks': (pem) => pem.replaceAll('\n', ''),
  indentation: (pem) => pem.replaceAll(/^/gm, '    '),
  'Windows line endings': (pem) => `\ufeff${pem.replaceAll('\n', '\r\n')}`,
  comments: (pem) => pem.replaceAll('-----BEGIN', '# Issued in May\nBag Attributes\n-----BEGIN'),
  base64,
  'wrapped base64': (pem) => base64(pem).replaceAll(/.{76}/g, '$&\n'),
  'UTF-16': (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le'),
}

it.each(Object.entries(REVERSIBLE))('understands %s', (_name, change) => {
  const changed = Object.fromEntries(Object.entries(given).map(([role, pem]) => [role, change(pem)]))
  expect(parse(changed)).toMatchObject({ credentials: given, faults: [], warnings: [] })
})

it('understands one file with the key and the chain in any order', () => {
  const all = issuing.cert + leaf.key + leaf.cert
  expect(parse({ cert: all, key: all })).toMatchObject({ credentials: { cert: given.cert }, faults: [], warnings: [] })
})

it('warns if another root ends the trust in an intermediate', async () => {
  const other = await CertificateAuthority.create('Other')
  expect(parse({ ca: issuing.cert + other.cert }).warnings).toEqual([
    expect.stringMatching(/Issuing.* without its root/),
  ])
  for (const ca of [issuing.cert, issuing.cert + other.cert + root.cert]) expect(parse({ ca }).warnings).toEqual([])
})

describe('names the problem', async () => {
  const encrypted = (type) =>
    createPrivateKey(leaf.key).export({ type, format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' })

  it.each([
    [{ key: encrypted('pkcs8') }, 'key contains an encrypted private key'],
    [{ key: encrypted('sec1') }, 'key contains an encrypted private key'],
    [{ key: leaf.cert }, 'key does not contain a PEM private key: its first block is CERTIFICATE'],
    [{ key: leaf.key.slice(0, 100) }, 'the key is truncated or damaged'],
    [{ key: (await issuing.issue({ name: 'other' })).key }, 'key does not contain the key of the certificate in cert'],
    [{ cert: leaf.key }, 'cert does not contain a PEM certificate: its first block is PRIVATE KEY'],
    [{ ca: new X509Certificate(root.cert).raw }, 'it is binary'],
    [{ ca: Buffer.alloc(0) }, 'it is empty'],
    [{ ca: '' }, 'ca is empty'],
    [{ ca: root.cert.slice(0, 200) }, 'ca is incomplete: PEM block 1 is truncated or damaged'],
    [{ ca: '/nowhere/ca.pem' }, "ca cannot be read: ENOENT: no such file or directory, '/nowhere/ca.pem'"],
    [{ ca: bodyOf(root.cert) }, 'the value is not PEM text'],
  ])('of an input that cannot connect: %#', (change, message) => {
    expect(() => parse({ ...given, ...change })).toThrow(message)
  })

  const rsa = generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey.export({ type: 'pkcs8', format: 'pem' })
  it.each([
    [{ ca: root.cert + issuing.cert.slice(0, 200) }, 'PEM block 2 is truncated or damaged'],
    [{ ca: root.cert + issuing.cert.slice(40) }, 'PEM block 2 of ca is ignored'],
    [{ ca: `${root.cert}# ${issuing.cert}` }, 'PEM block 2 of ca is ignored'],
    [{ ca: root.cert + issuing.cert.replaceAll('CERTIFICATE', 'X509 CRL') }, '(X509 CRL) is not a certificate'],
    [{ ca: root.cert + leaf.key }, 'ca contains a private key'],
    [{ ca: leaf.cert }, '"CN=app", which is not a CA'],
    [{ key: rsa }, 'key does not contain the key of the certificate in cert'],
    [{ cert: Buffer.alloc(0), key: Buffer.alloc(0) }, 'cert and key are empty'],
  ])('of an input that can connect, without rejecting it: %#', (change, message) => {
    const { faults, warnings } = parse({ ...given, ...change })
    expect([...faults, ...warnings]).toEqual([expect.stringContaining(message)])
  })
})

it('no message repeats a part of a key, however it is mangled and wherever it is passed', async () => {
  const prng = new Prng(casesOf('mangled keys'))
  const cut = (text) => text.slice(prng.below(40), text.length - prng.below(40))
  const changes = [
    ...Object.values(REVERSIBLE),
    cut,
    bodyOf,
    encodeURIComponent,
    (text) => text.replaceAll('-', ''),
    (text) => text.replaceAll('-----', '\u2014'),
    (text) => text.replace('KEY-----', 'KEY'),
    (text) => Buffer.from(text).toString('hex'),
    (text) => Buffer.from(text).toString('base64url'),
    (text) => `/etc/quorate/${text}`,
  ]
  let failures = 0
  for (let round = 0; round < 150; round++) {
    let value = leaf.key
    for (let count = prng.between(1, 3); count > 0; count--) value = String(changes[prng.below(changes.length)](value))
    const attempts = [
      () => readPemFile('--tls-key', value),
      ...Object.keys(given).map((role) => () => parse({ ...given, [role]: value })),
    ]
    for (const attempt of attempts) {
      let output
      try {
        const { faults, warnings } = await attempt()
        output = inspect([faults, warnings])
      } catch (error) {
        expect(error).toBeInstanceOf(PemError)
        output = inspect(error)
        failures++
      }
      const pieces = [value, bodyOf(leaf.key)].flatMap((text) => text.match(/[\w+/]{16}/g) ?? [])
      expect(pieces.filter((piece) => output.includes(piece))).toEqual([])
    }
  }
  expect(failures).toBeGreaterThan(450)
})

const isNear = (days, left) => expiresSoon({ startsAtMs: 0, expiresAtMs: days * DAY_MS }, (days - left) * DAY_MS)

it('an expiry is near in the last sixth of the lifetime, and at most 30 days ahead', () => {
  expect([isNear(6, 1.01), isNear(365, 30.01)]).toEqual([false, false])
  expect([isNear(6, 0.99), isNear(365, 29.99), isNear(6, -1)]).toEqual([true, true, true])
})

const current = (...bundle) =>
  currentAuthorities(bundle.map(({ cert }) => new X509Certificate(cert))).map(({ subject }) => subject.slice(3))

it('the current CAs of a bundle omit the superseded ones', async () => {
  const to = new Date(Date.now() + DAY_MS)
  const oldRoot = await CertificateAuthority.create('Old', { to })
  const oldIssuing = await CertificateAuthority.create('Old', { to, parent: root })
  const underOldRoot = await CertificateAuthority.create('Under', { parent: oldRoot })
  expect(current(oldRoot, root)).toEqual(['Root'])
  expect(current(root, oldIssuing)).toEqual(['Old', 'Root'])
  expect(current(root, issuing, oldIssuing)).toEqual(['Issuing', 'Root'])
  expect(current(oldRoot, underOldRoot)).toEqual(['Under', 'Old'])
  expect(current(root, oldRoot, underOldRoot)).toEqual(['Root'])
})
