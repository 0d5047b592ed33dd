// A leadership transfer finds a target at any time, even just after the quorum check that runs once per election
// timeout.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { TICK_MS } from '../../src/node/driver/ticker.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const ELECTION_TIMEOUT_MS = 300
const TICKS = Array.from({ length: ELECTION_TIMEOUT_MS / TICK_MS }, (_, at) => at)

let cluster: MemoryCluster

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(2 * ELECTION_TIMEOUT_MS)
})
afterEach(() => cluster.close())

const order = (change) => cluster.settled(cluster.node(cluster.leader!).changeMembers(change, 5_000))

/** Each leader leads for one tick longer than its predecessor. Resolves with its name. */
async function leadFor(ticks: number): Promise<string> {
  await cluster.until(() => cluster.leader !== undefined)
  await cluster.advance(ELECTION_TIMEOUT_MS + ticks * TICK_MS)
  return cluster.leader!
}

describe('at each tick of an election timeout', () => {
  // Responses take a few ticks, during which the leader has heard from no peer since its quorum check.
  beforeEach(() => void (cluster.latencyMs = 12))

  it('leadership can be transferred to an unspecified member', async () => {
    for (const ticks of TICKS) {
      const leader = await leadFor(ticks)
      await cluster.settled(cluster.node(leader).transferLeadership(undefined))
      expect(cluster.node(leader).status().role).toBe('follower')
    }
  })

  it('the leader can be demoted', async () => {
    for (const ticks of TICKS) {
      const names = [await leadFor(ticks)]
      expect(await order({ action: 'demote', names })).toMatchObject({ voters: 2 })
      expect(await order({ action: 'promote', names })).toMatchObject({ voters: 3 })
    }
  })
})

it.each([0, 1])('follower %i has just crashed, and the other one takes over', async (at) => {
  const { leader, followers } = cluster
  cluster.crash(followers[at]!)
  await cluster.advance(ELECTION_TIMEOUT_MS / 3)
  await cluster.settled(cluster.node(leader!).transferLeadership(undefined))
  expect(cluster.node(followers[1 - at]!).status().role).toBe('leader')
})

it('the leader is demoted even if its first transfer fails', async () => {
  const leader = cluster.leader!
  // The followers' disks are slow, so they lack the last entry and the transfer times out.
  for (const name of cluster.followers) cluster.disk(name).appends.shut()
  cluster.put(leader, 'k', 'v')
  const response = cluster.node(leader).changeMembers({ action: 'demote', names: [leader] }, 10_000)
  await cluster.advance(2 * ELECTION_TIMEOUT_MS)
  expect(cluster.leader).toBe(leader)
  for (const name of cluster.followers) cluster.disk(name).appends.open()
  expect(await cluster.settled(response)).toMatchObject({ voters: 2 })
})

describe.each([
  ['a transfer', (node) => node.transferLeadership(undefined)],
  ['the end of an upgrade', (node) => node.raiseClusterVersion(undefined, [])],
])('%s that a follower forwards', (_, request) => {
  it('has an unknown outcome if the leader does not respond', async () => {
    cluster.latencyMs = 12
    const failure = request(cluster.node(cluster.followers[0]!)).catch((error) => error)
    cluster.crash(cluster.leader!)
    expect(await cluster.settled(failure)).toMatchObject({ code: 'NO_LEADER', outcome: 'unknown' })
  })

  it('is not applied, and so can be retried, if the leader is already disconnected', async () => {
    const follower = cluster.node(cluster.followers[0]!)
    cluster.crash(cluster.leader!)
    await cluster.advance(TICK_MS)
    await expect(cluster.settled(request(follower))).rejects.toMatchObject({
      code: 'NO_LEADER',
      outcome: 'not-applied',
    })
  })
})

it('a transfer has an unknown outcome if the leader steps down without knowing its successor', async () => {
  const { leader, followers } = cluster
  cluster.latencyMs = 12
  const transfer = cluster.node(leader!).transferLeadership(followers[0])
  await cluster.until(() => cluster.node(leader!).$driver.raft.isTransferring)
  cluster.isolate(leader!)
  await expect(cluster.settled(transfer)).rejects.toMatchObject({ code: 'CONFLICT', outcome: 'unknown' })
})

it('a distrust request has an unknown outcome only if it was sent', async () => {
  const names = [cluster.followers[0]!]
  cluster.suspend(names[0]!)
  await expect(order({ action: 'distrust', names })).rejects.toMatchObject({ outcome: 'unknown' })
  cluster.crash(names[0]!)
  await cluster.advance(TICK_MS)
  await expect(order({ action: 'distrust', names })).rejects.toMatchObject({ outcome: 'not-applied' })
})

describe('a requested transfer that is interrupted at any point', () => {
  /** With this latency, it covers the probe, the handover and the election. */
  const DELAYS_MS = Array.from({ length: 14 }, (_, at) => 3 * at)

  it.each([
    ['its target crashes', (_, target) => cluster.crash(target), (_, target) => cluster.start(target)],
    ['the leader is partitioned', (leader) => cluster.isolate(leader), (leader) => cluster.rejoin(leader)],
    ['the leader stops', (leader) => cluster.stop(leader), (leader) => cluster.start(leader)],
  ])('ends if %s, and the next one succeeds', async (_, interrupt, recover) => {
    cluster.latencyMs = 5
    for (const delayMs of DELAYS_MS) {
      const leader = cluster.leader!
      const target = cluster.followers[0]!
      const request = Promise.allSettled([cluster.node(leader).transferLeadership(target)])
      await cluster.advance(delayMs)
      await Promise.resolve(interrupt(leader, target))
      const [{ reason }] = await cluster.settled(request, 10_000)
      expect([undefined, 'CONFLICT', 'NO_LEADER']).toContain(reason && (reason.code ?? reason))
      await recover(leader, target)
      await cluster.until(() => cluster.leader !== undefined)
      await cluster.mustPut(cluster.leader!, 'k', 'v')
      const next = cluster.followers.includes(target) ? target : leader
      await cluster.settled(cluster.node(cluster.leader!).transferLeadership(next))
      await cluster.until(() => cluster.leader === next)
    }
  })
})
