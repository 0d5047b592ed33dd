// A real node that accepts JWTs, with its HTTP and etcd APIs and the TypeScript client.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import pino from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BATCH_MEDIA_TYPE, decodeBatchResponse, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { Client } from '../../../src/client/index.ts'
import { loadConfig } from '../../../src/server/config/index.ts'
import { startWith } from '../../../src/server/start-node.ts'
import { unrunBlock } from '../../support/docs/page.ts'
import { programFor } from '../../support/programs.ts'
import { BIN, until } from '../../support/real-cluster.ts'
import { TOKEN } from '../../support/tls-node.ts'
import { bytes, Client as EtcdClient } from '../etcd/harness.ts'
import { REQUESTS } from '../http/permission-requests.ts'
import { newKey, nowS, RULES, startIssuer } from './issuer.ts'

const ROLE = { grants: [{ prefix: '', allow: ['read', 'write', 'lock'] }] }

async function start(adminTokenOf = async (_issuer) => TOKEN) {
  const issuer = await startIssuer()
  const adminToken = await adminTokenOf(issuer)
  const auditFile = join(issuer.directory, 'audit.log')
  const flags = {
    name: 'n1',
    'data-dir': join(issuer.directory, 'data'),
    'initial-cluster': 'n1=127.0.0.1:7701',
    listen: '127.0.0.1:0',
    'peer-listen': '127.0.0.1:0',
    'ballast-size': '0',
    'admin-token-file': issuer.write('admin.token', adminToken),
    'audit-file': auditFile,
    'jwt-issuers-file': issuer.file,
  }
  const logged = []
  const logger = pino({ level: 'debug' }, { write: (line) => void logged.push(line) })
  const node = await startWith(loadConfig({ flags, env: {} }).config, logger, { hasHttp: true, hasPeers: false })
  onTestFinished(() => node.close())
  const url = `http://127.0.0.1:${node.httpAddress.port}`
  function clientWith(options) {
    const client = new Client({ endpoints: [url], timeoutMs: 60_000, ...options })
    onTestFinished(() => client.close())
    return client
  }
  const admin = clientWith({ token: adminToken })
  await admin.auth.change({ roles: { app: ROLE }, all: true, accounts: { 'app.web': { roles: ['app'] } } })
  const send = async (token, method, path, { body, headers } = {}) =>
    fetch(url + path, {
      method,
      headers: { authorization: `Bearer ${await token}`, ...headers },
      body: typeof body === 'object' && !Buffer.isBuffer(body) ? JSON.stringify(body) : body,
    })
  return { issuer, node, url, admin, adminToken, clientWith, send, logged, auditFile }
}

/** Moves the wall clock, which decides when tokens expire. */
function skipHours(hours) {
  const real = Date.now
  const now = vi.spyOn(Date, 'now').mockImplementation(() => real() + hours * 3_600_000)
  onTestFinished(() => now.mockRestore())
  return now
}

describe("a token's first request", () => {
  it('waits for the verification on every route', async () => {
    const { issuer, send } = await start()
    for (const { what, method, url, more } of REQUESTS) {
      const headers = typeof more?.body === 'object' ? { 'content-type': 'application/json', ...more.headers } : {}
      const response = await send(issuer.sign({ sub: 'root' }), method, url, { body: more?.body, headers })
      expect(response.status, what).not.toBe(401)
      if (more?.isStream && response.ok) await response.body.cancel()
      else expect(await response.text(), what).not.toContain('cannot verify')
      const rejected = await send(issuer.sign({ sub: 'root', aud: 'x' }), method, url, { body: more?.body, headers })
      expect([rejected.status, await rejected.text()], what).toEqual([401, expect.stringContaining('wrong audience')])
    }
  })

  it.each(['enforce', 'permissive'])('has its account in the mode %s', async (mode) => {
    const { issuer, send, admin } = await start()
    await admin.auth.change({ mode })
    await send(issuer.sign(), 'PUT', '/v1/kv/key', { body: 'x' })
    expect((await admin.get('key')).modifiedBy).toBe('app.web')
  })

  it('waits for a lock although the permissions are reviewed meanwhile', async () => {
    const { issuer, send, admin } = await start()
    await send(issuer.sign(), 'GET', '/v1/status')
    const key = await newKey()
    issuer.keys.push(key)
    const isAsked = new Promise((resolve) => (issuer.respond = (...exchange) => resolve(exchange)))
    const locking = send(issuer.sign({}, key), 'POST', '/v1/locks/a', { body: { ttl: '1m' } })
    const [, response] = await isAsked
    await admin.auth.change({ roles: { other: {} } })
    response.end(JSON.stringify({ issuer: issuer.url, jwks_uri: `${issuer.url}/keys` }))
    issuer.respond = undefined
    expect(await (await locking).text()).not.toContain('verification is in progress')
  })

  it('works with the etcd API', async () => {
    const { issuer, url } = await start()
    const etcd = new EtcdClient(url)
    onTestFinished(() => etcd.close())
    const password = await issuer.sign()
    expect(await etcd.call('Auth/Authenticate', { name: 'app.web', password })).toMatchObject({ token: password })
    await etcd.call('KV/Put', { key: bytes('key') }, { token: await issuer.sign() })
    await etcd.call('v3lockpb.Lock/Lock', { name: bytes('lock') }, { token: await issuer.sign() })
    await etcd.call('v3electionpb.Election/Campaign', { name: bytes('election') }, { token: await issuer.sign() })
    const rejected = etcd.call('KV/Range', { key: bytes('key') }, { token: await issuer.sign({ aud: 'x' }) })
    await expect(rejected).rejects.toThrow('invalid auth token')
  })
})

