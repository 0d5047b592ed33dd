// What a node may do until it has recovered from restarting with lost log entries or an old state.
import { afterEach, describe, expect, it, vi } from 'vitest'
import { MemoryStore } from '../../src/testing/memory-engine.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

async function filled(retainEntries: number): Promise<{ victim: string; leader: string }> {
  cluster = await MemoryCluster.started(3, { logRetention: { retainBytes: 1e9, retainEntries } })
  for (let at = 0; at < 40; at++) await cluster.mustPut('n1', `k${at % 5}`, `value ${at}`)
  await cluster.advance(500)
  return { victim: cluster.followers[0]!, leader: cluster.leader! }
}

describe('a node whose log has lost acknowledged entries', () => {
  it('neither votes nor campaigns until it has caught up with a leader, even after a crash', async () => {
    const { victim, leader } = await filled(1e9)
    cluster.crash(victim)
    const disk = cluster.disk(victim)
    disk.log.entries.length -= 10
    const other = cluster.followers[0]!
    await cluster.stop(other)
    cluster.crash(leader)
    for (let life = 0; life < 2; life++) {
      await cluster.start(victim)
      expect(disk.amnesia.isSet).toBe(true)
      await cluster.advance(2_000)
      expect(cluster.node(victim).status().role).toBe('follower')
      cluster.crash(victim)
    }
    await cluster.start(victim)
    await cluster.start(other)
    await cluster.advance(3_000)
    // Two of three are up, but one of them may not vote.
    expect(cluster.node(other).nodeInfo().leaderName).toBe(undefined)
    await cluster.start(leader)
    await cluster.until(() => cluster.leader !== undefined && !disk.amnesia.isSet)
    expect(cluster.leader).not.toBe(victim)
    expect(await cluster.mustGet(victim, 'k4')).toBe('value 39')
  })
})

describe('a node whose state is older than the first entry of its log', () => {
  it('serves nothing, requests a snapshot, and then participates again', async () => {
    const { victim, leader } = await filled(8)
    const disk = cluster.disk(victim)
    cluster.crash(victim)
    const early = new MemoryStore({ from: disk.store })
    await cluster.start(victim)
    for (let at = 40; at < 90; at++) await cluster.mustPut(leader, `k${at % 5}`, `value ${at}`)
    await cluster.advance(500)
    await cluster.mustPut(leader, 'last', 'makes the compaction durable')
    await cluster.advance(100)
    cluster.crash(victim)
    disk.store = early
    cluster.isolate(victim)
    const node = await cluster.start(victim)
    await cluster.advance(100)
    expect(node.readiness().checks['state']).toContain('no usable state')
    expect(await cluster.answer(cluster.read(victim, 'k4'))).toMatchObject({ code: 'NOT_READY' })
    expect(await cluster.answer(cluster.read(victim, 'k4', { consistency: 'stale' }))).toMatchObject({
      code: 'NOT_READY',
    })
    cluster.rejoin(victim)
    await cluster.until(() => node.readiness().ok)
    expect(await cluster.mustGet(victim, 'k4')).toBe('value 89')
    await cluster.mustPut(victim, 'k4', 'after')
  })
})

it('a node that crashed before persisting new members connects to those in its state', async () => {
  cluster = await MemoryCluster.started(3)
  cluster.crash('n1')
  cluster.disk('n1').memberStore.members = cluster.members.slice(0, 2)
  const made = vi.spyOn(cluster.network, 'transport')
  const node = await cluster.open('n1')
  const named = vi.spyOn(made.mock.results[0]!.value, 'setMembers')
  await node.start()
  expect(named.mock.lastCall).toEqual([cluster.members])
})

it('one snapshot repairs a follower, although the leader has postponed its batch', async () => {
  const messages = []
  const logger = { debug() {}, warn() {}, error() {}, info: (_, message) => messages.push(message) }
  cluster = await MemoryCluster.started(3, { logger })
  await cluster.mustPut(cluster.leader, 'a', 'b')
  const [follower] = cluster.followers
  await cluster.settled(cluster.states.get(follower).distrust({ kind: 'verdict', reason: 'test' }))
  await cluster.stop(follower)
  await cluster.start(follower)
  await cluster.until(() => messages.includes('the peer has installed the snapshot'))
  expect(messages.filter((message) => message.startsWith('sending a snapshot'))).toHaveLength(1)
})
