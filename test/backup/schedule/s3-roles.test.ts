// Tests web identity and container credentials. Requests go only to mocks on loopback; the addresses of AWS are checked
// only as results of a pure function.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { RoleCredentials } from '../../../src/backup/s3/role-credentials.ts'
import { roleIssuerOf } from '../../../src/backup/s3/role-issuer.ts'
import { requestCredentials } from '../../../src/backup/s3/role-request.ts'
import { openBucket } from '../../../src/backup/s3/s3-environment.ts'
import { MockIssuer, ROLE_ARN } from './mock-issuer.ts'
import { KEYS, MockS3, REGION } from './mock-s3.ts'
import { temporaryDirectory } from './test-source.ts'

const CONTENT = Buffer.from('content')
const HOUR_MS = 3_600_000

const issuerOf = (env) => roleIssuerOf((...names) => names.map((name) => env[name]).find(Boolean), 'bucket-1')

describe('the issuer', () => {
  const WEB = { AWS_WEB_IDENTITY_TOKEN_FILE: '/token', AWS_ROLE_ARN: ROLE_ARN }
  const [RELATIVE, FULL] = ['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI', 'AWS_CONTAINER_CREDENTIALS_FULL_URI']
  const ALLOWED = ['http://169.254.170.23/v1', 'http://[fd00:ec2::23]/v1', 'http://[::1]:81/', 'https://a.example/']

  test.each([
    [{}, undefined],
    [{ AWS_ROLE_ARN: ROLE_ARN, AWS_CONTAINER_AUTHORIZATION_TOKEN: 'token' }, undefined],
    [{ ...WEB, [RELATIVE]: '/v2' }, 'https://sts.bucket-1.amazonaws.com'],
    [{ ...WEB, AWS_REGION: 'eusc-de-east-1' }, 'https://sts.eusc-de-east-1.amazonaws.eu'],
    [{ ...WEB, AWS_REGION: 'cn-north-1' }, 'https://sts.cn-north-1.amazonaws.com.cn'],
    [{ ...WEB, AWS_ENDPOINT_URL_S3: 'https://s3', AWS_ENDPOINT_URL: 'https://all' }, 'https://all'],
    [{ ...WEB, AWS_ENDPOINT_URL_STS: 'https://sts', AWS_ENDPOINT_URL: 'https://all' }, 'https://sts'],
    [{ [RELATIVE]: '/v2/id', [FULL]: 'http://localhost/' }, 'http://169.254.170.2/v2/id'],
    ...ALLOWED.map((url) => [{ [FULL]: url }, url]),
  ])('of %j is %s', (env, url) => {
    expect(issuerOf(env)?.url).toBe(url)
  })

  test.each([
    [{ AWS_WEB_IDENTITY_TOKEN_FILE: '/token' }, 'needs AWS_ROLE_ARN'],
    [{ ...WEB, AWS_ENDPOINT_URL_STS: 'sts.example' }, 'must be a URL'],
    [{ [RELATIVE]: '@a.example/' }, 'must start with a slash'],
    [{ [FULL]: 'file:///credentials' }, 'must be an http:// or https:// URL'],
    [{ [FULL]: 'http://10.0.0.1/' }, 'must use HTTPS'],
    [{ [FULL]: 'http://127.0.0.1.example/' }, 'must use HTTPS'],
    [{ [FULL]: 'http://localhost@a.example/' }, 'must use HTTPS'],
  ])('of %j is rejected', (env, reason) => {
    expect(() => issuerOf(env)).toThrow(reason)
  })
})

