// Tests real processes behind a slow name server and on thin links.
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { PeerRelays } from '../../support/peer-relays.ts'
import { RealCluster } from '../../support/real-cluster.ts'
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
