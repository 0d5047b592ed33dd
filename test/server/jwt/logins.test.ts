// The verification of tokens against a real issuer on loopback. Only the clocks and the poll timer are fake.
import { KeyObject } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { exportJWK, SignJWT, UnsecuredJWT } from 'jose'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { credentialsOf } from '../../../src/server/http/parsing/credentials.ts'
import { openJwtLogins } from '../../../src/server/jwt/index.ts'
import { VERIFYING_MAX } from '../../../src/server/jwt/jwt-logins.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { until } from '../../support/real-cluster.ts'
import { AUDIENCE, newKey, nowS, RULES, startIssuer } from './issuer.ts'

const UPGRADE = 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: other\r\n\r\n'
const base64 = (value) => Buffer.from(JSON.stringify(value)).toString('base64url')
const outcomeOf = ({ rejection, account }) => (rejection ? `${rejection.status} ${rejection.message}` : account)

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'] })
  return () => vi.useRealTimers()
})

async function open(issuer, store = 'main') {
  const logged = []
  const log = (...args) => void logged.push(args.at(-1))
  const savedKeysFile = join(issuer.directory, 'jwt-keys')
  const logger = { info: log, warn: log, error: log }
  const logins = await openJwtLogins({ issuersFile: issuer.file, savedKeysFile, store, logger })
  const { issuers } = logins
  onTestFinished(() => issuers.close())
  const loginOf = (token) => logins.loginOf(credentialsOf(token))
  async function verified(token) {
    const login = loginOf(await token)
    await login.verify()
    return login
  }
  /** Lets time pass, and waits for the poll to change the rules or the keys. */
  async function changeAfter(ms) {
    const { generation } = issuers
    vi.advanceTimersByTime(ms)
    await until('the rules or keys change', () => issuers.generation > generation)
  }
  const fault = () => until('there is a fault', () => issuers.faults()[0])
  const check = async (token) => outcomeOf(await verified(token))
  return { issuers, logged, savedKeysFile, loginOf, verified, check, changeAfter, fault }
}

