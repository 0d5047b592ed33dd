// Tests upgrades from release 0.2.0: a mixed cluster, rollback, and finishing the upgrade.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { contentOf, isUpgradeTested, savedContent, unpackData, unpackRelease } from '../../support/releases.ts'
import { WriteLoad } from '../../support/write-load.ts'

const RELEASE = '0.2.0'
const UPGRADED = [RELEASE].filter(isUpgradeTested)

let folder
let oldBin
let cluster
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-upgrade-'))
  oldBin = await unpackRelease(RELEASE, folder)
})
afterEach(() => cluster.close())
afterAll(() => rm(folder, { recursive: true, force: true }))

async function replace(node, bin) {
  expect(await node.stop('SIGTERM')).toBe(0)
  node.bin = bin
  await node.start().ready()
}

const versionOf = async (node) => JSON.parse((await node.http('GET', '/v1/cluster')).text).clusterVersion
const note = (node) => node.http('PUT', '/v1/kv/noted?note=why', 'x')
const changes = async (node) => JSON.parse((await node.http('GET', '/v1/history?key=named')).text).changes

it.each(UPGRADED)('members of %s and this release serve together, and can roll back', async () => {
  cluster = await RealCluster.start({ bin: oldBin })
  const [n1, n2, n3] = cluster.nodes
  await until('the new cluster of 0.2.0 works as version 4', async () => (await versionOf(n1)) === 4)
  const load = new WriteLoad(cluster.urls, 2, 10)

  for (const node of [n1, n2]) await replace(node, BIN)
  expect(JSON.parse((await note(n1)).text)).toMatchObject({ code: 'UPGRADE_PENDING' })
  expect((await n1.http('PUT', '/v1/kv/named?client=ada', 'x')).status).toBe(201)
  await replace(n2, oldBin)
  for (const node of [n2, n3]) await replace(node, BIN)
  expect(await versionOf(n1)).toBe(4)
  expect(await changes(n2)).toEqual([expect.not.objectContaining({ modifiedAt: expect.anything() })])

  expect(await n1.http('POST', '/v1/cluster/version', '{}')).toMatchObject({ status: 200 })
  expect((await note(n3)).status).toBe(201)
  expect((await n2.http('PUT', '/v1/kv/named?client=ada', 'y')).status).toBe(200)
  expect(await changes(n3)).toMatchObject([
    { client: 'ada', modifiedAt: expect.any(String) },
    { revision: expect.any(Number) },
  ])

  await load.stop()
  await cluster.converged()
  for (const node of cluster.nodes) expect(await load.contradictions([node.url])).toEqual([])
  expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
})

it.each(['one-killed', 'three-stopped'])('directories of %s open intact', async (name) => {
  const options = await unpackData(RELEASE, name, join(folder, name))
  cluster = await RealCluster.start(options)
  await cluster.whole()
  for (const node of cluster.nodes) expect(await contentOf(node)).toEqual(await savedContent(RELEASE, name))
})
