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
const setSyncMs = (node: RealNode, ms: number): void => writeFileSync(delayFile(node), String(ms))
const put = async (node: RealNode): Promise<boolean> => (await node.http('PUT', '/v1/kv/k', 'v')).status < 300

async function startCluster(context: TestContext): Promise<RealCluster> {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  const compiler = programFor(context, 'cc')
  const cluster = await RealCluster.create()
  onTestFinished(() => cluster.close())
  const library = join(dirname(cluster.node('n1').dataDir), 'slow-disk.so')
  execFileSync(compiler, ['-shared', '-fPIC', SOURCE, '-o', library, '-ldl'])
  for (const node of cluster.nodes) node.start([], { LD_PRELOAD: library, SLOW_DISK_FILE: delayFile(node) })
  await cluster.whole()
  return cluster
}

it('a node with a hung disk is alive but not ready, is named by doctor, and recovers', async (context) => {
  const cluster = await startCluster(context)
  const [hung, healthy] = (await cluster.followers()) as [RealNode, RealNode]
  const get = (path: string) => hung.http('GET', path)
  setSyncMs(hung, HANG)
  await until('a write succeeds', () => put(healthy))
  await until('the node is not ready', async () => (await get('/readyz')).text.includes('waiting for the disk'), 200)

  expect(await get('/readyz')).toMatchObject({ status: 503 })
  expect(await get('/health')).toMatchObject({ status: 503, text: expect.stringContaining('waiting for the disk') })
  for (const path of ['/livez', '/health?serializable=true']) expect((await get(path)).status).toBe(200)
  expect((await hung.status())?.slow).toContainEqual(expect.objectContaining({ part: 'disk' }))
  expect((await get('/metrics')).text).toContain('quorate_stalled{cause="log"} 1')
  expect(hung.output).toContain('the disk of this node is slow')
  const doctor = await run(['doctor', '--endpoints', hung.url])
  expect(doctor.stdout.toString()).toContain(`problem: the disk of ${hung.name} is slow`)
  await healthy.ready()

  setSyncMs(hung, 0)
  await hung.ready()
  await until('a write succeeds', () => put(hung))
})