describe('a token', () => {
  it.each(['RS256', 'PS384', 'ES512', 'EdDSA'])('may be signed with %s, and is verified once', async (alg) => {
    const issuer = await startIssuer()
    issuer.keys.unshift(await newKey(alg))
    const { loginOf } = await open(issuer)
    const token = await issuer.sign({ aud: ['other', AUDIENCE] }, undefined, { typ: 'at+JWT' })
    const [first, second] = [loginOf(token), loginOf(token)]
    expect(outcomeOf(first)).toMatch(/^503/)
    const verifying = [first.verify()!, second.verify()!]
    expect([first.isVerifying, first.account]).toEqual([true, ''])
    await Promise.all(verifying)
    const later = loginOf(token)
    expect([first.isVerifying, later.verify(), outcomeOf(later)]).toEqual([false, undefined, 'app.web'])
    expect([first.takeIdentity(), second.takeIdentity()]).toEqual([{ issuer: issuer.url, subject: 'web' }, undefined])
  })

  it('needs the algorithm that its key names, also after a restart without the issuer', async () => {
    const issuer = await startIssuer()
    const key = await newKey('RS256')
    issuer.keys = [{ ...key, jwk: { ...key.jwk, alg: 'RS256' } }]
    const asPss = { ...key, alg: 'PS256', privateKey: KeyObject.from(key.privateKey) }
    for (const rejection of [/^401/, /^(401|503)/]) {
      const { check, issuers } = await open(issuer)
      expect(await check(issuer.sign())).toBe('app.web')
      expect(await check(issuer.sign({}, asPss))).toMatch(rejection)
      await issuers.close()
      issuer.goDown()
    }
  })

  it.each(['RS256', 'ES256', 'EdDSA'])('is not accepted if its private %s key is published', async (alg) => {
    const issuer = await startIssuer()
    const key = await newKey(alg)
    issuer.keys = [{ ...key, jwk: { ...(await exportJWK(key.privateKey)), kid: key.kid } }]
    const { check, fault } = await open(issuer)
    expect(await check(issuer.sign())).toMatch(/^503/)
    expect((await fault()).reason).toContain('contains a private key')
  })

  it('is rejected with a reason that reveals no rule', async () => {
    const issuer = await startIssuer()
    issuer.trust({ rules: [{ match: { sub: 'web', secret_claim: 'secret-value' }, account: 'secret-account' }] })
    const { check, loginOf } = await open(issuer)
    const [key] = issuer.keys
    const claims = { iss: issuer.url, aud: AUDIENCE, sub: 'web', exp: nowS() + 3_600, secret_claim: 'secret-value' }
    const sign = (changes, ...more) => issuer.sign({ ...claims, ...changes }, ...more)
    const [header, payload, signature] = (await sign({})).split('.')
    const forger = { ...(await newKey()), kid: key.kid }
    const hmac = new SignJWT(claims).setProtectedHeader({ alg: 'HS256', kid: key.kid })
    const deep = Buffer.from(`{"iss":${'['.repeat(5_000)}${']'.repeat(5_000)}}`).toString('base64url')
    const cases = [
      [sign({ aud: `${AUDIENCE}-2` }), 'the wrong audience: "quorate-test-2"'],
      [sign({ aud: ['a', 'b'] }), 'the wrong audience: ["a","b"]'],
      [sign({ aud: undefined }), 'the wrong audience: none'],
      [sign({ iss: `${issuer.url}/` }), `does not trust its issuer "${issuer.url}/"`],
      [sign({ iss: 'x'.repeat(5_000) }), 'does not trust its issuer'],
      [sign({ exp: nowS() - 31 }), 'it has expired'],
      [sign({ exp: undefined }), 'it has no expiry'],
      [sign({ exp: String(claims.exp) }), 'it has no expiry'],
      [sign({ nbf: nowS() + 3_600 }), 'not valid yet'],
      [sign({ secret_claim: undefined }), 'no rule for this store matches the subject "web"'],
      [sign({}, key, { typ: 'logout+jwt' }), 'its type "logout+jwt" is not a login'],
      [sign({ events: {} }), 'it reports an event'],
      [sign({}, key, { crit: ['b64'], b64: true }), 'malformed'],
      [sign({}, key, { kid: 7 }), 'malformed'],
      [sign({}, await newKey()), 'does not publish the key'],
      [sign({}, forger, { jwk: forger.jwk, jku: `${issuer.url}/forged` }), 'its signature is not valid'],
      [new UnsecuredJWT(claims).encode(), 'its algorithm "none" is not allowed'],
      [hmac.sign(Buffer.from(JSON.stringify(key.jwk))), 'its algorithm "HS256" is not allowed'],
      [`${base64({ alg: 'RS256', kid: key.kid })}.${payload}.${signature}`, 'its signature is not valid'],
      [`${header}.${base64({ ...claims, jti: 1 })}.${signature}`, 'its signature is not valid'],
      [`${header}.${payload}.`, 'its signature is not valid'],
      [`${header}.${base64([])}.${signature}`, 'malformed'],
      [`${header}.${deep}.${signature}`, 'does not trust its issuer ["…"]'],
    ]
    expect(await check(`${header}.${payload}.${signature}`)).toBe('secret-account')
    for (const [token, reason] of cases) {
      const outcome = await check(token)
      expect(outcome).toContain(reason)
      expect(outcome).toMatch(/^401 (?!.*secret).{1,300}$/)
    }
    expect(issuer.requests.map(({ path }) => path)).not.toContain('/forged')
    for (const other of ['qt_a.b.c', `${header}.${payload}`, `${header}.${'a'.repeat(16_384)}.a`])
      expect(loginOf(other)).toBeUndefined()
  })

  it('needs no key ID, and neither does its key', async () => {
    const issuer = await startIssuer()
    const { check } = await open(issuer)
    const keys = [await newKey('RS256'), await newKey(), await newKey()]
    delete keys[2].jwk.kid
    keys[0].jwk.key_ops = ['sign', 'verify']
    await check(issuer.sign())
    issuer.keys = keys
    for (const key of keys)
      for (const kid of [undefined, '', key.kid]) expect(await check(issuer.sign({}, key, { kid }))).toBe('app.web')
    expect(await check(issuer.sign({}, keys[1], { kid: keys[0].kid }))).toMatch(/^401/)
    expect(await check(issuer.sign({}, await newKey(), { kid: undefined }))).toMatch(/^401/)
  })

  it('expires while it is in use, and keeps its account', async () => {
    const issuer = await startIssuer()
    const exp = nowS() + 3_600
    const login = await (await open(issuer)).verified(issuer.sign({ exp }))
    const now = vi.spyOn(Date, 'now').mockReturnValue(exp * 1_000 + 29_999)
    onTestFinished(() => now.mockRestore())
    expect(login.rejection).toBeUndefined()
    now.mockReturnValue(exp * 1_000 + 30_000)
    expect([login.account, login.rejection.details]).toEqual(['app.web', { reason: 'token-expired' }])
  })

  it('counts only in the stores that its rule lists', async () => {
    const issuer = await startIssuer()
    issuer.trust({ rules: [RULES[0], { ...RULES[1], stores: ['orders'] }] })
    const outcomes = []
    for (const store of ['other', 'main', 'orders', 'orders.2']) {
      const { check, issuers } = await open(issuer, store)
      for (const sub of ['root', 'web']) outcomes.push((await check(issuer.sign({ sub }))).replace(/.*no rule.*/, '-'))
      expect(issuer.requests.length === 0).toBe(store === 'other')
      await issuers.close()
    }
    expect(outcomes).toEqual(['-', '-', 'admin', '-', 'app.root', 'app.web', 'app.root', 'app.web'])
  })
})

