// Tests configuration sources, their precedence, and invalid input.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ConfigError, loadConfig, type LoadedConfig } from '../../../src/server/config/index.ts'
import { SETTING_NAMES, variableOf } from '../../../src/server/config/settings.ts'

let folder = ''
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-config-'))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

type Texts = Record<string, string>

const BASE: Texts = {
  name: 'n1',
  'data-dir': '/data',
  'initial-cluster': 'n1=127.0.0.1:7701,n2=127.0.0.1:7711,n3=127.0.0.1:7721',
}
const EXPOSED: Texts = { 'initial-cluster': 'n1=10.0.0.1:7701,n2=10.0.0.2:7701,n3=10.0.0.3:7701' }

const load = (flags: Texts = {}, env: Texts = {}): LoadedConfig => loadConfig({ flags: { ...BASE, ...flags }, env })

function problems(run: () => unknown): readonly string[] {
  try {
    run()
  } catch (error) {
    if (error instanceof ConfigError) return error.problems
    throw error
  }
  throw new Error('accepted')
}

function file(content: unknown): string {
  const path = join(folder, 'quorate.json')
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content))
  return path
}

const secretFile = (text: string): string => {
  const path = join(folder, 'secret')
  writeFileSync(path, text)
  return path
}

describe('precedence', () => {
  it('flags override variables, which override the file, which overrides defaults', () => {
    const config = file({ 'heartbeat-ms': 40, 'cache-size': '32MiB', 'cluster-token': 'file', advertise: 'http://f:1' })
    const env = { QUORATE_CACHE_SIZE: '16MiB', QUORATE_CLUSTER_TOKEN: 'variable' }
    const loaded = load({ config, 'cluster-token': 'flag' }, env).config
    expect(loaded).toMatchObject({
      clusterToken: 'flag',
      cacheBytes: 16 * 2 ** 20,
      heartbeatMs: 40,
      advertise: 'http://f:1',
      electionTimeoutMs: 300,
    })
  })

  it('a variable can name the config file, and a flag overrides it', () => {
    const config = file({ 'cluster-token': 'file' })
    expect(load({}, { QUORATE_CONFIG: config }).config.clusterToken).toBe('file')
    expect(problems(() => load({ config: join(folder, 'absent.json') }, { QUORATE_CONFIG: config }))[0]).toMatch(
      /^--config: .*absent\.json cannot be read as JSON: ENOENT/,
    )
  })

  it('every setting has a variable, and an empty variable is unset', () => {
    for (const name of SETTING_NAMES) {
      expect(problems(() => loadConfig({ flags: {}, env: { [variableOf(name)]: '' } }))).toHaveLength(3)
    }
    expect(
      loadConfig({
        flags: {},
        env: { QUORATE_NAME: 'n1', QUORATE_DATA_DIR: 'd', QUORATE_INITIAL_CLUSTER: 'n1=[::1]:1' },
      }).config,
    ).toMatchObject({ name: 'n1', peerAdvertise: '[::1]:1' })
  })

  it('the defaults are the documented ones, and the result is frozen', () => {
    const { config, warnings } = load()
    expect(warnings).toEqual([])
    expect(Object.isFrozen(config)).toBe(true)
    expect(config).toEqual({
      name: 'n1',
      dataDir: '/data',
      listen: { host: '127.0.0.1', port: 7700 },
      peerListen: { host: '127.0.0.1', port: 7701 },
      initialCluster: [
        { name: 'n1', peer: '127.0.0.1:7701' },
        { name: 'n2', peer: '127.0.0.1:7711' },
        { name: 'n3', peer: '127.0.0.1:7721' },
      ],
      join: [],
      whenLost: 'stop',
      advertise: 'http://127.0.0.1:7700',
      allowedOrigins: [],
      peerAdvertise: '127.0.0.1:7701',
      clusterToken: '',
      peerSecret: undefined,
      openAccess: false,
      heartbeatMs: 50,
      electionTimeoutMs: 300,
      logLevel: 'info',
      upgrade: 'manual',
      logFormat: 'auto',
      cacheBytes: 134_217_728,
      logSegmentBytes: 16_777_216,
      logRetainBytes: 67_108_864,
      logRetainEntries: 100_000,
      spaceReserveBytes: 268_435_456,
      ballastBytes: 67_108_864,
      stateRepair: 'auto',
      slowMs: 200,
      storeWaitMs: 300_000,
      shutdownDelayMs: 0,
      scrubIntervalMs: 604_800_000,
      historyAgeMs: 7_776_000_000,
      historyRevisions: 1_000_000,
      historyBytes: 536_870_912,
    })
  })
})

