// Zones on real nodes: placement, warnings, the remedies of `doctor`, and the loss of a zone.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { startNode } from '../../../src/index.ts'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { until } from '../../support/real-cluster.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

async function quorate(cluster, ...args) {
  const endpoints = cluster.responsive.map(({ url }) => url).join()
  const { stdout, stderr, exitCode } = await run([...args, '--endpoints', endpoints, '--timeout', '30s'])
  return { stdout: String(stdout), stderr, exitCode }
}

describe('five machines in three zones, with tests that run in order', () => {
  let cluster: StoreCluster
  beforeAll(async () => {
    cluster = await StoreCluster.create({ nodes: 5 })
    for (const [at, machine] of cluster.machines.entries()) machine.start(['--zone', 'aabbc'[at]])
    await cluster.startAll()
  })
  afterAll(() => cluster?.close())

  const findings = async () =>
    JSON.parse((await quorate(cluster, 'doctor', '--json')).stdout).filter(({ what }) => what.includes('zone'))

  async function followRemedy(what) {
    const found = await findings()
    expect(found).toMatchObject([{ level: 'note', what }])
    for (const command of found[0].remedy.split('; then '))
      expect(await run([...command.split(' ').slice(1), '--timeout', '30s'])).toMatchObject({ exitCode: 0 })
    expect(await findings()).toEqual([])
  }

  it('a new store is in three zones', async () => {
    expect((await quorate(cluster, 'member', 'list')).stdout).toContain('the voters survive the loss of any one zone')
    const { stdout, stderr } = await quorate(cluster, 'store', 'create', 'orders')
    expect(stdout).toContain('on n1, n3, n5')
    expect(stderr).not.toContain('warning')
  })

  it('an unsafe move is obeyed with a warning, and the remedy repairs it', async () => {
    const { stderr, exitCode } = await quorate(cluster, 'store', 'move', 'orders', 'n3', 'n2')
    expect([exitCode, stderr]).toEqual([0, expect.stringContaining('warning: the loss of zone a would stop orders')])
    await followRemedy('the loss of zone a would stop orders')
  })

  it('an unsafe demotion is obeyed with a warning, and the remedy repairs it', async () => {
    const { stderr, exitCode } = await quorate(cluster, 'member', 'demote', 'n4', 'n5')
    expect([exitCode, stderr]).toEqual([0, expect.stringContaining('warning: the loss of zone a would stop main')])
    await followRemedy('the loss of zone a would stop main')
  })

  it('main and the store survive the loss of a zone', async () => {
    const orders = await cluster.ready('orders')
    await Promise.all(['n1', 'n2'].map((name) => cluster.kill(name)))
    await cluster.put({ offset: 0 }, 'n5', 'key', 'value')
    await cluster.put(orders, 'n5', 'key', 'value')
  })
})

it('a replacement in the wrong zone gets no store that another machine keeps safe', async () => {
  const cluster = await StoreCluster.create({ nodes: 5 })
  onTestFinished(() => cluster.close())
  for (const [at, machine] of cluster.machines.entries()) machine.start(['--zone', 'abcac'[at]])
  await cluster.startAll()
  await cluster.createStore('orders', { on: ['n1', 'n2', 'n3'] })
  await quorate(cluster, 'member', 'demote', 'n4', 'n5')
  await cluster.kill('n3')
  const { stderr, exitCode } = await quorate(cluster, 'member', 'replace', 'n3', '--by', 'n4', '--wait')
  expect([exitCode, stderr.match(/would stop \w+/g)]).toEqual([0, ['would stop main']])
  expect((await cluster.waitFor('orders')).machines).toEqual(['n1', 'n2', 'n5'])
})

it('without zones, a new store that tolerates fewer failures than main causes a warning', async () => {
  const cluster = await StoreCluster.start({ nodes: 3 })
  onTestFinished(() => cluster.close())
  expect((await quorate(cluster, 'store', 'create', 'three')).stderr).not.toContain('warning')
  const { stderr, exitCode } = await quorate(cluster, 'store', 'create', 'one', '--on', 'n1')
  expect([exitCode, stderr]).toEqual([0, expect.stringContaining('fewer failed machines (0) than main (1)')])
})

it('doctor says why the leader is not in a preferred zone, and a new member gets the same list', async () => {
  const cluster = await StoreCluster.create({ nodes: 3 })
  onTestFinished(() => cluster.close())
  for (const [at, node] of cluster.machines.entries())
    node.start(at === 1 ? ['--space-reserve', '1024GiB'] : [], {
      QUORATE_ZONE: 'abc'[at],
      QUORATE_LEADER_ZONES: 'd, b, a',
    })
  await until('n1 leads', async () => (await quorate(cluster, 'transfer-leader', 'n1')).exitCode === 0)
  expect(JSON.parse((await quorate(cluster, 'doctor', '--json')).stdout)).toContainEqual(
    expect.objectContaining({
      what: 'the leader n1 is not in the preferred zone d or b',
      why: 'zone d has no voter; n2 is low on disk space',
    }),
  )
  expect((await quorate(cluster, 'member', 'add', 'n4')).stdout).toContain('--leader-zones d,b,a')
})

it.each(['main', 'worker'])('an embedded node in the %s thread accepts both settings', async (thread) => {
  await using node = await startNode({
    dataDir: directoryWith(),
    thread,
    settings: { zone: 'b', 'leader-zones': 'a, b' },
  })
  expect((await node.client().cluster()).members).toMatchObject([{ zone: 'b', leaderRank: 1 }])
})
