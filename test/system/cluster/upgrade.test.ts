// Tests upgrades from release 0.1.0: a mixed cluster, rollback, and finishing the upgrade.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { contentOf, isUpgradeTested, run, savedContent, unpackData, unpackRelease } from '../../support/releases.ts'
import { WriteLoad } from '../../support/write-load.ts'

const RELEASE = '0.1.0'
const UPGRADED = [RELEASE].filter(isUpgradeTested)

let folder
let oldBin
let cluster
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-upgrade-'))
  oldBin = await unpackRelease(RELEASE, folder)
  for (const name of ['earlier', 'later']) await writeFile(join(folder, name), `the ${name} secret of all nodes\n`)
})
afterEach(() => cluster.close())
afterAll(() => rm(folder, { recursive: true, force: true }))

async function replace(node, bin, flags = []) {
  expect(await node.stop('SIGTERM')).toBe(0)
  node.bin = bin
  await node.start(flags).ready()
}

const secret = (name) => ['--peer-secret-file', join(folder, name)]
const secretAlso = (name) => ['--peer-secret-also', join(folder, name)]

/** Checks that either all or none of the node's latest peer connections are encrypted. */
const encrypts = (node, isExpected) =>
  until(`${node.name} ${isExpected ? 'encrypts' : 'speaks in plain text'}`, () => {
    const lines = node.output.split('\n').filter((line) => line.includes('"msg":"connected to ') && line.endsWith('}'))
    const latest = new Map(lines.map((line) => JSON.parse(line)).map(({ peer, encrypted }) => [peer, encrypted]))
    return latest.size === 2 && [...latest.values()].every((isEncrypted) => isEncrypted === isExpected)
  })

const lead = (node) =>
  until(`${node.name} leads`, async () => {
    await node.http('POST', '/v1/leader/transfer', JSON.stringify({ to: node.name }))
    return (await cluster.leader()) === node
  })

/** Keeps the node down until the leader has compacted its log, which forces a snapshot. */
async function returnsByState(node, leader) {
  // Returns the number of the node's current state, which changes with each snapshot.
  const state = async () => /"state":\d+/.exec(await readFile(join(node.dataDir, 'groups', '0', 'pointer'), 'utf8'))[0]
  const value = Buffer.alloc(256 * 1024, 'x')
  await lead(leader)
  const before = await state()
  // The leader compacts its log only once its state is on disk, which may be after the writes.
  for (let absences = 0; absences < 5 && (await state()) === before; absences++) {
    await node.stop('SIGKILL')
    for (let at = 0; at < 60; at++) expect((await leader.http('PUT', '/v1/kv/big', value)).status).toBeLessThan(300)
    await node.start().ready()
  }
  expect(await state()).not.toBe(before)
}

const append = (node) => node.http('POST', '/v1/kv/appended?append', 'x')
const finish = (node, order = {}) => node.http('POST', '/v1/cluster/version', JSON.stringify(order))
const clusterStatus = async (node) => JSON.parse((await node.http('GET', '/v1/cluster')).text)

/** Returns the error that a request fails with. */
const problem = async (response) => JSON.parse((await response).text)
const PENDING = { status: 409, code: 'UPGRADE_PENDING' }
const conflict = (detail) => ({ status: 409, code: 'CONFLICT', detail: expect.stringContaining(detail) })

const SMALL_LOG = ['--log-segment-size', '4MiB', '--log-retain-size', '4MiB', '--log-retain-entries', '500']

