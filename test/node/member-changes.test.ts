// Membership requests on whole nodes: how long they stay in effect, and when they time out.
import { afterEach, expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const order = (name: string, change, timeoutMs = 5_000) =>
  cluster.settled(
    cluster
      .node(name)
      .changeMembers(change, timeoutMs)
      .catch((error: unknown) => error),
  )

const kinds = async () => {
  const { members } = await cluster.settled(cluster.node(cluster.leader!).cluster())
  return members.map(({ name, kind }) => `${name} ${kind}`)
}

it('a member that was marked for replacement and came back is not replaced after a later restart', async () => {
  cluster = await MemoryCluster.started(4)
  const leader = cluster.leader!
  const [kept, lost, standby] = cluster.followers
  expect(await order(leader, { action: 'demote', names: [standby] })).toMatchObject({ voters: 3 })
  const before = await kinds()
  for (const name of [lost!, standby!]) await cluster.stop(name)
  await cluster.advance(1_000)
  expect(await order(kept!, { action: 'replace', names: [lost], by: standby })).toMatchObject({ voters: 3 })

  const { members } = await cluster.settled(cluster.node(leader).cluster())
  const reasons = Object.fromEntries(members.map(({ name, waitsFor }) => [name, waitsFor]))
  expect(reasons).toMatchObject({ [kept!]: null, [lost!]: expect.stringContaining(`${standby} will replace it`) })

  await cluster.start(lost!)
  await cluster.advance(11_000)
  await cluster.start(standby!)
  await cluster.advance(11_000)
  await cluster.stop(lost!)
  await cluster.advance(2_000)
  await cluster.start(lost!)
  await cluster.advance(1_000)
  expect(await kinds()).toEqual(before)
  expect(cluster.failures.size).toBe(0)
})

it('a request times out on schedule while the disks of the other members hang', async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  const leader = cluster.leader!
  const [first, second] = cluster.followers
  for (const name of cluster.followers) cluster.disk(name).appends.shut()
  const startedMs = cluster.clock.now()
  const responses = [first, second].map((name) => order(leader, { action: 'demote', names: [name] }, 1_000))
  expect(await responses[0]).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' })
  expect(await responses[1]).toMatchObject({ code: 'CHANGE_IN_PROGRESS', outcome: 'not-applied' })
  expect(cluster.clock.now() - startedMs).toBeLessThan(1_200)
})
