// No error of the client or the CLI repeats a secret. The cases are generated from the marks on options and flags.
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { SECRET_INPUTS } from '../../../src/cli/shared/usage-errors.ts'
import { Client } from '../../../src/client/index.ts'
import { SECRET_OPTIONS } from './secret-inputs.ts'
import { startNode } from '../../../src/server/embed/start.ts'
import { KEYS, MockS3, REGION } from '../../backup/schedule/mock-s3.ts'
import { run } from '../../cli/data-harness.ts'
import { expectHidden, failureOf, samplesOf, TOKEN, urlSamples, validFiles } from './samples.ts'
import { ARGUMENTS, OPTIONS } from './command-cases.ts'

const files = validFiles()
let node
let host

beforeAll(async () => {
  const settings = { 'admin-token-file': files.tokenFile, 'log-level': 'silent' }
  node = await startNode({ dataDir: join(files.directory, 'data'), listen: '127.0.0.1:0', settings })
  host = `127.0.0.1:${node.httpAddress.port}`
  const admin = new Client({ endpoints: `http://${host}`, token: files.token, timeoutMs: 60_000 })
  await admin.put('key', 'value')
  await admin.close()
})
afterAll(() => node.close())

async function failureWith(options, use = (client) => client.get('key')) {
  let client
  const error = await failureOf(() => use((client = new Client({ endpoints: `http://${host}`, ...options }))))
  await client?.close()
  return [error, client]
}

async function expectSilent(sample, args) {
  const { stdout, stderr, exitCode } = await run(args)
  expectHidden(sample, stdout.toString(), stderr)
  return exitCode
}

describe('the client', () => {
  test.each(Object.entries(SECRET_OPTIONS))('does not repeat a secret in %s', async (name, kind) => {
    const [outer, inner] = name.split('.')
    for (const sample of samplesOf(kind, host))
      for (const value of [sample.value, Buffer.from(sample.value), [sample.value], [host, sample.value]]) {
        const given = inner ? { cert: files.cert, key: files.key, [inner]: value } : value
        const [error, client] = await failureWith({ [outer]: given })
        expect(error).toBeInstanceOf(Error)
        expectHidden(sample, error, client)
      }
  })

  test('does not repeat a secret in an argument', async () => {
    const uses = [
      ...urlSamples(host).map((sample) => [sample, (client) => client.status(sample.value)]),
      ...samplesOf('value', host).flatMap((sample) => [
        [sample, (client) => client.auth.change({ revoke: [sample.value] })],
        [sample, (client) => client.auth.createToken('nobody', { token: sample.value })],
      ]),
    ]
    for (const [sample, use] of uses) {
      const [error] = await failureWith({ token: files.token }, use)
      expect(error).toMatchObject({ name: 'ClientError' })
      expectHidden(sample, error)
    }
  })
})

describe('the CLI', () => {
  const absent = join(files.directory, 'absent')

  beforeEach(async () => {
    const variables = {
      QUORATE_ENDPOINTS: `http://${host}`,
      QUORATE_TOKEN: files.token,
      QUORATE_CERT_FILE: files.cert,
      QUORATE_KEY_FILE: files.key,
      AWS_ENDPOINT_URL_S3: (await MockS3.start()).endpoint,
      AWS_REGION: REGION,
      AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
      AWS_SESSION_TOKEN: KEYS.sessionToken,
    }
    for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value)
  })
  afterEach(() => vi.unstubAllEnvs())

  /** Without its flag, so that a variable takes effect. */
  const argumentsOf = (command, flag) =>
    [...command.split(' '), ...ARGUMENTS[command]({ host, files, absent })].filter(
      (word, at, all) => ![word, all[at - 1]].includes(flag),
    )

  const cases = OPTIONS.filter(({ command, option }) => command in ARGUMENTS && option.long in SECRET_INPUTS)
  test.each(cases.map(({ command, option }) => [command, option.long, option.envVar]))(
    '%s does not repeat a secret in %s',
    async (command, flag, variable) => {
      const others = argumentsOf(command, flag)
      for (const sample of samplesOf(SECRET_INPUTS[flag], host)) {
        await expectSilent(sample, [...others, `${flag}=${sample.value}`])
        if (variable === undefined) continue
        const previous = process.env[variable]
        vi.stubEnv(variable, sample.value)
        await expectSilent(sample, [...others, '--json'])
        vi.stubEnv(variable, previous)
      }
    },
  )

  test.each(Object.keys(SECRET_INPUTS).filter((name) => !name.startsWith('--')))('does not repeat %s', async (name) => {
    for (const sample of samplesOf(SECRET_INPUTS[name], host)) {
      vi.stubEnv(name, sample.value)
      expect(await expectSilent(sample, argumentsOf(name.startsWith('ETCD') ? 'import' : 'get'))).not.toBe(0)
    }
  })

  test('does not repeat a secret in an unknown flag or in an argument', async () => {
    for (const args of [
      ['get', 'key', `--token=${TOKEN.value}`],
      ['get', 'key', '--token', TOKEN.value],
      [`--password=p@${TOKEN.value}`, 'get', 'key'],
      ['auth', 'revoke', TOKEN.value],
    ])
      expect(await expectSilent(TOKEN, args)).toBe(2)
    const restore = ['restore', '--data-dir', absent, '--name', 'n1', '--copy']
    for (const sample of urlSamples(host))
      for (const command of [[], ['backup'], ['backup', 'list'], ['backup', 'verify'], restore, ['import']])
        expect(await expectSilent(sample, [...command, sample.value])).toBe(2)
  })
})
