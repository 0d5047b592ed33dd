// What a node keeps and releases when the transfer of a snapshot is slow, fails or overlaps with another.
import { PassThrough } from 'node:stream'
import { describe, expect, it, vi } from 'vitest'
import { SnapshotCoordinator } from '../../src/node/driver/snapshots.ts'
import { Prng } from '../../src/lib/prng.ts'
import { silent } from '../storage/support.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const MiB = 1_048_576

/** The state is at index 10, and the log ends at 20. */
function open({ term = 1, isNeeded = false, seed = 1 } = {}) {
  const [clock, peer, log, sendSnapshot] = [new VirtualClock(), { id: 'peer', matchIndex: 0 }, [], vi.fn()]
  const snapshot = { meta: { index: 10 }, close: () => log.push('closed'), discard: () => log.push('discarded') }
  const states = {
    current: {
      meta: { index: 10 },
      persisted: snapshot.meta,
      drain: async () => {},
      openSnapshot: async () => snapshot,
    },
    finishInstall: async () => log.push('swapped'),
    receive: async () => ({ write() {}, finish: async () => snapshot, abort: () => log.push('aborted') }),
  }
  const disk = { freeBytes: 100 * MiB }
  const diskSpace = { freeBytes: async () => disk.freeBytes }
  const logger = { ...silent, warn: vi.fn() }
  const offer = () => {
    if (isNeeded) void snapshots.finishSwap()
    return isNeeded
  }
  const snapshots = new SnapshotCoordinator(
    {
      states,
      transport: { sendSnapshot },
      clock,
      logger,
      diskSpace,
      prng: new Prng(seed),
      nameOf: () => 'n2',
      mayShareState: () => true,
    },
    { term, lastIndex: 20, status: () => ({ peers: [peer] }) },
    { offer, reportSent: (_, outcome) => log.push(outcome) },
  )
  return { snapshots, clock, peer, log, sendSnapshot, states, disk, logger }
}

it.each(['catches up', 'stalls', 'is removed'])('the log is kept for a slow receiver until it %s', async (end) => {
  const { snapshots, clock, peer } = open()
  await snapshots.send('peer')
  for (const index of [10, 11, 19]) {
    peer.matchIndex = index
    expect(snapshots.neededFrom()).toBe(index)
    clock.advance(29_000)
    expect(snapshots.neededFrom()).toBe(index)
  }
  if (end === 'stalls') clock.advance(1_000)
  else Object.assign(peer, end === 'catches up' ? { matchIndex: 20 } : { id: 'other' })
  expect(snapshots.neededFrom()).toBe(Infinity)
})

it.each(['during', 'after'])(
  'the loss of entries that a peer needs %s its transfer causes one warning',
  async (when) => {
    const { snapshots, logger } = open()
    const sending = snapshots.send('peer')
    if (when === 'after') await sending
    snapshots.onCompacted(10)
    expect([logger.warn.mock.calls, snapshots.neededFrom()]).toEqual([[], 10])
    for (const index of [11, 12]) snapshots.onCompacted(index)
    expect(logger.warn.mock.calls).toEqual([[{ peer: 'peer' }, expect.stringMatching(/^n2 will .*--log-retain-size/)]])
    expect(snapshots.neededFrom()).toBe(Infinity)
    await sending
  },
)

it('a peer gets one transfer at a time, and a failed one releases the snapshot and the log', async () => {
  const { snapshots, log, sendSnapshot } = open()
  sendSnapshot.mockRejectedValueOnce(new Error('reset'))
  const sending = Promise.all([snapshots.send('peer'), snapshots.send('peer')])
  expect(snapshots.neededFrom()).toBe(10)
  await sending
  expect(snapshots.neededFrom()).toBe(Infinity)
  await snapshots.send('peer')
  expect(log).toEqual(['closed', 'failed', 'closed', 'installed'])
})

