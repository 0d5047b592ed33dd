// Tests the files that `quorate init` writes, what later runs keep, and that invalid usage writes nothing.
import { execFileSync } from 'node:child_process'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { DAY_MS } from '../../src/lib/duration.ts'
import { IS_WINDOWS } from '../../src/platform/os.ts'
import { shellQuote } from '../../src/platform/shell.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { run } from './data-harness.ts'

const THREE = ['n1=10.0.0.1', 'n2=10.0.0.2', 'n3=10.0.0.3']
const INITIAL = 'n1=10.0.0.1:7701,n2=10.0.0.2:7701,n3=10.0.0.3:7701'
const SECRETS = ['peer-secret', 'admin.token', 'backup.key', 'ca.key']

let directory
beforeEach(() => void (directory = join(directoryWith(), "Anna's $cluster")))

const at = (name) => join(directory, name)
const read = (name) => readFileSync(at(name), 'utf8')
const settingsOf = (name) => JSON.parse(read(`${name}/node.json`))

const valueOf = (script, name) => String(execFileSync('sh', ['-c', `${script}\nprintf %s "$${name}"`]))

function snapshot() {
  const names = readdirSync(directory, { recursive: true }).filter((name) => statSync(at(name)).isFile())
  return Object.fromEntries(names.map((name) => [name.replaceAll('\\', '/'), read(name)]))
}

const changedSince = (before) =>
  Object.keys(before)
    .filter((name) => read(name) !== before[name])
    .sort()

async function init(...args) {
  const result = await run(['init', directory, ...args])
  expect(result.exitCode, result.stderr).toBe(0)
  return result
}

async function expectRejected(args, message) {
  const before = existsSync(directory) && snapshot()
  expect(await run(['init', directory, ...args])).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining(message),
  })
  expect(existsSync(directory) && snapshot()).toEqual(before)
}

