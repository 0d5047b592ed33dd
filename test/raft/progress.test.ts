// Unit tests for the leader's view of a peer and its window of in-flight appends.
import { describe, expect, test } from 'vitest'
import { Inflights } from '../../src/raft/inflights.ts'
import { PeerProgress } from '../../src/raft/progress.ts'

const LIMITS = { inflightMessagesMax: 3, inflightBytesMax: 100 }

function replicating(matchIndex: number): PeerProgress {
  const progress = new PeerProgress(LIMITS, matchIndex + 1)
  progress.recordAppend({ term: 1, index: matchIndex }, 0, 0)
  progress.recordAccept(matchIndex)
  expect(progress.state.kind).toBe('replicate')
  return progress
}

describe('inflights', () => {
  test('the window is bounded in messages', () => {
    const window = new Inflights(2, 1_000)
    window.add(1, 1)
    window.add(2, 1)
    expect(window.isFull).toBe(true)
    window.freeTo(1)
    expect(window.isFull).toBe(false)
    expect(window.count).toBe(1)
  })

  test('the window is bounded in bytes, and one large append may always enter an open one', () => {
    const window = new Inflights(10, 100)
    window.add(1, 500)
    expect(window.isFull).toBe(true)
    window.freeTo(1)
    expect(window.bytes).toBe(0)
  })

  test('no quota leaks as the ring wraps around', () => {
    const window = new Inflights(5, 1_000)
    for (let index = 1; index <= 1_000; index++) {
      window.add(index, 7)
      if (index % 3 === 0) window.freeTo(index - 1)
      if (window.isFull) window.freeTo(index)
    }
    window.freeTo(1_000)
    expect([window.count, window.bytes]).toEqual([0, 0])
  })
})

describe('progress', () => {
  test('a probe sends one append and waits for a heartbeat response before retrying', () => {
    const progress = new PeerProgress(LIMITS, 5)
    expect(progress.wantsAppend(9)).toBe(true)
    progress.recordAppend({ term: 1, index: 9 }, 5, 10)
    expect(progress.wantsAppend(9)).toBe(false)
    expect(progress.nextIndex).toBe(5)
    progress.recordHeartbeatResponse(9)
    expect(progress.wantsAppend(9)).toBe(true)
  })

  test('replicating pipelines until the window is full, and an acknowledgement opens it', () => {
    const progress = replicating(4)
    for (const index of [5, 6, 7]) progress.recordAppend({ term: 1, index }, 1, 10)
    expect(progress.nextIndex).toBe(8)
    expect(progress.wantsAppend(9)).toBe(false)
    progress.recordAccept(5)
    expect(progress.wantsAppend(9)).toBe(true)
  })

  test('an append has entries only if the window has room, or no probe has had them', () => {
    const progress = replicating(4)
    const accepts = []
    for (const step of [
      () => progress.recordAppend({ term: 1, index: 5 }, 1, 99),
      () => progress.recordAppend({ term: 1, index: 6 }, 1, 1),
      () => progress.becomeProbe(),
      () => progress.recordAppend({ term: 1, index: 4 }, 0, 0),
      () => progress.recordAppend({ term: 1, index: 5 }, 1, 99),
      () => progress.recordRejection(4, 2),
      () => progress.becomeSnapshot(),
      () => progress.recordRejection(2, 1),
    ]) {
      step()
      accepts.push(progress.acceptsEntries)
    }
    expect(accepts).toEqual([true, false, true, true, false, true, false, false])
  })

  test('an unreachable peer is probed from its match', () => {
    const progress = replicating(4)
    progress.recordAppend({ term: 1, index: 8 }, 4, 10)
    progress.becomeProbe()
    expect(progress.nextIndex).toBe(5)
  })

  test('a lost last append is noticed when a heartbeat passes without progress', () => {
    const progress = replicating(4)
    progress.recordAppend({ term: 1, index: 5 }, 1, 10)
    progress.recordHeartbeatResponse(5)
    progress.recordHeartbeatResponse(5)
    expect(progress.wantsAppend(5)).toBe(true)
  })

  test('a rejection and its hint never raise the match index', () => {
    const progress = new PeerProgress(LIMITS, 9)
    progress.recordRejection(8, 6)
    expect([progress.matchIndex, progress.nextIndex]).toEqual([0, 7])
  })

  test('the next index stays above the match index, and late rejections do not undo a match', () => {
    const progress = replicating(6)
    progress.becomeProbe()
    progress.recordRejection(3, 1)
    expect([progress.matchIndex, progress.nextIndex]).toEqual([6, 7])
    progress.recordAccept(2)
    expect(progress.matchIndex).toBe(6)
  })

  test.each([
    ['replicate', 'becomeReplicate', [5, 5, 5]],
    ['probe', 'becomeProbe', [9, 7, 9]],
    ['snapshot', 'becomeSnapshot', [5, 5, 5]],
  ])('in the state %s, only the rejection of the current probe uses its hint', (kind, become, nextIndexes) => {
    for (const [at, index] of [4, 8, 9].entries()) {
      const progress = replicating(4)
      progress[become](9)
      progress.recordRejection(index, index - 2)
      const expected = [kind === 'snapshot' ? kind : 'probe', 4, nextIndexes[at]]
      expect([progress.state.kind, progress.matchIndex, progress.nextIndex]).toEqual(expected)
    }
  })

  test('a peer that rejects an entry it acknowledged has lost it, and receives it again', () => {
    const progress = replicating(6)
    progress.recordRejection(6, 3)
    progress.recordRejection(6, 3)
    expect([progress.matchIndex, progress.nextIndex]).toEqual([3, 4])
  })

  test('appends pause for a while after a failed snapshot', () => {
    const progress = new PeerProgress(LIMITS, 1)
    progress.becomeSnapshot()
    expect(progress.wantsAppend(9)).toBe(false)
    progress.becomeProbe(undefined, 2)
    progress.recordHeartbeatResponse(9)
    progress.tick()
    expect(progress.wantsAppend(9)).toBe(false)
    progress.tick()
    expect(progress.wantsAppend(9)).toBe(true)
  })
})
