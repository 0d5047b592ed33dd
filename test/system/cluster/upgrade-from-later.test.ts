// Tests upgrades from 0.3.0 and every later release that has fixtures: a mixed cluster, rollback, finishing the
// upgrade, and the release's data directories.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { Client } from '../../../src/client/index.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import {
  RELEASES,
  contentOf,
  isUpgradeTested,
  savedContent,
  unpackData,
  unpackRelease,
} from '../../support/releases.ts'
import { callWhenAvailable } from '../../support/store-cluster.ts'
import { WriteLoad } from '../../support/write-load.ts'

let cluster
afterEach(() => cluster.close())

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

describe.each(RELEASES.slice(RELEASES.indexOf('0.3.0')))('release %s', (release) => {
  const upgraded = [release].filter(isUpgradeTested)
  let folder
  let oldBin
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-upgrade-'))
    oldBin = await unpackRelease(release, folder)
  })
  afterAll(() => rm(folder, { recursive: true, force: true }))

  it.each(upgraded)('serves together with this release, and can return until the version is raised', async () => {
    cluster = await RealCluster.start({ bin: oldBin })
    const [n1, n2, n3] = cluster.nodes
    await until('the new cluster has raised its version', async () => (await versionOf(n1)) > 1)
    const oldVersion = await versionOf(n1)
    // If the release has the latest cluster version, finishing changes nothing, and a rollback remains possible.
    const hasLatestVersion = oldVersion === CLUSTER_VERSION_MAX
    const load = new WriteLoad(cluster.urls, 2, 10)

    await replace(n1, BIN)
    for (const leader of [n2, n1]) {
      await lead(leader)
      const before = load.acknowledgedCount
      await until(`writes succeed under ${leader.name}`, () => load.acknowledgedCount > before + 20)
    }
    expect((await finish(n1)).json).toMatchObject(
      hasLatestVersion
        ? { clusterVersion: oldVersion }
        : { code: 'CONFLICT', detail: expect.stringContaining(`n2 runs release ${release}`) },
    )

    for (const node of [n2, n3]) await replace(node, BIN)
    await replace(n1, oldBin)
    expect(await versionOf(n1)).toBe(oldVersion)
    await replace(n1, BIN)

    await until('the upgrade is finished', async () => (await finish(n1)).status === 200)
    expect(await versionOf(n3)).toBe(CLUSTER_VERSION_MAX)
    await load.stop()
    await cluster.converged()
    for (const node of cluster.nodes) expect(await load.contradictions([node.url])).toEqual([])
    expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])

    if (hasLatestVersion) {
      for (const node of cluster.nodes) await replace(node, oldBin)
      await cluster.converged()
      for (const node of cluster.nodes) expect(await load.contradictions([node.url])).toEqual([])
    } else {
      await n3.stop('SIGTERM')
      n3.bin = oldBin
      expect(await n3.start().exit()).toBe(1)
      expect(n3.output).toMatch(/was written by a newer release/)
    }
  })

  it.each(upgraded)('serves waiters with a long TTL before, during and after the upgrade', async () => {
    cluster = await RealCluster.start({ bin: oldBin, nodes: 1 })
    const [node] = cluster.nodes
    await until('the new cluster has raised its version', async () => (await versionOf(node)) > 1)
    await using client = new Client({ endpoints: cluster.urls, timeoutMs: 30_000 })
    const options = { ttlMs: 600_000, onProblem: () => {} }
    const acquire = () => Promise.all([client.lock('l', options), client.semaphore('s', 1).acquire(options)])
    const queued = async () => (await client.lockInfo('l')).queue.length + (await client.count('s/')) - 1
    let held = await acquire()
    for (const step of [async () => {}, () => replace(node, BIN), () => finish(node), async () => {}]) {
      const waiting = acquire()
      await until('both waiters are queued', async () => (await queued()) === 2)
      await step()
      for (const one of held) await one.release()
      held = await waiting
    }
    expect([await versionOf(node), await queued(), held[0].token]).toEqual([CLUSTER_VERSION_MAX, 0, 5])
  })

  it.each(['one-killed', 'three-stopped'])(
    'has directories of %s that open intact, and again after a rollback',
    async (name) => {
      cluster = await RealCluster.create(await unpackData(release, name, join(folder, name)))
      const saved = await savedContent(release, name)
      for (const bin of [BIN, oldBin]) {
        for (const node of cluster.nodes) node.bin = bin
        await cluster.whole()
        for (const node of cluster.nodes) expect(await contentOf(node)).toEqual(saved)
        await Promise.all(cluster.nodes.map((node) => node.stop('SIGTERM')))
      }
    },
  )
})