describe('the first run', () => {
  it.each([
    ['10.0.0.1', '10.0.0.1:7700', '10.0.0.1:7701', 'IP Address:10.0.0.1'],
    ['[FD00:0::1]:8000', '[fd00::1]:8000', '[fd00::1]:8001', 'IP Address:FD00:0:0:0:0:0:0:1'],
    ['[::ffff:10.0.0.1]', '[::ffff:a00:1]:7700', '[::ffff:a00:1]:7701', 'IP Address:0:0:0:0:0:FFFF:A00:1'],
    ['DB1.example.', 'db1.example:7700', 'db1.example:7701', 'DNS:db1.example'],
  ])('writes valid settings and a certificate for %s', async (host, address, peer, altName) => {
    await init(`n1=${host}`, 'n2=10.0.0.2', '--zones', 'a,b', '--backup-to', '/mnt/nas/quorate')
    const flags = Object.entries(settingsOf('n1')).map(([name, value]) => [
      name,
      value.replace('/etc/quorate', () => at('n1')),
    ])
    const { config } = loadConfig({ flags: Object.fromEntries(flags), env: {} })
    expect(config).toMatchObject({
      advertise: `https://${address}`,
      peerAdvertise: peer,
      zone: 'a',
      tls: { mode: 'require' },
      adminTokenHash: expect.any(String),
      backup: { to: '/mnt/nas/quorate', keyFile: expect.stringContaining('backup.key') },
    })
    expect(config.listen.host === '::').toBe(altName.startsWith('DNS'))
    const certificate = new X509Certificate(read('n1/node.pem'))
    expect(certificate).toMatchObject({ subjectAltName: `${altName}, IP Address:10.0.0.2`, ca: false })
    expect(certificate.verify(new X509Certificate(read('ca.pem')).publicKey)).toBe(true)
    expect(certificate.checkPrivateKey(createPrivateKey(read('n1/node.key')))).toBe(true)
  })

  it.each([
    ['203.0.113.10', '[::]'],
    ['172.32.0.1', '[::]'],
    ['[2001:db8::1]', '[::]'],
    ['172.31.0.1', '172.31.0.1'],
    ['192.168.1.1', '192.168.1.1'],
    ['100.64.0.1', '100.64.0.1'],
    ['127.0.0.2', '127.0.0.2'],
  ])('a node at %s listens on %s', async (host, listened) => {
    await init(`n1=${host}`)
    const advertised = {
      advertise: `https://${host}:7700`,
      ...(host !== listened && { 'peer-advertise': `${host}:7701` }),
    }
    expect(settingsOf('n1')).toMatchObject({
      listen: `${listened}:7700`,
      'peer-listen': `${listened}:7701`,
      ...advertised,
    })
  })

  it.each([
    ['/mnt/nas/quorate', 'After=mnt.mount mnt-nas.mount mnt-nas-quorate.mount'],
    ['/.a/b-c é/', String.raw`After=\x2ea.mount \x2ea-b\x2dc\x20\xc3\xa9.mount`],
    ['s3://acme/quorate', ''],
  ])('orders the unit after the mounts of %s', async (place, order) => {
    await init(...THREE, '--backup-to', place)
    expect(read('n1/install.sh')).toContain(`\norder=${shellQuote(order)}\n`)
  })

  it('gives no machine the key of the CA or of another machine', async () => {
    await init(...THREE)
    const holders = (name) =>
      Object.entries(snapshot()).flatMap(([path, text]) => (text.includes(read(name)) ? [path] : []))
    for (const name of ['ca.key', 'n1/node.key']) expect(holders(name)).toEqual([name])
    expect(new Set(SECRETS.map(read)).size).toBe(SECRETS.length)
  })

  it('keeps the files private, and text from arguments as text', async ({ skip }) => {
    skip(IS_WINDOWS, 'it needs file modes and sh')
    const backups = '/srv/a b\'"$(echo x)`echo y`$&%h\\'
    await init(...THREE, '--backup-to', backups)
    for (const name of ['.', 'n1', ...Object.keys(snapshot())]) expect(statSync(at(name)).mode & 0o077, name).toBe(0)
    expect(valueOf(read('quorate.env'), 'QUORATE_CA_FILE')).toBe(at('ca.pem'))
    expect(valueOf(read('n1/install.sh').split('fail()')[0], 'backups')).toBe(backups)
    expect(settingsOf('n1')['backup-to']).toBe(backups)
    expect(valueOf(read('quorate.env'), 'QUORATE_BACKUP_KEY_FILE')).toBe(at('backup.key'))
    expect(read('n1/backups.conf')).toBe('[Service]\nReadWritePaths="-/srv/a b\'\\"$(echo x)`echo y`$&%%h\\\\"\n')
  })

  it('configures a bucket, and warns if there are no backups', async () => {
    expect((await init(...THREE)).stderr).toContain('writes no backups')
    await init('--backup-to', 's3://acme/quorate', '--backup-region', 'eu-west-1')
    expect(settingsOf('n2')).toMatchObject({ 'backup-to': 's3://acme/quorate', 'backup-region': 'eu-west-1' })
    expect(read('n2/backups.conf')).toContain('AWS_SHARED_CREDENTIALS_FILE')
  })

  it.each([
    [[], 'has no cluster.json'],
    [['--join', 'n4=10.0.0.4'], 'has no cluster.json'],
    [['10.0.0.1'], 'must be a name and an address'],
    [['n1=HOST'], 'must be a name and an address'],
    [['n1=fd00::1'], 'needs brackets'],
    [['n1=10.0.0.256'], 'neither a host name nor an IP address'],
    [['n1=0.0.0.0'], 'that clients can connect to'],
    [['n1=10.0.0.1:443'], 'from 1024 to 65534'],
    [['n1=10.0.0.1:65535'], 'from 1024 to 65534'],
    [['..=10.0.0.1'], 'not begin with a dot'],
    [['a b=10.0.0.1'], 'letters, digits'],
    [['ca.key=10.0.0.1'], 'cannot be named'],
    [['n1=10.0.0.1', 'N1=10.0.0.2'], 'different names'],
    [['n1=[fd00::1]', 'n2=[fd00:0::1]:8000'], 'different hosts'],
    [['n1=10.0.0.1', 'n2=localhost'], 'loopback'],
    [[...THREE, '--zones', 'a,b'], 'one zone for each machine'],
    [[...THREE, '--zones', 'a,,c'], 'letters, digits'],
    [[...THREE, '--backup-to', 'backups'], 'absolute path'],
    [[...THREE, '--backup-to', '/srv/a\nUser=root'], 'absolute path'],
    [[...THREE, '--backup-to', '/home/anna'], 'cannot see'],
    [[...THREE, '--backup-to', 's3://'], 'bucket name'],
    [[...THREE, '--backup-to', 's3://acme', '--backup-endpoint', 'minio'], 'must be a URL'],
    [[...THREE, '--backup-region', 'eu-west-1'], 'need --backup-to s3://'],
    [[...THREE, '--backup-to', 's3://acme/$PREFIX'], 'would not start'],
    [[...THREE, '--names', 'a.example,b.example:443'], 'without a port'],
    [[...THREE, '--names', 'https://a.example'], 'without a port'],
    [[...THREE, '--lifetime', '1h'], 'from 1d to 1825d'],
    [[...THREE, '--lifetime', '1826d'], 'from 1d to 1825d'],
    [Array.from({ length: 33 }, (_, nth) => `n${nth}=10.0.1.${nth}`), 'at most 32 members'],
  ])('rejects %j', expectRejected)

  it('rejects a directory with other files', async () => {
    directory = directoryWith({ 'notes.txt': '' })
    await expectRejected(THREE, 'contains notes.txt')
  })

  it('can be interrupted before each file', async () => {
    await init(...THREE)
    const complete = snapshot()
    const order = [...SECRETS, 'ca.pem', 'cluster.json', 'quorate.env']
    for (const [count, next] of order.entries()) {
      const written = Object.fromEntries(order.slice(0, count).map((name) => [name, complete[name]]))
      directory = directoryWith({ ...written, [`${next}.0123abcd.partial`]: '' })
      await init(...THREE)
      expect(changedSince(written)).toEqual([])
      expect(Object.keys(snapshot())).toEqual(expect.arrayContaining(Object.keys(complete)))
    }
  })
})

