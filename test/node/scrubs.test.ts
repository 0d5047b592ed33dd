// A running node scrubs its whole state periodically.
import { expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

const INTERVAL_MS = 5_000

it('corruption in unread data is found at the next interval, even long after the start', async () => {
  const cluster = await MemoryCluster.started(3, { settingsOf: () => ({ scrubIntervalMs: INTERVAL_MS }) })
  for (const key of ['a', 'b']) await cluster.mustPut('n1', key, `value of ${key}`)
  await cluster.advance(2 * INTERVAL_MS)
  expect(cluster.failures.size).toBe(0)
  const [damaged] = cluster.followers
  cluster.disk(damaged!).store.damage(1, (key, value) => (key.toString().startsWith('ka') ? undefined : value))
  await cluster.advance(1.5 * INTERVAL_MS)
  expect([...cluster.failures]).toEqual([[damaged, expect.objectContaining({ code: 'START_AGAIN' })]])
  await cluster.close()
})
