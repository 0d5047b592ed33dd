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

const refusalBy = async (name, timeoutMs, request = REMOVAL) => {
  const order = cluster.node(name).changeMembers(request, timeoutMs)
  return cluster.settled(
    order.then(
      () => undefined,
      (error) => error,
    ),
  )
}

it('a rejection by the leader is returned unchanged', async () => {
  const follower = cluster.members.find(({ name }) => name !== cluster.leader).name
  expect(await refusalBy(follower, 5_000, { action: 'promote', names: ['n9'] })).toMatchObject({
    code: 'MEMBER_NOT_FOUND',
    outcome: 'not-applied',
  })
})

it('the outcome is unknown if the leader does not respond', async () => {
  const { leader } = cluster
  const follower = cluster.members.find(({ name }) => name !== leader).name
  cluster.suspend(leader)
  expect(await refusalBy(follower, 100)).toMatchObject({ code: 'NO_LEADER', outcome: 'unknown' })
  cluster.continue(leader)
})

it('a node that forwards its own removal keeps running until the request has a result', async () => {
  await cluster.close()
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  const follower = cluster.members.find(({ name }) => name !== cluster.leader).name
  const { leader } = cluster
  cluster.isHeld = ({ kind }) => kind === 'control-answer'
  const failedBeforeResult = cluster
    .node(follower)
    .changeMembers({ action: 'remove', names: [follower] }, 5_000)
    .catch(() => undefined)
    .then(() => cluster.failures.has(follower))
  // The leader stalls after committing the removal, before its response is delivered.
  await cluster.advance(200)
  cluster.suspend(leader)
  expect(await cluster.settled(failedBeforeResult)).toBe(false)
  await cluster.until(() => cluster.failures.has(follower))
  expect(cluster.failures.get(follower).code).toBe('REMOVED')
  cluster.failures.clear()
  cluster.continue(leader)
})
