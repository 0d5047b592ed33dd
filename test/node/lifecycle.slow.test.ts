// Closing a node in every phase, and stopping it with a disk failure. Every caller gets exactly one response, and no
// timer remains.
import { afterEach, describe, expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import type { NodeReadResult } from '../../src/node/facade.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const CONTROL_MS = 5_000

/** No timer of a closed cluster may remain. */
async function expectSilence(): Promise<void> {
  await cluster.advance(CONTROL_MS)
  expect(cluster.clock.timerCount).toBe(0)
}

describe('closing a node', () => {
  it('works before the others can register it', async () => {
    cluster = new MemoryCluster(3)
    await cluster.start('n1')
    const write = cluster.put('n1', 'k', 'v')
    const read = cluster.read('n1', 'k')
    await cluster.advance(100)
    expect(cluster.node('n1').readiness().ok).toBe(false)
    await cluster.stop('n1')
    for (const heard of [write, read]) {
      expect(heard.answer).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-applied' })
    }
    await expectSilence()
  })

  it('works during its start', async () => {
    cluster = new MemoryCluster(3)
    const node = await cluster.open('n1')
    const starting = node.start()
    await cluster.stop('n1')
    await starting
    await expectSilence()
  })

  it('twice is the same as once', async () => {
    cluster = await MemoryCluster.started(1)
    const node = cluster.node('n1')
    await cluster.mustPut('n1', 'k', 'v')
    const first = node.close()
    expect(node.close()).toBe(first)
    await cluster.stop('n1')
    await expectSilence()
  })

  it('that is the leader transfers leadership and completes pending requests', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    const heard = Array.from({ length: 20 }, (_, at) => cluster.put(leader, `k${at}`, 'v'))
    const term = cluster.node(leader).status().term
    await cluster.stop(leader)
    for (const { answer: response } of heard) expect(response).toMatchObject({ kind: 'put' })
    await cluster.until(() => cluster.leader !== undefined)
    // A single election, triggered by the old leader and not by a timeout.
    expect(cluster.node(cluster.leader!).status().term).toBe(term + 1)
    for (let at = 0; at < 20; at++) expect(await cluster.mustGet(cluster.leader!, `k${at}`)).toBe('v')
  })

  it('that leads without a quorum finishes in time, with unknown outcomes for proposed writes', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    cluster.isolate(leader)
    const write = cluster.put(leader, 'k', 'v', 30_000)
    const read = cluster.read(leader, 'k', { timeoutMs: 30_000 })
    await cluster.advance(10)
    const startMs = cluster.clock.now()
    await cluster.stop(leader)
    expect(cluster.clock.now() - startMs).toBeLessThanOrEqual(6_000)
    expect(write.answer).toMatchObject({ outcome: 'unknown' })
    expect(read.answer).toBeInstanceOf(QuorateError)
    expect(read.answer).toMatchObject({ outcome: 'not-applied' })
  })

  it('lets pending reads complete', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut(cluster.leader!, 'k', 'v')
    const follower = cluster.followers[0]!
    const read = cluster.read(follower, 'k')
    await cluster.stop(follower)
    expect(read.answer).toMatchObject({ entry: { version: 1 } })
  })

  it('leaves no timer when all nodes close together', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut('n2', 'k', 'v')
    const nodes = [...cluster.nodes.values()]
    cluster.nodes.clear()
    await cluster.settled(Promise.all(nodes.map((node) => node.close())))
    await expectSilence()
  })
})

describe('a restarted node', () => {
  it('is ready after one message from its leader and one read index', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut(cluster.leader!, 'k', 'v')
    const follower = cluster.followers[0]!
    cluster.crash(follower)
    await cluster.advance(1_000)
    await cluster.start(follower)
    const node = cluster.node(follower)
    await cluster.until(() => node.status().leader !== undefined)
    const heardMs = cluster.clock.now()
    await cluster.until(() => node.readiness().ok)
    // A round trip and an apply, without waiting for the next sweep.
    expect(cluster.clock.now() - heardMs).toBeLessThan(50)
  })
})

