// A distant expiry causes no log entries, and restarts and failovers still delay it no more than documented.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

const LEASE = '0000000000000abc'
const TTL_MS = 30 * 86_400_000
const IDLE_MS = 18_000

let cluster: MemoryCluster
let grantedAtMs: number

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  grantedAtMs = cluster.clock.now()
  await cluster.must(cluster.leader!, { op: 'lease-grant', lease: LEASE, ttlMs: TTL_MS })
})
afterEach(() => cluster.close())

const appliedIndex = () => cluster.node(cluster.leader!).status().appliedIndex

async function expectDelayBelow(limitMs: number): Promise<void> {
  await cluster.until(() => cluster.leader !== undefined)
  await cluster.advance(500)
  const delayMs = cluster.clock.now() + cluster.node(cluster.leader!).leaseTtlMs(LEASE)! - (grantedAtMs + TTL_MS)
  expect(delayMs).toBeGreaterThanOrEqual(-1)
  expect(delayMs).toBeLessThan(limitMs)
}

it('an idle cluster writes no entries, and keeps its time when all nodes crash', async () => {
  await cluster.advance(6_000)
  const before = appliedIndex()
  await cluster.advance(IDLE_MS)
  expect(appliedIndex()).toBe(before)
  const names = [...cluster.nodes.keys()]
  for (const name of names) cluster.crash(name)
  for (const name of names) await cluster.start(name)
  await expectDelayBelow(5_000)
})

it.each([
  ['crash', 'start'],
  ['suspend', 'continue'],
  ['isolate', 'rejoin'],
])('a member that becomes the leader after %s and %s has the current time', async (fault, recovery) => {
  const [name] = cluster.followers
  await cluster.advance(6_000)
  cluster[fault](name)
  await cluster.advance(IDLE_MS)
  await cluster[recovery](name)
  await cluster.advance(1_000)
  await cluster.settled(cluster.node(cluster.leader!).transferLeadership(name))
  await expectDelayBelow(5_000)
  await cluster.advance(6_000)
  const before = appliedIndex()
  await cluster.advance(6_000)
  expect(appliedIndex()).toBe(before)
})

it('a saved time that belongs to an earlier entry is ignored', async () => {
  const { term } = cluster.node(cluster.leader!).status()
  const saved = { term, index: appliedIndex() - 1, timeMs: 1_000_000 }
  await cluster.advance(100)
  const names = [...cluster.nodes.keys()]
  for (const name of names) cluster.crash(name)
  for (const name of names) {
    await cluster.disk(name).timeStore.save(saved)
    await cluster.start(name)
  }
  await expectDelayBelow(5_000)
})
