// Fills each limit of the core, empties it and fills it again, because a leaked slot shows only the second time.
import { describe, expect, test } from 'vitest'
import { ORIGIN } from '../../src/raft/index.ts'
import { Bench, confOf, entry, logOf } from './support/bench.ts'

const OVERLOADED = { kind: 'dropped', reason: 'overloaded' }
const ROUNDS = [1, 2, 3]

describe('while apply lags behind', () => {
  const config = { unappliedBytesMax: 1_000 }

  test('a follower accepts only heartbeats and empty appends until it has applied more entries', () => {
    const bench = new Bench({}, config)
    let last = ORIGIN
    for (const round of ROUNDS) {
      bench.isApplyHeld = true
      const large = entry(last.index + 1, 1, Buffer.alloc(2_000))
      expect(bench.append(last, [large], 1, large.index), `round ${round}`).toEqual({ kind: 'accepted' })
      last = { term: 1, index: large.index }
      const next = [entry(last.index + 1, 1)]
      expect(bench.append(last, next, 1)).toEqual(OVERLOADED)
      expect(bench.append(last, [], 1)).toEqual({ kind: 'accepted' })
      bench.apply()
      expect(bench.append(last, next, 1, last.index + 1)).toEqual({ kind: 'accepted' })
      last = { term: 1, index: last.index + 1 }
      bench.apply()
    }
  })

  test('a leader rejects proposals until it has applied more entries', () => {
    const bench = new Bench({ confState: confOf(['n1']) }, config)
    bench.tick(20)
    for (const round of ROUNDS) {
      bench.isApplyHeld = true
      bench.raft.propose(Buffer.alloc(2_000))
      bench.pump()
      expect(bench.raft.propose(Buffer.alloc(1)), `round ${round}`).toEqual(OVERLOADED)
      bench.apply()
      expect(bench.raft.propose(Buffer.alloc(1)).kind).toBe('accepted')
      bench.pump()
      bench.apply()
    }
  })
})

test('reads that wait for the leader’s log are bounded, and wait again for each new leader', () => {
  const bench = new Bench({ entries: logOf(1, 1), appliedIndex: 2 })
  for (const round of ROUNDS) {
    const term = 1 + round
    const prev = { ...bench.raft.lastEntryId }
    bench.readies.length = 0
    bench.step({ type: 'heartbeat', term, commitIndex: 0, readRound: 0, lastIndex: 9 })
    for (let id = 0; id <= 4_096; id++) {
      bench.raft.readIndex(id)
      bench.step({ type: 'read-index-response', term, id, boot: 7, index: 1 })
    }
    const ids = (kind: 'confirmedReads' | 'abortedReads'): number =>
      bench.readies.reduce((count, ready) => count + ready[kind].length, 0)
    expect([ids('abortedReads'), ids('confirmedReads')], `round ${round}`).toEqual([1, 0])
    bench.append(prev, [entry(prev.index + 1, term)], term, prev.index + 1)
    expect([ids('abortedReads'), ids('confirmedReads')]).toEqual([1, 4_096])
  }
})

test('a follower that falls behind again gets another snapshot', () => {
  const bench = new Bench()
  const confState = confOf(['n1', 'n2', 'n3'])
  for (const round of ROUNDS) {
    const index = 10 * round
    const offer = { type: 'install-snapshot', term: 1, snapshot: { term: 1, index, confState } } as const
    expect(bench.step(offer)).toEqual({ kind: 'accepted' })
    expect(bench.step(offer)).toEqual({ kind: 'dropped', reason: 'snapshot-needless' })
    bench.append({ term: 1, index }, [entry(index + 1, 1)], 1, index + 1)
    expect(bench.raft.appliedIndex).toBe(index + 1)
  }
})
