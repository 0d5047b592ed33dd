// Installing a snapshot while reads and writes are pending, and keeping the log for the receiver.
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { MemoryLogDisk, openMemoryRaftLog } from '../../src/testing/memory-raft-log.ts'
import { silent } from '../storage/support.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const SHORT_LOG = { retainBytes: 4_000, retainEntries: 20 }

/** A cluster with a node that needs a snapshot and has just restarted. Its own messages are held back. */
async function withOneBehind(logger?): Promise<{ behind: string; leader: string }> {
  cluster = await MemoryCluster.started(3, { logRetention: SHORT_LOG, logger })
  const behind = cluster.followers[0]!
  const leader = cluster.leader!
  cluster.isolate(behind)
  for (let at = 0; at < 60; at++) await cluster.mustPut(leader, `k${at % 7}`, `value ${at}`)
  await cluster.advance(500)
  const id = cluster.idOf(behind)
  cluster.isHeld = ({ from, kind }) => (from === id && kind === 'message') || kind === 'forward-answer'
  cluster.rejoin(behind)
  await cluster.until(() => cluster.node(behind).nodeInfo().leaderName === leader)
  return { behind, leader }
}

it('a member without space for a snapshot keeps its state and its vote, and catches up once it has space', async () => {
  const { behind, leader } = await withOneBehind()
  const [node, disk] = [cluster.node(behind), cluster.disk(behind)]
  const { revision } = node.status()
  disk.freeBytes = 1
  vi.spyOn(disk.fileSystem, 'freeBytes').mockImplementation(async () => disk.freeBytes)
  cluster.release()
  await cluster.until(() => node.faults().length > 0)
  expect(node.faults()).toMatchObject([{ kind: 'no-space-for-snapshot' }])
  expect([await disk.store.list(), node.status().revision]).toEqual([[1], revision])
  expect(await cluster.answer(cluster.read(behind, 'k3', { consistency: 'stale' }))).not.toBeInstanceOf(QuorateError)

  // The remaining follower can be elected only with the vote of this member.
  cluster.isolate(leader)
  const other = cluster.followers.find((name) => name !== behind && name !== leader)!
  await cluster.until(() => cluster.node(other).status().role === 'leader')
  disk.freeBytes = 1e12
  await cluster.until(() => node.status().revision > 60)
  expect([node.faults(), cluster.failures.size]).toEqual([[], 0])
})

it.each([
  [0, 0],
  [1, 1],
])('a log that is %i bytes above its limit during a transfer causes %i warnings', async (excessBytes, count) => {
  const warnings: string[] = []
  const { behind, leader } = await withOneBehind({ ...silent, warn: (_, message) => warnings.push(message) })
  let isSending = false
  cluster.isHeld = ({ kind }) => kind === 'snapshot' && (isSending = true)
  await cluster.until(() => isSending)
  const size = vi.spyOn(Object.getPrototypeOf(openMemoryRaftLog({ disk: new MemoryLogDisk() })), 'sizeBytes', 'get')
  size.mockReturnValue(SHORT_LOG.retainBytes + LIMITS.logHeldBytesMax + excessBytes)
  onTestFinished(() => size.mockRestore())
  for (let round = 0; round < 3; round++) {
    for (let at = 0; at < 40; at++) await cluster.mustPut(leader, 'k3', 'later')
    await cluster.advance(500)
  }
  expect(warnings.filter((message) => message.includes('--log-retain-size'))).toHaveLength(count)
  cluster.release()
  expect(await cluster.mustGet(behind, 'k3')).toBe('later')
})

