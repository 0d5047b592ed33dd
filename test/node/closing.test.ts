// A node that is closed waits for its pending requests only while they can still succeed.
import { expect, it, onTestFinished } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

const GRACE_MS = 4_000

it.each([
  [3, 1, 'put'],
  [5, 2, 'put'],
  [3, 2, 'rejected'],
  [4, 2, 'rejected'],
])('the leader of %i nodes, of which %i have stopped, ends a pending write as %s', async (size, stopped, outcome) => {
  const cluster = await MemoryCluster.started(size)
  onTestFinished(() => cluster.close())
  const { leader, followers, clock } = cluster
  for (const name of followers.slice(0, stopped)) await cluster.stop(name)
  await cluster.advance(200)
  const [write, startedAtMs] = [cluster.put(leader, 'k', 'v', 60_000), clock.now()]
  await cluster.settled(cluster.node(leader).close(GRACE_MS))
  expect((await cluster.answer(write)).kind ?? 'rejected').toBe(outcome)
  expect(clock.now() - startedAtMs).toBeLessThan(GRACE_MS / 10)
})

it.each([3, 5])('the leader of %i nodes stops waiting for a successor when the others are gone', async (size) => {
  const cluster = await MemoryCluster.started(size)
  onTestFinished(() => cluster.close())
  const { leader, followers, clock } = cluster
  const [closing, startedAtMs] = [cluster.node(leader).close(GRACE_MS), clock.now()]
  for (const name of followers) cluster.crash(name)
  await cluster.settled(closing)
  expect(clock.now() - startedAtMs).toBeLessThan(GRACE_MS / 10)
})
