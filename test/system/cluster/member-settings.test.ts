// `doctor` and `member add` in a cluster whose members have different settings.
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { RealCluster } from '../../support/real-cluster.ts'

async function prepare(options) {
  const authority = await CertificateAuthority.create('Test')
  const pair = await authority.issue({ name: 'node', hosts: ['127.0.0.1'] })
  const directory = directoryWith({ ca: authority.cert, ...pair, a: randomBytes(32), b: randomBytes(32) })
  const at = (name) => join(directory, name)
  const cluster = await RealCluster.create(options)
  onTestFinished(() => cluster.close())
  const strict = ['--tls-cert', at('cert'), '--tls-key', at('key'), '--tls', 'require', '--tls-client-ca', at('ca')]
  const credentials = ['--ca', at('ca'), '--cert', at('cert'), '--key', at('key')]
  return { cluster, at, strict, credentials }
}

const quorate = (...args) => run([...args.flat(), '--timeout', '30s'])
const STRICT = '--tls require --tls-client-ca ./data/tls/client-ca.pem'

it('even the weakest member reports the differences, and the strictest TLS settings for a new member', async () => {
  const { cluster, at, strict, credentials } = await prepare({ nodes: 2, flags: ['--backup-to', directoryWith()] })
  const [n1, n2] = cluster.nodes
  n1.start([...strict, '--backup-key-file', at('a'), '--audit-file', at('audit')])
  n2.start(['--backup-key-file', at('b')])
  await Promise.all([n1.ready(), n2.ready()])
  await n2.http('PUT', '/v1/kv/bootstrapped', '')

  const findings = JSON.parse((await quorate('doctor', '--json', '--endpoints', n2.url, credentials)).stdout)
  expect(findings.filter(({ what }) => what.includes('differ')).map(({ level, what }) => `${level}: ${what}`)).toEqual([
    'note: the members differ in --tls: require on n1; none on n2',
    expect.stringMatching(/^note: .* --tls-client-ca: CAs \w{8} on n1; none on n2$/),
    'note: the members differ in --audit-file: set on n1; none on n2',
    expect.stringMatching(/^note: .* --backup-key-file: key \d on n1; key \d on n2$/),
  ])
  const { stdout, stderr } = await quorate('member', 'add', 'n3', '--endpoints', n2.url)
  expect(String(stdout)).toContain(STRICT)
  expect(stderr).not.toContain('note')
})