describe.each(['web identity', 'container'] as const)('with %s credentials', (kind) => {
  async function setup() {
    const s3 = await MockS3.start()
    const issuer = await MockIssuer.start(s3)
    const home = temporaryDirectory()
    const env = { HOME: home, AWS_REGION: REGION, AWS_ENDPOINT_URL_S3: s3.endpoint, ...issuer.variables(kind) }
    const open = (more = {}) => openBucket({ url: 's3://backups/q', pauseMs: 1 }, { ...env, ...more })
    return { s3, issuer, home, open, issue: () => requestCredentials(issuerOf(env)) }
  }

  test('concurrent and later requests share one set of credentials', async () => {
    const { issuer, open } = await setup()
    const backend = await open()
    expect(issuer.requests).toBe(0)
    await Promise.all(['a', 'b', 'c'].map((name) => backend.put(name, CONTENT)))
    expect([await backend.get('b'), issuer.requests]).toEqual([CONTENT, 1])
  })

  test('variables and the credentials file take precedence, unless the file cannot be read', async () => {
    const { issuer, home, open } = await setup()
    const { accessKeyId, secretAccessKey, sessionToken } = KEYS
    const keys = {
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_SESSION_TOKEN: sessionToken,
    }
    await (await open(keys)).put('a', CONTENT)
    const file = join(home, '.aws', 'credentials')
    mkdirSync(join(home, '.aws'))
    writeFileSync(file, ['[default]', ...Object.entries(keys).map((pair) => pair.join('='))].join('\n'))
    const backend = await open()
    await backend.put('a', CONTENT)
    expect(issuer.requests).toBe(0)
    rmSync(file)
    mkdirSync(file)
    await backend.put('a', CONTENT)
    expect(issuer.requests).toBe(1)
  })

  test('a request is retried while the issuer is down, and the next one succeeds with a rotated token', async () => {
    const { issuer, open } = await setup()
    issuer.fault = (_, response) => (response.writeHead(503).end('try later'), 'served')
    const backend = await open()
    await expect(backend.put('a', CONTENT)).rejects.toThrow(`${issuer.endpoint}: status 503, try later (6 attempts)`)
    issuer.fault = undefined
    issuer.rotateToken('second')
    await backend.put('a', CONTENT)
  })

  test('a denial is not retried, and its error does not contain the token', async () => {
    const { issuer, open } = await setup()
    issuer.token = 'another'
    const error = await (await open()).put('a', CONTENT).catch((thrown) => thrown)
    expect(error.message).toContain("status 403, AccessDenied, Not authorized: [token]; check the role's trust policy")
    expect(inspect(error)).not.toContain('first.token')
    expect(issuer.requests).toBe(1)
  })

  test.each([
    ['[id]: (AccessDeniedException): Unauthorized Exception!, fault: client', 'PLACE_FAILED', 1],
    ['EKS does not have permissions to assume the associated role.', 'PLACE_FAILED', 1],
    ['{"Code":"AccessDeniedException","Message":"no"}', 'PLACE_FAILED', 1],
    ['<Error><Code>Throttling</Code></Error>', 'NO_KEYS', 6],
    ['[id]: (ExpiredTokenException): the token has expired', 'NO_KEYS', 6],
  ])('status 400 with %s is %s, after %i requests', async (body, code, requests) => {
    const { issuer, open, issue } = await setup()
    issuer.fault = (_, response) => (response.writeHead(400).end(body), 'served')
    const { message } = await (await open()).put('a', CONTENT).catch((thrown) => thrown)
    expect(issuer.requests).toBe(requests)
    expect(message.includes("check the role's trust policy")).toBe(code === 'PLACE_FAILED')
    await expect(issue()).rejects.toMatchObject({ code })
  })

  test.each([
    '{"SecretAccessKey":"hidden"',
    '{"AccessKeyId":"a","SecretAccessKey":"hidden","Token":"hidden","Expiration":"hidden"}',
    '{"AccessKeyId":"a","SecretAccessKey":"hidden","Token":"hidden","Expiration":"2001-01-01T00:00:00Z"}',
    '<Credentials><SecretAccessKey>hidden</SecretAccessKey></Credentials>',
    'hidden',
    'null',
  ])('the response %s is an error that does not quote it', async (body) => {
    const { issuer, issue } = await setup()
    issuer.fault = (_, response) => (response.end(body), 'served')
    const error = await issue().catch((thrown) => thrown)
    expect(error).toMatchObject({ code: 'NO_KEYS', message: expect.stringContaining('the response') })
    expect(inspect(error)).not.toContain('hidden')
  })

  test('a missing token file is named', async () => {
    const { issuer, issue } = await setup()
    rmSync(issuer.tokenFile)
    await expect(issue()).rejects.toThrow(issuer.tokenFile)
  })

  test.each([-5, 5])('the lifetime is right if the clocks differ by %i hours', async (hours) => {
    const { issuer, issue } = await setup()
    issuer.aheadMs = hours * HOUR_MS
    expect(Math.floor((await issue()).lifetimeMs / 1_000)).toBe(3_600)
  })
})

const settled = () => new Promise((resolve) => setImmediate(resolve))

function setupCache() {
  const state = { nowMs: 0, pending: [], failures: [] }
  const cache = new RoleCredentials({
    issue: () => new Promise((resolve, reject) => state.pending.push({ resolve, reject, atMs: state.nowMs })),
    now: () => state.nowMs,
    onRenewalFailed: (reason) => state.failures.push(reason),
  })
  async function respond(isSuccess) {
    const { resolve, reject, atMs } = state.pending.shift()
    if (isSuccess) resolve({ keys: { expiresAtMs: atMs + HOUR_MS }, lifetimeMs: HOUR_MS })
    else reject(new Error('down'))
    await settled()
  }
  return { state, cache, respond }
}

describe('the cache', () => {
  test('renews halfway, pauses after a failure, and reports a series of failures once', async () => {
    const { state, cache, respond } = setupCache()
    const [first] = await Promise.all([cache.get(), respond(true)])
    for (const [afterHalfMs, renewals] of [
      [-1, 0],
      [0, 1],
      [9_999, 0],
      [10_000, 1],
    ]) {
      state.nowMs = HOUR_MS / 2 + afterHalfMs
      expect([await cache.get(), state.pending.length]).toEqual([first, renewals])
      if (renewals > 0) await respond(false)
    }
    expect(state.failures).toEqual(['down'])
  })

  test('replaces rejected credentials, but not ones that have just been issued', async () => {
    const { state, cache, respond } = setupCache()
    const [first] = await Promise.all([cache.get(), respond(true)])
    expect(await cache.get(first)).toBe(first)
    state.nowMs = 10_000
    const [second] = await Promise.all([cache.get(first), respond(true)])
    expect(second).not.toBe(first)
  })

  test('renews one at a time, and a caller waits exactly if there are no unexpired credentials', async () => {
    const step = fc.oneof(fc.constantFrom('get', 'issue', 'fail'), fc.integer({ min: 1, max: HOUR_MS }))
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 60, size: 'max' }), async (steps) => {
        const { state, cache, respond } = setupCache()
        let expiresAtMs = 0
        for (const action of steps) {
          if (typeof action === 'number') state.nowMs += action
          else if (action === 'get') {
            const result = await Promise.race([cache.get(), settled()])
            expect(result).toEqual(state.nowMs < expiresAtMs ? { expiresAtMs } : undefined)
          } else if (state.pending.length > 0) {
            if (action === 'issue') expiresAtMs = state.pending[0].atMs + HOUR_MS
            await respond(action === 'issue')
          }
          expect(state.pending.length).toBeLessThanOrEqual(1)
        }
      }),
    )
  })
})
