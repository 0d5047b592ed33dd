// What `doctor` concludes from the reports that members give about themselves.
import { describe, expect, it } from 'vitest'
import { settings } from '../../src/cli/doctor/checks/settings.ts'
import { SETTING_NAMES } from '../../src/server/config/settings.ts'
import { collectDiagnostics, describeSettings } from '../../src/server/member-diagnostics.ts'

const BACKUP = { to: '/mnt/a', keyFile: '/a', everyMs: 60_000, logEveryMs: 1_000, keepMs: 0 }
const USUAL = {
  listen: { host: '127.0.0.1', port: 7700 },
  tls: { mode: 'require', certFile: '/a' },
  backup: BACKUP,
  auditFile: '/a',
  allowedOrigins: ['https://a', 'https://b'],
  leaderZones: ['a', 'b'],
  authorities: ['A', 'B'],
  keyId: 'abcd0123',
}

function member(name, changes = {}) {
  const { authorities, keyId, ...config } = { ...USUAL, ...changes }
  const certificates = { clientAuthorities: authorities.map((fingerprint256) => ({ fingerprint256 })) }
  return { name, faults: [], settings: describeSettings(config, certificates, keyId) }
}

const collect = (...responses) =>
  collectDiagnostics({
    members: () => responses.map((_, id) => ({ id })),
    askMachine: async (id) => responses[id],
    nodeInfo: () => ({ name: 'n1' }),
    links: () => [{ name: 'n1' }, { name: 'n2', roundTripMs: 30.4 }],
  })
const compare = async (third) =>
  settings({ answering: [{}, { diagnostics: { members: await collect(member('n1'), member('n2'), third) } }] })

describe('settings', () => {
  const DIFFERENCES = [
    ['tls', { tls: undefined }],
    ['tls', { tls: { mode: 'accept' } }],
    ['tls-client-ca', { authorities: [] }],
    ['tls-client-ca', { authorities: ['A'] }],
    ['tls-client-account', { tls: { mode: 'require', clientAccount: 'common-name' } }],
    ['other-peer-secret-file', { peerSecretAlso: 'do not reveal' }],
    ['audit-file', { auditFile: undefined }],
    ['allowed-origins', { allowedOrigins: undefined }],
    ['trusted-proxies', { trustedProxies: [{ address: '10.0.0.0', bits: 8 }] }],
    ['leader-zones', { leaderZones: ['b', 'a'] }],
    ['leader-zones', { leaderZones: undefined }],
    ['backup-to', { backup: undefined }],
    ['backup-to', { backup: { ...BACKUP, to: 's3://bucket' } }],
    ['backup-key-file', { keyId: undefined }],
    ['backup-key-file', { keyId: 'do not reveal' }],
    ['backup-every', { backup: { ...BACKUP, everyMs: 60_001 } }],
    ['backup-log-every', { backup: { ...BACKUP, logEveryMs: 2_000 } }],
    ['backup-keep', { backup: { ...BACKUP, keepMs: 1 } }],
  ]

  it.each(DIFFERENCES)('one note names the member with another --%s: %j', async (flag: string, changes) => {
    const what = expect.stringMatching(`^the members differ in --${flag}: .+ on n3; .+ on n1, n2$`)
    expect(await compare(member('n3', changes))).toMatchObject([{ level: 'note', what }])
    expect(JSON.stringify(await collect(member('n3', changes)))).not.toMatch(/reveal|abcd0123/)
  })

  it('compares every setting for TLS and backups, except those that depend on the machine', () => {
    const others = SETTING_NAMES.filter(
      (name) => /^(tls|backup)/.test(name) && DIFFERENCES.every(([flag]) => flag !== name),
    )
    expect(others).toEqual(['tls-cert', 'tls-key', 'backup-region', 'backup-endpoint', 'backup-sse'])
  })

  it('ignores paths and the order of lists', async () => {
    const changes = {
      tls: { mode: 'require', certFile: '/b' },
      backup: { ...BACKUP, to: '/mnt/b', keyFile: '/b' },
      auditFile: '/b',
      allowedOrigins: ['https://b', 'https://a'],
      authorities: ['B', 'A', 'A'],
    }
    expect(await compare(member('n3', changes))).toEqual([])
  })

  it('takes a member that is down or sends an invalid response for unknown', async () => {
    for (const response of [null, { clusterId: 'a', members: [] }]) expect(await compare(response)).toEqual([])
    expect(await compare(Promise.reject(new Error('not connected')))).toEqual([])
  })
})

it('the node that responds adds the round trips that it has measured', async () => {
  const members = await collect(member('n1'), member('n2'))
  expect(members.map(({ roundTripsMs }) => roundTripsMs)).toEqual([{ n2: 30 }, undefined])
})