describe('an error names its source and the remedy', () => {
  const cases: readonly (readonly [string, Texts, Texts, RegExp])[] = [
    ['a flag', { listen: 'nonsense' }, {}, /^--listen must be host:port, such as .*, not "nonsense"$/],
    ['a proxy name', { 'trusted-proxies': '10.0.0.9,proxy' }, {}, /^--trusted-proxies must be .*, not "proxy"$/],
    ['a proxy range', { 'trusted-proxies': '10.0.0.0/33' }, {}, /^--trusted-proxies must be .*, not "10.0.0.0\/33"$/],
    ['a variable', {}, { QUORATE_LISTEN: ':7700' }, /^QUORATE_LISTEN has no host; use \[::\]:7700/],
    ['a size', { 'cache-size': '64MB' }, {}, /^--cache-size must be a number of bytes or a size .*, not "64MB"$/],
    ['a small size', { 'cache-size': '1KiB' }, {}, /^--cache-size must be at least 1MiB, not "1KiB"$/],
    ['a limit without a unit', { 'memory-limit': '512' }, {}, /^--memory-limit must be at least 128MiB/],
    ['an odd size', { 'log-segment-size': '4194305' }, {}, /^--log-segment-size must be a multiple of 4KiB/],
    ['a duration', {}, { QUORATE_HISTORY_AGE: '60' }, /^QUORATE_HISTORY_AGE must be a time with its unit.*, not "60"$/],
    ['a long duration', { 'history-age': '400d' }, {}, /^--history-age must be at most 365d, not "400d"$/],
    ['a number', { 'log-retain-entries': '1e3' }, {}, /^--log-retain-entries must be a whole number in decimal digits/],
    ['a level', { 'log-level': 'loud' }, {}, /^--log-level must be one of trace, .*, silent, not "loud"$/],
    ['a name', { name: 'n 1' }, {}, /^--name must be 1 to 64 letters, digits, .*, not "n 1"$/],
    ['an empty folder', { 'data-dir': '' }, {}, /^--data-dir must not be empty/],
    ['a long token', { 'cluster-token': 'x'.repeat(257) }, {}, /^--cluster-token must have at most 256 characters/],
    ['a strange URL', { advertise: 'n1:7700' }, {}, /^--advertise must begin with http:\/\//],
    ['a port', { 'peer-listen': '127.0.0.1:65536' }, {}, /^--peer-listen has port 65536; the maximum is 65535$/],
    [
      'a stranger',
      { name: 'n9' },
      {},
      /^--name is n9, which --initial-cluster does not contain \(it has n1, n2, n3\)\. A node that joins a running cluster needs --join$/,
    ],
    [
      'two addresses',
      { 'peer-advertise': '127.0.0.1:1' },
      {},
      /^--peer-advertise is 127\.0\.0\.1:1, but .* make them equal$/,
    ],
    [
      'timing',
      { 'heartbeat-ms': '100' },
      {},
      /^--election-timeout-ms must be at least 4 times --heartbeat-ms, .* 300 is less than 4 x 100$/,
    ],
    ['a duplicate name', { 'initial-cluster': 'n1=h:1,n1=h:2' }, {}, /^--initial-cluster lists n1 twice$/],
    [
      'a duplicate address',
      { 'initial-cluster': 'n1=h:1,n2=H:1' },
      {},
      /^--initial-cluster gives n1 and n2 the same address h:1$/,
    ],
    [
      'a wildcard member',
      { 'initial-cluster': 'n1=0.0.0.0:1' },
      {},
      /^--initial-cluster: the address of n1 is "0\.0\.0\.0:1", which/,
    ],
    [
      'a member without a port',
      { 'initial-cluster': 'n1=h' },
      {},
      /^--initial-cluster: the address of n1 must be host:port/,
    ],
    [
      'a list without names',
      { 'initial-cluster': 'h:1' },
      {},
      /^--initial-cluster must be a list such as .*; "h:1" is not name=host:port$/,
    ],
  ]
  it.each(cases)('%s', (_what, flags, env, expected) => {
    expect(problems(() => load(flags, env))).toEqual([expect.stringMatching(expected)])
  })

  it('reports all missing required settings at once, with examples', () => {
    expect(problems(() => loadConfig({ flags: {}, env: {} }))).toEqual([
      '--name is required, for example: --name n1',
      '--data-dir is required, for example: --data-dir ./data/n1',
      expect.stringMatching(/^--initial-cluster is required, for example: --initial-cluster n1=10\.0\.0\.1:7701,/),
    ])
  })

  it('rejects an unknown key in the file and suggests a correction', () => {
    const config = file({ dataDir: 'x', bogus: 1 })
    expect(problems(() => load({ config }))).toEqual([
      expect.stringMatching(/^"dataDir" in .*quorate\.json is not a setting; did you mean "data-dir"\?$/),
      expect.stringMatching(/^"bogus" in .*quorate\.json is not a setting$/),
    ])
  })

  it('names null, even for a secret setting', () => {
    expect(problems(() => load({ config: file({ 'cluster-token': null }) }))).toEqual([
      expect.stringMatching(/must be a string, not null$/),
    ])
  })

  it('rejects a value of the wrong type in the file', () => {
    const config = file({ 'cluster-token': 7, 'cache-size': true, 'heartbeat-ms': 1.5 })
    expect(problems(() => load({ config }))).toEqual([
      expect.stringMatching(/^"cluster-token" in .* must be a string, not a value of type number$/),
      expect.stringMatching(/^"heartbeat-ms" in .* must be a whole number.*, not 1\.5$/),
      expect.stringMatching(/^"cache-size" in .* must be a whole number, or a string with a unit, not true$/),
    ])
  })

  it('rejects a file that is not a JSON object', () => {
    expect(problems(() => load({ config: file('{"name":') }))[0]).toMatch(/^--config: .* cannot be read as JSON/)
    expect(problems(() => load({ config: file([]) }))[0]).toMatch(/must be a JSON object, such as/)
    expect(problems(() => load({ config: file('{"__proto__": {"name": "x"}}') }))[0]).toMatch(
      /"__proto__" .* not a setting/,
    )
  })

  it("rejects a duration without a unit in the file, unless the setting's name has one", () => {
    const config = file({ 'history-age': 3600, 'scrub-interval': 0, 'heartbeat-ms': 40 })
    expect(problems(() => load({ config }))).toEqual([
      expect.stringMatching(/^"history-age" in .* must be a time with its unit, .* not 3600$/),
    ])
  })
})

describe('the peer secret', () => {
  const SECRET = 'correct horse battery staple'
  it('is required if any peer address is not loopback, and the error names the flag', () => {
    for (const flags of [EXPOSED, { 'peer-listen': '0.0.0.0:7701' }]) {
      expect(problems(() => load(flags))).toEqual([
        expect.stringMatching(
          /^--peer-secret-file is required, because the peer address \S+ is not a loopback address/,
        ),
      ])
    }
    expect(load({ 'initial-cluster': 'n1=localhost:1,n2=127.9.9.9:1,n3=[::1]:1' }).config.peerSecret).toBeUndefined()
  })

  it('is read from the variable or the file, without surrounding whitespace', () => {
    expect(load(EXPOSED, { QUORATE_PEER_SECRET: ` ${SECRET}\n` }).config.peerSecret).toBe(SECRET)
    const path = secretFile(`${SECRET}\r\n`)
    expect(load({ ...EXPOSED, 'peer-secret-file': path }).config.peerSecret).toBe(SECRET)
    expect(load(EXPOSED, { QUORATE_PEER_SECRET_FILE: path }).config.peerSecret).toBe(SECRET)
  })

  it('comes from the flag, then the variable, then the config file; two variables conflict', () => {
    const path = secretFile(SECRET)
    const env = { QUORATE_PEER_SECRET: 'another secret, long enough' }
    expect(load({ 'peer-secret-file': path }, env).config.peerSecret).toBe(SECRET)
    expect(load({ config: file({ 'peer-secret-file': path }) }, env).config.peerSecret).toBe(env.QUORATE_PEER_SECRET)
    expect(problems(() => load({}, { ...env, QUORATE_PEER_SECRET_FILE: path }))).toEqual([
      'QUORATE_PEER_SECRET and QUORATE_PEER_SECRET_FILE are both set; remove one of them',
    ])
  })

  it('is rejected if empty or unreadable, causes a warning if short, and appears in no message', () => {
    expect(problems(() => load(EXPOSED, { QUORATE_PEER_SECRET: ' ' }))).toEqual([
      expect.stringMatching(/^QUORATE_PEER_SECRET: the secret is empty/),
    ])
    expect(problems(() => load({ 'peer-secret-file': join(folder, 'none') }))).toEqual([
      expect.stringMatching(/^--peer-secret-file cannot be read: ENOENT.*none/),
    ])
    const { warnings } = load(EXPOSED, { QUORATE_PEER_SECRET: 'hunter2' })
    expect(warnings).toEqual([expect.stringMatching(/^QUORATE_PEER_SECRET: the secret has fewer than 16 characters/)])
    expect(warnings.join()).not.toContain('hunter2')
  })

  it('is not set by an empty variable, which Compose substitutes for a missing one', () => {
    const env = { QUORATE_PEER_SECRET: '' }
    expect(load({}, env).config.peerSecret).toBeUndefined()
    expect(load(EXPOSED, { ...env, QUORATE_PEER_SECRET_FILE: secretFile(SECRET) }).config.peerSecret).toBe(SECRET)
    expect(problems(() => load(EXPOSED, env))).toEqual([expect.stringMatching(/^--peer-secret-file is required/)])
  })

  it('can be accompanied by a second secret from a file', () => {
    const path = secretFile(`${SECRET}\n`)
    const env = { QUORATE_PEER_SECRET: 'the new secret of all nodes' }
    const { config } = load({ ...EXPOSED, 'other-peer-secret-file': path }, env)
    // The former name of the setting.
    expect(load({ ...EXPOSED, 'peer-secret-also': path }, env).config).toEqual(config)
    expect(config).toMatchObject({ peerSecret: env.QUORATE_PEER_SECRET, peerSecretAlso: SECRET })
    expect(problems(() => load({ 'peer-secret-also': path }))).toEqual([
      '--peer-secret-also sets a second secret, but the first one is missing (--peer-secret-file or QUORATE_PEER_SECRET)',
    ])
    // The variable mistakenly contains the secret itself.
    expect(problems(() => load({}, { ...env, QUORATE_PEER_SECRET_ALSO: SECRET }))).toEqual([
      expect.stringMatching(/^QUORATE_PEER_SECRET_ALSO cannot be read: ENOENT: .* not shown/),
    ])
  })

  it('cannot be given in the config file or as a flag', () => {
    expect(problems(() => load({ config: file({ 'peer-secret': SECRET }) }))[0]).toMatch(
      /"peer-secret" .* is not a setting/,
    )
  })
})

describe('the advertised URL', () => {
  it('defaults to --listen if clients can connect to that address', () => {
    expect(load({ listen: '[::1]:80' }).config.advertise).toBe('http://[::1]:80')
    expect(load({ listen: '0.0.0.0:7700' }).config.advertise).toBeUndefined()
    expect(load({ listen: '[::]:7700' }).config.advertise).toBeUndefined()
    expect(load({ listen: '127.0.0.1:0' }).config.advertise).toBeUndefined()
  })

  it('defaults to https with --tls require, and can always be set to https', () => {
    const tls = { 'tls-cert': 'c', 'tls-key': 'k' }
    expect(load(tls).config).toMatchObject({ advertise: 'http://127.0.0.1:7700', tls: { mode: 'accept' } })
    expect(load({ ...tls, tls: 'require' }).config.advertise).toBe('https://127.0.0.1:7700')
    expect(load({ advertise: 'https://H.example:443/' }).config.advertise).toBe('https://h.example')
    expect(load({ ...tls, tls: 'require', advertise: 'http://h:1' }).warnings).toEqual([
      expect.stringMatching(/^--advertise http:\/\/h:1 should begin with https/),
    ])
  })

  it.each(['ftp://h:1', 'http://h:1/path', 'http://h:1?q', 'http://u:p@h:1', 'http://0.0.0.0:1', 'http://[::]:1', 'h'])(
    'rejects %s',
    (advertise) => {
      expect(problems(() => load({ advertise }))).toEqual([expect.stringMatching(/^--advertise must/)])
    },
  )

  it('has its trailing slash removed', () => {
    expect(load({ advertise: 'http://Quorate.example:7700/' }).config.advertise).toBe('http://quorate.example:7700')
  })
})

it.each([{ 'tls-cert': 'c' }, { 'tls-key': 'k' }, { 'tls-client-ca': 'a' }, { tls: 'require' }])(
  'HTTPS requires a certificate and its key: %j',
  (flags: Texts) => {
    expect(problems(() => load(flags))).toEqual([
      `--${Object.keys(flags)[0]} needs --tls-cert and --tls-key: a certificate and its key`,
    ])
  },
)

describe('zones', () => {
  it.each(['b,a', 'b, a', ' b , a ', 'b,a,', '"b, a"'])('reads the list %j in its order', (list) => {
    const { config, warnings } = load({ zone: 'eu-west-1a' }, { QUORATE_LEADER_ZONES: list })
    expect([config.zone, config.leaderZones, warnings]).toEqual(['eu-west-1a', ['b', 'a'], []])
  })

  it('treats empty variables as unset', () => {
    const { config, warnings } = load({}, { QUORATE_ZONE: '', QUORATE_LEADER_ZONES: '' })
    expect([config.zone, config.leaderZones, warnings]).toEqual([undefined, undefined, []])
  })

  it('starts with a warning if it has a list but no zone', () => {
    const { warnings } = load({}, { QUORATE_ZONE: '', QUORATE_LEADER_ZONES: 'a' })
    expect(warnings).toEqual([expect.stringContaining('--leader-zones is set, but --zone is not')])
  })

  it.each([
    ['zone', 'a,b'],
    ['zone', '<ZONE>'],
    ['zone', 'z'.repeat(65)],
    ['leader-zones', 'a b'],
    ['leader-zones', 'a,,b'],
    ['leader-zones', ','],
    ['leader-zones', Array.from({ length: 17 }, (_, at) => `z${at}`).join()],
  ])('rejects --%s %j', (name, value) => {
    expect(problems(() => load({ [name]: value }))).toEqual([expect.stringContaining(`--${name} must be 1 to 64`)])
  })
})
