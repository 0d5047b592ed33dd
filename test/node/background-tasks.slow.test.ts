// The periodic background work of a node.
import { afterEach, describe, expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import type { NodeListResult, NodeReadResult } from '../../src/node/facade.ts'
import { CapturedResult, MemoryCluster } from '../support/memory-cluster.ts'

const OPTIONS = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 800 } as const

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

function list(name: string): CapturedResult<NodeListResult | QuorateError> {
  const heard = new CapturedResult<NodeListResult | QuorateError>()
  // A listing in ascending order could be served from the cache.
  const shape = { reverse: true, countOnly: false, separator: undefined, revision: undefined }
  const request = { range: ALL_KEYS, limit: 10, ...shape }
  cluster.node(name).unrestricted.list(request, OPTIONS, (response) => heard.answers.push(response))
  return heard
}

function readPast(name: string, revision: number): CapturedResult<NodeReadResult | QuorateError> {
  const heard = new CapturedResult<NodeReadResult | QuorateError>()
  cluster.node(name).unrestricted.readAtRevision('k0', revision, OPTIONS, (response) => heard.answers.push(response))
  return heard
}

describe("a node's background work", () => {
  it('compacts old history repeatedly, under any leader', async () => {
    const historyRetention = { ageMs: 3_600_000, revisions: 50, bytes: 1e9 }
    cluster = await MemoryCluster.started(3, { historyRetention })
    for (let times = 0; times < 3; times++) {
      const leader = cluster.leader!
      await cluster.mustPut(leader, 'k0', `${times}`)
      const { revision } = cluster.node(leader).status()
      expect(await cluster.answer(readPast(leader, revision))).toMatchObject({ entry: { modRevision: revision } })
      for (let at = 0; at < 80; at++) await cluster.mustPut(leader, `k${at % 7}`, `${at}`)
      await cluster.advance(1_500)
      for (const name of cluster.nodes.keys()) {
        expect(cluster.states.get(name).current.meta.compactRevision).toBeGreaterThan(revision)
      }
      const next = cluster.followers[0]!
      await cluster.settled(cluster.node(leader).transferLeadership(next))
      await cluster.until(() => cluster.leader === next)
    }
  })

  it('times out listings on a slow disk, and recovers afterwards', async () => {
    cluster = await MemoryCluster.started(1)
    // A value of this size is never cached, so each listing needs the disk.
    await cluster.mustPut('n1', 'k0', 'v'.repeat(500_000))
    await cluster.advance(2_000)
    for (let times = 0; times < 2; times++) {
      cluster.disk('n1').stateWork.shut()
      const askedAtMs = cluster.clock.now()
      expect(await cluster.answer(list('n1'))).toMatchObject({ code: 'TIMEOUT' })
      expect(cluster.clock.now() - askedAtMs).toBeLessThan(1_000)
      cluster.disk('n1').stateWork.open()
      expect(await cluster.answer(list('n1'))).toMatchObject({ count: 1 })
    }
  })

  it('sends an idle watch its position every few seconds', async () => {
    cluster = await MemoryCluster.started(1)
    const reader = cluster.watch('n1')
    await cluster.advance(13_000)
    const progress = reader.heard.filter((what) => what.startsWith('progress'))
    expect(progress.length).toBeGreaterThanOrEqual(3)
  })

  it('fails reads and listings without a leader, and serves them once there is one', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut('n1', 'k0', 'v')
    const cutOff = cluster.followers[0]!
    for (let times = 0; times < 2; times++) {
      cluster.isolate(cutOff)
      await cluster.until(() => cluster.node(cutOff).nodeInfo().leaderName === undefined)
      const responses = [cluster.read(cutOff, 'k0', { timeoutMs: 800 }), list(cutOff)]
      for (const heard of responses) expect(await cluster.answer<unknown>(heard)).toMatchObject({ code: 'NO_LEADER' })
      cluster.rejoin(cutOff)
      expect(await cluster.mustGet(cutOff, 'k0')).toBe('v')
      expect(await cluster.answer(list(cutOff))).toMatchObject({ count: 1 })
    }
  })

  it('serves any number of reads through a follower', async () => {
    cluster = await MemoryCluster.started(3)
    const follower = cluster.followers[0]!
    await cluster.mustPut(follower, 'k0', 'v')
    // The leader has 4,096 slots for follower reads, and all reads of one turn share a slot.
    const reads = []
    for (let at = 0; at < 4_200; at++) {
      reads.push(cluster.read(follower, 'k0'))
      await cluster.step()
    }
    expect(await cluster.mustGet(follower, 'k0')).toBe('v')
    await cluster.advance(20)
    expect(reads.filter(({ answer: response }) => response === undefined || response instanceof QuorateError)).toEqual(
      [],
    )
  })
})
