// Real nodes whose syncs hang or are slow. A preloaded library (test/support/slow-disk.c) delays the system calls.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished, type TestContext } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { programFor } from '../../support/programs.ts'
import { RealCluster, type RealNode, until } from '../../support/real-cluster.ts'

const SOURCE = fileURLToPath(new URL('../../support/slow-disk.c', import.meta.url))
const HANG = -1

const delayFile = (node: RealNode): string => `${node.dataDir}.delay`
const libraryOf = (node: RealNode): string => join(dirname(node.dataDir), 'slow-disk.so')
const setSyncMs = (node: RealNode, ms: number): void => writeFileSync(delayFile(node), String(ms))
const put = async (node: RealNode): Promise<boolean> => (await node.http('PUT', '/v1/kv/k', 'v')).status < 300
const isReady = async (node: RealNode): Promise<boolean> => (await node.http('GET', '/readyz')).status === 200
const start = (node: RealNode): RealNode =>
  node.start([], { LD_PRELOAD: libraryOf(node), SLOW_DISK_FILE: delayFile(node) })

async function startCluster(context: TestContext, nodes = 3): Promise<RealCluster> {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  const compiler = programFor(context, 'cc')
  const cluster = await RealCluster.create({ nodes })
  onTestFinished(() => cluster.close())
  execFileSync(compiler, ['-shared', '-fPIC', SOURCE, '-o', libraryOf(cluster.node('n1')), '-ldl'])
  cluster.nodes.forEach(start)
  await cluster.whole()
  return cluster
}

/** Hangs the disks, sends a write through `writer`, and waits until these nodes have stalled. */
async function hang(nodes: readonly RealNode[], writer: RealNode): Promise<void> {
  for (const node of nodes) setSyncMs(node, HANG)
  await put(writer)
  for (const node of nodes)
    await until(`${node.name} names its disk`, async () => (await node.status())?.stall?.includes('the disk'), 200)
}

async function expectRecovery(cluster: RealCluster): Promise<void> {
  for (const node of cluster.nodes) setSyncMs(node, 0)
  for (const node of cluster.nodes) {
    await node.ready()
    await until(`${node.name} accepts a write`, () => put(node))
  }
  await cluster.converged()
}

const doctor = async (node: RealNode): Promise<string> =>
  (await run(['doctor', '--endpoints', node.url])).stdout.toString()

it.for(['follower', 'leader'])('a %s with a hung disk is not ready, and the others serve', async (role, context) => {
  const cluster = await startCluster(context)
  const hung = role === 'leader' ? await cluster.leader() : (await cluster.followers())[0]!
  const others = cluster.nodes.filter((node) => node !== hung)
  const get = (path: string) => hung.http('GET', path)
  await hang([hung], others[0]!)

  for (const path of ['/readyz', '/health'])
    expect(await get(path)).toMatchObject({ status: 503, text: expect.stringContaining('waiting for the disk') })
  for (const path of ['/livez', '/health?serializable=true']) expect((await get(path)).status).toBe(200)
  expect((await get('/metrics')).text).toMatch(/quorate_stalled\{cause="(log|state)"\} 1/)
  expect(hung.output).toContain('the disk of this node is slow')
  for (const node of others) {
    await node.ready()
    await until(`${node.name} accepts a write`, () => put(node))
  }
  expect((await get('/v1/kv/k?timeout=1s')).text).toContain('This node is behind')
  expect((await run(['status', '--endpoints', hung.url])).stderr).toMatch(/not ready: .* waiting for the disk/)
  const findings = await doctor(others[0]!)
  expect(findings.match(/the disk of \w+ is slow/g)).toEqual([`the disk of ${hung.name} is slow`])
  expect(findings).not.toContain('no leader')
  await expectRecovery(cluster)
})

it.for([1, 3])('if every disk hangs in a cluster of %i, no node is ready until they recover', async (size, context) => {
  const cluster = await startCluster(context, size)
  const leader = await cluster.leader()
  await hang(cluster.nodes, leader)
  const findings = await doctor(leader)
  for (const node of cluster.nodes) {
    expect(await isReady(node)).toBe(false)
    expect(findings).toContain(`problem: the disk of ${node.name} is slow`)
  }
  await expectRecovery(cluster)
})

it('SIGTERM ends a node whose disk hangs, and it restarts with its data once the disk responds', async (context) => {
  const cluster = await startCluster(context, 1)
  const node = cluster.node('n1')
  await node.http('PUT', '/v1/kv/kept', 'before')
  setSyncMs(node, HANG)
  await node.http('PUT', '/v1/kv/k?timeout=200ms', 'v')
  node.signal('SIGTERM')
  await until('the process has exited', () => !node.isRunning)
  expect(node.output).toContain('shutdown did not finish')
  start(node)
  await until('the start names the disk', () => /the start is slow.*check the disk/.test(node.output))
  setSyncMs(node, 0)
  await node.ready()
  expect((await node.http('GET', '/v1/kv/kept')).text).toBe('before')
})

it('elects a leader although the vote of the only other node takes 800 ms to sync', async (context) => {
  const cluster = await startCluster(context)
  const leader = await cluster.leader()
  const survivors = await cluster.followers()
  setSyncMs(survivors[0]!, 800)
  await until('a write succeeds', () => put(survivors[0]!))
  const before = (await leader.status())!.term
  await leader.stop()
  for (const node of survivors) await until(`${node.name} accepts a write`, () => put(node))
  for (const node of survivors) await node.ready()
  expect((await survivors[1]!.status())!.term - before).toBeLessThan(10)
})