describe('a later run', () => {
  let before
  beforeEach(async () => {
    await init(...THREE, '--zones', 'a,b,c', '--backup-to', '/mnt/nas/quorate')
    before = snapshot()
  })

  it.each([[[]], [THREE.toReversed()]])('with %j changes only the certificates', async (args) => {
    await init(...args)
    expect(changedSince(before)).toEqual(['n1/node.pem', 'n2/node.pem', 'n3/node.pem'])
  })

  it.each([[['--join', 'n4=10.0.0.4', '--zones', 'a']], [['n4=10.0.0.4', ...THREE, '--zones', 'a,a,b,c']]])(
    'with %j adds a machine that joins',
    async (args) => {
      await init(...args)
      expect(changedSince(before).filter((name) => !name.endsWith('node.pem'))).toEqual(['cluster.json', 'quorate.env'])
      expect(settingsOf('n4')).toMatchObject({ join: INITIAL.replaceAll(/n\d=/g, ''), 'backup-to': '/mnt/nas/quorate' })
      expect(settingsOf('n4')).not.toHaveProperty('initial-cluster')
      expect(read('n4/peer-secret')).toBe(before['peer-secret'])
      expect([existsSync(at('n4/admin.token')), settingsOf('n4')['admin-token-file']]).toEqual([false, undefined])
    },
  )

  it('replaces and removes machines, but keeps the initial members', async () => {
    for (let count = 0; count < 2; count++) await init('--join', 'n3=10.0.0.9', '--zones', 'c', '--remove', 'n2')
    expect(settingsOf('n3')).toMatchObject({ listen: '10.0.0.9:7700', join: '10.0.0.1:7701' })
    expect(settingsOf('n1')['initial-cluster']).toBe(INITIAL)
    expect(['n1', 'n3'].map((name) => existsSync(at(`${name}/admin.token`)))).toEqual([true, false])
    expect(read('quorate.env')).toContain('=https://10.0.0.1:7700,https://10.0.0.9:7700\n')
  })

  it.each([
    [['n3=10.0.0.9'], 'add --join'],
    [['n3=10.0.0.3', '--zones', 'a'], 'another address or zone'],
    [['n4=10.0.0.3', '--zones', 'a'], 'different hosts'],
    [['n4=10.0.0.4'], 'has a zone'],
    [['--join'], 'needs a machine'],
    [['--join', ...THREE], 'must remain'],
    [['--remove', 'n9'], 'no machine named n9'],
  ])('rejects %j', expectRejected)

  it.each([...SECRETS, 'cluster.json'])('does not create a missing or empty %s', async (name) => {
    writeFileSync(at(name), '')
    await expectRejected(THREE, name)
    rmSync(at(name))
    await expectRejected(THREE, name)
  })

  it.each(['peer-secret', 'admin.token', 'backup.key'])('rejects a %s that a node would reject', async (name) => {
    writeFileSync(at(name), name === 'peer-secret' ? '${PEER_SECRET}' : 'short')
    await expectRejected([], 'would not start')
  })

  it('gives the files of a fresh run after each change of the options', async () => {
    const comparable = () =>
      Object.entries(snapshot()).flatMap(([name, text]) => {
        if (!name.endsWith('node.pem'))
          return /(?:\.key|\.pem|\.token|secret)$/.test(name)
            ? [name]
            : [name, text.replaceAll(basename(dirname(directory)), '')]
        const { subjectAltName, validTo } = new X509Certificate(text)
        return [name, subjectAltName, Math.round((Date.parse(validTo) - Date.now()) / DAY_MS)]
      })
    const [changed, options] = [directory, { '--backup-to': ['/mnt/nas/quorate'] }]
    for (const [flag, ...words] of [
      ['--names', 'lb.example,fd00::9'],
      ['--backup-to', 's3://acme/a', '--backup-region', 'eu-west-1', '--backup-endpoint', 'https://s3.example'],
      ['--lifetime', '90d'],
      ['--backup-to', 's3://acme/b', '--backup-region', 'dc_1'],
      ['--names', 'other.example'],
      ['--backup-to', '/srv/backups'],
      ['--lifetime', '730d'],
      ['--names', ''],
    ]) {
      options[flag] = words
      directory = changed
      await init(flag, ...words)
      const files = comparable()
      expect(String(files).includes('DNS:lb.example, IP Address:FD00:0:0:0:0:0:0:9')).toBe(
        String(options['--names']).startsWith('lb'),
      )
      expect(files).toContain(Number.parseInt(options['--lifetime'] ?? 365, 10))
      directory = join(directoryWith(), basename(changed))
      await init(...THREE, '--zones', 'a,b,c', ...Object.entries(options).flat(2))
      expect(files).toEqual(comparable())
    }
  })

  it.each([
    ['is not valid yet', { from: new Date(Date.now() + DAY_MS), to: new Date(Date.now() + 3_000 * DAY_MS) }, []],
    ['would expire before a long certificate', { to: new Date(Date.now() + 700 * DAY_MS) }, ['--lifetime', '730d']],
  ])('renews a CA that %s', async (_, validity, args) => {
    writeFileSync(
      at('ca.pem'),
      (await CertificateAuthority.create('Quorate CA', { key: read('ca.key'), ...validity })).cert,
    )
    expect((await init(...args)).stderr).toContain('the CA was renewed')
    expect((await init()).stderr).toBe('')
  })

  it('names a damaged key of a machine', async () => {
    writeFileSync(at('n2/node.key'), 'damaged')
    await expectRejected([], 'node.key cannot be certified')
  })

  it('rejects the certificate of another CA', async () => {
    writeFileSync(at('ca.pem'), (await CertificateAuthority.create('Quorate CA')).cert)
    await expectRejected([], 'do not match')
  })

  it('renews a CA in its last year, and the old ca.pem still verifies the nodes', async () => {
    const old = await CertificateAuthority.create('Quorate CA', {
      key: read('ca.key'),
      to: new Date(Date.now() + 300 * DAY_MS),
    })
    writeFileSync(at('ca.pem'), old.cert)
    expect((await init()).stderr).toContain('give all clients the new ca.pem')
    const [node, renewed, earlier] = [read('n1/node.pem'), read('ca.pem'), old.cert].map(
      (pem) => new X509Certificate(pem),
    )
    expect(Date.parse(renewed.validTo)).toBeGreaterThan(Date.parse(node.validTo))
    for (const ca of [renewed, earlier]) expect(node.checkIssued(ca) && node.verify(ca.publicKey)).toBe(true)
    expect(read('ca.key')).toBe(before['ca.key'])
  })
})
