// An idle cluster sets few timers, and stays as fresh as a busy one.
import { afterEach, expect, it, vi } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(() => cluster.close())

it('an idle node processes its ticks about once per heartbeat', async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  const nodes = await Promise.all([...cluster.nodes.values()].map((node) => cluster.settled(node.stats())))
  const wakeUps = nodes.map(({ tickDelay }) => vi.spyOn(tickDelay, 'observe'))
  await cluster.advance(1_000)
  for (const { mock } of wakeUps) {
    expect(mock.calls.length).toBeGreaterThanOrEqual(19)
    expect(mock.calls.length).toBeLessThanOrEqual(30)
  }
})

it('the staleness of an idle follower stays near the probe interval', async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  for (let sample = 0; sample < 100; sample++) {
    await cluster.advance(13)
    const read = await cluster.answer(cluster.read(cluster.followers[0]!, 'k', { consistency: 'stale' }))
    expect(read.stalenessMs).toBeLessThan(275)
  }
})

it('with longer heartbeats, an idle node wakes less often, and probes as often', async () => {
  cluster = await MemoryCluster.started(3, { settingsOf: () => ({ heartbeatMs: 100, electionTimeoutMs: 400 }) })
  await cluster.advance(1_000)
  const nodes = await Promise.all([...cluster.nodes.values()].map((node) => cluster.settled(node.stats())))
  const wakeUps = nodes.map(({ tickDelay }) => vi.spyOn(tickDelay, 'observe'))
  const probes = [...cluster.nodes.values()].map((node) => vi.spyOn(node.$services.reads, 'probe'))
  await cluster.advance(2_000)
  for (const { mock } of wakeUps) expect(mock.calls.length).toBeLessThanOrEqual(30)
  for (const probe of probes) expect(probe).toHaveBeenCalledTimes(8)
})
