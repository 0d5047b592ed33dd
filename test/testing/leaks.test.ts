// Closed test clusters must not leak timers or memory.
import { expect, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'
import { countHeld } from '../support/memory.ts'

const timers = () =>
  process.getActiveResourcesInfo().filter((name) => name === 'Timeout' || name === 'Immediate').length

async function useCluster() {
  const cluster = await testCluster()
  const client = cluster.client()
  const watch = client.watch({ prefix: '' })
  void watch.next()
  await client.lock('held')
  await client.put('a', '1')
  await cluster.close()
  return new WeakRef(cluster)
}

test('clusters with a watch and a held lock leak no timers or memory', async () => {
  const before = timers()
  const clusters = []
  for (let nth = 0; nth < 20; nth++) clusters.push(await useCluster())
  await new Promise((resolve) => setTimeout(resolve, 50))
  // The last one may still be on the stack.
  expect(await countHeld(clusters)).toBeLessThanOrEqual(1)
  expect(timers()).toBeLessThanOrEqual(before)
})