describe('a node whose disk fails', () => {
  it('stops immediately, and can still be closed', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    cluster.disk(leader).appends.failure = new Error('ENOSPC: no space left on device')
    const heard = cluster.put(leader, 'k', 'v')
    await cluster.until(() => cluster.failures.has(leader))
    expect(cluster.failures.get(leader)?.message).toContain('ENOSPC')
    expect(heard.answers).toEqual([])
    await cluster.settled(
      cluster
        .node(leader)
        .close()
        .catch(() => {}),
    )
    cluster.nodes.delete(leader)
    expect(heard.answer).toMatchObject({ outcome: 'unknown' })
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.mustPut(cluster.leader!, 'k', 'after')
  })

  it('can be closed after its state has failed during a batch', async () => {
    cluster = await MemoryCluster.started(1)
    cluster.disk('n1').stateWork.failure = new Error('EIO')
    cluster.put('n1', 'k', 'v')
    await cluster.until(() => cluster.failures.has('n1'))
    await cluster.settled(
      cluster
        .node('n1')
        .close()
        .catch(() => {}),
    )
    cluster.nodes.delete('n1')
    cluster.disk('n1').stateWork.failure = undefined
    await cluster.start('n1')
    expect(await cluster.mustGet('n1', 'k')).toBe('v')
  })
})

describe('nodes that were suspended', () => {
  it('start no election after the suspension, and continue', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    await cluster.mustPut(leader, 'k', 'v')
    await cluster.advance(200)
    const { term } = cluster.node(leader).status()
    for (let times = 0; times < 5; times++) {
      cluster.clock.stall(10_000)
      await cluster.advance(37)
    }
    await cluster.advance(1_000)
    expect(cluster.leader).toBe(leader)
    expect(cluster.node(leader).status().term).toBe(term)
    expect(await cluster.mustGet(leader, 'k')).toBe('v')
  })

  it('include the suspension in the age of their state', async () => {
    cluster = await MemoryCluster.started(3)
    const follower = cluster.followers[0]!
    await cluster.advance(1_000)
    cluster.isolate(follower)
    cluster.clock.stall(10_000)
    const response = await cluster.answer(cluster.read(follower, 'k', { consistency: 'stale' }))
    expect(response).toMatchObject({ stalenessMs: expect.any(Number) as number })
    expect((response as NodeReadResult).stalenessMs).toBeGreaterThanOrEqual(10_000)
  })

  it('report age 0 as a confirmed leader, and after a lost connection only when confirmed again', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.advance(1_000)
    const leader = cluster.leader!
    const staleness = async (): Promise<number | undefined> =>
      ((await cluster.answer(cluster.read(leader, 'k', { consistency: 'stale' }))) as NodeReadResult).stalenessMs
    expect(await staleness()).toBe(0)
    cluster.isolate(cluster.followers[0]!)
    expect(await staleness()).toBeGreaterThan(0)
    await cluster.advance(1_000)
    expect(await staleness()).toBe(0)
  })
})

describe('the registration of a restarted node', () => {
  it('is not repeated', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut('n1', 'k', 'v')
    for (const name of ['n1', 'n2', 'n3']) await cluster.stop(name)
    await cluster.start('n1')
    await cluster.start('n2')
    await cluster.until(() => cluster.leader !== undefined)
    expect(await cluster.mustGet('n1', 'k')).toBe('v')
  })

  it('is rejected if the node has lost its data, which stops the node', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut('n1', 'k', 'v')
    const victim = cluster.followers[0]!
    await cluster.stop(victim)
    cluster.replaceDisk(victim)
    await cluster.start(victim)
    await cluster.until(() => cluster.failures.has(victim))
    expect(cluster.failures.get(victim)?.message).toMatch(/^(n\d) .* left over .* stop \1, .* lost its data/)
    await cluster.stop(victim)
    await cluster.mustPut(cluster.leader!, 'k', 'after')
  })

  it('needs only a majority of five, even if the others are down', async () => {
    cluster = new MemoryCluster(5)
    for (const name of ['n1', 'n2', 'n3', 'n4']) await cluster.start(name)
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.mustPut('n3', 'k', 'v')
    await cluster.start('n5')
    expect(await cluster.mustGet('n5', 'k')).toBe('v')
  })
})
