// Tests the web UI over HTTPS, and behind a proxy that logs the user in with a JWT. It needs its own node.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import type { Browser } from 'playwright-core'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { openGateway } from '../../../test/support/gateway.ts'
import { RealCluster } from '../../../test/support/real-cluster.ts'
import { UiSession, watchFor } from './session.ts'

const [ISSUER, AUDIENCE] = ['https://login.example', 'quorate-ui']

export async function trySingleSignOn(browser: Browser): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-ui-'))
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  const token = randomBytes(32).toString('hex')
  const { publicKey, privateKey } = await generateKeyPair('ES256')
  const keys = file('keys.json', JSON.stringify({ keys: [await exportJWK(publicKey)] }))
  const issuers = [{ issuer: ISSUER, audience: AUDIENCE, keys, rules: [{ account: 'sso.{sub}' }] }]
  const bearerUntil = async (expiry: string): Promise<string> => {
    const jwt = new SignJWT({ iss: ISSUER, aud: AUDIENCE, sub: 'ada' }).setProtectedHeader({ alg: 'ES256' })
    return `Bearer ${await jwt.setExpirationTime(expiry).sign(privateKey)}`
  }
  const { cert, key } = await (await CertificateAuthority.create('ui')).issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const files = {
    'admin-token-file': token,
    'jwt-issuers-file': JSON.stringify(issuers),
    'tls-cert': cert,
    'tls-key': key,
  }
  const flags = Object.entries(files).flatMap(([flag, text]) => [`--${flag}`, file(flag, text)])
  const cluster = await RealCluster.start({ nodes: 1, flags })
  try {
    await using client = new Client({ endpoints: cluster.urls, token, followAdvertised: false, timeoutMs: 60_000 })
    await client.auth.change({ accounts: { 'sso.ada': { roles: ['admin'] } } })
    await client.put('shared', 'text')
    const open = async (url: string): Promise<UiSession> => {
      const page = await browser.newPage({ ignoreHTTPSErrors: true })
      watchFor(page, url, faults)
      await page.goto(`${url}#/keys/?key=shared`)
      return new UiSession(page, cluster, client)
    }
    const faults: string[] = []

    const secure = await open(`${cluster.node('n1').url.replace('http:', 'https:')}/`)
    await secure.page.getByLabel('Token').fill(token)
    await secure.button('Log in').click()
    await secure.type('secure ')
    await secure.button('Save').click()
    await secure.hasValue('shared', 'secure text')
    console.log('logs in and saves over HTTPS')

    const added = { authorization: await bearerUntil('1h') }
    await using gateway = await openGateway(cluster.node('n1').url, [], added)
    const proxied = await open(`${gateway.url}/store/`)
    await proxied.type('signed ')
    await proxied.button('Save').click()
    await proxied.sees(/^changed .* by sso\.ada$/)
    added.authorization = await bearerUntil('-1h')
    await proxied.sees(/expired.*Sign out of that proxy/)
    assert.deepEqual(faults, [])
    console.log('accepts the JWT of a proxy, and explains its expiry')
  } finally {
    await cluster.close()
    rmSync(directory, { recursive: true })
  }
}
