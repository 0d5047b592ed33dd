// Every request completes by its deadline, even if the cluster makes no progress.
import { expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

it('a write times out if there is no leader or the other members do not persist it', async () => {
  const cluster = await MemoryCluster.started(3)
  const leader = cluster.leader!
  await cluster.advance(1_000)
  for (const name of cluster.followers) cluster.disk(name).appends.shut()
  const stuck = cluster.put(leader, 'a', 'v', 500)
  await cluster.advance(450)
  expect(stuck.answer).toBeUndefined()
  await cluster.advance(150)
  expect(stuck.answer).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' })
  for (const name of cluster.followers) cluster.crash(name)
  await cluster.until(() => cluster.node(leader).nodeInfo().leaderName === undefined)
  const alone = cluster.put(leader, 'a', 'v', 800)
  await cluster.advance(900)
  expect(alone.answer).toMatchObject({ code: 'NO_LEADER', outcome: 'not-applied' })
  await cluster.close()
})
