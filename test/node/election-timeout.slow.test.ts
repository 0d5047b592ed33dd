// The election timeout grows with the pauses of a throttled node, and returns to its setting afterwards.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(500)
})
afterEach(() => cluster.close())

const timeoutsMs = () => [...cluster.nodes.values()].map((node) => node.electionTimeoutMs)
const terms = () => [...cluster.nodes.values()].map((node) => node.nodeInfo().term)

async function pause(names, lengthsMs) {
  for (const ms of lengthsMs) {
    for (const name of names) cluster.suspend(name)
    await cluster.advance(ms)
    for (const name of names) cluster.continue(name)
    await cluster.advance(60)
  }
}

async function failoverMs() {
  const { leader, followers } = cluster
  const startMs = cluster.clock.now()
  cluster.suspend(leader)
  await cluster.until(() => followers.some((name) => cluster.node(name).status().role === 'leader'))
  cluster.continue(leader)
  return cluster.clock.now() - startMs
}

const GROWING_MS = [170, 170, 400, 900, 1_500, 900]

it.each(['leader', 'followers'])('growing pauses of the %s cause no election', async (role) => {
  const before = terms()
  await pause([cluster[role]].flat(), GROWING_MS)
  await cluster.advance(2_000)
  expect(terms()).toEqual(before)
})

it('the timeout is bounded', async () => {
  await pause([cluster.leader], [...GROWING_MS, 2_000])
  expect(await failoverMs()).toBeLessThan(6_000)
})

it('the timeout is back at its setting 20 s after the pauses', async () => {
  await pause([cluster.leader], GROWING_MS)
  await cluster.advance(20_000)
  expect(timeoutsMs()).toEqual([300, 300, 300])
})

it.each([200, 4_000])('a single pause of %i ms does not slow down the next failover', async (ms) => {
  await pause([cluster.leader], [ms])
  expect(timeoutsMs()).toEqual([300, 300, 300])
})

it('a leader that turns out to be alive prevents the next needless election', async () => {
  const { leader, followers } = cluster
  const { term } = cluster.node(leader).nodeInfo()
  await pause([leader], [1_000])
  expect(cluster.node(leader).electionTimeoutMs).toBeGreaterThan(2_000)
  // A throttled process finishes its turn before it reads the new term.
  const late = { type: 'heartbeat', from: cluster.idOf(leader), term, commitIndex: 0, readRound: 0, lastIndex: 0 }
  for (const name of followers) cluster.node(name).$driver.onMessage({ ...late, to: cluster.idOf(name) })
  const before = terms()
  await pause([cluster.leader], [2_000])
  expect(terms()).toEqual(before)
})

it('a new leader adapts its timeout although its predecessor sends nothing in the old term', async () => {
  const { leader } = cluster
  await pause([leader], [1_000])
  expect(cluster.leader).not.toBe(leader)
  expect(cluster.node(cluster.leader).electionTimeoutMs).toBeGreaterThan(2_000)
})

it.each(['leader', 'followers'])('a silent crash and restart of the %s is no pause', async (role) => {
  const names = [cluster[role]].flat()
  for (const name of names) {
    cluster.isolate(name)
    cluster.crash(name)
  }
  await cluster.advance(1_200)
  for (const name of names) {
    cluster.rejoin(name)
    await cluster.start(name)
  }
  await cluster.advance(1_000)
  expect(timeoutsMs()).toEqual([300, 300, 300])
})

it('the pauses of a minority do not affect the other nodes', async () => {
  await pause([cluster.followers[0]], GROWING_MS)
  expect(timeoutsMs().filter((ms) => ms === 300)).toHaveLength(2)
})
