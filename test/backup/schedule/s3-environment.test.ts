// Tests S3 configuration from the AWS environment variables and credentials file. Only files created by the test are
// read.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { S3Backend } from '../../../src/backup/s3/s3-backend.ts'
import { profileLocation } from '../../../src/backup/s3/s3-profile.ts'
import { stubAwsEnvironment } from './aws-environment.ts'
import { KEYS, MockS3, REGION } from './mock-s3.ts'
import { temporaryDirectory } from './test-source.ts'

const { accessKeyId, secretAccessKey, sessionToken } = KEYS
const CONTENT = Buffer.from('content')

async function environment(more = {}) {
  const mock = await MockS3.start()
  const file = join(temporaryDirectory(), 'credentials')
  const env = {
    AWS_SHARED_CREDENTIALS_FILE: file,
    AWS_DEFAULT_REGION: REGION,
    AWS_ENDPOINT_URL: mock.endpoint,
    ...more,
  }
  stubAwsEnvironment(env)
  return { mock, file, open: (options = {}) => new S3Backend({ url: 's3://backups/q', pauseMs: 1, ...options }) }
}

const section = (name, token) =>
  `[${name}]\r\naws_access_key_id=${accessKeyId}\r\nAWS_SECRET_ACCESS_KEY = ${secretAccessKey}\r\naws_session_token = ${token}\r\n`

test('picks up changes to the credentials file at run time', async () => {
  const { mock, file, open } = await environment({ AWS_PROFILE: 'backup' })
  writeFileSync(file, `# made by a tool\n${section('default', 'other')}\n${section('backup', 'first')}`)
  mock.sessionToken = 'first'
  const backend = open()
  await backend.put('a', CONTENT)
  mock.sessionToken = 'second'
  writeFileSync(file, section('backup', 'second'))
  expect(await backend.get('a')).toEqual(CONTENT)
})

test.each(['utf8', 'utf16le'])('reads a credentials file in %s with a byte-order mark', async (encoding) => {
  const { file, open } = await environment()
  writeFileSync(file, `\ufeff${section('default', sessionToken)}`, encoding)
  const backend = open()
  await backend.put('a', CONTENT)
  expect(await backend.get('a')).toEqual(CONTENT)
})

test('a node starts before the credentials file exists', async () => {
  const { file, open } = await environment()
  const backend = open()
  await expect(backend.put('a', CONTENT)).rejects.toMatchObject({ code: 'NO_KEYS' })
  writeFileSync(file, section('default', sessionToken))
  await backend.put('a', CONTENT)
})

test('flags override S3-specific variables, which override general variables and the file', async () => {
  const keys = {
    AWS_ACCESS_KEY_ID: `${accessKeyId}\n`,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_SESSION_TOKEN: sessionToken,
  }
  const other = await MockS3.start()
  const { mock, file, open } = await environment({
    ...keys,
    AWS_PROFILE: 'default',
    AWS_ENDPOINT_URL_S3: other.endpoint,
  })
  writeFileSync(file, section('default', 'other'))
  await open().put('a', CONTENT)
  expect([mock.requests, other.requests]).toEqual([0, 1])
  await open({ endpoint: mock.endpoint }).put('a', CONTENT)
  expect([mock.requests, other.requests]).toEqual([1, 1])
})

test('without credentials, the error says where they are expected', async () => {
  const { mock, file, open } = await environment()
  writeFileSync(file, '[default]\naws_access_key_id = only\n')
  await expect(open().folders()).rejects.toMatchObject({
    code: 'NO_KEYS',
    message: expect.stringMatching(/AWS_ACCESS_KEY_ID .*AWS_SHARED_CREDENTIALS_FILE/),
  })
  expect(mock.requests).toBe(0)
})

test('reports a credentials file that cannot be read', async () => {
  const { file, open } = await environment()
  mkdirSync(file)
  await expect(open().folders()).rejects.toThrow('cannot be read: EISDIR')
})

test('runs the credential_process of a profile', async () => {
  const directory = temporaryDirectory()
  const config = join(directory, 'config')
  const helper = join(directory, 'helper.cjs')
  const keys = { Version: 1, AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey, SessionToken: sessionToken }
  writeFileSync(helper, `console.log('${JSON.stringify(keys)}')`)
  writeFileSync(config, `[profile backup]\ncredential_process = "${process.execPath}" "${helper}"\n`)
  const { mock, open } = await environment({ AWS_CONFIG_FILE: config, AWS_PROFILE: 'backup' })
  await open().put('a', CONTENT)
  expect(mock.objects.size).toBe(1)
})

test.each([
  (url) => `endpoint_url = ${url}`,
  (url) => `dynamodb =\n  endpoint_url = http://127.0.0.1:1\ns3 =\n  endpoint_url = ${url}\noutput = json`,
  (url) => `endpoint_url = http://127.0.0.1:1\nservices = own\n[services own]\ns3 =\n  endpoint_url = ${url}`,
])("a profile's region and endpoint are used with its keys, and with no others: %s", async (linesOf) => {
  const config = join(temporaryDirectory(), 'config')
  const unset = { AWS_DEFAULT_REGION: undefined, AWS_ENDPOINT_URL: undefined }
  const { mock, file, open } = await environment({ ...unset, AWS_CONFIG_FILE: config, AWS_PROFILE: 'backup' })
  writeFileSync(config, `[default]\nregion = other\n[profile backup]\nregion = ${REGION}\n${linesOf(mock.endpoint)}\n`)
  expect(profileLocation()).toEqual({})
  writeFileSync(file, section('backup', sessionToken))
  // Otherwise the request would leave this machine.
  expect(profileLocation()).toEqual({ region: REGION, endpoint: mock.endpoint })
  await open().put('a', CONTENT)
  expect(mock.objects.size).toBe(1)
  vi.stubEnv('AWS_IGNORE_CONFIGURED_ENDPOINT_URLS', 'TRUE')
  expect(profileLocation()).toEqual({ region: REGION, endpoint: undefined })
  for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']) vi.stubEnv(name, 'other')
  expect(profileLocation()).toEqual({})
})

test('a web identity is not sent to the endpoint of a profile whose keys it replaces', async () => {
  const { file } = await environment()
  mkdirSync(join(process.env.HOME, '.aws'))
  writeFileSync(
    join(process.env.HOME, '.aws', 'config'),
    '[default]\nrole_arn = r\nendpoint_url = http://127.0.0.1:1\n',
  )
  const endpoints = [profileLocation().endpoint]
  vi.stubEnv('AWS_WEB_IDENTITY_TOKEN_FILE', 'token')
  endpoints.push(profileLocation().endpoint)
  writeFileSync(file, section('default', sessionToken))
  expect([...endpoints, profileLocation().endpoint]).toEqual(['http://127.0.0.1:1', undefined, 'http://127.0.0.1:1'])
})
