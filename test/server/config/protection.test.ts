// A protective setting takes effect, or the configuration is rejected.
import { mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { loadConfig, needsAccounts } from '../../../src/server/config/index.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'

const BASE = { name: 'n1', 'initial-cluster': 'n1=127.0.0.1:7701' }
const TLS = { 'tls-cert': 'cert.pem', 'tls-key': 'key.pem' }
const SECRET = 'a1'.repeat(32)

const load = (env, flags = {}) =>
  loadConfig({ flags: { ...BASE, ...flags }, env: { QUORATE_DATA_DIR: '/data', ...env } })
const fileWith = (text) => join(directoryWith({ file: text }), 'file')

it.each([
  [{}, false],
  [{ listen: '[::1]:7700' }, false],
  [{ listen: '[::]:7700' }, true],
  [{ listen: 'db.example:7700' }, true],
  [{ listen: '10.0.0.1:7700', 'open-access': 'no' }, true],
  [{ listen: '10.0.0.1:7700', 'open-access': 'yes' }, false],
  [{ listen: '10.0.0.1:7700', ...TLS, tls: 'require' }, true],
  [{ listen: '10.0.0.1:7700', ...TLS, 'tls-client-ca': 'ca.pem' }, false],
  [{ listen: '10.0.0.1:7700', ...TLS, 'tls-client-ca': 'ca.pem', tls: 'accept' }, true],
])('with %j, the need for accounts is %s', (flags, expected) => {
  expect(needsAccounts(load({}, flags).config)).toBe(expected)
})

it('a client CA implies --tls require, and a certificate alone does not', () => {
  expect(load({}, TLS).config).toMatchObject({ tls: { mode: 'accept' }, advertise: 'http://127.0.0.1:7700' })
  expect(load({ QUORATE_TLS_CLIENT_CA: 'ca.pem' }, TLS).config).toMatchObject({
    tls: { mode: 'require' },
    advertise: 'https://127.0.0.1:7700',
  })
})

describe('an unknown variable', () => {
  it.each([
    ['ADMIN_TOKEN', 'ADMIN_TOKEN_FILE'],
    ['BACKUP_KEY', 'BACKUP_KEY_FILE'],
    ['TLS_CERT_FILE', 'TLS_CERT'],
    ['CONFIG_FILE', 'CONFIG'],
    ['DATADIR', 'DATA_DIR'],
    ['data_dir', 'DATA_DIR'],
    ['DATA_DIR_PATH', 'DATA_DIR'],
    ['LISTENN', 'LISTEN'],
    ['ZOEN', 'ZONE'],
    ['ZONES', 'ZONE'],
    ['TSL', 'TLS'],
    ['ADVERTIZES', 'ADVERTISE'],
    ['PEER_LISTEM', 'PEER_LISTEN'],
    ['TLS_CA', undefined],
    ...['SSL', 'HTTPS', 'AUTH', 'AUTHENTICATION', 'ACCOUNTS', 'ROOT_PASSWORD', 'ROOTTOKEN', 'CLIENT_CA', 'API_KEY']
      .concat(['BACKUP_BUCKET', 'ENCRYPTION', 'JWT_URL', 'AUDIT_LOG', 'HTTPS_PORT', 'CLUSTER_SECRET'])
      .map((name) => [name, undefined]),
  ])('QUORATE_%s is an error, unless it is empty', (name, meant) => {
    const advice = meant === undefined ? 'correct or remove it' : `did you mean QUORATE_${meant}?`
    const unknown = `the environment variable QUORATE_${name} is not a setting`
    expect(() => load({ [`QUORATE_${name}`]: 'value' })).toThrow(
      new RegExp(`^${unknown}; ${advice.replace('?', '\\?')}$`),
    )
    expect(load({ [`QUORATE_${name}`]: '' }).warnings).toEqual([`${unknown} and is ignored`])
  })

  it.each([
    'FUTURE_SETTING',
    'TTS',
    'VERSION',
    'HOME',
    'IMAGE',
    'AUTHOR',
    'KEYV_PREFIX',
    'CACHE',
    'PORT',
    'LISTEN_BACKLOG',
  ])('QUORATE_%s only causes a warning', (name) => {
    expect(load({ [`QUORATE_${name}`]: '1' }).warnings).toEqual([expect.stringMatching(/ and is ignored$/)])
  })

  it('is accepted silently if it belongs to another command, to Kubernetes or to another program', () => {
    const env = { QUORATE_TOKEN: 'x', QUORATE_KEY_FILE: 'x', QUORATE_FENCE: 'x', OTHER_TOKEN: 'x' }
    for (const service of ['QUORATE', 'QUORATE_BACKUP', 'QUORATE_TLS'])
      Object.assign(env, {
        [`${service}_SERVICE_HOST`]: '10.0.0.9',
        [`${service}_SERVICE_PORT`]: '7700',
        [`${service}_SERVICE_PORT_HTTPS`]: '7700',
        [`${service}_PORT`]: 'tcp://10.0.0.9:7700',
        [`${service}_PORT_7700_TCP_PROTO`]: 'tcp',
      })
    expect(load(env).warnings).toEqual([])
  })
})

describe('a comment from an env file', () => {
  it.each([
    ['DATA_DIR', '/data # the volume'],
    ['DATA_DIR', '"/data"\t#the volume'],
    ['DATA_DIR', '# not decided yet'],
    ['AUDIT_FILE', '/logs/audit # rotated'],
    ['BACKUP_TO', 's3://bucket/prefix # nightly'],
    ['BACKUP_ENDPOINT', 'https://s3.example # ours'],
    ['ADVERTISE', 'http://n1:7700/ # public'],
  ])('is an error in QUORATE_%s=%s', (name, value) => {
    expect(() => load({ [`QUORATE_${name}`]: value })).toThrow(`QUORATE_${name} must not end with a comment`)
  })

  it('only causes a warning in a path that exists, and none if the # is part of a name', () => {
    const dataDir = join(directoryWith(), 'data # the volume')
    mkdirSync(dataDir)
    expect(load({ QUORATE_DATA_DIR: dataDir })).toMatchObject({
      config: { dataDir },
      warnings: [expect.stringContaining('is taken literally')],
    })
    expect(load({ QUORATE_DATA_DIR: '/disk#2', QUORATE_CLUSTER_TOKEN: 'a # b' })).toMatchObject({
      config: { dataDir: '/disk#2', clusterToken: 'a # b' },
      warnings: [],
    })
  })
})

describe('a peer secret that others could know', () => {
  it.each([
    ['change-me-this-default-is-public', 'a published example'],
    ['"change-me-this-default-is-public"', 'a published example'],
    ...[
      '$(openssl rand -hex 32)',
      '$(uuidgen)',
      '$(</run/secret)',
      '`cat secret`',
      '${NAME}',
      'prod-${NAME:-x}',
      '$NAME',
    ].map((text) => [text, 'text that no shell has expanded']),
    ['change-me-this-default-is-public # later', 'a published example'],
    ...['# generate one', 'openssl rand -hex 32', '{{ peer_secret }}', '<your-secret>'].map((text) => [
      text,
      'a placeholder',
    ]),
    ...[import.meta.filename, 'README.md', '/etc/absent/peer-secret', './absent', '~/absent'].map((text) => [
      text,
      'the path of a file',
    ]),
  ])('%s is valid only as the other secret', (secret, reason) => {
    const path = fileWith(`${secret}\n`)
    for (const env of [{ QUORATE_PEER_SECRET: secret }, { QUORATE_PEER_SECRET_FILE: path }])
      expect(() => load(env)).toThrow(new RegExp(`the secret is ${reason}.*--other-peer-secret-file`))
    expect(load({ QUORATE_PEER_SECRET: SECRET, QUORATE_OTHER_PEER_SECRET_FILE: path })).toMatchObject({
      config: { peerSecret: SECRET, peerSecretAlso: secret },
      warnings: [expect.stringContaining(`the secret is ${reason}`)],
    })
  })

  it('is not mistaken for a generated password, or for the name of a directory', () => {
    const prng = new Prng('passwords')
    const character = () => String.fromCharCode(33 + prng.below(94))
    const passwords = Array.from({ length: 200 }, () => Array.from({ length: 32 }, character).join(''))
    for (const secret of [...passwords, '$2b$12$abcdefghijklmnopqrstuv', '/Zm9v/YmFyYmF6cXV4', 'node_modules'])
      expect(load({ QUORATE_PEER_SECRET: secret }).config.peerSecret).toBe(secret)
  })
})

describe('--generated-secret-file', () => {
  it('is created once, for the owner only, and satisfies a network address', () => {
    const directory = directoryWith()
    const path = join(directory, 'secret')
    const secretOf = () =>
      load({ QUORATE_GENERATED_SECRET_FILE: path }, { 'peer-listen': '[::]:7701' }).config.peerSecret
    const secret = secretOf()
    expect(secret).toMatch(/^[\da-f]{64}$/)
    expect([secretOf(), readFileSync(path, 'utf8'), readdirSync(directory)]).toEqual([
      secret,
      `${secret}\n`,
      ['secret'],
    ])
    if (process.platform !== 'win32') expect(statSync(path).mode & 0o777).toBe(0o600)
  })

  it('is not used if a secret is set, and is an error if it cannot be created', () => {
    const env = { QUORATE_GENERATED_SECRET_FILE: join(directoryWith(), 'absent', 'secret') }
    expect(load({ ...env, QUORATE_PEER_SECRET: SECRET }).config.peerSecret).toBe(SECRET)
    expect(() => load(env)).toThrow(/^QUORATE_GENERATED_SECRET_FILE cannot be created: ENOENT/)
  })
})
