// What the commands say about a cluster that accepts JWTs.
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { faults } from '../../src/cli/doctor/checks/faults.ts'
import { Client } from '../../src/client/index.ts'
import { credentialsOf } from '../../src/server/http/parsing/credentials.ts'
import { newKey, RULES, startIssuer } from '../server/jwt/issuer.ts'
import { LOCAL, RealCluster } from '../support/real-cluster.ts'
import { TOKEN } from '../support/tls-node.ts'
import { run } from './data-harness.ts'

it('reports unreadable keys and other rules, and prints the flag for a new member', async () => {
  const [working, broken] = [await startIssuer(), await startIssuer()]
  broken.trust({ rules: [RULES[0]] })
  broken.goDown()
  const adminFile = working.write('admin.token', TOKEN)
  const cluster = await RealCluster.create({
    bin: LOCAL,
    flags: [
      '--admin-token-file',
      adminFile,
      '--peer-secret-file',
      working.write('secret', randomBytes(32).toString('hex')),
    ],
  })
  onTestFinished(() => cluster.close())
  const [n1, n2, n3] = cluster.nodes
  n1.start(['--jwt-issuers-file', working.file])
  n2.start(['--jwt-issuers-file', broken.file])
  n3.start(['--jwt-issuers-file', working.file])
  await cluster.whole()
  async function quorate(tokenFile, ...args) {
    const result = await run([...args, '--endpoints', n1.url, '--token-file', tokenFile, '--timeout', '60s'])
    return { ...result, stdout: String(result.stdout) }
  }

  const doctor = await quorate(adminFile, 'doctor', '--json')
  const findings = JSON.parse(doctor.stdout).filter((finding) => /jwt/i.test(JSON.stringify(finding)))
  expect(findings.map(({ level, what }) => `${level}: ${what}`).sort()).toEqual([
    expect.stringMatching(/^note: the members differ in --jwt-issuers-file: rules \w{8} on n2; rules \w{8} on n1, n3$/),
    expect.stringMatching(/^problem: n2 cannot read the keys of a JWT issuer/),
  ])
  expect(findings.find(({ level }) => level === 'note').remedy).toContain('members reload it')

  expect((await quorate(adminFile, 'member', 'add', 'n4')).stdout).toContain(' --jwt-issuers-file ./jwt-issuers.json')
  expect(await quorate(working.write('jwt', await working.sign({ sub: 'new' })), 'auth', 'self')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('its account app.new does not exist'),
  })
})

it('lists the JWTs of one subject as one caller, unless their signature is wrong', async () => {
  const [issuer, forger] = [await startIssuer(), await startIssuer()]
  const cluster = await RealCluster.start({ bin: LOCAL, nodes: 1, flags: ['--jwt-issuers-file', issuer.file] })
  onTestFinished(() => cluster.close())
  await using admin = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  const { token } = await admin.auth.init()
  const call = (path, bearer, name) =>
    fetch(`${cluster.urls[0]}${path}`, { headers: { authorization: `Bearer ${bearer}`, 'quorate-client': name } })
  const valid = await Promise.all(['1', '2'].map((jti) => issuer.sign({ sub: 'web', jti })))
  const forged = `${valid[0].replace(/[^.]+$/, '')}${(await forger.sign({})).split('.')[2]}`
  for (const jwt of [...valid, forged]) await call('/v1/kv/k', jwt, 'pod')
  const { clients } = await (await call('/v1/clients', token, 'admin')).json()
  expect(clients.filter(({ name }) => name === 'pod').map(({ tokenId, reads }) => [tokenId, reads])).toEqual([
    [credentialsOf(valid[1]).tokenId, 2],
    [credentialsOf(forged).tokenId, 1],
  ])
})

it('reports members whose key files differ', async () => {
  const issuer = await startIssuer()
  const adminFile = issuer.write('admin.token', TOKEN)
  const cluster = await RealCluster.create({ bin: LOCAL, flags: ['--admin-token-file', adminFile] })
  onTestFinished(() => cluster.close())
  for (const node of cluster.nodes) {
    const keys = issuer.write(`${node.name}.keys`, JSON.stringify({ keys: [(await newKey('ES256', 'same')).jwk] }))
    node.start(['--jwt-issuers-file', issuer.write(`${node.name}.json`, readFileSync(issuer.trust({ keys })))])
  }
  await cluster.whole()
  const flags = ['--endpoints', cluster.nodes[0].url, '--token-file', adminFile, '--timeout', '60s']
  const findings = JSON.parse(String((await run(['doctor', '--json', ...flags])).stdout))
  expect(findings.filter((finding) => /jwt/i.test(JSON.stringify(finding)))).toMatchObject([
    {
      what: expect.stringMatching(
        /--jwt-issuers-file \(key file of \S+\): keys \w{8} on n1; keys \w{8} on n2; keys \w{8} on n3$/,
      ),
      why: expect.stringContaining('accept JWTs that others reject'),
      remedy: expect.stringContaining('members reload it'),
    },
  ])
})

it('reports an invalid file as a problem', () => {
  const members = [{ name: 'n1', faults: [{ kind: 'invalid-issuers', reason: 'a mistake' }] }]
  expect(faults({ answering: [{ diagnostics: { members } }] })).toMatchObject([
    { level: 'problem', what: expect.stringContaining('n1 ignores its JWT issuers file'), why: 'a mistake' },
  ])
})