it('says why in the 401, in auth self and in the table of callers, and logs no token', async () => {
  const { issuer, send, clientWith, adminToken, logged, auditFile, node } = await start()
  const tokens = []
  for (const [claims, reason, account] of [
    [{ aud: 'other' }, 'wrong audience'],
    [{ exp: nowS() - 60 }, 'expired', 'app.web'],
    [{ sub: '' }, 'no rule'],
    [{ sub: 'new' }, 'its account app.new does not exist'],
  ]) {
    const token = await issuer.sign(claims)
    tokens.push(token)
    const client = clientWith({ token, name: reason })
    const error = { code: 'UNAUTHENTICATED', retryable: false, attempts: 1, message: expect.stringContaining(reason) }
    await expect(client.put('key', 'x')).rejects.toMatchObject(error)
    expect(await client.auth.self()).toMatchObject({ account: '', reason: expect.stringContaining(reason) })
    const { clients } = await (await send(adminToken, 'GET', '/v1/clients')).json()
    const row = clients.find(({ name }) => name === reason)
    expect([row.account, row.lastFailure.detail]).toEqual([account, expect.stringContaining(reason)])
  }
  tokens.push(await issuer.sign())
  const self = await clientWith({ token: tokens.at(-1) }).auth.self()
  expect(self).toEqual({ mode: 'enforce', account: 'app.web', tokenId: expect.any(String), roles: ['app'], ...ROLE })
  for (const _ of [1, 2]) await send(tokens.at(-1), 'GET', '/v1/kv/key')
  await node.close()
  const audit = readFileSync(auditFile, 'utf8')
  expect(audit.match(/.*"login".*/g).map((line) => JSON.parse(line))).toMatchObject([
    { account: 'app.web', token: self.tokenId, address: '127.0.0.1', issuer: issuer.url, subject: 'web' },
  ])
  for (const token of tokens) expect(audit + logged.join('')).not.toContain(token.split('.')[2])
})

it('responds with 503 if it cannot decide, and prefers a stored token', async () => {
  const { issuer, send, admin, adminToken, node } = await start(async (one) => one.sign({}, await newKey()))
  await send(issuer.sign(), 'GET', '/v1/status')
  issuer.goDown()
  for (const path of ['/v1/kv/key', '/v1/auth/self']) {
    const response = await send(issuer.sign({}, await newKey()), 'GET', path)
    expect([response.status, await response.json()]).toMatchObject([503, { code: 'NOT_READY', retryable: true }])
  }
  expect(await (await send(adminToken, 'GET', '/v1/auth/self')).json()).toMatchObject({ account: 'admin' })
  const statusOf = async (...token) => (await send(issuer.sign(...token), 'PUT', '/v1/kv/key')).status
  await admin.auth.change({ mode: 'permissive' })
  node.notify('reload')
  await until('a read has failed', async () => (await statusOf({}, await newKey())) === 201)
  expect(await statusOf({ aud: 'other' })).toBe(200)
  await admin.auth.change({ mode: 'off' })
  expect(await statusOf({}, await newKey())).toBe(200)
})

