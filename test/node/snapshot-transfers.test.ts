// What a node keeps and releases when the transfer of a snapshot is slow, fails or overlaps with another.
import { PassThrough } from 'node:stream'
import { expect, it, vi } from 'vitest'
import { SnapshotCoordinator } from '../../src/node/driver/snapshots.ts'
import { silent } from '../storage/support.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

/** The state is at index 10, and the log ends at 20. */
function open({ term = 1, isNeeded = false } = {}) {
  const [clock, peer, log, sendSnapshot] = [new VirtualClock(), { id: 'peer', matchIndex: 0 }, [], vi.fn()]
  const snapshot = { meta: { index: 10 }, close: () => log.push('closed'), discard: () => log.push('discarded') }
  const states = {
    current: { persisted: snapshot.meta, drain: async () => {}, openSnapshot: async () => snapshot },
    finishInstall: async () => log.push('swapped'),
    receive: async () => ({ write() {}, finish: async () => snapshot, abort: () => log.push('aborted') }),
  }
  const offer = () => {
    if (isNeeded) void snapshots.finishSwap()
    return isNeeded
  }
  const snapshots = new SnapshotCoordinator(
    { states, transport: { sendSnapshot }, clock, logger: silent, mayShareState: () => true },
    { term, lastIndex: 20, status: () => ({ peers: [peer] }) },
    { offer, reportSent: (_, outcome) => log.push(outcome) },
  )
  return { snapshots, clock, peer, log, sendSnapshot }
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
