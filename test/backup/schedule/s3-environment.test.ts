// Tests S3 configuration from the AWS environment variables and credentials file. Only files created by the test are
// read.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openBucket } from '../../../src/backup/s3/s3-environment.ts'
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
  return { mock, file, open: (options = {}) => openBucket({ url: 's3://backups/q', ...options }, env) }
}

const section = (name, token) =>
  `[${name}]\r\naws_access_key_id=${accessKeyId}\r\nAWS_SECRET_ACCESS_KEY = ${secretAccessKey}\r\naws_session_token = ${token}\r\n`

test('picks up changes to the credentials file at run time', async () => {
  const { mock, file, open } = await environment({ AWS_PROFILE: 'backup' })
  writeFileSync(file, `# made by a tool\n${section('default', 'other')}\n${section('backup', 'first')}`)
  mock.sessionToken = 'first'
  const backend = await open()
  await backend.put('a', CONTENT)
  mock.sessionToken = 'second'
  writeFileSync(file, section('backup', 'second'))
  expect(await backend.get('a')).toEqual(CONTENT)
})

test.each(['utf8', 'utf16le'])('reads a credentials file in %s with a byte-order mark', async (encoding) => {
  const { file, open } = await environment()
  writeFileSync(file, `\ufeff${section('default', sessionToken)}`, encoding)
  const backend = await open()
  await backend.put('a', CONTENT)
  expect(await backend.get('a')).toEqual(CONTENT)
})

test('a node starts before the credentials file exists', async () => {
  const { file, open } = await environment()
  const notices = []
  const backend = await open({ onNotice: (text) => notices.push(text) })
  expect(notices).toEqual([expect.stringContaining('no S3 credentials found')])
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
  const { mock, file, open } = await environment({ ...keys, AWS_ENDPOINT_URL_S3: other.endpoint })
  writeFileSync(file, section('default', 'other'))
  await (await open()).put('a', CONTENT)
  expect([mock.requests, other.requests]).toEqual([0, 1])
  await (await open({ endpoint: mock.endpoint })).put('a', CONTENT)
  expect([mock.requests, other.requests]).toEqual([1, 1])
})

test('without credentials, the error says where they are expected', async () => {
  const { mock, file, open } = await environment()
  await expect(open()).rejects.toMatchObject({
    code: 'NO_KEYS',
    message: expect.stringMatching(/AWS_ACCESS_KEY_ID .*credentials, which does not exist/),
  })
  writeFileSync(file, '[default]\naws_access_key_id = only\n')
  await expect(open()).rejects.toThrow('which has no credentials for the profile default')
  rmSync(file)
  expect(mock.requests).toBe(0)
})
