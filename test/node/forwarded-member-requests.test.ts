// Membership requests that a follower forwards to the leader.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

const REMOVAL = { action: 'remove', names: ['n9'] }

let cluster

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  // All nodes follow the leader.
  await cluster.advance(200)
})
afterEach(() => cluster.close())

const refusalBy = async (name, timeoutMs) => {
  const order = cluster.node(name).changeMembers(REMOVAL, timeoutMs)
  return cluster.settled(
    order.then(
      () => undefined,
      (error) => error,
    ),
  )
}

it('a rejection by the leader is returned unchanged', async () => {
  const follower = cluster.members.find(({ name }) => name !== cluster.leader).name
  expect(await refusalBy(follower, 5_000)).toMatchObject({ code: 'UPGRADE_PENDING', outcome: 'not-applied' })
})

it('the outcome is unknown if the leader does not respond', async () => {
  const { leader } = cluster
  const follower = cluster.members.find(({ name }) => name !== leader).name
  cluster.suspend(leader)
  expect(await refusalBy(follower, 100)).toMatchObject({ code: 'NO_LEADER', outcome: 'unknown' })
  cluster.continue(leader)
})
