// Tests real processes behind a slow name server and on thin links.
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { PeerRelays } from '../../support/peer-relays.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { skipWithoutNamespaces } from '../../support/programs.ts'

const NAMESPACES = '-rnm'

// The name server needs private namespaces, which `unshare` and `ip` provide only on Linux.
it('a cluster forms although lookups take 3 s, and one name never resolves', async (context) => {
  skipWithoutNamespaces(context)
  const program = fileURLToPath(new URL('../../support/slow-dns-cluster.ts', import.meta.url))
  const { stdout } = await promisify(execFile)('unshare', [
    NAMESPACES,
    process.execPath,
    '--import',
    'tsx',
    program,
    '4',
    '3000',
  ])
  expect(JSON.parse(stdout)).toMatchObject({
    status: 201,
    warning: expect.stringContaining('the DNS lookup of n4 has been running for'),
    lookupsOfDead: 3,
  })
})

it('clients and the CLI work although lookups take longer than the default timeout', async (context) => {
  skipWithoutNamespaces(context)
  const program = fileURLToPath(new URL('../../support/slow-dns-client.ts', import.meta.url))
  const { stdout } = await promisify(execFile)('unshare', [
    NAMESPACES,
    process.execPath,
    '--import',
    'tsx',
    program,
    '10000',
  ])
  expect(JSON.parse(stdout)).toEqual({
    impatient: expect.stringMatching(/the DNS lookup of \w+ has been running for/),
    // One lookup by the CLI, and one by all clients together.
    lookups: { n1: 2, dead: 1 },
    value: 'value',
  })
})

it('large values neither depose the leader nor fail on links of 10 Mbit/s with round trips of 150 ms', async () => {
  const cluster = await RealCluster.create()
  onTestFinished(() => cluster.close())
  const relays = await PeerRelays.insert(cluster)
  onTestFinished(() => relays.close())
  relays.link = { delayMs: 75, bytesPerMs: 1_250, queueMs: 40 }
  await cluster.whole()
  const [leader, [follower]] = [await cluster.leader(), await cluster.followers()]
  const { term } = (await leader.status())!
  for (const node of [leader, follower, leader])
    expect((await node.http('PUT', '/v1/kv/large?timeout=60s', randomBytes(1_400_000))).status).toBeLessThan(300)
  expect(await leader.status()).toMatchObject({ role: 'leader', term })
})

it('doctor names a distant leader, until its advice is followed', async () => {
  const cluster = await RealCluster.create({ nodes: 3, flags: ['--election-timeout-ms', '3000'] })
  const relays = await PeerRelays.insert(cluster)
  onTestFinished(() => cluster.close().then(() => relays.close()))
  Object.assign(relays, { distant: 'n1', link: { delayMs: 150, bytesPerMs: 100_000, queueMs: 100 } })
  await cluster.whole()
  const quorate = (...args) => run([...args, '--endpoints', cluster.urls.join(), '--timeout', '30s'])
  const finding = async () =>
    JSON.parse((await quorate('doctor', '--json')).stdout).find(({ what }) => what.includes('is far from'))
  const transferTo = (name) =>
    until(`${name} leads`, async () => (await quorate('transfer-leader', name)).exitCode === 0)

  await transferTo('n1')
  const { what, remedy } = await until('doctor names the leader', finding)
  expect(what).toBe('the leader n1 is far from the other voters')
  await transferTo(/transfer-leader (n[23])/.exec(remedy)[1])
  expect(await finding()).toBeUndefined()
})