it('the snapshot of a new leader is received only after the transfer from the old one has failed', async () => {
  const { snapshots, log } = open()
  const chunks = new PassThrough()
  const first = snapshots.receive('old', 1, chunks)
  for (let count = 0; count < 2; count++) await expect(snapshots.receive('new', 2, [])).rejects.toThrow('another')
  chunks.destroy(new Error('reset'))
  await expect(first).rejects.toThrow('reset')
  await snapshots.receive('new', 2, [])
  expect(log).toEqual(['aborted', 'discarded'])
})

it("after a former leader's snapshot, the new leader must confirm that the node needs another", async () => {
  const { snapshots, log } = open({ term: 2, isNeeded: true })
  await snapshots.receive('old', 1, [])
  await expect(snapshots.receive('new', 2, [])).rejects.toThrow('just installed')
  expect(log).toEqual(['swapped'])
  for (let count = 0; count < 2; count++) await snapshots.receive('new', 2, [])
  expect(log).toHaveLength(3)
})

it("a new leader keeps its log while the peer receives a former leader's snapshot", async () => {
  const [{ snapshots, sendSnapshot, clock, peer }, follower] = [open({ term: 2 }), open({ term: 2, isNeeded: true })]
  const chunks = new PassThrough()
  const receiving = follower.snapshots.receive('old', 1, chunks)
  sendSnapshot.mockImplementation((_, term) => follower.snapshots.receive('new', term, []))
  for (let attempt = 0; attempt < 3; attempt++) {
    await snapshots.send('peer')
    clock.advance(20_000)
    expect(snapshots.neededFrom()).toBe(0)
  }
  chunks.end()
  await receiving
  peer.matchIndex = 5
  expect(snapshots.neededFrom()).toBe(5)
  peer.matchIndex = 20
  expect(snapshots.neededFrom()).toBe(Infinity)
})

describe('after a snapshot has not fit on the disk', () => {
  const REASON = 'the snapshot does not fit into the 100 MiB of free disk space'

  async function failed({ code = 'ENOSPC', durationMs = 0, seed = 1 } = {}) {
    const node = open({ seed })
    const write = () => {
      node.clock.advance(durationMs)
      throw Object.assign(new Error('a path'), { code })
    }
    vi.spyOn(node.states, 'receive').mockResolvedValueOnce({ write, abort: () => node.log.push('aborted') })
    const receive = () => node.snapshots.receive('leader', 1, [Buffer.of(1)])
    await expect(receive()).rejects.toThrow(code === 'ENOSPC' ? REASON : 'a path')
    return { ...node, receive }
  }

  it.each(['a minute has passed', 'more space is free'])('the next one is rejected until %s', async (end) => {
    const { snapshots, receive, clock, disk, log, logger } = await failed()
    clock.advance(59_999)
    disk.freeBytes += 32 * MiB - 1
    await expect(receive()).rejects.toThrow(REASON)
    expect([snapshots.space.fault, log, logger.warn.mock.calls.length]).toEqual([REASON, ['aborted'], 1])
    if (end === 'a minute has passed') clock.advance(1)
    else disk.freeBytes++
    await receive()
    expect(snapshots.space.fault).toBeUndefined()
  })

  it('stores that failed together retry at different times', async () => {
    const nodes = await Promise.all([1, 2, 3, 4, 5, 6].map((seed) => failed({ durationMs: 600_000, seed })))
    const pauses = nodes.map(({ logger }) => logger.warn.mock.calls[0][0].pauseMs)
    expect(new Set(pauses).size).toBe(6)
    expect(Math.max(...pauses)).toBeGreaterThan(60_000 + 600_000)
    expect(Math.max(...pauses)).toBeLessThanOrEqual(60_000 + 4 * 600_000)
  })

  it('the fault ends if the node catches up from the log of another leader', async () => {
    const { snapshots, states } = await failed()
    states.current.meta.index = 20
    expect(snapshots.space.fault).toBe(REASON)
    states.current.meta.index = 21
    expect(snapshots.space.fault).toBeUndefined()
  })

  it('unlike after any other failure, which causes neither a fault nor a pause', async () => {
    const { snapshots, receive } = await failed({ code: 'EIO' })
    expect(snapshots.space.fault).toBeUndefined()
    await receive()
  })
})