describe('in permissive mode', () => {
  it('a JWT counts as no token while its keys are unreadable, except that etcd clients can log in', async () => {
    const { issuer, send, admin, url, clientWith, node } = await start()
    await admin.auth.change({ mode: 'permissive' })
    issuer.goDown()
    const key = await newKey()
    const token = await issuer.sign({ sub: 'root' }, key)
    const client = clientWith({ token })
    await Promise.all([client.put('a', '1'), client.put('b', '1'), client.mirror('a').ready, client.lock('held')])
    expect((await admin.get('a')).modifiedBy).toBeUndefined()
    expect(await client.auth.self()).toMatchObject({ account: '', reason: expect.stringContaining('cannot read') })
    await expect(client.auth.change({ mode: 'off' })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    for (const { what, method, url: path, more } of REQUESTS) {
      const headers = typeof more?.body === 'object' ? { 'content-type': 'application/json', ...more.headers } : {}
      const response = await send(token, method, path, { body: more?.body, headers })
      if (more?.isStream && response.ok) await response.body.cancel()
      else expect(await response.text(), what).not.toContain('cannot verify')
    }

    const etcd = new EtcdClient(url)
    onTestFinished(() => etcd.close())
    const logIn = (password) => etcd.call('Auth/Authenticate', { name: 'admin', password })
    expect(await logIn(token)).toMatchObject({ token })
    await expect(logIn('invalid')).rejects.toThrow('authentication failed')
    await etcd.call('KV/Put', { key: bytes('key') }, { token })
    await etcd.call('Maintenance/Status', {}, { token })

    Object.assign(issuer, { respond: undefined, keys: [key] })
    node.notify('reload')
    await until('the author is back', async () => {
      await client.put('a', '2')
      return (await admin.get('a')).modifiedBy === 'admin'
    })
  })

  it('a JWT gets a 503 while its key is being read, so that its write does not lose its author', async () => {
    const { issuer, send, admin } = await start()
    await admin.auth.change({ mode: 'permissive' })
    await send(issuer.sign(), 'GET', '/v1/status')
    issuer.respond = () => {}
    expect((await send(issuer.sign({}, await newKey()), 'PUT', '/v1/kv/key')).status).toBe(503)
  })
})

it("the manual's GitHub step outlasts its first token, and failures of the token service", async (context) => {
  programFor(context, 'jq')
  const { issuer, url, admin, send, adminToken } = await start()
  const service = await startIssuer()
  const tokenFile = join(issuer.directory, 'quorate.token')
  const tokens = [await issuer.sign(), await issuer.sign({ exp: nowS() + 4 * 3_600 })]
  const responses = [
    [200, JSON.stringify({ value: tokens[0] })],
    [500, ''],
    [200, ''],
    [200, '{}'],
    [200, '<html>'],
  ]
  const held = []
  service.respond = (_, response) => {
    const [status, body] = responses.shift() ?? []
    if (status === undefined) held.push(response)
    else response.writeHead(status).end(body)
  }
  const scripts = {
    sleep: 'true',
    quorate: `exec '${process.execPath}' '${BIN}' "$@"`,
    'deploy.sh': 'quorate put started yes && read line && quorate put finished yes',
  }
  for (const [name, text] of Object.entries(scripts)) chmodSync(issuer.write(name, `#!/bin/sh\n${text}\n`), 0o755)
  const step = spawn('bash', ['-ec', unrunBlock('operations/jwt-login', 'ACTIONS_ID_TOKEN_REQUEST_URL')], {
    cwd: issuer.directory,
    stdio: ['pipe', 'ignore', 'ignore'],
    env: {
      PATH: `${issuer.directory}:${process.env.PATH}`,
      RUNNER_TEMP: issuer.directory,
      QUORATE_ENDPOINTS: url,
      ACTIONS_ID_TOKEN_REQUEST_URL: `${service.url}/token?api-version=2.0`,
      ACTIONS_ID_TOKEN_REQUEST_TOKEN: 'request',
    },
  })
  const exited = once(step, 'exit')
  onTestFinished(() => void step.stdin.end())
  await until('the job runs, and each failure has occurred', async () => held.length > 0 && admin.get('started'))
  expect(readFileSync(tokenFile, 'utf8').trim()).toBe(tokens[0])

  skipHours(2)
  held.at(-1).end(JSON.stringify({ value: tokens[1] }))
  await until('the file has the new token', () => readFileSync(tokenFile, 'utf8').trim() === tokens[1])
  step.stdin.end('\n')
  expect([await exited, (await admin.get('finished')).modifiedBy]).toEqual([[0, null], 'app.web'])
  expect((await (await send(adminToken, 'GET', '/v1/locks')).json()).locks).toEqual([])
  expect(service.requests[0]).toEqual({
    path: '/token?api-version=2.0&audience=quorate-prod',
    authorization: 'Bearer request',
  })
})

it.each([
  ['its token expires', () => skipHours(2), 'has expired'],
  ['its key is withdrawn', async ({ issuer }) => (issuer.keys = [await newKey()]), 'does not publish the key'],
  ['its rule is removed', ({ issuer }) => issuer.trust({ rules: [RULES[0]] }), 'no rule'],
  ['its account is removed', ({ admin }) => admin.auth.change({ accounts: { 'app.web': null } }), 'does not exist'],
  ['its role is emptied', ({ admin }) => admin.auth.change({ roles: { app: {} } }), 'has no permission'],
])('ends a stream when %s', async (_, change, reason) => {
  const fixture = await start()
  const headers = { accept: 'application/x-ndjson' }
  const stream = await fixture.send(fixture.issuer.sign(), 'GET', '/v1/watch?key=a', { headers })
  expect(stream.status).toBe(200)
  await change(fixture)
  fixture.node.notify('reload')
  expect(await stream.text()).toContain(reason)
})

it('asks for a retry of the items of a batch during which the token expires', async () => {
  const { issuer, send, node, admin } = await start()
  const token = await issuer.sign()
  await send(token, 'GET', '/v1/status')
  const write = node.node.write.bind(node.node)
  vi.spyOn(node.node, 'write').mockImplementationOnce((command, timeoutMs, done, author) => {
    write(command, timeoutMs, done, { ...author, rejection: () => undefined })
    skipHours(2)
  })
  const put = { op: 'put', value: Buffer.from('x'), contentType: '', condition: { kind: 'none' } }
  const body = Buffer.from(encodeBatchRequest(['a', 'b'].map((key) => Object.assign({ key }, put))))
  const sendBatch = () => send(token, 'POST', '/v1/batch', { body, headers: { 'content-type': BATCH_MEDIA_TYPE } })
  const items = decodeBatchResponse(Buffer.from(await (await sendBatch()).arrayBuffer()))
  expect(items).toMatchObject([{ kind: 'result' }, { kind: 'error', code: 'NOT_READY', outcome: 'not-applied' }])
  expect((await admin.get('a')).modifiedBy).toBe('app.web')
  expect((await sendBatch()).headers.get('www-authenticate')).toMatch(/error="invalid_token", reason="token-expired"$/)
})

describe('a client with a token file', () => {
  it.each(['on time', 'late', 'after its key was withdrawn'])('continues if the token arrives %s', async (when) => {
    const { issuer, clientWith, admin, adminToken, node, send } = await start()
    const tokenFile = issuer.write('app.token', await issuer.sign())
    const client = clientWith({ tokenFile })
    const [held, wanted] = [await client.lock('held', { ttlMs: 600_000 }), await admin.lock('wanted')]
    const waiter = client.lock('wanted', { ttlMs: 600_000 })
    const locks = async () => (await (await send(adminToken, 'GET', '/v1/locks')).json()).locks
    const queued = await until('it waits', async () => (await locks())[1].waiters[0])
    const mirror = client.mirror('config/', { onProblem: () => {} })
    const { revision } = await client.put('config/a', '1')
    const watch = client.watch({ key: 'config/b', revision, onProblem: () => {} })
    const event = watch[Symbol.asyncIterator]().next()
    await Promise.all([mirror.ready, watch.ready])

    if (when === 'after its key was withdrawn') issuer.keys = [await newKey()]
    const next = await issuer.sign({ exp: nowS() + 4 * 3_600 })
    if (when === 'on time') issuer.write('app.token', next)
    if (when === 'after its key was withdrawn') node.notify('reload')
    else skipHours(2)
    if (when !== 'on time') {
      await until('the streams have ended', () => mirror.state !== 'live')
      await expect(client.get('config/a', { timeoutMs: 1_000 })).rejects.toMatchObject({ retryable: true })
    }
    const put = client.put('config/b', '2')
    issuer.write('app.token', next)

    await put
    expect((await event).value).toMatchObject({ kind: 'put' })
    await until('the mirror has the key', () => mirror.get('config/b') !== undefined)
    await wanted.release()
    expect([(await waiter).token, held.signal.aborted]).toEqual([queued.token, false])
    await held.release()
  })

  it('reports a late token, and starts with its default settings', async () => {
    const { issuer, clientWith } = await start()
    const tokenFile = issuer.write('app.token', await issuer.sign())
    const client = clientWith({ tokenFile })
    const problems = []
    const onProblem = ({ message }) => void problems.push(message)
    await client.mirror('config/', { onProblem }).ready
    skipHours(2)
    expect(await until('it is reported', () => problems[0])).toMatch(
      /still retrying: .*the JWT in .*app.token is not accepted: it has expired, and the file has no newer one yet/,
    )
    const settings = await client.settings('s/', { a: 1 }, { fallbackToDefaults: true, timeoutMs: 1_000, onProblem })
    expect(settings.values).toEqual({ a: 1 })
    issuer.write('app.token', await issuer.sign({ aud: 'other' }))
    await expect(client.get('key')).rejects.toMatchObject({ code: 'UNAUTHENTICATED', retryable: false })
  })
})
