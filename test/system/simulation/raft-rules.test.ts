// RaftRules reports a member whose actions are not justified by the messages that it received, and no other member.
import { describe, expect, it } from 'vitest'
import type { Message } from '../../../src/raft/index.ts'
import { RaftRules } from './raft-rules.ts'
import { Configurations } from './configurations.ts'
import { Situations } from './situations.ts'
import { World } from './world.ts'

const IDS = ['0000000000000001', '0000000000000002', '0000000000000003'] as const
const ELECTION_TIMEOUT_MS = 100

function watched(): { world: World; conduct: RaftRules } {
  const world = new World()
  return { world, conduct: conductOf(world, IDS) }
}

function conductOf(world: World, ids: readonly string[]): RaftRules {
  const members = ids.map((id, at) => ({ id, name: `n${at + 1}` }))
  const { current } = new Configurations(world, new Situations(), members)
  return new RaftRules(
    world,
    members,
    () => ELECTION_TIMEOUT_MS,
    () => current,
  )
}

const [A, B, C] = IDS
const heartbeat: Message = { type: 'heartbeat', from: A, to: B, term: 4, commitIndex: 0, readRound: 0, lastIndex: 0 }
const response: Message = { type: 'heartbeat-response', from: B, to: A, term: 4, readRound: 0, isSpaceLow: false }
const vote = (from: string): Message => ({ type: 'request-vote-response', from, to: A, term: 4, isGranted: true })
const append = (prev: number, count: number, commitIndex: number): Message => ({
  type: 'append-entries',
  from: A,
  to: B,
  term: 4,
  prev: { index: prev, term: 4 },
  entries: Array.from({ length: count }, (_, at) => ({
    index: prev + 1 + at,
    term: 4,
    kind: 'no-op' as const,
    data: new Uint8Array(),
  })),
  commitIndex,
  readRound: 0,
  lastIndex: prev + count,
})
const accepted = (matchIndex: number): Message => ({
  type: 'append-entries-response',
  from: B,
  to: A,
  term: 4,
  readRound: 0,
  result: { kind: 'accepted', matchIndex },
  isSpaceLow: false,
  isCommitAwaited: false,
})

describe('a member', () => {
  it('may not lead without a majority of votes, even if one vote is duplicated', () => {
    const { world, conduct } = watched()
    conduct.onDelivered(0, vote(B), 1)
    conduct.onSend(0, heartbeat, 2, 0)
    expect(world.violation).toBe(undefined)
    const other = conductOf(world, [...IDS, '4', '5'])
    other.onDelivered(0, vote(B), 1)
    other.onDelivered(0, vote(B), 1)
    other.onSend(0, heartbeat, 2, 0)
    expect(world.violation?.message).toContain('with 2 of 5 votes')
  })

  it('must step down when no follower responds, not counting the time that it was paused', () => {
    const { world, conduct } = watched()
    conduct.onDelivered(0, vote(B), 1)
    conduct.onSend(0, heartbeat, 2, 0)
    conduct.onDelivered(0, response, 290)
    conduct.onSend(0, heartbeat, 580, 0)
    expect(world.violation).toBe(undefined)
    conduct.onSend(0, heartbeat, 600, 0)
    expect(world.violation?.message).toContain('still leads in term 4')
  })

  it.each([
    ['its own change, for a while', 4, true, 5_000, false],
    ['its own change, indefinitely', 4, true, 6_000, true],
    ['its own change, without the old voters', 4, false, 1_000, true],
    ['the change of an earlier leader', 3, true, 1_000, true],
  ])('leads without the new voters of %s', (_, term, isOldVoterHeard, atMs, isViolation) => {
    const world = new World()
    const members = IDS.map((id, at) => ({ id, name: `n${at + 1}` }))
    const joint = { index: 5, term, isWithdrawn: false, confState: { voters: [A, C], votersOutgoing: IDS } }
    const conduct = new RaftRules(
      world,
      members,
      () => ELECTION_TIMEOUT_MS,
      () => joint,
    )
    for (const voter of [B, C]) conduct.onDelivered(0, vote(voter), 1)
    conduct.onSend(0, heartbeat, 2, 4)
    if (isOldVoterHeard) conduct.onDelivered(0, response, atMs)
    conduct.onSend(0, heartbeat, atMs, 4)
    expect(world.violation !== undefined).toBe(isViolation)
  })

  it('may acknowledge only entries that it received in this term and process, or that are committed', () => {
    const { world, conduct } = watched()
    conduct.onDelivered(1, append(5, 2, 0), 1)
    conduct.onSend(1, accepted(7), 2, 0)
    conduct.onStarted(1)
    conduct.onSend(1, accepted(7), 3, 7)
    expect(world.violation).toBe(undefined)
    conduct.onSend(1, accepted(7), 4, 6)
    expect(world.violation?.message).toContain('only 6 was proved')
  })

  it("may apply only committed entries that are known to match the leader's log", () => {
    const { world, conduct } = watched()
    conduct.onDelivered(1, append(5, 2, 9), 1)
    conduct.onApplied(1, 7)
    conduct.onReceived(1, 20)
    conduct.onApplied(1, 20)
    expect(world.violation).toBe(undefined)
    conduct.onApplied(1, 21)
    expect(world.violation?.message).toContain('was told of commitment up to 20')
  })
})

describe('a read index', () => {
  it.each([
    [7, undefined],
    [6, 'n1 sends read index 6, but 7 was committed before the request'],
  ])('must include what was committed when it was first requested: index %i', (index, violation) => {
    const { world, conduct } = watched()
    const read = { term: 4, id: 1, boot: 1 }
    conduct.onSend(1, { type: 'read-index', from: B, to: A, ...read }, 0, 7)
    conduct.onSend(1, { type: 'read-index', from: B, to: A, ...read }, 0, 8)
    conduct.onSend(0, { type: 'read-index-response', from: A, to: B, ...read, index }, 0, 9)
    expect(world.violation?.message).toBe(violation)
  })
})
