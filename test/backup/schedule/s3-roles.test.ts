// Tests web identity and container credentials. Requests go only to mocks on loopback.
import dns from 'node:dns'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { S3Backend } from '../../../src/backup/s3/s3-backend.ts'
import { stubAwsEnvironment } from './aws-environment.ts'
import { MockIssuer } from './mock-issuer.ts'
import { KEYS, MockS3, REGION } from './mock-s3.ts'

const CONTENT = Buffer.from('content')
const MINUTE_MS = 60_000

async function setup(kind, options = {}) {
  const s3 = await MockS3.start()
  const issuer = await MockIssuer.start(s3)
  stubAwsEnvironment({ AWS_REGION: REGION, AWS_ENDPOINT_URL_S3: s3.endpoint, ...issuer.variables(kind) })
  return { s3, issuer, backend: new S3Backend({ url: 's3://backups/q', pauseMs: 1, ...options }) }
}

function advance(minutes) {
  vi.useFakeTimers({ now: Date.now() + minutes * MINUTE_MS, toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
}

describe.each(['web identity', 'container'])('with %s credentials', (kind) => {
  test('concurrent and later requests share one set of credentials', async () => {
    const { issuer, backend } = await setup(kind)
    expect(issuer.requests).toBe(0)
    await Promise.all(['a', 'b', 'c'].map((name) => backend.put(name, CONTENT)))
    expect([await backend.get('b'), issuer.requests]).toEqual([CONTENT, 1])
  })

  test('the credentials file takes precedence, unless it cannot be read', async () => {
    const { issuer, backend } = await setup(kind)
    const file = join(process.env.HOME, '.aws', 'credentials')
    mkdirSync(join(file, '..'))
    const keys = `aws_access_key_id=key\naws_secret_access_key=${KEYS.secretAccessKey}\naws_session_token=token`
    writeFileSync(file, `[default]\n${keys}`)
    await backend.put('a', CONTENT)
    expect(issuer.requests).toBe(0)
    rmSync(file)
    mkdirSync(file)
    await backend.put('a', CONTENT)
    expect(issuer.requests).toBe(1)
  })

  test('expired credentials are renewed with the rotated token, which may be UTF-16', async () => {
    const { issuer, backend } = await setup(kind)
    await backend.put('a', CONTENT)
    issuer.token = 'second'
    writeFileSync(issuer.tokenFile, '\ufeffsecond\r\n', 'utf16le')
    advance(61)
    expect([await backend.get('a'), issuer.requests]).toEqual([CONTENT, 2])
  })

  test('credentials that the service rejects as expired are replaced', async () => {
    const { s3, issuer, backend } = await setup(kind)
    await backend.put('a', CONTENT)
    s3.sessionToken = 'another'
    issuer.accessKeyId = 'key2'
    expect([await backend.get('a'), issuer.requests]).toEqual([CONTENT, 2])
  })

  test('a failed renewal is reported, and backups continue with the current credentials', async () => {
    const notices = []
    const { issuer, backend } = await setup(kind, { onNotice: (text) => notices.push(text) })
    await backend.put('a', CONTENT)
    issuer.fault = (_, response) => (response.writeHead(503).end('try later'), 'served')
    advance(58)
    expect(await backend.get('a')).toEqual(CONTENT)
    await expect.poll(() => notices).toEqual([expect.stringContaining('cannot get S3 credentials')])
  })

  test('after a denial, whose error does not contain the token, the next request asks again', async () => {
    const { issuer, backend } = await setup(kind)
    issuer.token = 'another'
    const error = await backend.put('a', CONTENT).catch((thrown) => thrown)
    expect(error).toMatchObject({ code: 'NO_KEYS', message: expect.stringContaining('check its trust policy') })
    expect(inspect(error)).not.toContain('first.token')
    issuer.rotateToken('second')
    await backend.put('a', CONTENT)
  })

  test.each([
    '{"SecretAccessKey":"hidden"',
    '{"AccessKeyId":"a","SecretAccessKey":"hidden","Token":"hidden","Expiration":"hidden"}',
    '<Credentials><SecretAccessKey>hidden</SecretAccessKey></Credentials>',
  ])('the response %s is an error that does not quote it', async (body) => {
    const { issuer, backend } = await setup(kind)
    issuer.fault = (_, response) => (response.end(body), 'served')
    const error = await backend.get('a').catch((thrown) => thrown)
    expect(error).toMatchObject({ code: 'NO_KEYS' })
    expect(inspect(error)).not.toContain('hidden')
  })

  test('a missing token file is named', async () => {
    const { issuer, backend } = await setup(kind)
    rmSync(issuer.tokenFile)
    await expect(backend.get('a')).rejects.toThrow(issuer.tokenFile)
  })

  test('an abort does not wait for an issuer that does not respond', async () => {
    const closing = new AbortController()
    const { issuer, backend } = await setup(kind, { signal: closing.signal })
    issuer.fault = () => (closing.abort(), 'served')
    await expect(backend.get('a')).rejects.toThrow(/abort/)
    expect(issuer.requests).toBe(1)
  })
})

test('the endpoint of a profile does not receive the web identity token', async () => {
  const { issuer, backend } = await setup('web identity')
  mkdirSync(join(process.env.HOME, '.aws'))
  writeFileSync(join(process.env.HOME, '.aws', 'config'), `[default]\nendpoint_url = ${issuer.endpoint}\n`)
  vi.stubEnv('AWS_ENDPOINT_URL_STS', undefined)
  // The default endpoint is not on loopback, so its name must not resolve.
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation((_host, _options, done) => done(new Error('not resolved')))
  onTestFinished(() => lookup.mockRestore())
  await expect(backend.get('a')).rejects.toMatchObject({ code: 'NO_KEYS' })
  expect([issuer.requests, lookup.mock.calls[0][0]]).toEqual([0, `sts.${REGION}.amazonaws.com`])
})