describe('invalid tokens', () => {
  it('wait in a bounded queue, are remembered briefly, and push out no valid one', async () => {
    const issuer = await startIssuer()
    const { check, loginOf, verified } = await open(issuer)
    const valid = await issuer.sign()
    await verified(valid)
    const forged = Array.from({ length: VERIFYING_MAX + 1 }, (_, at) => valid.replace(/[^.]+$/, String(at)))
    const outcomes = await Promise.all(forged.map(check))
    expect(outcomes.map((outcome) => outcome.slice(0, 3)).join('')).toMatch(/^(?:401){2000}503$/)
    const isKnown = (token) => loginOf(token).verify() === undefined
    expect([valid, forged[1_000], forged[999], forged[2_000]].map(isKnown)).toEqual([true, true, false, false])
    vi.advanceTimersByTime(5_000)
    expect([valid, forged[1_500]].map(isKnown)).toEqual([true, false])
  })

  it('with unknown keys cause one read in five seconds, and a 401 only after such a read', async () => {
    const issuer = await startIssuer()
    issuer.trust({ keys: `${issuer.url}/keys` })
    const { check } = await open(issuer)
    await check(issuer.sign())
    const [stranger, next] = [await newKey(), await newKey()]
    expect(await check(issuer.sign({}, stranger))).toMatch(/^401/)
    issuer.keys.push(next)
    const early = await issuer.sign({}, next)
    vi.advanceTimersByTime(4_999)
    expect(await check(issuer.sign({}, stranger))).toMatch(/^401/)
    expect([await check(early), issuer.requests.length]).toEqual([expect.stringMatching(/^503/), 2])
    vi.advanceTimersByTime(1)
    expect([await check(early), issuer.requests.length]).toEqual(['app.web', 3])
  })
})

