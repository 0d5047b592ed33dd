// A real node whose cache does not fit into its memory limit.
import { expect, it, onTestFinished } from 'vitest'
import { RealCluster, until } from '../../../support/real-cluster.ts'

it('frees its cache after a listing, and logs that', async () => {
  const cluster = await RealCluster.create({ nodes: 1, flags: ['--memory-limit', '192MiB'] })
  onTestFinished(() => cluster.close())
  const [node] = cluster.nodes
  await node.start().ready()
  await node.http('PUT', '/v1/kv/small?timeout=60s', 'value')
  const list = async () => JSON.parse((await node.http('GET', '/v1/kv?prefix=small&timeout=60s')).text).entries
  expect(await list()).toMatchObject([{ value: 'value' }])

  const warning = 'memory is short, so the cache was emptied'
  for (let nth = 0; nth < 1_000 && !node.output.includes(warning); nth++)
    await node.http('PUT', `/v1/kv/large/${nth}?timeout=60s`, Buffer.alloc(200_000))
  expect(node.output).toContain(warning)
  // Each ring of the default cache counts as 112 MiB, even if its pages are untouched.
  await until('only one ring remains', async () => {
    const { text } = await node.http('GET', '/metrics')
    return Number(/^nodejs_external_memory_bytes (\S+)/m.exec(text)[1]) < 2 * 112 * 1_048_576
  })
  expect(await list()).toMatchObject([{ value: 'value' }])
})