describe('an installed snapshot', () => {
  it('makes the outcome of a forwarded write that it may contain unknown, without resending it', async () => {
    const { behind, leader } = await withOneBehind()
    const heard = cluster.put(behind, 'once', 'v')
    await cluster.until(() => cluster.heldCount > 0 && cluster.node(leader).status().revision === 62)
    await cluster.advance(500) // The leader's state has the write on disk.
    const { appends } = cluster.disk(behind)
    appends.shut()
    // The held messages are outdated. New ones tell the leader what is missing.
    cluster.isHeld = ({ kind }) => kind === 'forward-answer'
    await cluster.until(() => cluster.node(behind).status().appliedIndex > 60)
    await cluster.until(() => appends.waiting > 0)
    expect(heard.answer).toBe(undefined)
    cluster.release() // The leader's response arrives after the state swap but before the log marker.
    await cluster.advance(20)
    appends.open()
    const response = await cluster.answer(heard)
    expect(response).toMatchObject({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
    await cluster.advance(3_000)
    const read = await cluster.answer(cluster.read(leader, 'once'))
    expect(read).not.toBeInstanceOf(QuorateError)
    expect(read).toMatchObject({ entry: { version: 1 } })
  })

  it('shows its progress in the status of the cluster until it is complete', async () => {
    const { behind, leader } = await withOneBehind()
    const sentBytes = async () =>
      (await cluster.node(leader).cluster()).members.find(({ name }) => name === behind).snapshotBytes
    const { appends } = cluster.disk(behind)
    appends.shut()
    cluster.release()
    await cluster.until(() => cluster.node(behind).status().appliedIndex > 60)
    expect(await sentBytes()).toBe(cluster.node(behind).snapshotBytes)
    appends.open()
    await cluster.advance(500)
    expect(await sentBytes()).toBeUndefined()
  })

  it('serves waiting reads from its own data only', async () => {
    const { behind, leader } = await withOneBehind()
    const stale = await cluster.answer(cluster.read(behind, 'k3', { consistency: 'stale' }))
    expect(stale).toMatchObject({ entry: undefined })
    expect(stale.stalenessMs).toBeGreaterThan(500)
    const tooStale = await cluster.answer(cluster.read(behind, 'k3', { consistency: 'stale', maxStaleMs: 100 }))
    expect(tooStale).toMatchObject({ code: 'TOO_STALE' })
    const fresh = cluster.read(behind, 'k3')
    const revision = cluster.node(leader).status().revision
    const own = cluster.read(behind, 'k3', { consistency: 'stale', minRevision: revision })
    await cluster.advance(50)
    expect([fresh.answers, own.answers]).toEqual([[], []])
    cluster.release()
    for (const heard of [fresh, own]) {
      expect(await cluster.answer(heard)).toMatchObject({ revision, entry: { version: 9 } })
    }
  })

  it('is followed by the log entries after it, however much was written meanwhile', async () => {
    const { behind, leader } = await withOneBehind()
    const writeMuch = async (puts: number): Promise<void> => {
      for (let at = 0; at < puts; at++) await cluster.mustPut(leader, `m${at % 7}`, `value ${at}`)
      await cluster.advance(500)
      await cluster.mustPut(leader, 'last', 'makes the compaction durable')
    }
    let transfers = 0
    cluster.isHeld = ({ kind, to }) => {
      if (kind === 'snapshot' && to === cluster.idOf(behind)) transfers++
      return kind === 'snapshot'
    }
    await cluster.until(() => transfers > 0)
    await writeMuch(60)
    // The snapshot arrives. The log is compacted further before the peer requests more.
    const id = cluster.idOf(behind)
    cluster.release()
    cluster.isHeld = ({ kind, from, to }) => {
      if (kind === 'snapshot' && to === id) transfers++
      return kind === 'message' && from === id
    }
    await cluster.until(() => cluster.disk(behind).log.marker !== undefined)
    await writeMuch(30)
    cluster.isHeld = ({ kind, to }) => {
      if (kind === 'snapshot' && to === id) transfers++
      return false
    }
    const last = await cluster.answer(cluster.read(behind, 'm3'))
    expect(last).not.toBeInstanceOf(QuorateError)
    expect(transfers).toBe(1)
    // After it has caught up, the log is as short as on the other nodes.
    await writeMuch(60)
    await cluster.until(() => cluster.disk(leader).log.entries.length < 60)
  })

  it('without a marker in the log stops the node, and the next start finishes the installation', async () => {
    const { behind } = await withOneBehind()
    const disk = cluster.disk(behind)
    cluster.release()
    disk.appends.failure = new Error('EIO')
    await cluster.until(() => cluster.failures.has(behind))
    expect(disk.log.marker).toBe(undefined)
    await cluster.settled(cluster.node(behind).close())
    cluster.nodes.delete(behind)
    disk.appends.failure = undefined
    const node = await cluster.start(behind)
    const { marker } = disk.log
    expect(marker?.index).toBe(node.status().appliedIndex)
    expect(disk.amnesia.isSet).toBe(false)
    expect(await cluster.mustGet(behind, 'k3')).toBe('value 59')
  })

  it('is requested again when receiving it failed', async () => {
    const { behind } = await withOneBehind()
    const { stateWork } = cluster.disk(behind)
    cluster.release()
    stateWork.failure = new Error('EIO')
    await cluster.advance(50)
    stateWork.failure = undefined
    expect(await cluster.mustGet(behind, 'k3')).toBe('value 59')
    expect(cluster.failures.size).toBe(0)
  })

  it('is dropped when the node closes while receiving it', async () => {
    const { behind, leader } = await withOneBehind()
    cluster.disk(behind).appends.shut()
    cluster.release()
    await cluster.until(() => cluster.disk(behind).appends.waiting > 0)
    const closing = cluster.node(behind).close()
    cluster.nodes.delete(behind)
    await cluster.advance(20)
    cluster.disk(behind).appends.open()
    await cluster.settled(closing)
    await cluster.start(behind)
    expect(await cluster.mustGet(behind, 'k3')).toBe('value 59')
    expect(await cluster.mustGet(leader, 'k3')).toBe('value 59')
    expect(cluster.failures.size).toBe(0)
  })
})
