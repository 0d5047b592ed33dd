// The backup commands use the variables of a node, so that no backup is unencrypted by accident.
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { stubAwsEnvironment } from '../backup/schedule/aws-environment.ts'
import { KEYS, MockS3, REGION } from '../backup/schedule/mock-s3.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { openNode } from '../server/etcd/harness.ts'
import { run } from './data-harness.ts'

let endpoint, directory
beforeAll(async () => void (endpoint = `http://127.0.0.1:${(await openNode()).port}`))
beforeEach(() => void (directory = directoryWith({ 'a.key': 'a'.repeat(32), 'b.key': 'b'.repeat(32), short: 'x' })))
afterEach(() => void vi.unstubAllEnvs())

const at = (name) => join(directory, name)
async function withKey(name, ...args) {
  vi.stubEnv('QUORATE_BACKUP_KEY_FILE', name && `"${at(name)}"`)
  const { exitCode = 0, stdout, stderr } = await run(args)
  return { exitCode, stdout, stderr }
}
const save = (key, target, ...flags) =>
  withKey(key, 'backup', target, '--store', 'main', '--endpoints', endpoint, ...flags)
const verify = (key, source, ...flags) => withKey(key, 'backup', 'verify', source, '--quick', ...flags)
const restore = (key, source) => withKey(key, 'restore', source, '--data-dir', at('new'), '--name', 'n1', '--copy')

it.each(['a.key', 'b.key'])(
  'a file and standard output are encrypted with %s, and the command says so',
  async (key) => {
    const piped = await save(key, '-')
    writeFileSync(at('piped'), piped.stdout)
    for (const { stderr } of [piped, await save(key, at('file'))]) expect(stderr).toContain(`the key in ${at(key)},`)
    for (const name of ['piped', 'file']) expect((await verify('', at(name))).stderr).toContain('is encrypted')
    expect(await restore(key, at('piped'))).toMatchObject({ exitCode: 0 })
  },
)

it('the flag replaces the variable for writing, and adds to it for reading', async () => {
  const { stdout, stderr } = await save('a.key', at('file'), '--key-file', at('b.key'), '--json')
  expect(stderr).toBe('')
  expect(JSON.parse(stdout)).toMatchObject({ keyFile: at('b.key'), keyId: expect.stringMatching(/^\w{8}$/) })
  expect(await verify('a.key', at('file'))).toMatchObject({ exitCode: 1 })
  for (const [variable, flag] of [
    ['a.key', 'b.key'],
    ['b.key', 'a.key'],
    ['missing', 'b.key'],
  ])
    expect(await verify(variable, at('file'), '--key-file', at(flag))).toMatchObject({ exitCode: 0 })
})

it.each(['missing', 'short'])('a %s key matters only if it is needed', async (key) => {
  const failure = { exitCode: 1, stderr: expect.stringContaining('QUORATE_BACKUP_KEY_FILE is set, but') }
  expect([await save(key, at('file')), existsSync(at('file'))]).toMatchObject([failure, false])
  await save('a.key', at('encrypted'))
  expect([await verify(key, at('encrypted')), await restore(key, at('encrypted'))]).toMatchObject([failure, failure])
  expect(await save('', at('plain'))).toMatchObject({ exitCode: 0, stderr: '' })
  expect([await verify('a.key', at('plain')), await restore(key, at('plain'))]).toMatchObject([
    { exitCode: 0 },
    { exitCode: 0 },
  ])
})

it.each(['QUORATE_BACKUP_KEYFILE', 'QUORATE_BACKUP_KEY'])('%s does not lead to an unencrypted backup', async (name) => {
  vi.stubEnv(name, at('a.key'))
  expect([await save('', at('file')), existsSync(at('file'))]).toMatchObject([{ exitCode: 2 }, false])
  expect(await save('', at('file'), '--key-file', at('a.key'))).toMatchObject({ exitCode: 0 })
})

it('a bucket is reached with the variables for its endpoint, region and encryption', async () => {
  const mock = await MockS3.start()
  mock.encryption = 'AES256'
  stubAwsEnvironment({
    AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
    AWS_SESSION_TOKEN: KEYS.sessionToken,
    // If the node's variable were ignored, the requests would still stay on this machine.
    AWS_ENDPOINT_URL: 'http://127.0.0.1:1',
    QUORATE_BACKUP_ENDPOINT: mock.endpoint,
    QUORATE_BACKUP_REGION: `'${REGION}'`,
    QUORATE_BACKUP_SSE: 'AES256',
  })
  const bucket = 's3://backups/q'
  expect(await save('a.key', bucket)).toMatchObject({ exitCode: 0 })
  expect(await withKey('missing', 'backup', 'list', bucket)).toMatchObject({ exitCode: 0 })
  expect([await verify('', bucket), await verify('a.key', bucket)]).toMatchObject([{ exitCode: 1 }, { exitCode: 0 }])
  expect(await restore('a.key', bucket)).toMatchObject({ exitCode: 0 })
})