describe('the keys', () => {
  it('are read every five minutes, which withdraws those that are gone or replaced', async () => {
    const issuer = await startIssuer()
    issuer.keys.push(await newKey(), await newKey())
    const { verified, changeAfter, issuers } = await open(issuer)
    const logins = await Promise.all(issuer.keys.map((key) => verified(issuer.sign({}, key))))
    issuer.keys = [issuer.keys[0], await newKey('ES256', issuer.keys[1].kid)]
    vi.advanceTimersByTime(290_000)
    await changeAfter(10_000)
    expect(logins.map(({ rejection }) => rejection?.details.reason)).toEqual([
      undefined,
      'token-key-unknown',
      'token-key-unknown',
    ])
    expect(issuer.requests.map(({ path }) => path).join()).toMatch(
      /^(?:\/.well-known\/openid-configuration,\/keys,?){2}$/,
    )
    issuer.keys = []
    await changeAfter(300_000)
    expect([outcomeOf(logins[0]), issuers.faults()[0].reason]).toEqual([
      expect.stringMatching(/^401/),
      expect.stringContaining(`${issuer.url}: its key set has no usable key`),
    ])
  })

  it('outlast an outage and a restart, during which unknown ones are undecided', async () => {
    const issuer = await startIssuer()
    const first = await open(issuer)
    await first.check(issuer.sign())
    await first.issuers.close()
    issuer.goDown()
    const { check, fault, issuers, logged, changeAfter } = await open(issuer)
    expect(await fault()).toEqual({ kind: 'unreadable-keys', reason: expect.stringContaining('status 502') })
    const next = await newKey()
    expect(await check(issuer.sign())).toBe('app.web')
    for (const _ of ['read', 'pause']) expect(await check(issuer.sign({}, next))).toMatch(/^503 .*current keys/)
    Object.assign(issuer, { respond: undefined, keys: [next] })
    await changeAfter(10_000)
    expect([await check(issuer.sign()), issuers.faults()]).toEqual(['app.web', []])
    expect(logged.slice(1).join('\n')).toMatch(/^cannot read the keys of .*502.*\n.* are readable again$/)
  })

  it('are not awaited from a silent issuer, neither at the start nor at the end', async () => {
    const issuer = await startIssuer()
    const closed = new Promise((resolve) => (issuer.respond = (_, response) => response.on('close', resolve)))
    const { check, issuers } = await open(issuer)
    expect(await check(issuer.sign())).toMatch(/^503/)
    await issuers.close()
    await closed
  })

  it('are not awaited again once a read has failed slowly, even after a reload', async () => {
    const issuer = await startIssuer()
    const nextRead = () => new Promise((resolve) => (issuer.respond = (_, response) => resolve(response)))
    let read = nextRead()
    const { issuers, fault, verified } = await open(issuer)
    vi.advanceTimersByTime(2_000)
    ;(await read).destroy()
    await fault()
    read = nextRead()
    issuers.reload()
    await read
    const token = await issuer.sign()
    // A request that waited would now wait forever.
    vi.useFakeTimers({ toFake: ['setTimeout'] })
    expect((await verified(token)).isUnverifiable).toBe(true)
  })

  it.each([
    ['an error', (response) => response.writeHead(403).end()],
    ['a reset', (response) => response.destroy()],
    ['a page', (response) => response.end('<a href="/keys?sig=secret">')],
    ['another document', (response) => response.end('{}')],
    ['a private key', (response) => response.end('{"keys":[{"kty":"EC","d":"a"}]}')],
  ])('are reported without the query of their URL after %s', async (_, respond) => {
    const issuer = await startIssuer()
    const url = `${issuer.url}/keys?sig=secret$&#secret`
    issuer.respond = (request, response) =>
      request.url.startsWith('/keys')
        ? respond(response)
        : response.end(JSON.stringify({ issuer: issuer.url, jwks_uri: url }))
    for (const keys of [url, undefined, url.replace('http://', '')]) {
      issuer.trust({ keys })
      const { fault, logged, issuers } = await open(issuer)
      const { reason } = await fault()
      expect(reason).toContain('/keys')
      expect(JSON.stringify([reason, logged, issuers.keyFileSettings()])).not.toContain('secret')
    }
    expect(issuer.requests[0].path).toBe('/keys?sig=secret$&')
  })

  it('are described by their content if they come from a file, and not at all from a URL', async () => {
    const issuer = await startIssuer()
    const [a, b, replaced] = [issuer.keys[0].jwk, (await newKey('ES256', 'b')).jwk, (await newKey('ES256', 'b')).jwk]
    const reordered = Object.fromEntries(Object.entries({ ...a, use: 'sig' }).reverse())
    async function settingsWith(keys, at) {
      issuer.trust({ keys: keys && issuer.write(`keys-${at}.json`, JSON.stringify({ keys }, null, at)) })
      const { check, issuers } = await open({ file: issuer.file, directory: join(issuer.directory, 'missing') })
      await check(issuer.sign())
      return JSON.stringify(issuers.keyFileSettings())
    }
    const settings = []
    for (const keys of [[a, b], [b, { kty: 'oct' }, reordered, b], [a], [a, replaced], [], undefined])
      settings.push(await settingsWith(keys, settings.length))
    expect(settings.map((one) => settings.indexOf(one))).toEqual([0, 0, 2, 3, 4, 5])
    expect(settings.at(-1)).toBe('{}')
  })

  it('are undecided if the file is reloaded while they are read', async () => {
    const issuer = await startIssuer()
    const isAsked = new Promise((resolve) => (issuer.respond = resolve))
    const { loginOf, issuers } = await open(issuer)
    const login = loginOf(await issuer.sign())
    const verifying = login.verify()
    await isAsked
    issuers.reload()
    await verifying
    expect([outcomeOf(login), login.isUnverifiable]).toEqual([expect.stringMatching(/^503/), false])
  })

  it('are forgotten if their issuer was removed while the node was down', async () => {
    const issuer = await startIssuer()
    const first = await open(issuer)
    await first.check(issuer.sign())
    await first.issuers.close()
    issuer.write('issuers.json', '[]')
    await (await open(issuer)).issuers.close()
    expect(readFileSync(first.savedKeysFile, 'utf8')).toMatch(/^\[\]/)
  })

  it('work if they cannot be saved, or their saved copy is damaged', async () => {
    const issuer = await startIssuer()
    writeFileSync(join(issuer.directory, 'jwt-keys'), '{}')
    const damaged = await open(issuer)
    const unwritable = await open({ file: issuer.file, directory: join(issuer.directory, 'missing') })
    for (const { check, issuers } of [damaged, unwritable]) {
      expect(await check(issuer.sign())).toBe('app.web')
      await issuers.close()
    }
    expect([damaged.logged[0], unwritable.logged[1]].join()).toMatch(/^ignoring the saved keys.*,cannot save the keys/)
  })

  it('come from a file, without its symmetric and encryption keys', async () => {
    const issuer = await startIssuer()
    const [key, other] = [issuer.keys[0], await newKey()]
    const publish = (...keys) => issuer.write('keys.json', `\uFEFF${JSON.stringify({ keys })}`)
    publish(null, { kty: 'oct', k: 'c2VjcmV0' }, { ...other.jwk, use: 'enc' }, { ...key.jwk, x5c: ['long'] })
    issuer.trust({ keys: 'keys.json' })
    const { verified, changeAfter, fault, issuers, savedKeysFile } = await open(issuer)
    const login = await verified(issuer.sign())
    expect([outcomeOf(login), issuers.get(issuer.url).all]).toEqual(['app.web', [key.jwk]])
    publish(other.jwk)
    await changeAfter(10_000)
    expect(outcomeOf(login)).toMatch(/^401/)
    const secret = await exportJWK(key.privateKey)
    publish(secret)
    issuers.reload()
    expect((await fault()).reason).toContain('contains a private key')
    await issuers.close()
    expect(readFileSync(savedKeysFile, 'utf8')).toContain(other.jwk.x)
    expect(issuer.requests).toEqual([])
  })

  it.each(['kty', 'kid', 'alg', 'use', 'key_ops', 'crv', 'n', 'e', 'x', 'y'])(
    'may have anything in %s',
    async (field) => {
      const issuer = await startIssuer()
      const [{ jwk }] = issuer.keys
      const values = ['7', 'null', '{}', '[]', '["a"]', '"a"', '['.repeat(20_000) + ']'.repeat(20_000)]
      const others = values.map((value) => JSON.stringify({ ...jwk, [field]: 'VALUE' }).replace('"VALUE"', value))
      issuer.trust({ keys: issuer.write('keys.json', `{"keys":[${others.join()},${JSON.stringify(jwk)}]}`) })
      expect(await (await open(issuer)).check(issuer.sign())).toBe('app.web')
    },
  )

  it.each([
    ['another issuer', { discovery: { issuer: 'https://other.test' } }, 'names another issuer: "https://other.test"'],
    ['a path', { discovery: { jwks_uri: '/etc/keys.json' } }, 'no HTTPS URL in jwks_uri'],
    ['a redirect', { respond: (_, response) => response.writeHead(302, { location: '/keys' }).end() }, 'status 302'],
    ['a page', { respond: (_, response) => response.end('<html>') }, 'cannot be read as JSON'],
    ['null', { respond: (_, response) => response.end('null') }, 'names another issuer: none'],
    ['a huge response', { respond: (_, response) => response.end(' '.repeat(1_048_577)) }, 'larger than 1 MiB'],
    ['an upgrade', { respond: ({ socket }) => socket.write(UPGRADE) }, 'closed without a response'],
    ['a reset', { respond: (request) => request.socket.destroy() }, 'socket hang up'],
  ])('are not taken from %s', async (_, changes, reason) => {
    const issuer = Object.assign(await startIssuer(), changes)
    expect((await (await open(issuer)).fault()).reason).toContain(reason)
    expect(issuer.requests).toHaveLength(1)
  })

  it('come over HTTPS, with the current CA and token', async () => {
    const authority = await CertificateAuthority.create('issuer CA')
    const { cert, key } = await authority.issue({ name: 'issuer', hosts: ['127.0.0.1'] })
    const issuer = await startIssuer(() => createServer({ cert, key }), 'https')
    const { issuers, check } = await open(issuer)
    async function expectFailure(pattern) {
      issuers.reload()
      await until(
        `the failure is ${pattern}`,
        () => pattern.test(issuers.faults()[0]?.reason ?? 'none') || issuers.reload(),
      )
    }
    await expectFailure(/certificate/)
    issuer.trust({ caFile: issuer.write('ca.crt', 'text') })
    await expectFailure(/no certificate in PEM format/)
    issuer.write('ca.crt', authority.cert)
    issuer.discovery = { jwks_uri: issuer.url.replace('https', 'http') }
    await expectFailure(/no HTTPS URL/)
    issuer.trust({ keys: `${issuer.url}/other`, caFile: 'ca.crt', tokenFile: issuer.write('token', 'first\n') })
    await expectFailure(/not a JSON Web Key Set/)
    expect(issuer.requests.at(-1)).toEqual({ path: '/other', authorization: 'Bearer first' })
    issuer.write('token', 'second')
    issuer.trust({ keys: `${issuer.url}/keys`, caFile: 'ca.crt', tokenFile: 'token' })
    await expectFailure(/^none$/)
    expect([await check(issuer.sign()), issuer.requests.at(-1).authorization]).toEqual(['app.web', 'Bearer second'])
  })
})

