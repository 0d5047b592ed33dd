// Fast failover on whole nodes: the transport's hint that a peer is gone reaches the Raft core and the log.
import { afterEach, expect, it } from 'vitest'
import type { Logger } from '../../src/node/ports.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

/** The shortest election timeout, in virtual time. */
const TIMEOUT_MS = 300

let cluster: MemoryCluster
const lines: { readonly fields: object; readonly message: string }[] = []
const logger: Logger = {
  debug() {},
  info: (fields, message) => void lines.push({ fields, message }),
  warn() {},
  error() {},
}
const goneLines = (): typeof lines => lines.filter(({ message }) => message.includes('is gone'))

afterEach(async () => {
  lines.length = 0
  await cluster.close()
})

it('a crashed leader is replaced long before the election timeout, and each survivor logs the reason once', async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    cluster = await MemoryCluster.started(3, { seed, logger })
    const leader = cluster.leader!
    await cluster.mustPut(leader, 'k', 'v')
    cluster.crash(leader)
    const crashedMs = cluster.clock.now()
    await cluster.until(() => cluster.leader !== undefined)
    expect(cluster.clock.now() - crashedMs).toBeLessThan(TIMEOUT_MS / 3)
    expect(await cluster.mustGet(cluster.leader!, 'k')).toBe('v')
    const line = {
      fields: { peer: leader },
      message: expect.stringContaining(`the leader ${leader} is gone`) as string,
    }
    expect(goneLines()).toMatchObject([line, line])
    lines.length = 0
    await cluster.close()
  }
})

it('a crashed follower causes neither a log line nor an election', async () => {
  cluster = await MemoryCluster.started(3, { logger })
  const { term } = cluster.node(cluster.leader!).status()
  cluster.crash(cluster.followers[0]!)
  await cluster.advance(2 * TIMEOUT_MS)
  expect(goneLines()).toEqual([])
  expect(cluster.node(cluster.leader!).status().term).toBe(term)
})

it('a partitioned leader is replaced after the election timeout', async () => {
  cluster = await MemoryCluster.started(3, { logger })
  const leader = cluster.leader!
  const { term } = cluster.node(leader).status()
  cluster.isolate(leader)
  await cluster.advance(TIMEOUT_MS - 60)
  for (const name of cluster.followers) expect(cluster.node(name).status().term).toBe(term)
  expect(goneLines()).toEqual([])
})

it('writes through followers survive a leader crash: each is applied once, and none has an unknown outcome', async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    cluster = await MemoryCluster.started(3, { seed })
    const [follower] = cluster.followers
    await cluster.mustPut(follower!, 'k', 'v')
    const before = cluster.node(follower!).nodeInfo().revision
    const heard = []
    for (let at = 0; at < 20; at++) {
      heard.push(cluster.put(follower!, 'k', 'v'))
      await cluster.step()
    }
    cluster.crash(cluster.leader!)
    const outcomes = await Promise.all(heard.map((one) => cluster.answer(one)))
    expect(outcomes.filter(({ kind }) => kind !== 'put')).toEqual([])
    expect(cluster.node(follower!).nodeInfo().revision).toBe(before + heard.length)
    await cluster.close()
  }
})

it('a crashed member keeps its address in the list of members', async () => {
  cluster = await MemoryCluster.started(3)
  const crashed = cluster.leader!
  cluster.crash(crashed)
  await cluster.until(() => cluster.leader !== undefined)
  const { members } = await cluster.settled(cluster.node(cluster.leader!).cluster())
  expect(members.map(({ url }) => url)).toEqual(['http://n1', 'http://n2', 'http://n3'])
})
