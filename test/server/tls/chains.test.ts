// Tests whom a CA file trusts, in a node and in a client, and which expiries a node reports.
import { expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { DAY_MS } from '../../../src/lib/duration.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { parseMaterial } from '../../../src/tls/material.ts'
import { run } from '../../cli/data-harness.ts'
import { openTls } from '../../support/tls-connection.ts'
import { startTlsNode } from '../../support/tls-node.ts'
import { listenApp } from '../http/harness.ts'

const inDays = (days) => new Date(1_000 * Math.floor((Date.now() + days * DAY_MS) / 1_000))
const root = await CertificateAuthority.create('Root')
const otherRoot = await CertificateAuthority.create('Other root')
const issuing = await CertificateAuthority.create('Issuing', { parent: root })
const sibling = await CertificateAuthority.create('Sibling', { parent: root })
const expired = await CertificateAuthority.create('Expired', { parent: root, from: inDays(-2), to: inDays(-1) })

async function withChain(issuer, options = {}) {
  const { cert, key } = await issuer.issue({ name: 'admin', hosts: ['127.0.0.1'], ...options })
  return { cert: cert + issuer.cert, key }
}
const bare = await issuing.issue({ name: 'admin', hosts: ['127.0.0.1'] })
const ofSibling = await sibling.issue({ name: 'admin', hosts: ['127.0.0.1'] })

it.each([
  ['a root trusts a complete chain', root.cert, await withChain(issuing), undefined],
  ['a root needs the intermediate', root.cert, bare, 'an intermediate certificate is missing'],
  ['an intermediate trusts its certificates', issuing.cert, await withChain(issuing), undefined],
  ['an intermediate need not be sent to itself', issuing.cert, bare, undefined],
  ['an intermediate does not trust a sibling', issuing.cert, await withChain(sibling), 'CA'],
  ['an expired intermediate trusts nobody', expired.cert, await withChain(expired), 'has expired'],
  ['beside a root, an intermediate is no anchor', otherRoot.cert + issuing.cert, bare, 'but not the root'],
  ['a certificate that is not a CA is no anchor', bare.cert, bare, 'CA'],
  ['nor is it beside an intermediate', issuing.cert + ofSibling.cert, ofSibling, 'CA'],
])('%s', async (_title, ca, identity, message) => {
  const failureOf = async (ofNode, ofClient, needsClientCertificate) => {
    const inputs = Object.entries(ofNode).map(([name, text]) => [name, { name, text }])
    const { credentials } = parseMaterial(Object.fromEntries(inputs))
    const { port } = await listenApp({ tls: { mode: 'require', needsClientCertificate, credentials } })
    await using client = new Client({ endpoints: `https://127.0.0.1:${port}`, tls: ofClient, sessions: false })
    // A client retries a failed handshake until its timeout.
    const timeoutMs = message === undefined || needsClientCertificate ? 60_000 : 200
    return await client.get('a', { timeoutMs }).then(
      () => undefined,
      (error) => error.message,
    )
  }
  const expected = message && expect.stringContaining(message)
  await expect.poll(() => failureOf(identity, { ca }, false)).toEqual(expected)
  expect(await failureOf({ ...(await withChain(issuing)), ca }, { ca: root.cert, ...identity }, true)).toEqual(expected)
})

it('the metrics, the log and doctor cover the chain and the client CAs in use, but not a superseded CA', async () => {
  const closeToExpiry = (name, days, parent?) =>
    CertificateAuthority.create(name, { parent, from: inDays(-300), to: inDays(days) })
  const [serverCa, oldRoot, sentByClient] = [
    await closeToExpiry('Servers', 9.5, root),
    await closeToExpiry('Old', 3.5),
    await closeToExpiry('Sent', 5.5, root),
  ]
  const own = await withChain(serverCa, { from: inDays(-0.01), to: inDays(6) })
  const { port, url, file, logged, asAdmin } = await startTlsNode(own, oldRoot.cert + root.cert)
  const daysLeft = async () =>
    [
      ...(await (await asAdmin('/metrics')).text()).matchAll(
        /^quorate_tls_\w+_timestamp_seconds\{use="(.+)"\} (.+)$/gm,
      ),
    ].map(([, use, seconds]) => `${use} ${Math.floor((1_000 * Number(seconds) - Date.now()) / DAY_MS)}`)
  expect(await daysLeft()).toEqual(['http 5', 'http-chain 9', 'client-ca 364'])
  expect(logged.filter((line) => line.includes('expires soon'))).toEqual([expect.stringContaining('CN=Servers')])

  for (const [issuer, days] of [
    [oldRoot, 3],
    [sentByClient, 5],
  ] as const) {
    const { connection } = await openTls(port, { ca: root.cert, ...(await withChain(issuer)) })
    await expect.poll(daysLeft).toContain(`client-ca ${days}`)
    connection.close()
    await expect.poll(daysLeft).toContain('client-ca 364')
  }

  const { cert, key } = await withChain(sentByClient)
  const files = [
    '--ca',
    file('trusted', oldRoot.cert + root.cert),
    '--cert',
    file('own', cert),
    '--key',
    file('own-key', key),
  ]
  const { stdout } = await run(['doctor', '--endpoints', url, '--json', '--timeout', '60s', ...files])
  expect(
    JSON.parse(stdout)
      .map(({ what }) => what)
      .filter((what) => what.includes('expires')),
  ).toEqual([
    'a CA in the certificate chain of n1 expires in 9 days',
    'a CA of the clients of n1 expires in 5 days',
    'the certificate "CN=Sent" in --cert expires in 5 days',
  ])
})
