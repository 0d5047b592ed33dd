// Tests the error of a stream that is opened while the cluster has no quorum.
import { expect, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

test.each([
  ['watch', (client) => client.watch({ prefix: 'config/' })],
  ['observe', (client) => client.election('cron').observe()],
])('%s reports that the node has no leader', async (_, open) => {
  await using cluster = await testCluster({ seed: 1, realTime: false })
  await cluster.kill('n1')
  await cluster.kill('n2')
  await cluster.advance(3_000)
  const stream = open(cluster.client())[Symbol.asyncIterator]()
  const failure = stream.next().catch((error) => error)
  await cluster.advance(10_000)
  expect(await failure).toMatchObject({ code: 'NO_LEADER', retryable: true })
})
