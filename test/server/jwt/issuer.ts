// An OpenID Connect issuer on loopback, and a directory with the file that trusts it.
import { randomUUID } from 'node:crypto'
import { renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { onTestFinished } from 'vitest'
import { directoryWith } from '../../mapreduce/temp-directory.ts'

export const AUDIENCE = 'quorate-test'
export const RULES = [{ match: { sub: 'root' }, account: 'admin' }, { account: 'app.{sub}' }]
export const nowS = () => Math.floor(Date.now() / 1_000)

export async function newKey(alg = 'ES256', kid = randomUUID()) {
  const { publicKey, privateKey } = await generateKeyPair(alg, { extractable: true })
  return { alg, kid, privateKey, jwk: { ...(await exportJWK(publicKey)), kid } }
}

export async function startIssuer(create = createServer, scheme = 'http') {
  const server = create().on('request', (request, response) => {
    issuer.requests.push({ path: request.url, authorization: request.headers.authorization })
    if (issuer.respond !== undefined) return issuer.respond(request, response)
    const discovery = { issuer: issuer.url, jwks_uri: `${issuer.url}/keys`, ...issuer.discovery }
    return response.end(
      JSON.stringify(request.url === '/keys' ? { keys: issuer.keys.map(({ jwk }) => jwk) } : discovery),
    )
  })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => server.close().closeAllConnections())
  const directory = directoryWith()
  const issuer = {
    url: `${scheme}://127.0.0.1:${server.address().port}`,
    directory,
    file: join(directory, 'issuers.json'),
    keys: [await newKey()],
    requests: [],
    discovery: {},
    /** Replaces the responses. */
    respond: undefined,
    goDown: () => (issuer.respond = (_, response) => response.writeHead(502).end()),

    /** Every token is different. */
    sign(claims = {}, key = issuer.keys[0], header = {}) {
      const payload = { iss: issuer.url, aud: AUDIENCE, sub: 'web', exp: nowS() + 3_600, jti: randomUUID(), ...claims }
      return new SignJWT(payload).setProtectedHeader({ alg: key.alg, kid: key.kid, ...header }).sign(key.privateKey)
    },

    /** Replaces a file atomically, and returns its path. */
    write(name, text) {
      writeFileSync(join(directory, 'next'), text)
      renameSync(join(directory, 'next'), join(directory, name))
      return join(directory, name)
    },

    trust: (fields = {}) =>
      issuer.write(
        'issuers.json',
        JSON.stringify([{ issuer: issuer.url, audience: AUDIENCE, rules: RULES, ...fields }]),
      ),
  }
  issuer.trust()
  return issuer
}
