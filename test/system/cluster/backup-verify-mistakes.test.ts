// Likely mistakes with `quorate backup verify`, on the files of a real node.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { run } from '../../cli/data-harness.ts'
import { RealCluster } from '../../support/real-cluster.ts'

const verify = (...args) => run(['backup', 'verify', '--quick', ...args])

it('explains a data directory, an empty key and an option that does not apply', async () => {
  const cluster = await RealCluster.create({ nodes: 1 })
  onTestFinished(() => cluster.close())
  const [node] = cluster.nodes
  await node.start().ready()
  const work = temporaryDirectory()
  const [file, key] = [join(work, 'today.backup'), join(work, 'key')]
  await run(['backup', file, '--endpoints', node.url, '--timeout', '60s'])
  writeFileSync(key, '')

  expect(await verify(node.dataDir)).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('quorate recover') })
  expect((await verify(file, '--key-file', key)).stderr).toContain('An existing backup needs its original key')
  const { exitCode = 0, stderr } = await verify(file, '--cluster', 'abc')
  expect([exitCode, stderr]).toEqual([2, expect.stringMatching(/^error: --cluster has no effect/)])
})
