// Tests linearizable reads on a single node (thesis §6.4).
import { describe, expect, test } from 'vitest'
import { Bench } from './support/bench.ts'

const confirmed = (bench: Bench) => bench.readies.flatMap((ready) => ready.confirmedReads)
const aborted = (bench: Bench) => bench.readies.flatMap((ready) => ready.abortedReads)

function leading(): Bench {
  const bench = new Bench().lead()
  bench.accept(1)
  bench.sent.length = 0
  return bench
}

function following(): Bench {
  const bench = new Bench()
  bench.step({ type: 'heartbeat', term: 1, commitIndex: 0, readRound: 0, lastIndex: 1 })
  bench.sent.length = 0
  return bench
}

describe('ReadIndex (§6.4)', () => {
  test('a new leader confirms no read until it has committed in its own term', () => {
    const bench = new Bench().lead()
    bench.raft.readIndex(1)
    bench.pump()
    bench.ackHeartbeat(0)
    expect(confirmed(bench)).toEqual([])
    bench.accept(1)
    bench.ackHeartbeat(1)
    expect(confirmed(bench)).toEqual([{ id: 1, index: 1 }])
  })

  test('a read needs a round that a quorum has acknowledged', () => {
    const bench = leading()
    bench.raft.readIndex(1)
    bench.pump()
    expect(bench.take('heartbeat')).toMatchObject([{ readRound: 1 }, { readRound: 1 }])
    expect(confirmed(bench)).toEqual([])
    bench.ackHeartbeat(1)
    expect(confirmed(bench)).toEqual([{ id: 1, index: 1 }])
  })

  test('acknowledgements of earlier rounds, duplicates included, do not confirm a later read', () => {
    const bench = leading()
    bench.raft.readIndex(1)
    bench.pump()
    bench.raft.readIndex(2)
    bench.pump()
    bench.ackHeartbeat(0)
    bench.ackHeartbeat(1)
    bench.ackHeartbeat(1)
    bench.ackHeartbeat(1, 'n3')
    expect(confirmed(bench).map(({ id }) => id)).toEqual([1])
    expect(bench.ackHeartbeat(9)).toEqual({ kind: 'dropped', reason: 'malformed' })
    bench.ackHeartbeat(2)
    expect(confirmed(bench).map(({ id }) => id)).toEqual([1, 2])
  })

  test('a round’s index is fixed when its first message is sent', () => {
    const bench = leading()
    bench.raft.readIndex(1)
    bench.pump()
    bench.raft.propose(Buffer.from('x'))
    bench.pump()
    bench.accept(2)
    expect(bench.raft.commitIndex).toBe(2)
    bench.ackHeartbeat(1)
    expect(confirmed(bench)).toContainEqual({ id: 1, index: 1 })
  })

  test('a read piggybacks on an append and needs no extra heartbeat', () => {
    const bench = leading()
    bench.accept(1, 'n3')
    bench.sent.length = 0
    bench.raft.propose(Buffer.from('x'))
    bench.raft.readIndex(1)
    bench.pump()
    expect(bench.sent.map(({ type }) => type)).toEqual(['append-entries', 'append-entries'])
    bench.accept(2, 'n2', 1)
    expect(confirmed(bench)).toEqual([{ id: 1, index: 1 }])
  })

  test('a read is aborted when its leader is deposed, and a late response is dropped', () => {
    const bench = following()
    expect(bench.raft.readIndex(4).kind).toBe('accepted')
    bench.pump()
    expect(bench.take('read-index')).toMatchObject([{ to: 'n2', id: 4, boot: 7 }])
    bench.step({ type: 'heartbeat', from: 'n3', term: 2, commitIndex: 0, readRound: 0, lastIndex: 1 })
    expect(aborted(bench)).toEqual([4])
    expect(bench.step({ type: 'read-index-response', term: 1, id: 4, boot: 7, index: 1 }).kind).toBe('dropped')
    expect(confirmed(bench)).toEqual([])
  })

  test('a follower’s read is confirmed once, and only for the boot that requested it', () => {
    const bench = following()
    bench.raft.readIndex(4)
    bench.pump()
    const answer = { type: 'read-index-response', term: 1, id: 4, index: 3 } as const
    expect(bench.step({ ...answer, boot: 6 })).toEqual({ kind: 'dropped', reason: 'stale-boot' })
    expect(bench.step({ ...answer, boot: 7, from: 'n3' }).kind).toBe('dropped')
    expect(bench.step({ ...answer, boot: 7 }).kind).toBe('accepted')
    expect(bench.step({ ...answer, boot: 7 }).kind).toBe('dropped')
    expect(confirmed(bench)).toEqual([{ id: 4, index: 3 }])
  })

  test('the leader keeps a follower’s read until its round is confirmed', () => {
    const bench = leading()
    bench.step({ type: 'read-index', term: bench.raft.term, from: 'n3', id: 8, boot: 55 })
    expect(bench.take('read-index-response')).toEqual([])
    bench.ackHeartbeat(1)
    expect(bench.take('read-index-response')).toMatchObject([{ to: 'n3', id: 8, boot: 55, index: 1 }])
  })

  test('the leader holds a bounded number of follower reads, and each response frees a slot', () => {
    const bench = leading()
    const ask = (id: number) => bench.raft.step({ type: 'read-index', term: 1, from: 'n3', to: 'n1', id, boot: 1 })
    for (let round = 1; round <= 3; round++) {
      for (let id = 0; id < 4_096; id++) expect(ask(id).kind).toBe('accepted')
      expect(ask(4_096)).toEqual({ kind: 'dropped', reason: 'overloaded' })
      bench.pump()
      bench.ackHeartbeat(round)
      expect(bench.take('read-index-response')).toHaveLength(4_096)
    }
  })

  test("the bound on follower reads does not apply to the leader's own", () => {
    const bench = leading()
    for (let id = 0; id < 5_000; id++) bench.raft.readIndex(id)
    bench.pump()
    bench.ackHeartbeat(1)
    expect(confirmed(bench)).toHaveLength(5_000)
  })

  test("a deposed leader aborts its own reads, but not a follower's ids", () => {
    const bench = leading()
    bench.raft.readIndex(5)
    bench.step({ type: 'read-index', term: 1, from: 'n3', id: 8, boot: 55 })
    bench.step({ type: 'heartbeat', term: 2, commitIndex: 0, readRound: 0, lastIndex: 1 })
    expect(aborted(bench)).toEqual([5])
  })

  test('a response that confirms several rounds frees the slots of all of them', () => {
    const bench = leading()
    const ask = (id) => bench.raft.step({ type: 'read-index', term: 1, from: 'n3', to: 'n1', id, boot: 1 }).kind
    for (let round = 1; round <= 3; round++) {
      ask(round)
      bench.pump()
    }
    bench.ackHeartbeat(3)
    expect(Array.from({ length: 4_097 }, (_, id) => ask(4 + id)).indexOf('dropped')).toBe(4_096)
  })

  test('a follower has a bounded number of pending reads, excluding confirmed ones', () => {
    const bench = following()
    for (let id = 0; id < 3 * 4_096; id++) {
      bench.raft.readIndex(id)
      bench.step({ type: 'read-index-response', term: 1, id, boot: 7, index: 1 })
    }
    expect([confirmed(bench).length, aborted(bench)]).toEqual([3 * 4_096, []])
  })

  test('a node without a leader, or outside the configuration, rejects reads', () => {
    expect(new Bench().raft.readIndex(1)).toEqual({ kind: 'dropped', reason: 'no-leader' })
    const confState = { voters: ['n2'], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
    expect(new Bench({ confState }).raft.readIndex(1)).toEqual({ kind: 'dropped', reason: 'not-member' })
  })
})
