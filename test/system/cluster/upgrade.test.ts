// Tests a rolling upgrade from the last release, its rollback, and the data directories of every release.
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { Client } from '../../../src/client/index.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import {
  LAST_RELEASE,
  RELEASES,
  clusterVersionOf,
  contentOf,
  savedContent,
  unpackData,
  unpackRelease,
} from '../../support/releases.ts'
import { callWhenAvailable } from '../../support/store-cluster.ts'
import { WriteLoad } from '../../support/write-load.ts'

const HAS_NEW_VERSION = CLUSTER_VERSION_MAX > clusterVersionOf(LAST_RELEASE)

let cluster
afterEach(() => cluster?.close())

async function replace(node, bin) {
  expect(await node.stop('SIGTERM')).toBe(0)
  node.bin = bin
  await node.start().ready()
}

const lead = (node) =>
  until(`${node.name} leads`, async () => {
    await node.http('POST', '/v1/leader/transfer', JSON.stringify({ to: node.name }))
    return (await cluster.leader()) === node
  })

const versionOf = async (node) => (await callWhenAvailable('GET', `${node.url}/v1/cluster`)).json.clusterVersion
const finish = (node) => callWhenAvailable('POST', `${node.url}/v1/cluster/version`, { body: {} })

const lastRelease = () => unpackRelease(LAST_RELEASE, directoryWith())
const open = async (release, name) => RealCluster.create(await unpackData(release, name, join(directoryWith(), name)))

async function expectIntact(load) {
  await load.stop()
  await cluster.converged()
  for (const node of cluster.nodes) expect(await load.contradictions([node.url])).toEqual([])
  expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
}

describe(`release ${LAST_RELEASE}`, () => {
  it('serves together with this release, and can return', async () => {
    const oldBin = await lastRelease()
    cluster = await RealCluster.start({ bin: oldBin })
    const [n1, n2, n3] = cluster.nodes
    const load = new WriteLoad(cluster.urls, 2, 10)

    await replace(n1, BIN)
    for (const leader of [n2, n1]) {
      await lead(leader)
      const before = load.acknowledgedCount
      await until(`writes succeed under ${leader.name}`, () => load.acknowledgedCount > before + 20)
    }
    expect((await finish(n1)).json).toMatchObject(
      HAS_NEW_VERSION
        ? { code: 'CONFLICT', detail: expect.stringContaining(LAST_RELEASE) }
        : { clusterVersion: CLUSTER_VERSION_MAX },
    )
    for (const node of [n2, n3]) await replace(node, BIN)
    expect(await versionOf(n1)).toBe(clusterVersionOf(LAST_RELEASE))
    for (const node of cluster.nodes) await replace(node, oldBin)
    await expectIntact(load)
  })

  it('cannot open a directory whose upgrade was finished by --upgrade auto, and leaves it intact', async ({ skip }) => {
    skip(!HAS_NEW_VERSION, 'this release has no new cluster version')
    cluster = await open(LAST_RELEASE, 'one-killed')
    const [n1] = cluster.nodes
    await n1.start(['--upgrade', 'auto']).ready()
    await until('the upgrade is finished', async () => (await versionOf(n1)) === CLUSTER_VERSION_MAX)
    await n1.stop('SIGTERM')

    n1.bin = await lastRelease()
    expect(await n1.start().exit()).toBe(1)
    expect(n1.output).toContain('written by a newer release')

    n1.bin = BIN
    await n1.start().ready()
    const { now } = await savedContent(LAST_RELEASE, 'one-killed')
    expect((await contentOf(n1)).now.entries).toEqual(now.entries)
  })

  it('serves waiters with a long TTL before, during and after the upgrade', async () => {
    cluster = await RealCluster.start({ bin: await lastRelease(), nodes: 1 })
    await using client = new Client({ endpoints: cluster.urls, timeoutMs: 30_000 })
    const options = { ttlMs: 600_000, onProblem: () => {} }
    const acquire = () => Promise.all([client.lock('l', options), client.semaphore('s', 1).acquire(options)])
    const queued = async () => (await client.lockInfo('l')).queue.length + (await client.count('s/')) - 1
    let held = await acquire()
    for (const step of [async () => {}, () => replace(cluster.nodes[0], BIN), async () => {}]) {
      const waiting = acquire()
      await until('both waiters are queued', async () => (await queued()) === 2)
      await step()
      for (const one of held) await one.release()
      held = await waiting
    }
    expect([await queued(), held[0].token]).toEqual([0, 4])
  })
})

describe.each(RELEASES)('the directories of release %s', (release) => {
  it.each(['one-killed', 'three-stopped'])('%s open intact', async (name) => {
    cluster = await open(release, name)
    const saved = await savedContent(release, name)
    for (const bin of release === LAST_RELEASE ? [BIN, await lastRelease()] : [BIN]) {
      for (const node of cluster.nodes) node.bin = bin
      await cluster.whole()
      expect(await versionOf(cluster.nodes[0])).toBe(clusterVersionOf(release))
      for (const node of cluster.nodes) expect(await contentOf(node, saved)).toEqual(saved)
      await Promise.all(cluster.nodes.map((node) => node.stop('SIGTERM')))
    }
  })
})