describe('the file', () => {
  it('is reloaded, and applies to the tokens in use', async () => {
    const issuer = await startIssuer()
    const { verified, check, changeAfter, issuers } = await open(issuer)
    const token = await issuer.sign()
    const login = await verified(token)
    const digests = new Set([issuers.digest])
    for (const [fields, outcome] of [
      [{ rules: [{ account: 'new.{sub}' }] }, /^new.web$/],
      [{ rules: [RULES[0]] }, /^401 .*no rule/],
      [{}, /^app.web$/],
      [{ audience: 'other' }, /^401 .*audience/],
      [{ audience: [AUDIENCE] }, /^app.web$/],
      [{ audience: [AUDIENCE, 'other'] }, /^app.web$/],
      [{ keys: `${issuer.url}/keys` }, /^app.web$/],
      [{ audience: ['other', AUDIENCE, 'other'] }, /^app.web$/],
      [{ keys: 'mistyped.json' }, /^app.web$/],
      [{ issuer: 'other', keys: `${issuer.url}/keys` }, /^401 .*does not trust/],
    ]) {
      issuer.trust(fields)
      await changeAfter(10_000)
      expect(await check(token)).toMatch(outcome)
      expect(outcomeOf(login)).toMatch(outcome)
      digests.add(issuers.digest)
    }
    expect(digests.size).toBe(7)
  })

  it('drops the saved keys of an issuer that it no longer lists, and its rejections', async () => {
    const issuer = await startIssuer()
    const { check, changeAfter, issuers, savedKeysFile } = await open(issuer)
    const token = await issuer.sign()
    await check(token)
    issuer.write('issuers.json', '[]')
    await changeAfter(10_000)
    expect(await check(token)).toContain('does not trust')
    await until('the keys are gone', () => !readFileSync(savedKeysFile, 'utf8').includes(issuer.keys[0].kid))
    issuer.trust()
    issuers.reload()
    await until('the token is verified again', async () => (await check(token)) === 'app.web')
  })

  it('keeps its previous rules while it is invalid', async () => {
    const issuer = await startIssuer()
    const { check, fault, changeAfter, issuers, logged } = await open(issuer)
    await check(issuer.sign())
    issuer.trust({ rules: [{ account: 'admin' }] })
    vi.advanceTimersByTime(30_000)
    expect(await fault()).toEqual({ kind: 'invalid-issuers', reason: expect.stringContaining('admit every token') })
    expect(await check(issuer.sign())).toBe('app.web')
    const restarted = await open(issuer)
    expect(await restarted.check(issuer.sign())).toMatch(/^503 .*--jwt-issuers-file is invalid/)
    expect((await restarted.verified(issuer.sign())).isUnverifiable).toBe(true)
    await restarted.issuers.close()
    issuer.trust()
    await changeAfter(10_000)
    expect([issuers.faults(), logged.map((line) => line.split(' ')[0])]).toEqual([[], ['loaded', 'ignoring', 'loaded']])
  })
})