it.each(UPGRADED)('members of %s and this release serve together, rotate their secret, and roll back', async () => {
  cluster = await RealCluster.start({ bin: oldBin, flags: [...SMALL_LOG, ...secret('earlier')] })
  const [n1, n2, n3] = cluster.nodes
  const load = new WriteLoad(cluster.urls, 2, 10)

  await replace(n1, BIN)
  await encrypts(n1, false)
  await returnsByState(n3, n1)
  expect(await problem(append(n1))).toMatchObject(PENDING)
  expect(await problem(finish(n1))).toMatchObject(
    conflict(`n2 runs release ${RELEASE}: upgrade it; n3 runs release ${RELEASE}: upgrade it`),
  )

  await returnsByState(n1, n2)
  expect(await clusterStatus(n1)).toMatchObject({
    clusterVersion: 1,
    members: [{ supports: CLUSTER_VERSION_MAX }, { supports: 1, version: RELEASE }, { supports: 1, version: RELEASE }],
  })
  expect(await problem(append(n1))).toMatchObject(PENDING)
  expect(await problem(finish(n1))).toMatchObject(conflict(`n2 runs release ${RELEASE}: upgrade it`))

  await replace(n2, BIN)
  await replace(n3, BIN)
  expect(await problem(append(n3))).toMatchObject(PENDING)
  for (const node of cluster.nodes) await encrypts(node, true)

  for (const node of cluster.nodes) await replace(node, BIN, [...secret('later'), ...secretAlso('earlier')])
  for (const node of [n2, n3, n1]) await replace(node, oldBin, secret('later'))

  await load.stop()
  await cluster.converged()
  for (const node of cluster.nodes) expect(await load.contradictions([node.url])).toEqual([])
  expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
})

it('a member that died before the upgrade is excluded, and replaced when the upgrade is finished', async () => {
  cluster = await RealCluster.start({ bin: oldBin, flags: secret('earlier') })
  const [n1, n2, n3] = cluster.nodes
  const load = new WriteLoad(cluster.urls, 2, 10)
  await n3.stop('SIGKILL')
  await rm(n3.dataDir, { recursive: true })
  for (const node of [n1, n2]) await replace(node, BIN)
  const order = () => n1.http('POST', '/v1/members/n3/replace')
  expect(await problem(order())).toMatchObject(PENDING)

  expect(await finish(n1, { without: ['n3'] })).toMatchObject({ status: 200 })
  await until('the order is taken', async () => (await order()).status === 200)
  n3.bin = BIN
  await n3.start().ready()
  for (const node of cluster.nodes) await encrypts(node, true)

  await load.stop()
  expect(await load.contradictions([n3.url])).toEqual([])
  // The lost member leaves with the second of the two steps of the change.
  const members = await until('three members are left', async () => {
    const status = await clusterStatus(n1)
    return status.members.length === 3 && status.members
  })
  expect(members).toMatchObject(['n1', 'n2', 'n3'].map((name) => ({ name, kind: 'voter', reachable: true })))
})

async function open(name) {
  const options = await unpackData(RELEASE, name, join(folder, name))
  return RealCluster.create({ ...options, flags: [...options.flags, ...SMALL_LOG] })
}

describe('directories of the older release', () => {
  it('open intact after kill -9', async () => {
    cluster = await open('one-killed')
    await cluster.whole()
    expect(await contentOf(cluster.nodes[0])).toEqual(await savedContent(RELEASE, 'one-killed'))
  })

  it('are rejected by the older release once the upgrade is finished', async () => {
    cluster = await open('three-stopped')
    const [n1, n2, n3] = cluster.nodes
    await Promise.all([n1, n2].map((node) => node.start().ready()))
    const saved = await savedContent(RELEASE, 'three-stopped')
    for (const node of [n1, n2]) expect(await contentOf(node)).toEqual(saved)

    expect(await problem(finish(n1))).toMatchObject(
      conflict('n3 cannot be reached: start it with the new release, or finish without it (--without n3)'),
    )
    const { stdout } = await run(process.execPath, [BIN, 'upgrade', 'finish', '--without', 'n3', '--endpoints', n1.url])
    expect(stdout).toContain(`version ${CLUSTER_VERSION_MAX}`)
    expect((await append(n2)).status).toBe(201)

    // Its directory predates the end of the upgrade.
    n3.bin = oldBin
    n3.start()
    await until('the others refuse n3', () => n3.output.includes('upgrade n3'))
    // That release connects to its peers before it opens its HTTP port.
    const readiness = await until('n3 responds', () => n3.http('GET', '/readyz').catch(() => undefined))
    expect(readiness).toMatchObject({ status: 503 })
    await n3.stop()
    n3.bin = BIN
    await returnsByState(n3, n1)
    expect((await n3.http('GET', '/v1/kv/appended')).text).toBe('x')

    for (const node of [n1, n3]) {
      await node.stop('SIGTERM')
      node.bin = oldBin
      expect(await node.start().exit()).toBe(1)
      expect(node.output).toMatch(/was written by a newer release/)
      node.bin = BIN
      await node.start().ready()
    }
  })
})
